// Where the generators of one run leave messages for each other: in the keys of a cluster of Strata, or in a folder
// that they share. All calls block.
import Foundation
import Glibc
import LoadCore
package import StrataClient

package enum Board: Sendable {
    case keys(StrataClient, meeting: String)
    case folder(String, meeting: String)

    /// Counts an arrival, and returns its number from 1.
    func arrive() throws(LoadGenError) -> Int {
        if case .keys(let client, _) = self { return Int(try Blocking.run { try await client.increment(key("")) }) }
        for number in 1... {
            // Only one process can make each folder, also on a network's file system.
            if mkdir(path("\(number)"), 0o755) == 0 { return number }
            guard errno == EEXIST else { break }
        }
        throw .failed("can't create \(path("1")): \(String(cString: strerror(errno)))")
    }

    func put(_ entry: String, _ value: Data) throws(LoadGenError) {
        guard case .keys(let client, _) = self else {
            return try LoadGenError.wrapping(value.write(to: URL(fileURLWithPath: path(entry)), options: .atomic))
        }
        _ = try Blocking.run { try await client.put(key(entry), Array(value), isIdempotent: true) }
    }

    /// Nil if the entry is not there, or can't be read now. Readers ask again until their deadline.
    func get(_ entry: String) -> Data? {
        guard case .keys(let client, _) = self else { return FileManager.default.contents(atPath: path(entry)) }
        return (try? Blocking.run { try await client.get(key(entry)) }).map { Data($0) }
    }

    /// Removes all that this many generators may have written.
    func clear(generators: Int) throws(LoadGenError) {
        let own = (0..<generators).flatMap { place in ["live", "0", "1", "last", "left"].map { "\(place)-\($0)" } }
        // The count goes last: while it exists, no new meeting can pick up old entries.
        for entry in own + ["end", "id"] + (0..<generators).map({ "\($0 + 1)" }) + [""] {
            if case .keys(let client, _) = self {
                _ = try Blocking.run { try await client.delete(key(entry), isIdempotent: true) }
            } else {
                remove(path(entry))
            }
        }
    }

    /// Removes what a killed run has left of its meeting.
    static func clear(_ meeting: String, _ client: StrataClient) throws(LoadGenError) {
        let board = Board.keys(client, meeting: meeting)
        guard let count = board.get("").flatMap({ Int(String(decoding: $0, as: UTF8.self)) }) else { return }
        try board.clear(generators: min(max(count, 0), GeneratorMeetingPoint.generatorsMax))
    }

    /// A meeting's name has no slash, so the keys of two meetings can't collide.
    private func key(_ entry: String) -> [UInt8] { Array((name + (entry.isEmpty ? "" : "/" + entry)).utf8) }

    private func path(_ entry: String) -> String { name + "." + entry }

    private var name: String {
        switch self {
        case .keys(_, let meeting): "loadgen-meeting-\(meeting)"
        case .folder(let folder, let meeting): "\(folder)/loadgen-meeting-\(meeting)"
        }
    }
}

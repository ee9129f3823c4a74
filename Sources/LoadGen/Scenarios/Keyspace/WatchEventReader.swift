// Reads the server-sent events of one watch. A stream may end inside a revision, so events are handed on only when an
// event's ID says that their revision is complete.
import Foundation
package import LabKit

/// Turns the bytes of one stream into events for a ``KeyspaceWatcher``.
package struct WatchEventReader {
    private struct Change: Decodable {
        var key: String
        var value: String?
        var modRevision: UInt64
    }

    /// The beginning of a line whose end has not arrived.
    private var rest: [UInt8] = []
    private var fields: [String: String] = [:]
    private var pending: [KeyspaceWatcher.Event] = []

    package init() {}

    /// Reads the next bytes, which arrived at `time`.
    package mutating func read(_ bytes: some Sequence<UInt8>, at time: UInt64, into watcher: inout KeyspaceWatcher) {
        rest += bytes
        let lines = rest.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        rest = Array(lines.last ?? [])
        for line in lines.dropLast() {
            if line.isEmpty { dispatch(at: time, into: &watcher) }
            guard let colon = line.firstIndex(of: UInt8(ascii: ":")) else { continue }
            let value = line[(colon + 1)...].drop { $0 == UInt8(ascii: " ") }
            fields[String(decoding: line[..<colon], as: UTF8.self)] = String(decoding: value, as: UTF8.self)
        }
    }

    /// A change that can't be decoded is left out, so the checker finds it missing.
    private mutating func dispatch(at time: UInt64, into watcher: inout KeyspaceWatcher) {
        defer { fields = [:] }
        let isPut = fields["event"] == "put"
        if isPut || fields["event"] == "delete",
            let change = try? JSONDecoder().decode(Change.self, from: Data((fields["data"] ?? "").utf8))
        {
            let value = isPut ? change.value ?? "" : nil
            pending.append(KeyspaceWatcher.Event(change.key, value, revision: change.modRevision, time: time))
        }
        guard let revision = fields["id"].flatMap({ UInt64($0) }) else { return }
        watcher.receive(pending, through: revision)
        pending = []
    }
}

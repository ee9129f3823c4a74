// `node/starts.json`: the start counter of this data folder, and the newest known start of each other member. Members
// use them to detect a copied folder. The counter must be on disk before a peer learns of the start, because two starts
// with the same number look like two copies.
package import Cluster
package import FileIO
import Foundation
import Raft

package struct StartRecord: Sendable {
    package static let formatVersion = 1

    private struct Content: ChecksummedDocument {
        struct Start: Codable {
            var member: UInt64?
            var number: UInt64
            var nonce: UInt64

            var isPossible: Bool { (1...NodeRun.numberMax).contains(number) }
        }
        var format = StartRecord.formatVersion
        var newest: Start
        /// Nonces, newest first.
        var earlier: [UInt64]
        var members: [Start]
        var copies: [UInt64]
        /// FNV-1a over the other fields as they are written: a wrong digit could shut a member out for good.
        var checksum: String?

        var isWhole: Bool {
            (try? expectedChecksum()) == checksum && newest.isPossible && members.allSatisfy(\.isPossible)
                && earlier.count <= NodeRun.earlierMax
        }
    }

    /// This start.
    package let run: NodeRun
    /// The stored starts of the other members.
    package let peers: KnownRuns
    private let path: String
    private let fileSystem: any FileSystem

    /// Counts a start of the data folder `folder`, durably.
    ///
    /// A missing or damaged counter restarts at the Unix time in seconds. The old counter began the same way and grew
    /// by one per start. So the new one is higher, unless the clock went back or starts came faster than one a second.
    package init(
        folder: String, fileSystem: any FileSystem, seconds: UInt64 = UInt64(max(1, Date().timeIntervalSince1970))
    )
        throws
    {
        path = folder + "/node/starts.json"
        self.fileSystem = fileSystem
        let found = try fileSystem.readFile(path, bytesMax: NodeIdentity.fileBytesMax).flatMap {
            try? JSONDecoder().decode(Content.self, from: Data($0))
        }
        if let found, found.format > Self.formatVersion {
            throw ServerError.dataFolder(
                folder,
                "node/starts.json was written by another version (format \(found.format)); use that version's Server")
        }
        let stored = found.flatMap { $0.isWhole && $0.newest.number < NodeRun.numberMax ? $0 : nil }
        run = NodeRun(
            number: (stored?.newest.number ?? seconds) + 1, nonce: .random(in: 1 ... .max),
            earlier: Array((stored.map { [$0.newest.nonce] + $0.earlier } ?? []).prefix(NodeRun.earlierMax)))
        let members = (stored?.members ?? []).compactMap { start in
            start.member.map { (NodeID($0), NodeRun(number: start.number, nonce: start.nonce)) }
        }
        peers = KnownRuns(Dictionary(members, uniquingKeysWith: { $1 }), copies: stored?.copies ?? [])
        do {
            try store(peers)
        } catch {
            throw ServerError.dataFolder(folder, "the start counter in node/starts.json can't be written: \(error)")
        }
    }

    /// Remembers the newest starts of the other members.
    package func store(_ peers: KnownRuns) throws {
        let members = peers.newest.sorted { $0.key < $1.key }.map {
            Content.Start(member: $0.key.rawValue, number: $0.value.number, nonce: $0.value.nonce)
        }
        var content = Content(
            newest: Content.Start(number: run.number, nonce: run.nonce), earlier: run.earlier, members: members,
            copies: peers.copies)
        content.checksum = try content.expectedChecksum()
        try fileSystem.replaceFile(path, with: content.encoded())
    }
}

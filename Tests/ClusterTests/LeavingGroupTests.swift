// The files of a removed group are neither deleted nor reopened while a background task may still change them.
import Base
import FileIO
import Raft
import SegmentedLog
import SuiteTraits
import Synchronization
import Testing

@testable import Cluster

/// A store that covers every entry, so that the log is trimmed as soon as it has two segments.
final class CoveringStore: SnapshotStore {
    let fileSystem: any FileSystem
    let format = "test"
    let incomingFolder = "data/incoming"
    let mayHaveLeftovers = false
    let flushed = SnapshotPoint(index: 1000, term: 1)
    let firstIndexKept: LogIndex? = 1000
    let duplicatesLog = false
    let stateBytes: UInt64 = 0
    let stateFolder: String? = nil
    var membershipFile: MembershipFile { MembershipFile(path: "data/members", fileSystem: fileSystem) }

    init(fileSystem: any FileSystem) { self.fileSystem = fileSystem }

    func flush() {}
    func checkpoint(_ number: UInt64) throws(SnapshotFailure) -> SnapshotCheckpoint { throw SnapshotFailure("unused") }
    func sending(_ isUnderWay: Bool) {}
    func check(_ manifest: SnapshotManifest) {}
    func install(_ manifest: SnapshotManifest, log: SegmentedLog) {}
    func scrub(_ position: inout ScrubPosition, bytesMax: Int) -> Int? { nil }
    func mendMetadata() -> [String] { [] }
}

@Suite(.shared) struct LeavingGroupTests {
    @Test(arguments: [false, true]) func aRemovedGroupWaitsForItsTrim(isReopened: Bool) throws {
        let (node, machine, id) = (try LoneHost(), ScriptedMachine(), GroupID(rawValue: 16))
        machine.snapshotStore = CoveringStore(fileSystem: node.fileSystem)
        var options = SegmentedLog.Options()
        options.segmentBytes = 16 * 1024
        options.naming = .index
        try node.add(id, machine, options: options)
        for _ in 0..<5 {
            node.run(turns: 100)
            _ = node.propose([UInt8](repeating: 1, count: 10_000), to: id)
        }
        node.run(turns: 300)
        try #require(node.snapshotTasks.count == 1)

        let calls = Mutex(0)
        let useFiles: @Sendable () -> Void = { calls.withLock { $0 += 1 } }
        if isReopened {
            node.host.setUnavailable(id, because: "it failed", retry: useFiles)
        } else {
            node.host.close(id, refusal: .notLeader(leader: nil), done: useFiles)
        }
        node.run(turns: 300)
        #expect(calls.withLock { $0 } == 0)

        node.inbox.post(.snapshot(id, node.snapshotTasks[0].perform { _, _ in }))
        node.run(turns: 300)
        #expect(calls.withLock { $0 } == 1)
    }
}

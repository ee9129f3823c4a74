// A delay shows in its own stage of a write, and the stages add up to the write's time. Times are in milliseconds.
import Raft
import SuiteTraits
import Synchronization
import Testing

@testable import Cluster

private final class RecordingTimer: WriteTimer {
    let time = Atomic<UInt64>(1)
    let sums = Mutex<[WriteStage: UInt64]>([:])

    func now() -> UInt64 { time.load(ordering: .relaxed) }

    func record(_ stage: WriteStage, of kind: WriteKind, nanoseconds: UInt64, writes: Int) {
        sums.withLock { $0[stage, default: 0] += nanoseconds / 1_000_000 * UInt64(writes) }
    }
}

@Suite(.shared) struct WriteStageTests {
    private static let partition = GroupID(rawValue: 16)
    private let timer = RecordingTimer()

    private var sums: [UInt64] { timer.sums.withLock { sums in WriteStage.allCases.compactMap { sums[$0] } } }

    /// A write waits for one turn of 10 ms, its disk takes 25, and the host looks at the disk after 40.
    private func write(to group: GroupID, _ wait: Proposal.Wait, isClients: Bool = true) throws -> LoneHost {
        let (node, machine) = (try LoneHost(timer: timer), ScriptedMachine())
        machine.slow = [7]
        try node.add(group, machine)
        node.run(turns: 100)
        (node.holdsStorage, node.holdsApply) = (true, true)
        var proposal = Proposal(payload: [7], operations: 3, wait: wait) { _ in }
        proposal.arrival = isClients ? node.now : 0
        node.inbox.post(.propose(group, proposal))
        node.run(turns: 4)
        node.releaseStorage(writtenAt: node.now - 5_000_000)
        timer.time.store(node.now + 10_000_000, ordering: .relaxed)
        node.run(turns: 7)
        node.releaseApply()
        timer.time.store(node.now, ordering: .relaxed)
        node.poll()
        return node
    }

    @Test func theDiskAndApplyHaveTheirOwnStages() throws {
        _ = try write(to: Self.partition, .applied)
        #expect(sums == [10, 25, 0, 75], "a single node waits for no majority, and a batch counts once")
    }

    @Test func eachCommandOnKeysCounts() throws {
        _ = try write(to: .keyValue, .applied)
        #expect(sums == [30, 75, 0, 225])
    }

    @Test func aWriteThatWaitsOnlyForTheLeaderEndsWithItsDisk() throws {
        _ = try write(to: Self.partition, .appended)
        #expect(sums == [10, 25, 0, 15])
    }

    @Test func theClustersOwnCommandsDoNotCount() throws {
        _ = try write(to: Self.partition, .applied, isClients: false)
        #expect(sums.isEmpty)
    }

    @Test(arguments: [(5, [1, 2, 2, 4]), (2, [1, 2, 0, 6])] as [(UInt64, [UInt64])])
    func replicationIsTheWaitBeyondTheLeadersDisk(committed: UInt64, expected: [UInt64]) throws {
        func time(_ milliseconds: UInt64) -> UInt64 { 1 + milliseconds * 1_000_000 }
        var (writes, proposal) = (PendingWrites(), Proposal(payload: []) { _ in })
        proposal.arrival = time(0)
        for index: LogIndex in 1...2 {
            writes.append(proposal, at: WritePlace(index: index, term: 1, times: EntryTimes(proposed: time(1))))
        }
        writes.noteDurable(through: 1, at: time(3))
        writes.noteCommitted(through: 1, at: time(committed))
        writes.noteDurable(through: 2, at: time(7))
        writes.noteCommitted(through: 2, at: time(8))
        let write = writes.popFirst(through: 1)
        timer.record(proposal, of: Self.partition, try #require(write).place.times, end: time(9))
        #expect(sums == expected)
    }
}

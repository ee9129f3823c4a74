// A group member delivers no record of a partition that another member may own. It releases a partition only when its
// reader is done with it.
import SuiteTraits
import TestSupport
import Testing

@testable import StrataClient

@Suite(.exclusive) struct OwnershipTests {
    private let first = OwnedPartition(topic: "events", topicID: 7, number: 0)
    private let second = OwnedPartition(topic: "events", topicID: 7, number: 1)
    private let time = ManualClock()
    private let clock: ClientClock
    private var later: ClientClock.Instant { clock.now + .seconds(3600) }

    init() { clock = ClientClock(time) }

    private func record(_ offset: UInt64, _ partition: OwnedPartition) -> IncomingRecord {
        IncomingRecord(
            partition: partition.number, offset: offset, timestampMilliseconds: 0, key: nil, value: nil, headers: [])
    }

    @Test func recordsOfAllPartitionsTakeTurns() async throws {
        let ownership = Ownership(recordsMax: 10, clock: clock)
        #expect(ownership.assign([first, second], until: later, revocationEnd: later) == [first, second])
        for offset in UInt64(0)..<3 {
            for partition in [first, second] {
                #expect(await ownership.offer(record(offset, partition), of: partition))
            }
        }
        var seen: [UInt32: [UInt64]] = [:]
        for _ in 0..<4 {
            let record = try #require(try await ownership.next())
            seen[record.partition, default: []].append(record.offset)
        }
        #expect(seen == [0: [0, 1], 1: [0, 1]])
    }

    @Test func aRecordCountsOnceTheNextIsAskedFor() async throws {
        let ownership = Ownership(recordsMax: 10, clock: clock)
        _ = ownership.assign([first], until: later, revocationEnd: later)
        for offset in UInt64(5)..<8 { #expect(await ownership.offer(record(offset, first), of: first)) }
        _ = try await ownership.next()
        #expect(ownership.uncommitted(includesCurrent: false).isEmpty)
        _ = try await ownership.next()
        #expect(ownership.uncommitted(includesCurrent: false) == [first: 6])
        ownership.noteCommitted([first: 6])
        #expect(ownership.uncommitted(includesCurrent: false).isEmpty)
        #expect(ownership.uncommitted(includesCurrent: true) == [first: 7])
    }

    @Test func aRevokedPartitionWaitsForTheReader() async throws {
        let ownership = Ownership(recordsMax: 10, clock: clock)
        _ = ownership.assign([first, second], until: later, revocationEnd: later)
        for offset in UInt64(0)..<3 { #expect(await ownership.offer(record(offset, first), of: first)) }
        _ = try await ownership.next()
        ownership.place(second, committed: nil, start: nil)
        #expect(ownership.assign([second], until: later, revocationEnd: later).isEmpty)
        #expect(!ownership.hasRevoked && ownership.all == [first, second] && ownership.assigned == [second])
        #expect(await !ownership.offer(record(3, first), of: first))
        // The reader asks for more and gets no record of the revoked partition.
        #expect(await ownership.offer(record(9, second), of: second))
        #expect(try await ownership.next()?.partition == 1)
        #expect(ownership.hasRevoked && ownership.uncommitted(includesCurrent: false) == [first: 1])
        ownership.dropRevoked()
        #expect(ownership.all == [second] && !ownership.hasRevoked)
    }

    /// A member with `first`, whose reader has got the records 5 and 6 and commits them itself.
    private func afterTwoRecords() async throws -> Ownership {
        let ownership = Ownership(recordsMax: 10, clock: clock)
        ownership.keepUncommitted()
        _ = ownership.assign([first], until: later, revocationEnd: later)
        ownership.place(first, committed: nil, start: 5)
        for offset in UInt64(5)..<7 { #expect(await ownership.offer(record(offset, first), of: first)) }
        for _ in 0..<2 { _ = try await ownership.next() }
        return ownership
    }

    @Test func aCommitGoesPastHolesThatFollowItsRecords() async throws {
        let ownership = try await afterTwoRecords()
        for hole: Range<UInt64> in [7..<8, 8..<20] { ownership.noteHole(of: first, hole) }
        #expect(ownership.uncommitted(includesCurrent: false) == [first: 6])
        #expect(ownership.uncommitted(includesCurrent: true) == [first: 20])
        ownership.noteCommitted([first: 20])
        ownership.finishCurrent()
        ownership.noteHole(of: first, 21..<30)
        #expect(ownership.uncommitted(includesCurrent: true).isEmpty)
    }

    @Test(arguments: [false, true]) func aRevokedPartitionWaitsForItsTransaction(commits: Bool) async throws {
        let ownership = try await afterTwoRecords()
        ownership.finishCurrent()
        _ = ownership.assign([], until: later, revocationEnd: later)
        #expect(!ownership.hasRevoked)
        if commits { ownership.noteCommitted([first: 7]) } else { ownership.rewind() }
        #expect(ownership.hasRevoked && ownership.uncommitted(includesCurrent: true).isEmpty)
        ownership.dropRevoked()
        #expect(!ownership.takeLoss())
    }

    @Test(arguments: [nil, 7] as [UInt64?]) func aRewoundPartitionIsPlacedAgain(committed: UInt64?) async throws {
        let ownership = try await afterTwoRecords()
        ownership.rewind()
        #expect(await !ownership.offer(record(7, first), of: first))
        // A commit whose outcome is unknown must not be overwritten with the start.
        #expect(ownership.unstoredStarts.isEmpty)
        #expect(ownership.assign([first], until: later, revocationEnd: later) == [first])
        #expect(ownership.place(first, committed: committed, start: nil) == committed ?? 5)
        #expect(await ownership.offer(record(7, first), of: first))
    }

    /// A reader whose value is the offset of its next record; -1 at the end, -2 after a failure.
    private func reader(_ ownership: Ownership) -> SteppedTask<Int> {
        SteppedTask {
            do { return try await ownership.next().map { Int($0.offset) } ?? -1 } catch { return -2 }
        }
    }

    @Test func nothingIsDeliveredOnceTheSessionIsOver() async {
        let ownership = Ownership(recordsMax: 10, clock: clock)
        _ = ownership.assign([first], until: clock.now + .milliseconds(50), revocationEnd: later)
        for offset in UInt64(0)..<2 { #expect(await ownership.offer(record(offset, first), of: first)) }
        time.advance(to: .milliseconds(49))
        #expect(!ownership.isOver && reader(ownership).step() == 0)
        time.advance(to: .milliseconds(50))
        let reading = reader(ownership)
        #expect(ownership.isOver && reading.step() == nil)
        ownership.loseAll()
        #expect(ownership.assign([first], until: later, revocationEnd: later) == [first])
        #expect(await ownership.offer(record(4, first), of: first))
        #expect(reading.step() == 4)
    }

    @Test func aSlowReaderThrottlesFetching() async throws {
        let ownership = Ownership(recordsMax: 2, clock: clock)
        let first = self.first
        let records = (UInt64(0)..<6).map { record($0, first) }
        _ = ownership.assign([first], until: later, revocationEnd: later)
        let taken = Counter()
        let giving = SteppedTask {
            for record in records where await ownership.offer(record, of: first) { taken.add() }
            return true
        }
        for offset in 0..<6 {
            #expect(giving.step() == (offset < 4 ? nil : true))
            #expect(taken.value == min(offset + 2, 6))
            #expect(reader(ownership).step() == offset)
        }
    }

    @Test func theEndAndAFailureReachTheReader() async {
        let ownership = Ownership(recordsMax: 2, clock: clock)
        let reading = reader(ownership)
        #expect(reading.step() == nil)
        ownership.close()
        #expect(reading.step() == -1)
        let failing = Ownership(recordsMax: 2, clock: clock)
        failing.fail(ClientError(.invalid, "no"))
        await #expect(throws: ClientError(.invalid, "no")) { try await failing.next() }
    }

    /// The timeout may fire before the waiter is registered. The wait must still end.
    @Test func aWaitThatIsOverAtOnceEnds() {
        let ownership = Ownership(recordsMax: 1, clock: ClientClock(LostTimerClock()))
        #expect(SteppedTask { await ownership.waitForReader(.zero) }.step() != nil)
    }
}

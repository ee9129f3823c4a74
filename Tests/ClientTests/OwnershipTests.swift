// A group member delivers no record of a partition that another member may own. It releases a partition only when its
// reader is done with it.
import Testing

@testable import StrataClient

@Suite struct OwnershipTests {
    private let first = OwnedPartition(topic: "events", topicID: 7, number: 0)
    private let second = OwnedPartition(topic: "events", topicID: 7, number: 1)
    private let later = ContinuousClock.now + .seconds(3600)

    private func record(_ offset: UInt64, _ partition: OwnedPartition) -> IncomingRecord {
        IncomingRecord(
            partition: partition.number, offset: offset, timestampMilliseconds: 0, key: nil, value: nil, headers: [])
    }

    @Test func recordsOfAllPartitionsTakeTurns() async throws {
        let ownership = Ownership(recordsMax: 10)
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
        let ownership = Ownership(recordsMax: 10)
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
        let ownership = Ownership(recordsMax: 10)
        _ = ownership.assign([first, second], until: later, revocationEnd: later)
        for offset in UInt64(0)..<3 { #expect(await ownership.offer(record(offset, first), of: first)) }
        _ = try await ownership.next()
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

    @Test func nothingIsDeliveredOnceTheSessionIsOver() async throws {
        let ownership = Ownership(recordsMax: 10)
        _ = ownership.assign([first], until: .now + .milliseconds(50), revocationEnd: later)
        #expect(await ownership.offer(record(0, first), of: first))
        try await Task.sleep(for: .milliseconds(60))
        #expect(ownership.isOver)
        let reading = Task { try await ownership.next() }
        try await Task.sleep(for: .milliseconds(50))
        ownership.loseAll()
        #expect(ownership.assign([first], until: later, revocationEnd: later) == [first])
        #expect(await ownership.offer(record(4, first), of: first))
        #expect(try await reading.value?.offset == 4)
    }

    @Test func aSlowReaderThrottlesFetching() async throws {
        let ownership = Ownership(recordsMax: 2)
        let first = self.first
        let records = (UInt64(0)..<6).map { record($0, first) }
        _ = ownership.assign([first], until: later, revocationEnd: later)
        let giving = Task {
            for record in records { guard await ownership.offer(record, of: first) else { return false } }
            return true
        }
        for offset in UInt64(0)..<6 { #expect(try await ownership.next()?.offset == offset) }
        #expect(await giving.value)
    }

    @Test func theEndAndAFailureReachTheReader() async throws {
        let ownership = Ownership(recordsMax: 2)
        let reading = Task { try await ownership.next() }
        ownership.close()
        #expect(try await reading.value == nil)
        let failing = Ownership(recordsMax: 2)
        failing.fail(ClientError(.invalid, "no"))
        await #expect(throws: ClientError(.invalid, "no")) { try await failing.next() }
    }

    /// The timeout may fire before the waiter is registered. The wait must still end.
    @Test func aWaitThatIsOverAtOnceEnds() async {
        await withTaskGroup(of: Void.self) { group in
            for _ in 0..<8 {
                group.addTask {
                    for _ in 0..<2_000 { await Ownership(recordsMax: 1).waitForReader(.zero) }
                }
            }
        }
    }
}

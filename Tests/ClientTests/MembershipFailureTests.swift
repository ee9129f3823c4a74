// After a failure, a member of a consumer group skips no record and does not retry without a pause.
import Foundation
import GRPCCore
import StrataProtocol
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import StrataClient

@Suite(.exclusive) struct MembershipFailureTests {
    /// Joins a group and returns the offset of the first record.
    private func firstOffset(
        from start: ConsumeStart, at addresses: [String], clock: ManualClock = ManualClock(skipping: .milliseconds(100))
    ) async throws -> UInt64? {
        var clientOptions = ClientOptions.patient
        // No time is left for a retry, so every failure reaches the member at once.
        clientOptions.retryPause = clientOptions.requestTimeout * 2
        let client = try StrataClient(endpoints: addresses, options: clientOptions, clock: clock)
        var options = ConsumerOptions()
        options.sessionTimeout = .seconds(600)
        options.commitInterval = nil
        options.start = start
        do {
            let record = try await client.withConsumer(group: "readers", topics: ["events"], options: options) {
                var records = $0.makeAsyncIterator()
                return try await records.next()
            }
            await client.close()
            return record?.offset
        } catch {
            await client.close()
            throw error
        }
    }

    @Test(arguments: [ConsumeStart.latest, .timestamp(milliseconds: 1)])
    func aFailedFirstReadKeepsItsStartOffset(start: ConsumeStart) async throws {
        try await FakeCluster.with(nodes: 1, services: [FakeCoordinator()]) { cluster, addresses in
            cluster.state.withLock { state in
                // A record arrives as each stream starts. The first stream ends before it delivers any.
                state.onConsume = { number, state in
                    state.batches.append(Data([1]))
                    state.batchesPerStream = number == 1 ? 0 : nil
                }
            }
            let offset = try await firstOffset(from: start, at: addresses)
            #expect(offset == 0)
            let second = cluster.state.withLock { $0.consumes.dropFirst().first }
            #expect(second?.startFrom == .startOffset)
        }
    }

    @Test func aFinalErrorOfTheOffsetFetchReachesTheReader() async throws {
        let coordinator = FakeCoordinator(firstFetchError: RPCError(code: .invalidArgument, message: "wrong"))
        try await FakeCluster.with(nodes: 1, services: [coordinator]) { cluster, addresses in
            cluster.state.withLock { $0.batches = [Data([1])] }
            let error = await #expect(throws: ClientError.self) {
                try await firstOffset(from: .earliest, at: addresses)
            }
            #expect(error?.code == .invalid)
        }
    }

    @Test func aFailedOffsetFetchIsRetriedAfterAPause() async throws {
        let coordinator = FakeCoordinator(firstFetchError: RPCError(code: .unavailable, message: "not now"))
        try await FakeCluster.with(nodes: 1, services: [coordinator]) { cluster, addresses in
            cluster.state.withLock { $0.batches = [Data([1])] }
            let clock = ManualClock()
            let reading = Pending { try await firstOffset(from: .earliest, at: addresses, clock: clock) }
            try await waitUntil("the member pauses") { reading.hasEnded || clock.wakeUps == [.milliseconds(100)] }
            #expect(coordinator.fetches.value == 1)
            #expect(try await reading.end(at: .milliseconds(100), of: clock).get() == 0)
            #expect(coordinator.fetches.value == 2)
        }
    }

    @Test func heartbeatsPauseAgainAfterARevokedPartitionIsLost() async throws {
        let time = ManualClock()
        let clock = ClientClock(time)
        let ownership = Ownership(recordsMax: 1, clock: clock)
        let partition = OwnedPartition(topic: "events", topicID: 1, number: 0)
        let end = clock.now + .seconds(3600)
        _ = ownership.assign([partition], until: end, revocationEnd: end)
        let record = IncomingRecord(partition: 0, offset: 0, timestampMilliseconds: 0, key: nil, value: nil)
        _ = await ownership.offer(record, of: partition)
        _ = try await ownership.next()
        _ = ownership.assign([], until: end, revocationEnd: end)
        ownership.finishCurrent()
        ownership.loseAll()
        try await Pending { await ownership.waitForReader(.milliseconds(100)) }.end(at: .milliseconds(100), of: time)
            .get()
    }
}

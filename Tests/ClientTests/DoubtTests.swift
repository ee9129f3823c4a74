// Once an attempt of a write may have been carried out, the write fails as `unknown`, whatever ends it.
import GRPCCore
import StrataProtocol
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import StrataClient

@Suite(.exclusive) struct DoubtTests {
    private static let broken = FakeCluster.Step.status(RPCError(code: .unavailable, message: "the connection broke"))

    private static func status(_ code: Strata_V1_ErrorCode) -> FakeCluster.Step {
        .status(RPCError(code: .aborted, message: "as the test wants", metadata: ["strata-error": "\(code.rawValue)"]))
    }

    @Test(arguments: [Strata_V1_ErrorCode.errorStorage, .errorNotEnoughReplicas, .errorUnknownProducerID])
    func aLaterAnswerDoesNotEndTheDoubt(code: Strata_V1_ErrorCode) async throws {
        for isIdempotent in [false, true] {
            try await FakeCluster.with(nodes: 1, script: { $0 == 1 ? Self.broken : Self.status(code) }) {
                _, addresses in
                let (client, _) = try StrataClient.onManualClock(addresses)
                await expect(.unknown) { try await client.put([1], [2], isIdempotent: isIdempotent) }
                await client.close()
            }
        }
    }

    @Test func withoutDoubtTheAnswerStands() async throws {
        let script: @Sendable (Int) -> FakeCluster.Step = {
            Self.status($0 == 1 ? .errorNotEnoughReplicas : .errorStorage)
        }
        try await FakeCluster.with(nodes: 1, script: script) { _, addresses in
            let (client, _) = try StrataClient.onManualClock(addresses)
            await expect(.storage) { try await client.put([1], [2]) }
            await client.close()
        }
    }

    @Test func aClientThatClosesLeavesItsWriteInDoubt() async throws {
        try await FakeCluster.with(nodes: 1, script: { _ in Self.broken }) { cluster, addresses in
            let clock = ManualClock()
            let client = try StrataClient(endpoints: addresses, options: .patient, clock: clock)
            let write = Pending { try await client.increment([1]) }
            try await waitUntil("the write pauses") { clock.wakeUps.contains(client.options.retryPause) }
            await client.close()
            clock.advance(by: client.options.retryPause)
            #expect(try await write.result().code == .unknown)
            #expect(cluster.state.withLock { $0.values.count } == 1)
        }
    }

    @Test func aStoredBatchIsNotCalledRefused() async throws {
        let script: @Sendable (Int) -> FakeCluster.Step = {
            $0 % 2 == 1 ? .failAfterwards(.errorRequestTimedOut) : .fail(.errorMessageTooLarge)
        }
        try await FakeCluster.with(nodes: 1, script: script) { cluster, addresses in
            let (client, _) = try StrataClient.onManualClock(addresses)
            await expect(.unknown) {
                _ = try await client.produce(topic: "events", partition: 0, batch: [1], isIdempotent: true)
            }
            await expect(.unknown) {
                _ = try await client.withProducer { try await $0.send(OutgoingRecord(value: "1"), to: "events") }
            }
            #expect(cluster.state.withLock { $0.batches.count } == 2)
            await client.close()
        }
    }

    @Test func aReadIsNeverInDoubt() async throws {
        try await FakeCluster.with(nodes: 1, script: { _ in Self.status(.errorRequestTimedOut) }) { _, addresses in
            let (client, _) = try StrataClient.onManualClock(addresses)
            await expect(.unavailable) { _ = try await client.get([1]) }
            await client.close()
        }
    }
}

// Concurrent requests for keys share calls, and each keeps its own outcome.
import Foundation
import GRPCCore
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Synchronization
import Testing

@testable import StrataClient

@Suite(.exclusive) struct KeyPipelineTests {
    /// Increments 64 counters at once, again and again, until a pipeline has come. Returns the number of rounds.
    private func incrementUntilShared(_ client: StrataClient, _ cluster: FakeCluster) async throws -> Int64 {
        for round in 1...Int64(1000) {
            try await withThrowingTaskGroup(of: Void.self) { group in
                for step in 1...Int64(64) {
                    group.addTask {
                        let key = Array("k\(step)".utf8)
                        let (sum, value) = (try await client.increment(key, by: step), try await client.get(key))
                        #expect(sum == round * step && value == Array("\(sum)".utf8))
                    }
                }
                try await group.waitForAll()
            }
            if cluster.state.withLock({ !$0.pipelines.isEmpty }) { return round }
        }
        Issue.record("no requests shared a call")
        return 0
    }

    @Test func eachRequestGetsItsOwnResultAndItsOwnRetry() async throws {
        let lost = RPCError(code: .deadlineExceeded, message: "lost", metadata: ["strata-error": "7"])
        try await FakeCluster.with(nodes: 2, script: { $0.isMultiple(of: 5) ? .status(lost) : .honest }) {
            cluster, addresses in
            let client = try StrataClient(endpoints: addresses, options: .patient)
            _ = try await incrementUntilShared(client, cluster)
            #expect(cluster.state.withLock { $0.pipelines.allSatisfy { (1...128).contains($0) } })
            await client.close()
        }
    }

    @Test func aLoneRequestHasItsOwnCall() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            let client = try StrataClient(endpoints: addresses, options: .patient)
            try await client.put([1], [2])
            #expect(try await client.get([1]) == [2])
            #expect(cluster.state.withLock { $0.pipelines.isEmpty && $0.calls == 2 })
            await client.close()
        }
    }

    @Test func aRequestThatIsCancelledBeforeTheCallIsNeverSent() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            let client = try StrataClient(endpoints: addresses, options: .patient)
            let (pipeline, flags) = (Pipeline(isRead: false, options: .defaults), [SentFlag(), SentFlag()])
            let tickets = try flags.enumerated().map { place, flag in
                let put = Strata_V1_PutRequest.with { $0.key = Data([UInt8(place)]) }
                return try #require(pipeline.add(.init(operation: .put(put), sent: flag), timeout: nil))
            }
            let cancelled = Task { try await tickets[0].outcome() }
            cancelled.cancel()
            await #expect(throws: RPCError.self) { try await cancelled.value }
            try await pipeline.call(client.pool.connection(to: addresses[0]), options: .defaults)
            #expect(try await tickets[1].outcome() == .put(.with { $0.revision = 1 }))
            #expect(flags.map(\.isSet) == [false, true])
            #expect(cluster.state.withLock { Array($0.values.keys) } == [Data([1])])
            await client.close()
        }
    }

    @Test func onlyRequestsWithAboutTheSameTimeShareACall() {
        var options = CallOptions.defaults
        options.timeout = .seconds(3)
        let pipeline = Pipeline(isRead: true, options: options)
        let joined = [3000, 2950, 2000, 10_000].map {
            pipeline.add(.init(operation: .get(.init()), sent: SentFlag()), timeout: .milliseconds($0)) != nil
        }
        #expect(joined == [true, true, false, false])
        #expect(pipeline.plan.options.timeout == .milliseconds(2950))
    }
}

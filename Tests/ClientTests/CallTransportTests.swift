// Calls that exceed one connection's limit use further connections, and each can be cancelled.
import Synchronization
import Testing

@testable import StrataClient

@Suite struct CallTransportTests {
    /// The fake server allows 100 calls per connection. Cancelling a call that is queued behind them would trap in
    /// debug builds of the transport.
    @Test func moreCallsThanAConnectionTakesCanBeCancelled() async throws {
        let count = 250
        try await FakeCluster.with(nodes: 1, script: { _ in .hang }) { cluster, endpoints in
            let client = try StrataClient(endpoints: endpoints, options: .patient)
            let calls = (0..<count).map { _ in Task { _ = try? await client.get(Array("key".utf8)) } }
            let deadline = ContinuousClock.now + .seconds(60)
            while cluster.state.withLock({ $0.calls }) < count, ContinuousClock.now < deadline {
                try await Task.sleep(for: .milliseconds(10))
            }
            #expect(cluster.state.withLock { $0.calls } >= count, "some wait for others to end")
            for call in calls { call.cancel() }
            for call in calls { await call.value }
            await client.close()
        }
    }
}

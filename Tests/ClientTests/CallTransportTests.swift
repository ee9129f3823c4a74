// Calls that exceed one connection's limit use further connections, and each can be cancelled.
import SuiteTraits
import Synchronization
import Testing

@testable import StrataClient

@Suite(.exclusive) struct CallTransportTests {
    /// The fake server allows 100 calls per connection. Cancelling a call that is queued behind them would trap in
    /// debug builds of the transport.
    @Test func moreCallsThanAConnectionTakesCanBeCancelled() async throws {
        let count = 250
        try await FakeCluster.with(nodes: 1, script: { _ in .hang }) { cluster, endpoints in
            let (client, _) = try StrataClient.onManualClock(endpoints)
            let calls = (0..<count).map { _ in Task { _ = try? await client.get(Array("key".utf8)) } }
            try await waitUntil("all calls are open at once") { cluster.state.withLock { $0.hangingCalls } == count }
            for call in calls { call.cancel() }
            for call in calls { await call.value }
            await client.close()
        }
    }
}

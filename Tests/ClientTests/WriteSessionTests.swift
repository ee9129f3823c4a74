// The client opens few sessions, one at a time, and closes them when it closes. The cluster limits the number of
// sessions, so an extra one can evict another client's.
import GRPCCore
import StrataProtocol
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import StrataClient

@Suite(.exclusive) struct WriteSessionTests {
    private func client(_ endpoints: [String]) throws -> StrataClient {
        try StrataClient.onManualClock(endpoints).client
    }

    /// Increments `count` keys concurrently.
    private func increment(_ count: Int, _ client: StrataClient, to value: Int64) async {
        await withTaskGroup(of: Void.self) { group in
            for number in 0..<count {
                group.addTask {
                    let answer = try? await client.increment([UInt8(number % 256), UInt8(number / 256)])
                    #expect(answer == value)
                }
            }
        }
    }

    @Test(arguments: [1, 32, 100, 200])
    func firstWritesAtOnceOpenNoMoreSessionsThanTheyNeed(writes: Int) async throws {
        try await FakeCluster.with(nodes: 2) { cluster, addresses in
            let (client, clock) = try StrataClient.onManualClock(addresses)
            cluster.state.withLock { $0.holdsNewSessions = true }
            async let written: Void = increment(writes, client, to: 1)
            try await waitUntil("all writes wait for the first session") { clock.wakeUps.count == writes }
            cluster.state.withLock { $0.holdsNewSessions = false }
            await written
            let needed = UInt64((writes + WriteSessions.writesMax - 1) / WriteSessions.writesMax)
            #expect(cluster.state.withLock { $0.sessionsOpened } <= needed)
            await client.close()
        }
    }

    @Test func closingEndsTheSessions() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            let client = try client(addresses)
            await increment(70, client, to: 1)
            let opened = cluster.state.withLock { $0.sessions }
            #expect(!opened.isEmpty)
            await client.close()
            #expect(cluster.state.withLock { $0.sessions }.isEmpty)
            #expect(Set(cluster.state.withLock { $0.sessionsClosed }) == opened)
            await expect(.closed) { try await client.increment([1]) }
        }
    }

    @Test func aSessionThatIsBeingOpenedWhenTheClientClosesIsEndedToo() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            let (client, clock) = try StrataClient.onManualClock(addresses)
            cluster.state.withLock { $0.holdsNewSessions = true }
            let write = Pending { try await client.increment([1]) }
            try await waitUntil("the session is asked for") { clock.wakeUps.count == 1 }
            let closing = Pending { await client.close() }
            try await waitUntil("the client waits for the session") { clock.wakeUps.count == 2 }
            cluster.state.withLock { $0.holdsNewSessions = false }
            try await closing.result().get()
            #expect(try await write.result().code == .closed)
            #expect(cluster.state.withLock { $0.sessions.isEmpty && $0.sessionsClosed == [1] })
        }
    }

    /// The timeout may fire before the waiter is registered. The wait must still end.
    @Test func aWaitThatIsOverAtOnceEnds() {
        let clock = ClientClock(LostTimerClock())
        let sessions = WriteSessions(clock: clock)
        #expect(SteppedTask { await sessions.wait(since: 0, until: clock.now) }.step() != nil)
    }

    @Test func anExpiredSessionIsRenewedOnceForAllWrites() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            let client = try client(addresses)
            await increment(20, client, to: 1)
            #expect(cluster.state.withLock { $0.sessionsOpened } == 1)
            cluster.state.withLock { $0.sessions = [] }
            await increment(20, client, to: 2)
            #expect(cluster.state.withLock { $0.sessionsOpened } == 2)
            await client.close()
        }
    }
}

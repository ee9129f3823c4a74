// The client opens few sessions, one at a time, and closes them when it closes. The cluster limits the number of
// sessions, so an extra one can evict another client's.
import GRPCCore
import StrataProtocol
import Synchronization
import Testing

@testable import StrataClient

@Suite struct WriteSessionTests {
    private func client(_ endpoints: [String]) throws -> StrataClient {
        var options = ClientOptions.patient
        options.requestTimeout = .seconds(60)
        options.attemptTimeout = .seconds(60)
        return try StrataClient(endpoints: endpoints, options: options)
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
            let client = try client(addresses)
            await increment(writes, client, to: 1)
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
            let client = try client(addresses)
            // Connect first, so that the request to open a session is sent promptly.
            _ = try await client.get([1])
            cluster.state.withLock { $0.holdsNewSessions = true }
            let write = Task { try? await client.increment([1]) }
            while !client.sessions.isOpening { await Task.yield() }
            cluster.state.withLock { $0.holdsNewSessions = false }
            await client.closeSessions(within: .seconds(20))
            await client.close()
            _ = await write.value
            #expect(cluster.state.withLock { $0.sessions }.isEmpty)
        }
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

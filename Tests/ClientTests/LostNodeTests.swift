// A node that is silent, cut off or at a new IP address neither stops nor misleads the client.
import Foundation
import NIOCore
import NIOPosix
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import StrataClient

@Suite(.exclusive) struct LostNodeTests {
    private func count(_ client: StrataClient) async throws -> Int {
        let read = client.records(of: "events", from: .earliest, options: ReadOptions(follows: false))
        return try await read.reduce(0) { count, _ in count + 1 }
    }

    /// The kernel of a frozen node accepts connections.
    @Test func aStreamLeavesALeaderThatNeverSpeaks() async throws {
        let frozen = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelOption(.autoRead, value: false).bind(host: "127.0.0.1", port: 0).get()
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            cluster.state.withLock { $0.batches = [Data([0])] }
            var options = ClientOptions.patient
            (options.connectTimeout, options.pingTimeout) = (.milliseconds(200), .milliseconds(500))
            let client = try StrataClient(endpoints: addresses, options: options)
            client.routing.learn("events", 0, "127.0.0.1:\(frozen.localAddress?.port ?? 0)")
            let read = client.records(of: "events", from: [0: .earliest], options: ReadOptions(follows: false))
            #expect(try await Pending { try await read.first { _ in true }?.offset }.result().get() == 0)
            await client.close()
        }
        try await frozen.close()
    }

    @Test func aNodeThatIsCutOffHidesNoPartition() async throws {
        try await FakeCluster.with(nodes: 2) { cluster, addresses in
            cluster.state.withLock { ($0.namesMembers, $0.cutOff, $0.logs) = (true, 1, [[Data([0])], [Data([1])]]) }
            let calls: [@Sendable (StrataClient) async throws -> Bool] = [
                { try await count($0) == 2 },
                { try await $0.endOffset("events", 1, until: $0.newDeadline) == 1 },
                { try await $0.produce(topic: "events", partition: 1, batch: [2]).baseOffset == 1 },
                {
                    try await $0.withProducer {
                        try await $0.send(OutgoingRecord(value: "3"), to: "events", partition: 1)
                    }
                    .offset == 2
                },
            ]
            for call in calls {
                let client = try StrataClient(endpoints: [addresses[1]], options: .patient)
                #expect(try await call(client))
                await client.close()
            }
        }
    }

    @Test func aFailedServerIsPassedOverForAWhile() {
        let time = ManualClock()
        let clock = ClientClock(time)
        let servers = ServerChoice(endpoints: ["a", "b"], clock: clock)
        servers.learn(members: ["a", "b", "c"])
        func choices() -> Set<String> { Set((0..<4).map { _ in servers.next() }) }
        #expect(choices() == ["a", "b"])
        let begun = clock.now
        time.advance(by: .seconds(2))
        servers.avoid("a", afterAttemptSince: begun)
        #expect(choices() == ["b"])
        servers.avoid("b", afterAttemptSince: clock.now)
        #expect(choices() == ["c"])
        servers.avoid("c", afterAttemptSince: begun)
        #expect(choices() == ["b"], "the one that failed fastest")
        time.advance(by: .seconds(7))
        #expect(choices() == ["a", "b"])
    }

    /// Nobody listens at the name's first address, and the name is unknown for a while.
    @Test func aNameIsFollowedToItsNewAddress() async throws {
        try await FakeCluster.with(nodes: 1) { _, addresses in
            let lookups = Counter()
            let names = HostNames { _ in
                lookups.add()
                return [["127.0.0.2"], []].dropFirst(lookups.value - 1).first ?? ["127.0.0.1"]
            }
            let endpoint = "node1.test:\(try ConnectionPool.parse(addresses[0]).port)"
            let client = try StrataClient(
                endpoints: [endpoint], options: .patient, clock: ContinuousClock(), names: names)
            #expect(try await client.put([1], [2]) == 1)
            await client.close()
        }
    }

    @Test func aNameWithoutAnAnswerHoldsUpNoOther() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            cluster.state.withLock { $0.batches = [Data([0])] }
            let release = DispatchSemaphore(value: 0)
            defer { release.signal() }
            let names = HostNames { host in
                if host == "slow.test" { release.wait() }
                return ["127.0.0.1"]
            }
            let port = try ConnectionPool.parse(addresses[0]).port
            let client = try StrataClient(
                endpoints: ["fast.test:\(port)"], options: .patient, clock: ContinuousClock(), names: names)
            client.routing.learn("events", 0, "slow.test:\(port)")
            let read = client.records(of: "events", from: [0: .earliest], options: ReadOptions(follows: false))
            #expect(try await Pending { try await read.first { _ in true }?.offset }.result().get() == 0)
            await client.close()
        }
    }
}

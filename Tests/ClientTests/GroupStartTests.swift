// Where a member of a consumer group begins, and what it does when a node denies its offset or its partition.
import Foundation
import GRPCCore
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import StrataClient

@Suite(.exclusive) struct GroupStartTests {
    private let coordinator = FakeCoordinator()

    /// Runs `body` as a member that commits only when it must.
    private func withMember<Value: Sendable>(
        of client: StrataClient, from start: ConsumeStart, isManual: Bool = false,
        _ body: @escaping @Sendable (Consumer) async throws -> Value
    ) async throws -> Result<Value, any Error> {
        var options = ConsumerOptions()
        options.sessionTimeout = .seconds(600)
        options.commitInterval = isManual ? nil : .seconds(3_600)
        options.start = start
        let result = try await Pending { [options] in
            try await client.withConsumer(group: "readers", topics: ["events"], options: options, body)
        }.result()
        await client.close()
        return result
    }

    private func client(_ addresses: [String]) throws -> StrataClient {
        try StrataClient(endpoints: addresses, options: .patient)
    }

    private static func firstOffset(_ consumer: Consumer) async throws -> UInt64? {
        try await consumer.first { _ in true }?.offset
    }

    @Test func aMemberWaitsForAStableOffsetAndStaysInItsGroup() async throws {
        coordinator.stored.withLock { $0 = [0: 1] }
        coordinator.unstableFetches.withLock { $0 = 2 }
        try await FakeCluster.with(nodes: 1, services: [coordinator]) { cluster, addresses in
            cluster.state.withLock { $0.logs = [[Data([0]), Data([1])]] }
            let offset = try await withMember(of: client(addresses), from: .earliest, Self.firstOffset).get()
            #expect(offset == 1)
            #expect(coordinator.fetches.value == 3 && coordinator.heartbeats.value >= 3)
        }
    }

    /// The member could crash at any time.
    @Test(arguments: [false, true])
    func theEndsAreStoredBeforeAnythingIsRead(isManual: Bool) async throws {
        coordinator.assigned.withLock { $0 = [0, 1] }
        try await FakeCluster.with(nodes: 1, services: [coordinator]) { cluster, addresses in
            cluster.state.withLock { $0.logs = [[Data([0]), Data([1])], []] }
            try await withMember(of: client(addresses), from: .latest, isManual: isManual) { _ in
                try await waitUntil("the member reads") { !cluster.state.withLock { $0.consumes.isEmpty } }
                #expect(coordinator.stored.withLock { $0 } == [0: 2, 1: 0])
            }.get()
        }
    }

    @Test func aMemberThatLeavesStoresWhereAQuietPartitionBegan() async throws {
        try await FakeCluster.with(nodes: 1, services: [coordinator]) { cluster, addresses in
            try await withMember(of: client(addresses), from: .earliest) { _ in
                try await waitUntil("the member reads") { !cluster.state.withLock { $0.consumes.isEmpty } }
            }.get()
            #expect(coordinator.stored.withLock { $0 } == [0: 0])
        }
    }

    @Test func aPartitionThatWasAddedIsReadFromItsFirstRecord() async throws {
        coordinator.assigned.withLock { $0 = [0, 1] }
        coordinator.stored.withLock { $0 = [0: 1] }
        try await FakeCluster.with(nodes: 2, services: [coordinator]) { cluster, addresses in
            cluster.state.withLock { ($0.namesMembers, $0.cutOff, $0.logs) = (true, 1, [[Data([0])], [Data([1])]]) }
            let offset = try await withMember(of: client([addresses[1]]), from: .latest, Self.firstOffset).get()
            #expect(offset == 0)
            #expect(coordinator.stored.withLock { $0 } == [0: 1, 1: 1])
        }
    }

    /// The deposed leader's log ends at 0.
    @Test func aDeposedLeaderDoesNotSetTheGroupBack() async throws {
        coordinator.stored.withLock { $0 = [0: 2] }
        try await FakeCluster.with(nodes: 2, services: [coordinator]) { cluster, addresses in
            cluster.state.withLock { ($0.namesMembers, $0.cutOff, $0.batches) = (true, 1, (0..<3).map { Data([$0]) }) }
            let offset = try await withMember(of: client([addresses[1]]), from: .earliest, Self.firstOffset).get()
            #expect(offset == 2)
            #expect(coordinator.committed == [3])
        }
    }

    /// A restored log may end before the group's offset.
    @Test func anEndThatTheLeaderRepeatsIsBelieved() async throws {
        coordinator.stored.withLock { $0 = [0: 9] }
        try await FakeCluster.with(nodes: 1, services: [coordinator]) { cluster, addresses in
            cluster.state.withLock { $0.onConsume = { call, state in if call == 3 { state.batches = [Data([0])] } } }
            let offset = try await withMember(of: client(addresses), from: .earliest, Self.firstOffset).get()
            #expect(offset == 0)
        }
    }

    @Test func aDeniedPartitionIsReportedAndTriedAgain() async throws {
        try await FakeCluster.with(nodes: 1, services: [coordinator]) { cluster, addresses in
            cluster.state.withLock { state in
                state.batches = [Data([0])]
                state.onConsume = { _, _ in throw RPCError(code: .notFound, message: "no such partition") }
            }
            try await withMember(of: client(addresses), from: .earliest) { consumer in
                try await waitUntil("the problem shows") { consumer.problems.map(\.code) == [.unknownTopic] }
                cluster.state.withLock { $0.onConsume = { _, _ in } }
                #expect(try await Self.firstOffset(consumer) == 0)
                #expect(consumer.problems.isEmpty)
            }.get()
        }
    }

    @Test func aPartitionThatStaysDeniedFailsTheConsumer() async throws {
        try await FakeCluster.with(nodes: 1) { _, addresses in
            let time = ManualClock(skipping: .milliseconds(100))
            var patient = ClientOptions.patient
            patient.requestTimeout = .seconds(1)
            let client = try StrataClient(endpoints: addresses, options: patient, clock: time)
            let ownership = Ownership(recordsMax: 1, clock: client.clock)
            var options = ConsumerOptions()
            options.sessionTimeout = .seconds(1)
            let partition = OwnedPartition(topic: "events", topicID: 0, number: 5)
            await PartitionReader(client: client, ownership: ownership, partition: partition, options: options)
                .run(from: .earliest)
            #expect(time.elapsed == .seconds(2))
            await expect(.unknownTopic) { _ = try await ownership.next() }
            await client.close()
        }
    }
}

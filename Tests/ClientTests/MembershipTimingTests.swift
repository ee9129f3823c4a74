// When a member of a consumer group sends heartbeats and commits, and when it stops trusting its session.
import Foundation
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import StrataClient

@Suite(.exclusive) struct MembershipTimingTests {
    /// Runs `body` once the member has its partition and waits for its second heartbeat, at time zero.
    private func withMember(
        _ coordinator: FakeCoordinator, _ body: @Sendable (Consumer, ManualClock) async throws -> Void
    ) async throws {
        try await FakeCluster.with(nodes: 1, services: [coordinator]) { cluster, addresses in
            cluster.state.withLock { $0.batches = [Data([0]), Data([1])] }
            let clock = ManualClock()
            let client = try StrataClient(endpoints: addresses, options: .patient, clock: clock)
            var options = ConsumerOptions()
            options.sessionTimeout = .seconds(10)
            options.commitInterval = .milliseconds(700)
            try await client.withConsumer(group: "readers", topics: ["events"], options: options) { consumer in
                try await waitUntil("the member pauses") { clock.wakeUps.contains(.seconds(1)) }
                try await body(consumer, clock)
            }
            await client.close()
        }
    }

    @Test func heartbeatsFollowTheCoordinatorsInterval() async throws {
        let coordinator = FakeCoordinator()
        try await withMember(coordinator) { _, clock in
            for second in 1...3 {
                try await waitUntil("the member pauses") { clock.wakeUps.contains(.seconds(second)) }
                clock.advance(to: .seconds(second) - .milliseconds(1))
                #expect(coordinator.heartbeats.value == second)
                clock.advance(to: .seconds(second))
                try await waitUntil("a heartbeat arrives") { coordinator.heartbeats.value == second + 1 }
            }
        }
    }

    /// The last tenth allows for clock drift.
    @Test func aMemberWithoutAnswersStopsAtNineTenthsOfItsSession() async throws {
        try await withMember(FakeCoordinator(answeredHeartbeats: 1)) { consumer, clock in
            clock.advance(to: .milliseconds(8999))
            #expect(consumer.assignment.count == 1)
            clock.advance(to: .milliseconds(9000))
            #expect(consumer.assignment.isEmpty)
        }
    }

    @Test func processedRecordsAreCommittedAtTheInterval() async throws {
        let coordinator = FakeCoordinator()
        try await withMember(coordinator) { consumer, clock in
            var records = consumer.makeAsyncIterator()
            for _ in 0..<2 { _ = try await records.next() }
            try await waitUntil("a commit is planned") { clock.wakeUps.contains(.milliseconds(700)) }
            clock.advance(to: .milliseconds(699))
            #expect(coordinator.committed.isEmpty)
            clock.advance(to: .milliseconds(700))
            try await waitUntil("the next commit is planned") { clock.wakeUps.contains(.milliseconds(1400)) }
            #expect(coordinator.committed == [1])
        }
    }
}

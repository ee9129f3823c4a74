// Calls as programs for release 21de153 wrote them. They must compile, and behave as they did then.
import Foundation
import StrataClient
import StrataProtocol
import SuiteTraits
import Synchronization
import Testing

@Suite(.exclusive) struct DeprecatedTests {
    private struct Stop: Error {}

    /// Runs `body` with a client of a cluster whose topic `events` has four records.
    private func withFourRecords(_ body: @escaping @Sendable (StrataClient, FakeCluster) async throws -> Void)
        async throws
    {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            cluster.state.withLock { $0.batches = (0..<4).map { Data([$0]) } }
            let client = try StrataClient(endpoints: addresses, options: .patient)
            try await body(client, cluster)
            await client.close()
        }
    }

    @Test func consumeEndsAtTheHighWatermark() async throws {
        try await withFourRecords { client, cluster in
            let values = Mutex<[[UInt8]?]>([])
            try await client.release21de153.consume(from: .offset(1), follow: nil) { record in
                values.withLock { $0.append(record.value) }
                return true
            }
            #expect(values.withLock { $0 } == [[1], [2], [3]])
            #expect(cluster.state.withLock { $0.consumes.map(\.follow) } == [false])
        }
    }

    @Test func consumeFollowsUntilItsBodyStops() async throws {
        try await withFourRecords { client, cluster in
            let offsets = Mutex<[UInt64]>([])
            try await client.release21de153.consume(from: .earliest, follow: true) { record in
                offsets.withLock { $0.append(record.offset) }
                return record.offset < 1
            }
            #expect(offsets.withLock { $0 } == [0, 1])
            #expect(cluster.state.withLock { $0.consumes.first?.follow } == true)
        }
    }

    @Test func consumeThrowsTheErrorOfItsBodyAndOnCancellation() async throws {
        try await withFourRecords { client, _ in
            await #expect(throws: Stop.self) {
                try await client.release21de153.consume(from: .earliest, follow: true) { _ in throw Stop() }
            }
            let reading = Task {
                try await client.release21de153.consume(from: .earliest, follow: true) { _ in
                    // Unsafe only if the task is kept beyond the closure.
                    withUnsafeCurrentTask { $0?.cancel() }
                    return true
                }
            }
            await #expect(throws: CancellationError.self) { try await reading.value }
        }
    }

    @Test func consumeBatchesTakesFollowOrOptionsOrNeither() async throws {
        try await withFourRecords { client, cluster in
            try await client.release21de153.consumeBatches(follow: true) { _ in nil }
            try await client.release21de153.consumeBatches(follow: false) { _ in nil }
            try await client.consumeBatches(topic: "events", partition: 0, from: .earliest) { _ in nil }
            try await client.consumeBatches(topic: "events", partition: 0, from: .earliest, options: .init()) { _ in nil
            }
            #expect(cluster.state.withLock { $0.consumes.map(\.follow) } == [true, false, false, true])
        }
    }
}

/// Swift Testing refuses deprecated tests, and other callers of deprecated functions get warnings. Calls through a
/// protocol get none.
private protocol OldCalls {
    func consume(
        from start: ConsumeStart, follow: Bool?, _ body: @escaping @Sendable (IncomingRecord) async throws -> Bool)
        async throws
    func consumeBatches(follow: Bool, _ body: @escaping @Sendable (IncomingBatches) async throws -> UInt64?)
        async throws
}

private struct OldProgram: OldCalls {
    let client: StrataClient

    @available(*, deprecated)
    func consume(
        from start: ConsumeStart, follow: Bool?, _ body: @escaping @Sendable (IncomingRecord) async throws -> Bool
    ) async throws {
        guard let follow else { return try await client.consume(topic: "events", partition: 0, from: start, body) }
        try await client.consume(topic: "events", partition: 0, from: start, follow: follow, body)
    }

    @available(*, deprecated)
    func consumeBatches(follow: Bool, _ body: @escaping @Sendable (IncomingBatches) async throws -> UInt64?)
        async throws
    {
        try await client.consumeBatches(topic: "events", partition: 0, from: .earliest, follow: follow, body)
    }
}

extension StrataClient {
    fileprivate var release21de153: any OldCalls { OldProgram(client: self) }
}

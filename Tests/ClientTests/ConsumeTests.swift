// Consuming while servers fail: a follow never ends silently, "latest" is resolved to an offset only once, and a read
// ends only after every record was delivered.
import Foundation
import GRPCCore
import StrataProtocol
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import StrataClient

@Suite(.exclusive) struct ConsumeTests {
    private func client(_ endpoints: [String]) throws -> StrataClient {
        try StrataClient(endpoints: endpoints, options: .patient)
    }

    private static let stopping = RPCError(
        code: .unavailable, message: "the node is shutting down", metadata: ["strata-error": "19"])

    /// Reads up to `count` records and returns the first byte of each.
    private func read(
        _ count: Int, _ client: StrataClient, from start: ConsumeStart, follow: Bool
    ) async throws -> [UInt8] {
        var values: [UInt8] = []
        for try await record in client.records(of: "events", from: start, options: ReadOptions(follows: follow)) {
            #expect(record.offset == UInt64(record.value?.first ?? 0))
            values.append(record.value?.first ?? 0)
            if values.count == count { break }
        }
        return values
    }

    /// On SIGTERM, version 21de153 ends the stream without an error status.
    @Test func aFollowGoesOnWhenItsStreamEndsWithoutAReason() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            cluster.state.withLock { state in
                state.batches = (0..<6).map { Data([$0]) }
                state.batchesPerStream = 2
            }
            let client = try client(addresses)
            #expect(try await read(6, client, from: .offset(0), follow: true) == [0, 1, 2, 3, 4, 5])
            #expect(cluster.state.withLock { $0.consumes.prefix(3).map(\.offset) } == [0, 2, 4])
            await client.close()
        }
    }

    @Test func aFollowGoesOnWhenTheNodeStopsAndIsThereAgain() async throws {
        try await FakeCluster.with(nodes: 2) { cluster, addresses in
            cluster.state.withLock { state in
                state.batches = (0..<4).map { Data([$0]) }
                state.batchesPerStream = 1
                state.onConsume = { call, _ in if call % 3 != 1 { throw Self.stopping } }
            }
            let client = try client(addresses)
            #expect(try await read(4, client, from: .earliest, follow: true) == [0, 1, 2, 3])
            await client.close()
        }
    }

    /// A group member reads again after a failure. It must not mistake a new topic of the same name for its own.
    @Test func whichPartitionWasReadIsKept() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            cluster.state.withLock { $0.batches = [Data([0])] }
            let client = try client(addresses)
            let position = ConsumePosition(.offset(0), of: 7)
            let records = client.records(
                of: "events", partition: 0, at: position, options: ReadOptions(follows: false))
            for try await record in records { #expect(record.offset == 0) }
            #expect(cluster.state.withLock { $0.consumes.map(\.partitionID) } == [7])
            #expect(position.partitionID == 7)
            await client.close()
        }
    }

    @Test func aFollowWhoseServersStayAwayFailsWithTheirReason() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            cluster.state.withLock { $0.onConsume = { _, _ in throw Self.stopping } }
            let (client, clock) = try StrataClient.onManualClock(addresses) { $0.requestTimeout = .milliseconds(420) }
            let error = await #expect(throws: ClientError.self) {
                _ = try await read(1, client, from: .earliest, follow: true)
            }
            #expect(error?.code == .unavailable && error?.description.contains("shutting down") == true)
            #expect(clock.elapsed == .milliseconds(400) && cluster.state.withLock { $0.consumes.count } == 9)
            await client.close()
        }
    }

    /// The node waits for a leader before it refuses. Only a stream that outlives an attempt counts as healthy, and
    /// restarts the time.
    @Test(arguments: [(300, 2), (301, 6)])
    func aReadThatIsRefusedSlowlyEndsAtItsDeadline(milliseconds: Int, streams: Int) async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            let (client, clock) = try StrataClient.onManualClock(addresses) {
                $0.requestTimeout = .milliseconds(420)
                $0.attemptTimeout = .milliseconds(300)
            }
            cluster.state.withLock { state in
                state.onConsume = { call, _ in
                    clock.advance(by: .milliseconds(milliseconds))
                    if call < 6 { throw Self.stopping }
                }
            }
            let result = try await Pending { try await read(1, client, from: .earliest, follow: false) }.result()
            #expect(result.code == (streams < 6 ? .unavailable : nil))
            #expect(cluster.state.withLock { $0.consumes.count } == streams)
            await client.close()
        }
    }

    @Test func aReadWithItsOwnTimeoutOutlastsALongElection() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            cluster.state.withLock { state in
                state.batches = [Data([0])]
                state.onConsume = { call, _ in if call < 20 { throw Self.stopping } }
            }
            let (client, clock) = try StrataClient.onManualClock(addresses) { $0.requestTimeout = .milliseconds(420) }
            var options = ReadOptions(follows: false)
            options.resumeTimeout = .seconds(2)
            var offsets: [UInt64] = []
            for try await record in client.records(of: "events", from: .earliest, options: options) {
                offsets.append(record.offset)
            }
            #expect(offsets == [0] && clock.elapsed > .milliseconds(420))
            await client.close()
        }
    }

    @Test func latestIsLookedUpOnceWhateverBreaks() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            cluster.state.withLock { state in
                state.batches = (0..<3).map { Data([$0]) }
                state.onConsume = { call, state in
                    guard call < 3 else { return }
                    // Committed between two streams, before the first record was delivered.
                    state.batches.append(Data([UInt8(state.batches.count)]))
                    throw RPCError(code: .unavailable, message: "the connection broke")
                }
            }
            let client = try client(addresses)
            #expect(try await read(2, client, from: .latest, follow: true) == [3, 4])
            #expect(cluster.state.withLock { $0.consumes.prefix(3).map(\.offset) } == [3, 3, 3])
            await client.close()
        }
    }

    @Test func anEndBeforeTheHighWatermarkIsNoEnd() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            cluster.state.withLock { state in
                state.batches = (0..<5).map { Data([$0]) }
                state.batchesPerStream = 2
            }
            let client = try client(addresses)
            #expect(try await read(.max, client, from: .earliest, follow: false) == [0, 1, 2, 3, 4])
            await client.close()
        }
    }

    @Test func aBatchThatCannotBeReadSaysWhereToGoOn() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            cluster.state.withLock { state in
                state.onConsume = { _, _ in
                    let metadata: Metadata = ["strata-error": "2", "strata-next-offset": "7"]
                    throw RPCError(code: .dataLoss, message: "the batch at offset 2", metadata: metadata)
                }
            }
            let client = try client(addresses)
            let error = await #expect(throws: ClientError.self) {
                _ = try await read(1, client, from: .offset(2), follow: true)
            }
            #expect(error?.code == .corruptBatch && error?.nextOffset == 7)
            #expect(cluster.state.withLock { $0.consumes.count } == 1, "not tried again")
            await client.close()
        }
    }

    @Test func removedRecordsEndTheReadingWithTheNewStart() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            cluster.state.withLock { state in
                state.onConsume = { _, _ in
                    let metadata: Metadata = ["strata-error": "1", "strata-next-offset": "40"]
                    throw RPCError(code: .outOfRange, message: "offset 2 is outside 40...50", metadata: metadata)
                }
            }
            let client = try client(addresses)
            let error = await #expect(throws: ClientError.self) {
                _ = try await read(1, client, from: .offset(2), follow: true)
            }
            #expect(error?.code == .offsetOutOfRange && error?.nextOffset == 40)
            await client.close()
        }
    }

    /// Each stream ends after seven batches, and the buffer holds only 1000 bytes.
    @Test func severalPartitionsAreReadAtOnceWithinABound() async throws {
        try await FakeCluster.with(nodes: 2) { cluster, addresses in
            cluster.state.withLock { state in
                state.logs = (0..<4).map { partition in (0..<50).map { Data([UInt8(partition), UInt8($0)]) } }
                state.batchesPerStream = 7
            }
            let client = try client(addresses)
            var options = ReadOptions(follows: false)
            options.bufferBytesMax = 1000
            var seen: [UInt32: [UInt8]] = [:]
            for try await record in client.records(of: "events", from: .earliest, options: options) {
                #expect(record.value?.first == UInt8(record.partition))
                seen[record.partition, default: []].append(record.value?.last ?? 0)
            }
            #expect(seen.count == 4 && seen.values.allSatisfy { $0 == Array(0..<50) })
            let some = client.records(of: "events", from: [1: .offset(48), 3: .offset(49)], options: options)
            #expect(try await some.reduce(into: []) { $0.append($1.offset) }.sorted() == [48, 49, 49])
            await client.close()
        }
    }

    @Test func aCancelledReaderEnds() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            cluster.state.withLock { $0.batches = [Data([0])] }
            let client = try client(addresses)
            let (begun, begin) = AsyncStream<Void>.makeStream()
            let reader = Task {
                var count = 0
                for try await _ in client.records(of: "events", from: .earliest) {
                    count += 1
                    begin.finish()
                }
                return count
            }
            for await _ in begun {}
            reader.cancel()
            #expect(try await reader.value == 1)
            await client.close()
        }
    }
}

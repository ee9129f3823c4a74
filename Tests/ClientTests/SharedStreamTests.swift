// Producers of one topic share a stream to their leader. Each keeps its own order and results, and one that is stuck or
// refused harms no other.
import StrataProtocol
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import StrataClient

@Suite(.exclusive) struct SharedStreamTests {
    /// A running producer, and its results in the order in which they came.
    private struct Writer {
        final class Results: Sendable {
            let all = Mutex<[Result<BatchReceipt, ClientError>]>([])
        }

        let producer: PartitionProducer
        let running: Pending<Void>
        private let results = Results()

        init(_ client: StrataClient, _ partition: UInt32, topic: String = "events", batchesMax: Int = 4) {
            producer = PartitionProducer(client, topic: topic, partition: partition, batchesMax: batchesMax) {
                [results] _, result in results.all.withLock { $0.append(result) }
            }
            running = Pending { [producer] in await producer.run() }
        }

        var offsets: [UInt64?] { results.all.withLock { $0.map { try? $0.get().baseOffset } } }
        var codes: [ClientError.Code?] { results.all.withLock { $0.map(\.code) } }

        /// Sends a batch and waits for its result.
        func write(bytes: Int = 1) async throws {
            let count = codes.count
            try await producer.send([UInt8](repeating: 7, count: bytes), id: 0)
            try await waitUntil("the batch has a result") { codes.count > count }
        }

        func end() async throws {
            producer.finish()
            try await running.result().get()
        }
    }

    private func withClient(
        partitions: Int, _ body: @Sendable (FakeCluster, StrataClient, ManualClock) async throws -> Void
    ) async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            cluster.state.withLock { $0.logs = Array(repeating: [], count: partitions) }
            let (client, clock) = try StrataClient.onManualClock(addresses)
            for partition in 0..<UInt32(partitions) { client.routing.learn("events", partition, addresses[0]) }
            try await body(cluster, client, clock)
            try await waitUntil("all streams have ended") {
                cluster.state.withLock { $0.produceStreams.ended == $0.produceStreams.begun }
            }
            await client.close()
        }
    }

    @Test func partitionsShareOneStreamAndKeepTheirOrder() async throws {
        try await withClient(partitions: 8) { cluster, client, _ in
            let writers = (0..<8).map { Writer(client, $0) }
            for number in 0..<50 as Range<UInt8> {
                for (partition, writer) in writers.enumerated() {
                    try await writer.producer.send([UInt8(partition), number], id: 0)
                }
            }
            for (partition, writer) in writers.enumerated() {
                try await writer.end()
                #expect(writer.offsets == Array(0..<50))
                let log = cluster.state.withLock { $0.logs[partition].map { Array($0) } }
                #expect(log == (0..<50).map { [UInt8(partition), $0] })
            }
            #expect(cluster.state.withLock { $0.produceStreams.begun } == 1)
        }
    }

    /// A connection carries 1,024 calls at most, so a call for each partition would leave some without one.
    @Test func streamsAreFilledUpToTheServersWindow() async throws {
        try await withClient(partitions: 1100) { cluster, client, _ in
            let writers = (0..<1100).map { Writer(client, $0, batchesMax: 1) }
            for writer in writers { try await writer.producer.send([1], id: 0) }
            try await waitUntil("all batches are answered") { writers.allSatisfy { $0.offsets == [0] } }
            #expect(cluster.state.withLock { $0.produceStreams.begun } == 2)
            for writer in writers { try await writer.end() }
        }
    }

    @Test func aLargeBatchMovesItsProducerToAStreamOfItsOwn() async throws {
        try await withClient(partitions: 2) { cluster, client, _ in
            let (small, large) = (Writer(client, 0), Writer(client, 1))
            try await small.write()
            for bytes in [1, 100_000, 1] { try await large.write(bytes: bytes) }
            try await small.write()
            #expect(small.offsets == [0, 1])
            #expect(large.offsets == [0, 1, 2])
            #expect(cluster.state.withLock { $0.produceStreams } == (2, 0))
            for writer in [small, large] { try await writer.end() }
        }
    }

    @Test func aPartitionWithoutAnswersHoldsUpNoOther() async throws {
        try await withClient(partitions: 2) { cluster, client, clock in
            cluster.state.withLock { $0.silentPartition = 1 }
            let (sound, stuck) = (Writer(client, 0), Writer(client, 1))
            try await stuck.producer.send([1], id: 0)
            try await waitUntil("the batch has arrived") { cluster.state.withLock { $0.streamedBatches } == 1 }
            try await sound.write()
            try await waitUntil("the batch is given up") {
                if stuck.codes.isEmpty { clock.advance(to: clock.elapsed + .milliseconds(10)) }
                return !stuck.codes.isEmpty
            }
            try await waitUntil("the stream is left") { cluster.state.withLock { $0.produceStreams.ended } == 1 }
            try await sound.write()
            #expect(stuck.codes == [.unknown])
            #expect(sound.offsets == [0, 1])
            for writer in [sound, stuck] { try await writer.end() }
        }
    }

    @Test func aForbiddenTopicEndsOnlyItsOwnStream() async throws {
        try await withClient(partitions: 1) { cluster, client, _ in
            cluster.state.withLock { $0.forbiddenTopic = "secrets" }
            client.routing.learn("secrets", 0, client.endpoints[0])
            let (allowed, forbidden) = (Writer(client, 0), Writer(client, 0, topic: "secrets"))
            try await allowed.write()
            try await forbidden.producer.send([1], id: 0)
            try await forbidden.end()
            try await allowed.write()
            #expect(forbidden.codes == [.permissionDenied])
            #expect(allowed.offsets == [0, 1])
            #expect(cluster.state.withLock { $0.produceStreams } == (2, 1))
            try await allowed.end()
        }
    }
}

// The producer stores each record once and in order despite network failures. If an outcome is unknown, the receipt
// reports that.
import Foundation
import GRPCCore
import Records
import StrataProtocol
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import StrataClient

@Suite(.exclusive) struct ProducerTests {
    private func client(_ endpoints: [String]) throws -> StrataClient {
        try StrataClient(endpoints: endpoints, options: .patient)
    }

    private static func value(_ number: Int) -> OutgoingRecord { OutgoingRecord(value: "\(number)") }

    private static func values(_ batches: [Data]) throws -> [String] {
        try batches.flatMap { data in
            try RecordBatchView(validating: Array(data)).records().map {
                String(decoding: $0.value ?? [], as: UTF8.self)
            }
        }
    }

    /// The broker refuses batches, loses the answers to stored ones, and breaks streams.
    @Test func eachRecordIsStoredOnceAndInOrder() async throws {
        let script: @Sendable (Int) -> FakeCluster.Step = { call in
            switch call % 7 {
            case 2: .fail(.errorNotEnoughReplicas)
            case 4: .failAfterwards(.errorRequestTimedOut)
            case 6: .status(RPCError(code: .unavailable, message: "gone"))
            default: .honest
            }
        }
        try await FakeCluster.with(nodes: 3, script: script) { cluster, addresses in
            let client = try client(addresses)
            try await client.withProducer { producer in
                for number in 0..<40 {
                    if number % 10 == 9 { cluster.state.withLock { $0.leader = ($0.leader + 1) % 3 } }
                    let receipt = try await producer.send(Self.value(number), to: "events")
                    #expect(receipt == RecordReceipt(partition: 0, offset: UInt64(number)))
                }
            }
            let (stored, received, ids) = cluster.state.withLock { ($0.batches, $0.received, $0.producerIDs) }
            #expect(try Self.values(stored) == (0..<40).map(String.init))
            #expect(ids == 1)
            // A retried batch is identical, byte for byte.
            #expect(received.count > 40 && Set(received).count == 40)
            await client.close()
        }
    }

    @Test func recordsLingerWhileABatchIsUnderWay() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            let client = try client(addresses)
            try await client.withProducer { producer in
                cluster.state.withLock { $0.holdsBatches = true }
                var pending = [try await producer.enqueue(Self.value(0), to: "events")]
                try await waitUntil("the first batch arrives") { cluster.state.withLock { $0.streamedBatches } == 1 }
                for number in 1..<5000 { pending.append(try await producer.enqueue(Self.value(number), to: "events")) }
                cluster.state.withLock { $0.holdsBatches = false }
                for (number, receipt) in pending.enumerated() {
                    #expect(try await receipt.receipt.offset == UInt64(number))
                }
            }
            let stored = cluster.state.withLock { $0.batches }
            #expect(try Self.values(stored) == (0..<5000).map(String.init))
            let sequences = try stored.map { try RecordBatchView(validating: Array($0)).producer.baseSequence }
            #expect(sequences == [0, 1])
            await client.close()
        }
    }

    /// Each sender waits for its own record. Those that miss the batch under way share the next, without any linger.
    @Test func sendersThatWaitTogetherShareBatches() async throws {
        let senders = 32
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            let client = try client(addresses)
            let enqueued = Counter()
            cluster.state.withLock { $0.holdsBatches = true }
            try await client.withProducer { producer in
                try await withThrowingDiscardingTaskGroup { group in
                    for sender in 0..<senders {
                        group.addTask {
                            let pending = try await producer.enqueue(Self.value(sender), to: "events")
                            enqueued.add()
                            _ = try await pending.receipt
                        }
                    }
                    try await waitUntil("all senders wait") { enqueued.value == senders }
                    cluster.state.withLock { $0.holdsBatches = false }
                }
            }
            let stored = cluster.state.withLock { $0.batches }
            #expect(try Self.values(stored).count == senders)
            #expect(stored.count <= 2)
            await client.close()
        }
    }

    @Test func aBatchLingersFromItsFirstRecord() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            let (client, clock) = try StrataClient.onManualClock(addresses)
            var options = ProducerOptions()
            options.linger = .milliseconds(5)
            try await client.withProducer(options) { producer in
                _ = try await producer.enqueue(Self.value(0), to: "events")
                clock.advance(to: .milliseconds(3))
                let second = try await producer.enqueue(Self.value(1), to: "events")
                let receipt = try await Pending { try await second.receipt }.end(at: .milliseconds(5), of: clock)
                #expect(try receipt.get().offset == 1)
            }
            #expect(cluster.state.withLock { $0.batches.count } == 1)
            await client.close()
        }
    }

    /// A batch with an unknown outcome may have used its sequence number, so later batches get a new producer id.
    @Test func anUnknownFateIsSaidAndEndsTheProducersID() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            let (client, _) = try StrataClient.onManualClock(addresses)
            try await client.withProducer { producer in
                try await producer.send(Self.value(0), to: "events")
                cluster.state.withLock { $0.forcedStep = .failAfterwards(.errorRequestTimedOut) }
                await expect(.unknown) { try await producer.send(Self.value(1), to: "events") }
                cluster.state.withLock { $0.forcedStep = nil }
                #expect(try await producer.send(Self.value(2), to: "events").offset == 2)
            }
            let stored = try cluster.state.withLock { $0.batches }.map {
                try RecordBatchView(validating: Array($0)).producer
            }
            #expect(stored.map(\.id) == [1, 1, 2] && stored.map(\.baseSequence) == [0, 1, 0])
            await client.close()
        }
    }

    /// The cluster has forgotten the producer, and says that the batch was not written.
    @Test func aForgottenProducerGetsANewID() async throws {
        try await FakeCluster.with(nodes: 1, script: { $0 == 2 ? .fail(.errorUnknownProducerID) : .honest }) {
            cluster, addresses in
            let client = try client(addresses)
            try await client.withProducer { producer in
                for number in 0..<3 { try await producer.send(Self.value(number), to: "events") }
            }
            let stored = try cluster.state.withLock { $0.batches }.map {
                try RecordBatchView(validating: Array($0)).producer
            }
            #expect(stored.map(\.id) == [1, 2, 2] && stored.map(\.baseSequence) == [0, 0, 1])
            await client.close()
        }
    }

    /// Two records fill the buffer while they linger. The third gets their room, or fails at its deadline.
    @Test(arguments: [100, 1000])
    func senderWaitsWhileTheBufferIsFull(lingerMilliseconds: Int) async throws {
        try await FakeCluster.with(nodes: 1) { _, addresses in
            let (client, clock) = try StrataClient.onManualClock(addresses)
            var options = ProducerOptions()
            options.bufferBytesMax = 1000
            options.linger = .milliseconds(lingerMilliseconds)
            let end = min(options.linger, .milliseconds(400))
            try await client.withProducer(options) { producer in
                let record = OutgoingRecord(value: [UInt8](repeating: 1, count: 300))
                for _ in 0..<2 { _ = try await producer.enqueue(record, to: "events") }
                let third = Pending { try await producer.enqueue(record, to: "events") }
                try await waitUntil("the sender waits") { clock.wakeUps.contains(.milliseconds(400)) }
                #expect(try await third.end(at: end, of: clock).code == (lingerMilliseconds > 400 ? .unavailable : nil))
            }
            await client.close()
        }
    }

    @Test(arguments: Compression.allCases)
    func recordsComeBackAsTheyWereSent(compression: Compression) async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            cluster.state.withLock { $0.logs = [[], [], []] }
            let client = try client(addresses)
            var options = ProducerOptions()
            options.compression = compression
            options.linger = .milliseconds(5)
            let text = String(repeating: "a text that repeats, ", count: 20)
            try await client.withProducer(options) { producer in
                try await withThrowingTaskGroup(of: RecordReceipt.self) { group in
                    for number in 0..<300 {
                        let headers = [RecordHeader("number", "\(number)"), RecordHeader("none", nil)]
                        let record = OutgoingRecord(
                            key: Array("k\(number)".utf8), value: Array(text.utf8), headers: headers,
                            timestampMilliseconds: Int64(number))
                        group.addTask { try await producer.send(record, to: "events") }
                    }
                    try await group.waitForAll()
                }
            }
            var seen: Set<Int64> = []
            for try await record in client.records(of: "events", from: .earliest, options: ReadOptions(follows: false))
            {
                let number = record.timestampMilliseconds
                #expect(record.key == Array("k\(number)".utf8) && record.value == Array(text.utf8))
                #expect(record.headers == [RecordHeader("number", "\(number)"), RecordHeader("none", nil)])
                #expect(record.partition == Partitioner.partition(ofKey: record.key ?? [], among: 3))
                seen.insert(number)
            }
            #expect(seen == Set(0..<300))
            await client.close()
        }
    }

    @Test func whatCanNotBeSentIsRefusedAtOnce() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            let client = try client(addresses)
            try await client.withProducer { producer in
                await expect(.unknownTopic) { try await producer.send(Self.value(0), to: "none") }
                await expect(.unknownTopic) { try await producer.send(Self.value(0), to: "events", partition: 9) }
                let old = OutgoingRecord(value: [1], timestampMilliseconds: -1)
                await expect(.invalid) { try await producer.send(old, to: "events") }
                let large = OutgoingRecord(value: [UInt8](repeating: 0, count: client.options.batchBytesMax))
                await expect(.invalid) { try await producer.send(large, to: "events") }
            }
            #expect(cluster.state.withLock { $0.received.isEmpty })
            await client.close()
        }
    }

    @Test func batchesStayWithinTheLimitOfTheClient() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            var limited = ClientOptions.patient
            limited.batchBytesMax = 1_000
            let client = try StrataClient(endpoints: addresses, options: limited)
            // A batch is sent only when it is full or the producer ends.
            var options = ProducerOptions()
            options.linger = .seconds(3_600)
            let values = (0..<6).map { String(repeating: "\($0)", count: 400) }
            try await client.withProducer(options) { producer in
                for value in values {
                    _ = try await producer.enqueue(OutgoingRecord(value: value), to: "events", partition: 0)
                }
            }
            let stored = cluster.state.withLock { $0.batches }
            #expect(try Self.values(stored) == values)
            #expect(stored.allSatisfy { $0.count <= 1_000 })
            await client.close()
        }
    }

    @Test func aCancelledProducerAnswersEverybody() async throws {
        try await FakeCluster.with(nodes: 1, script: { _ in .hang }) { _, addresses in
            let client = try client(addresses)
            let (begun, begin) = AsyncStream<Void>.makeStream()
            let sender = Task {
                try await client.withProducer { producer in
                    let receipts = [
                        try await producer.enqueue(Self.value(0), to: "events"),
                        try await producer.enqueue(Self.value(1), to: "events", partition: 0),
                    ]
                    begin.finish()
                    for receipt in receipts {
                        await #expect(throws: ClientError.self) { _ = try await receipt.receipt }
                    }
                }
            }
            for await _ in begun {}
            sender.cancel()
            try await sender.value
            await client.close()
        }
    }
}

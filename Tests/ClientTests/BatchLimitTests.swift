// A producer's batches follow the topic's `max.message.bytes`, also when it is lowered. Records stay in order, are
// stored once, and each receipt has its record's offset.
import Foundation
import Records
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import StrataClient

@Suite(.exclusive) struct BatchLimitTests {
    /// About 100 bytes that compress little.
    private static func record(_ number: Int) -> OutgoingRecord {
        let words = (1...8).map { String(UInt64(number * 8 + $0) &* 0x9E37_79B9_7F4A_7C15, radix: 36) }
        return OutgoingRecord(
            key: Array("\(number)".utf8), value: Array(words.joined().utf8), headers: [RecordHeader("h", nil)],
            timestampMilliseconds: Int64(number))
    }

    @Test(arguments: [Compression.none, .zstd], [false, true])
    func batchesFollowTheLimit(compression: Compression, isLowered: Bool) async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            cluster.state.withLock { $0.batchBytesMax = isLowered ? 1_000_000 : 2_000 }
            let client = try StrataClient(endpoints: addresses, options: .patient)
            var options = ProducerOptions()
            options.compression = compression
            options.linger = .seconds(3_600)
            let receipts = try await client.withProducer(options) { producer in
                var receipts: [PendingReceipt] = []
                for number in 0..<300 { receipts.append(try await producer.enqueue(Self.record(number), to: "events")) }
                cluster.state.withLock { $0.batchBytesMax = 2_000 }
                return receipts
            }
            for (number, receipt) in receipts.enumerated() {
                #expect(try await receipt.receipt.offset == UInt64(number))
            }
            let state = cluster.state.withLock { $0 }
            #expect(state.producerIDs == 1 && (state.received.count > state.batches.count) == isLowered)
            let read = client.records(of: "events", from: .earliest, options: ReadOptions(follows: false))
            let stored = try await read.reduce(into: []) {
                $0.append(
                    OutgoingRecord(
                        key: $1.key, value: $1.value, headers: $1.headers,
                        timestampMilliseconds: $1.timestampMilliseconds))
            }
            #expect(stored == (0..<300).map(Self.record))
            await client.close()
        }
    }

    @Test func onlyTheRecordThatIsTooLargeFails() async throws {
        try await FakeCluster.with(nodes: 1) { cluster, addresses in
            let client = try StrataClient(endpoints: addresses, options: .patient)
            var options = ProducerOptions()
            options.linger = .seconds(3_600)
            let receipts = try await client.withProducer(options) { producer in
                var receipts: [PendingReceipt] = []
                for count in [10, 5_000, 10] {
                    let record = OutgoingRecord(value: [UInt8](repeating: 1, count: count))
                    receipts.append(try await producer.enqueue(record, to: "events"))
                }
                cluster.state.withLock { $0.batchBytesMax = 2_000 }
                return receipts
            }
            #expect(try await receipts[0].receipt.offset == 0)
            await expect(.invalid) { _ = try await receipts[1].receipt }
            #expect(try await receipts[2].receipt.offset == 1)
            await client.close()
        }
    }

    /// Each batch takes 300 ms of a request's 400, and all were enqueued at time zero.
    @Test func noBatchTimesOutInAQueueThatMoves() async throws {
        let time = ManualClock()
        let script: @Sendable (Int) -> FakeCluster.Step = { call in
            time.advance(to: .milliseconds(300 * call))
            return .honest
        }
        try await FakeCluster.with(nodes: 1, script: script) { cluster, addresses in
            cluster.state.withLock { ($0.batchBytesMax, $0.holdsBatches) = (200, true) }
            var options = ClientOptions.patient
            options.requestTimeout = .milliseconds(400)
            let client = try StrataClient(endpoints: addresses, options: options, clock: time)
            try await client.withProducer { producer in
                var receipts: [PendingReceipt] = []
                for number in 0..<4 { receipts.append(try await producer.enqueue(Self.record(number), to: "events")) }
                cluster.state.withLock { $0.holdsBatches = false }
                #expect(try await receipts[3].receipt.offset == 3)
            }
            await client.close()
        }
    }
}

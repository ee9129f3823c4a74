// Retention and the search by time go by the records' own timestamps, whatever their order and their batch's header.
import Broker
import Cluster
import Records
import SegmentedLog
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

@Suite(.shared) struct RecordTimeSimulationTests {
    private static let second: UInt64 = 1_000_000_000
    private static let hour: Int64 = 3_600_000
    /// A time in microseconds.
    private static let farFuture: Int64 = 1_700_000_000_000_000

    /// One node with one partition, whose files hold 16 KiB.
    private struct Run {
        let cluster: SimulatedCluster
        var node: Node { get throws { try #require(cluster.nodes[0].node) } }
        var time: Int64 { Int64(cluster.world.now / 1_000_000) + cluster.skippedMilliseconds }

        init(_ settings: [String: Int64]) throws {
            cluster = try SimulatedCluster(seed: 1, size: 1, snapshots: .small)
            cluster.skippedMilliseconds = 1_700_000_000_000
            cluster.world.run(for: second)
            var topic = NewTopic(name: "t", partitions: 1)
            for (name, value) in settings { topic.settings.append(try .init(name: name, value: "\(value)")) }
            let broker = try node.broker
            try cluster.answer { broker.createTopic(topic, ifNotExists: false, completion: $0) }.get()
            cluster.world.run(for: second)
        }

        var partition: Partition { get throws { try #require(try node.topics.partitions.first) } }
        var offsets: Range<UInt64> { get throws { try partition.logStartOffset..<partition.highWatermark } }

        func produce(_ batch: [UInt8], times: Int = 1) throws {
            let broker = try node.broker
            for _ in 0..<times {
                _ = try cluster.answer {
                    broker.produce(topic: "t", partition: 0, batch: batch, acks: .quorum, completion: $0)
                }.get()
            }
        }

        /// Stores a batch as it is, as earlier versions did.
        func store(_ batch: [UInt8]) throws {
            let group = try partition.group
            _ = try cluster.answer { (done: @escaping SimulatedCluster.Completion<UInt64>) in
                cluster.nodes[0].post(.propose(group, Proposal(payload: batch, completion: done)), lane: .control)
            }.get()
        }

        func wait(seconds: UInt64) { cluster.world.run(for: seconds * second) }
    }

    /// A batch with a record of 1,000 bytes for each time. Its header claims `claimed` as the newest one.
    private static func batch(_ times: [Int64], claiming claimed: Int64? = nil, codec: RecordCodec = .none) -> [UInt8] {
        var batch = RecordBatch()
        for time in times { batch.append(key: nil, value: [UInt8](repeating: 7, count: 1000), timestamp: time) }
        var bytes = batch.encoded(producer: RecordBatch.Producer(), codec: codec)
        guard let claimed else { return bytes }
        withUnsafeBytes(of: claimed.bigEndian) { bytes.replaceSubrange(35..<43, with: $0) }
        var checksum = UInt32.max
        for byte in bytes[21...] {
            checksum ^= UInt32(byte)
            for _ in 0..<8 { checksum = checksum >> 1 ^ (checksum & 1) * 0x82F6_3B78 }
        }
        withUnsafeBytes(of: (~checksum).bigEndian) { bytes.replaceSubrange(17..<21, with: $0) }
        return bytes
    }

    @Test func aWrongHeaderIsCorrectedBeforeItIsStored() throws {
        let run = try Run([:])
        try run.produce(Self.batch([run.time - 1, run.time, 5], claiming: 0))
        let stored = try RecordBatchView(validating: run.partition.read(from: 0, maxBytes: 1).bytes)
        #expect(try stored.maxTimestamp == stored.records()[1].timestamp)
    }

    @Test(arguments: [0, -1, farFuture], [RecordCodec.none, .zstd])
    func aStoredHeaderIsNotBelieved(claimed: Int64, codec: RecordCodec) throws {
        let run = try Run(["retention.ms": Self.hour])
        try run.store(Self.batch([5, run.time, 6], claiming: claimed, codec: codec))
        run.wait(seconds: 12)
        #expect(try run.offsets == 0..<3)
        run.cluster.skippedMilliseconds += Self.hour
        run.wait(seconds: 12)
        #expect(try run.offsets == 3..<3)
    }

    @Test func aSearchSkipsOnlyOlderRecords() throws {
        let run = try Run(["retention.ms": -1])
        for time in [10, 30, 20] as [Int64] { try run.store(Self.batch([5, time], claiming: -1)) }
        let broker = try run.node.broker
        for (time, offset) in [(30, 0), (31, 6), (30, 0)] as [(Int64, UInt64)] {
            let skipped = try run.cluster.answer {
                broker.skipRecords(olderThan: time, topic: "t", partition: 0, from: 0, completion: $0)
            }
            #expect(skipped == .success(offset))
        }
    }

    @Test(arguments: [farFuture, -1]) func recordsWithoutAUsableTimeAgeFromTheirArrival(timestamp: Int64) throws {
        let run = try Run(["retention.ms": 20_000])
        try run.produce(Self.batch([timestamp]), times: 50)
        run.wait(seconds: 19)
        #expect(try run.offsets == 0..<50)
        run.wait(seconds: 15)
        #expect(try run.offsets == 50..<50)
    }

    @Test func aRecordInTheFutureDoesNotKeepExpiredFilesAfterARestart() throws {
        let run = try Run(["retention.ms": Self.hour])
        try run.produce(Self.batch([Self.farFuture]))
        try run.produce(Self.batch([run.time]), times: 50)
        run.cluster.nodes[0].stop()
        run.cluster.skippedMilliseconds += 2 * Self.hour
        try run.cluster.heal()
        run.wait(seconds: 12)
        #expect(try run.offsets == 51..<51)
    }

    @Test func aRecordInTheFutureHidesNoYoungOne() throws {
        let run = try Run(["retention.ms": Self.hour])
        try run.produce(Self.batch([5, Self.farFuture, run.time]))
        try run.produce(Self.batch([5]), times: 50)
        run.wait(seconds: 12)
        #expect(try run.offsets == 0..<53)
    }

    @Test func aClockThatIsALittleAheadIsBelieved() throws {
        let run = try Run(["retention.ms": 1000])
        try run.produce(Self.batch([run.time + Self.hour / 2]))
        run.wait(seconds: 20)
        #expect(try run.offsets == 0..<1)
    }

    @Test(arguments: [farFuture, -1]) func aFileThatBeginsWithoutAUsableTimeIsClosed(timestamp: Int64) throws {
        let run = try Run(["segment.ms": 2000])
        try run.produce(Self.batch([timestamp]))
        run.wait(seconds: 12)
        #expect(try run.node.host.log(of: run.partition.group)?.extents.last?.firstOffset == 1)
    }
}

// Reads a topic from its beginning as fast as possible, in one of two forms. As records, the client decodes them and
// delivers them one by one. As raw batches, all partitions are read at once; checksums are checked, and the records
// stay packed.
import Base
import LabKit
import LoadCore
import Records
import StrataClient
import Synchronization

struct ReadScenarioPlan: Sendable {
    enum Form: String, Sendable {
        case records, batches
    }

    /// The plan of the load that wrote the topic.
    var ingest: IngestPlan
    var form: Form
    /// Reading ends earlier at the topic's end.
    var secondsMax: Double
    /// Kafka's consumers that share each topic's partitions; nil for a reader of each partition.
    var consumers: Int?
}

enum ReadScenario {
    /// Records between two clock reads.
    private static let recordsPerClockRead: UInt64 = 1024

    static func run(_ plan: ReadScenarioPlan, live: LiveCounters) async throws -> ScenarioResult {
        let begun = MonotonicClock.now()
        let end = begun + UInt64(plan.secondsMax * 1e9)
        let ingest = plan.ingest
        let count: UInt64
        switch plan.form {
        case .records:
            count = try await withStrataClient(ingest.endpoints) { client in
                var count: UInt64 = 0
                for topic in ingest.topics where MonotonicClock.now() < end {
                    count += try await readRecords(topic, ingest.shape, client, until: end, live)
                }
                return count
            }
        case .batches:
            let client = try ingest.connect(timeoutSeconds: ingest.giveUpSeconds)
            let reading = await Task { try await readBatches(plan, client, until: end, live) }.result
            await client.close()
            count = try reading.get()
        }
        try Interruption.check()
        let seconds = MonotonicClock.seconds(from: begun, to: MonotonicClock.now())
        let rate = Double(count) / seconds
        let readers = plan.consumers.map { NumberText.counted($0, "consumer") } ?? "one reader for each partition"
        let how =
            plan.form == .records
            ? "records(of:from:), one reader"
            : "\(ingest.client == .grpc ? "consumeBatches" : "Kafka's Fetch"), \(readers)"
        let partitions = NumberText.counted(Int(ingest.partitions) * ingest.topicCount, "partition")
        return ScenarioResult(
            scenario: "consume_\(plan.form.rawValue)", operation: "consume",
            title: "\(how); \(ingest.shape.recordBytes.sizeText) records of \(partitions)", loop: .closed, clients: 1,
            windowSeconds: seconds, counts: OperationCounts(ok: count), operationsPerSecond: rate,
            payloadBytesPerSecond: rate * Double(ingest.shape.meanRecordBytes))
    }

    private static func readRecords(
        _ topic: String, _ shape: BatchShape, _ client: StrataClient, until end: UInt64, _ live: LiveCounters
    ) async throws -> UInt64 {
        var (count, bytes) = (UInt64(0), 0)
        for try await record in client.records(of: topic, from: .earliest, options: ReadOptions(follows: false)) {
            count += 1
            bytes += record.value?.count ?? 0
            guard count.isMultiple(of: recordsPerClockRead) else { continue }
            live.add(ok: recordsPerClockRead)
            if MonotonicClock.now() >= end || Interruption.isRequested { break }
        }
        live.add(ok: count % recordsPerClockRead)
        guard (Int(count) * shape.recordBytes.lowerBound...Int(count) * shape.recordBytes.upperBound).contains(bytes)
        else {
            throw LoadGenError.failed("\(count) records of \(topic) had \(bytes) bytes of values")
        }
        return count
    }

    /// Shared by the readers.
    private final class RecordCount: Sendable {
        let records = Atomic<UInt64>(0)
    }

    private static func readBatches(
        _ plan: ReadScenarioPlan, _ source: any BatchClient, until end: UInt64, _ live: LiveCounters
    ) async throws -> UInt64 {
        let count = RecordCount()
        @Sendable func take(_ bytes: [UInt8]) throws -> UInt64? {
            let batches = try RecordBatchView.batches(in: bytes)
            let records = batches.reduce(UInt64(0)) { $0 + UInt64($1.count) }
            count.records.add(records, ordering: .relaxed)
            live.add(ok: records)
            if MonotonicClock.now() >= end || Interruption.isRequested { return nil }
            return batches.last?.endOffset
        }
        let partitions = plan.ingest.partitions
        let readers = plan.consumers.map { UInt32($0) } ?? partitions
        try await withThrowingDiscardingTaskGroup { group in
            for (topic, reader) in plan.ingest.topics.flatMap({ topic in (0..<readers).map { (topic, $0) } }) {
                group.addTask {
                    guard let kafka = source as? KafkaDriver else {
                        return try await source.readBatches(topic: topic, partition: reader, following: nil, take)
                    }
                    let own = Array(stride(from: reader, to: partitions, by: Int(readers)))
                    try await kafka.readBatches(topic: topic, partitions: own, following: nil, take)
                }
            }
        }
        return count.records.load(ordering: .relaxed)
    }
}

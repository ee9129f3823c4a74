// Reading a topic from its beginning as fast as it comes: as records, decoded by the client and taken one by one, or as
// raw batches of all partitions at once, whose checksums are checked and whose records stay packed.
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

    var endpoints: [String]
    var topic: String
    var partitions: UInt32
    var recordBytes: Int
    var form: Form
    /// Reading ends earlier at the topic's end.
    var secondsMax: Double
}

enum ReadScenario {
    /// Records between two clock reads.
    private static let recordsPerLook: UInt64 = 1024

    static func run(_ plan: ReadScenarioPlan, live: LiveCounters) async throws -> ScenarioResult {
        let begun = MonotonicClock.now()
        let end = begun + UInt64(plan.secondsMax * 1e9)
        let count = try await withStrataClient(plan.endpoints) { client in
            switch plan.form {
            case .records: try await readRecords(plan, client, until: end, live)
            case .batches: try await readBatches(plan, client, until: end, live)
            }
        }
        try Interruption.check()
        let seconds = MonotonicClock.seconds(from: begun, to: MonotonicClock.now())
        let rate = Double(count) / seconds
        let how =
            plan.form == .records ? "records(of:from:), one reader" : "consumeBatches, one reader for each partition"
        return ScenarioResult(
            scenario: "consume_\(plan.form.rawValue)", operation: "consume",
            title: "\(how); \(plan.recordBytes) B records of \(plan.partitions) partitions", loop: .closed, clients: 1,
            windowSeconds: seconds, counts: OperationCounts(ok: count), operationsPerSecond: rate,
            payloadBytesPerSecond: rate * Double(plan.recordBytes))
    }

    private static func readRecords(
        _ plan: ReadScenarioPlan, _ client: StrataClient, until end: UInt64, _ live: LiveCounters
    ) async throws -> UInt64 {
        var (count, bytes) = (UInt64(0), 0)
        for try await record in client.records(of: plan.topic, from: .earliest, options: ReadOptions(follows: false)) {
            count += 1
            bytes += record.value?.count ?? 0
            guard count.isMultiple(of: recordsPerLook) else { continue }
            live.add(ok: recordsPerLook)
            if MonotonicClock.now() >= end || Interruption.isRequested { break }
        }
        live.add(ok: count % recordsPerLook)
        guard bytes == Int(count) * plan.recordBytes else {
            throw LoadGenError.failed("\(count) records of \(plan.topic) had \(bytes) bytes of values")
        }
        return count
    }

    /// Shared by the readers.
    private final class RecordCount: Sendable {
        let records = Atomic<UInt64>(0)
    }

    static func readBatches(
        _ plan: ReadScenarioPlan, _ source: some BatchSource, until end: UInt64, _ live: LiveCounters
    ) async throws -> UInt64 {
        let count = RecordCount()
        try await withThrowingDiscardingTaskGroup { group in
            for partition in 0..<plan.partitions {
                group.addTask {
                    try await source.readBatches(topic: plan.topic, partition: partition) { bytes in
                        let batches = try RecordBatchView.batches(in: bytes)
                        let records = batches.reduce(UInt64(0)) { $0 + UInt64($1.count) }
                        count.records.add(records, ordering: .relaxed)
                        live.add(ok: records)
                        if MonotonicClock.now() >= end || Interruption.isRequested { return nil }
                        return batches.last?.endOffset
                    }
                }
            }
        }
        return count.records.load(ordering: .relaxed)
    }
}

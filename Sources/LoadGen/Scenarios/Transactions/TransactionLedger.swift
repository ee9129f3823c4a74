// Connects the checker of transactions to a cluster: the bytes of the records, the readers and their positions, and the
// wait for open transactions.
import Base
import LabCluster
import LabKit
import LoadCore
import Records
import StrataClient
import Synchronization

/// The bytes of a record: its transaction and index, those of its input, and a filler that follows from the index.
enum TransactionValue {
    typealias Record = TransactionChecker.Record

    private static let headerBytes: Int = 16

    /// - Parameter bytes: at least 16.
    static func encode(_ record: Record, copyOf input: Record? = nil, bytes: Int = 32) -> [UInt8] {
        var value = [UInt8](repeating: UInt8(truncatingIfNeeded: record.index), count: bytes)
        value.withUnsafeMutableBytes { raw in
            func put(_ number: Int?, at offset: Int) {
                raw.storeBytes(of: Int32(truncatingIfNeeded: number ?? -1), toByteOffset: offset, as: Int32.self)
            }
            put(record.transaction, at: 0)
            put(record.index, at: 4)
            put(input?.transaction, at: 8)
            put(input?.index, at: 12)
        }
        return value
    }

    /// Returns nil for bytes that ``encode(_:copyOf:bytes:)`` can't have made.
    static func decode(_ value: ArraySlice<UInt8>?) -> (record: Record, input: Record?)? {
        value?.withUnsafeBytes { raw in
            guard raw.count >= headerBytes else { return nil }
            func number(at offset: Int) -> Int { Int(raw.loadUnaligned(fromByteOffset: offset, as: Int32.self)) }
            let record = Record(transaction: number(at: 0), index: number(at: 4))
            let filler = UInt8(truncatingIfNeeded: record.index)
            guard raw[headerBytes...].allSatisfy({ $0 == filler }) else { return nil }
            return (record, number(at: 8) == -1 ? nil : Record(transaction: number(at: 8), index: number(at: 12)))
        }
    }
}

/// The state that the tasks of a transactional workload share.
final class TransactionLedger: Sendable {
    private struct Place: Hashable {
        var reader: Int
        var topic: Int
        var partition: UInt32
    }

    let checker: Mutex<TransactionChecker> = Mutex(TransactionChecker())
    let topics: [String]
    /// The partitions of each topic.
    let partitions: UInt32
    /// The offset after the last record that a reader got.
    private let positions: Mutex<[Place: UInt64]> = Mutex([:])

    /// How long after its timeout a transaction may still be open.
    private static let graceSeconds: Double = 30

    init(topics: [String], partitions: UInt32) {
        self.topics = topics
        self.partitions = partitions
    }

    /// The transactional id of a producer. Like all names of a run, it ends with the run's tag.
    func transactionalID(_ producer: Int) -> String { "p\(producer)-\(topics[0])" }

    func position(of reader: Int, topic: Int, partition: UInt32) -> UInt64 {
        positions.withLock { $0[Place(reader: reader, topic: topic, partition: partition)] ?? 0 }
    }

    /// Reads a partition from the reader's position, and tells the checker.
    /// - Parameter topic: an index of ``topics``.
    func read(
        topic: Int, partition: UInt32, by reader: Int, _ options: ReadOptions, _ client: StrataClient,
        live: LiveCounters? = nil
    ) async throws {
        let place = Place(reader: reader, topic: topic, partition: partition)
        let start = position(of: reader, topic: topic, partition: partition)
        try await client.consumeBatches(
            topic: topics[topic], partition: partition, from: .offset(start), options: options
        ) { message in
            try Interruption.check()
            var next = message.startOffset
            for batch in try RecordBatchView.batches(in: message.bytes) {
                let records = try batch.records().filter { $0.offset >= message.startOffset }
                self.note(records, at: place)
                live?.add(ok: UInt64(records.count))
                next = max(next, batch.endOffset)
            }
            return next
        }
    }

    private func note(_ records: [Record], at place: Place) {
        guard let last = records.last else { return }
        let log = place.topic * Int(partitions) + Int(place.partition)
        checker.withLock { checker in
            for record in records {
                let value = TransactionValue.decode(record.value)
                checker.read(
                    value?.record, copyOf: value?.input, partition: log, offset: record.offset, by: place.reader)
            }
        }
        positions.withLock { $0[place] = last.offset + 1 }
    }

    /// Reads all partitions of a topic from the reader's positions to their stable ends.
    func readToEnd(topic: Int, by reader: Int, _ client: StrataClient, live: LiveCounters) async throws {
        try await withThrowingDiscardingTaskGroup { group in
            for partition in 0..<partitions {
                group.addTask {
                    try await self.read(
                        topic: topic, partition: partition, by: reader, ReadOptions(follows: false), client, live: live)
                }
            }
        }
    }

    /// Waits until neither a coordinator nor a partition has an open transaction of this workload.
    /// - Returns: what is still open when the time is up; nil if nothing is.
    func waitForOpenTransactions(timeoutSeconds: Double, _ client: StrataClient) async throws -> String? {
        let deadline = ContinuousClock.now + .seconds(timeoutSeconds + Self.graceSeconds)
        while true {
            let open: [String]
            do { open = try await openTransactions(client) } catch { open = ["no answer: \(error)"] }
            guard !open.isEmpty else { return nil }
            guard .now < deadline else { return open.joined(separator: "; ") }
            try Interruption.check()
            try await Task.sleep(for: .milliseconds(100))
        }
    }

    private func openTransactions(_ client: StrataClient) async throws -> [String] {
        let atCoordinators = try await client.listTransactions(onlyUnfinished: true).filter {
            $0.id.hasSuffix(topics[0])
        }
        let inPartitions = try await client.firstOpenOffsets(of: topics)
        return atCoordinators.map { "\($0.id) is \($0.state)" }
            + inPartitions.map { "\($0.topic)-\($0.partition) has an open transaction from offset \($0.offset)" }
    }
}

/// A workload whose transactions are judged at the end of a run.
protocol TransactionalWorkload: Sendable {
    var ledger: TransactionLedger { get }

    /// Reads everything back, after the producers have stopped.
    /// - Returns: what is still open or unfinished; nil if nothing is.
    func readBack(_ client: StrataClient, live: LiveCounters) async throws -> String?
}

extension TransactionalWorkload {
    var verdict: TransactionVerdict { ledger.checker.withLock { $0.verdict() } }

    /// Reads a workload's topics back, and adds the checks of its transactions.
    func verify(on target: Target, _ record: RunRecord, live: LiveCounters, into result: inout VerificationResult)
        throws(LoadGenError)
    {
        let endpoints = target.grpcEndpoints
        let open: String?
        do throws(LoadGenError) {
            open = try Blocking.run {
                let options = ClientOptions(requestTimeout: .seconds(30))
                return try await withStrataClient(endpoints, options: options) {
                    try await readBack($0, live: live)
                }
            }
        } catch {
            record.judge(verdict)
            throw error
        }
        record.check("transactions_ended", passed: open == nil, detail: open ?? "no transaction is left open")
        if open != nil { target.cluster?.keepData() }
        let verdict = verdict
        record.judge(verdict)
        result.recordsChecked += verdict.reads
        // Each anomaly is about one record at least.
        for (anomaly, count) in verdict.anomalies {
            switch anomaly {
            case .lostCommit, .torn, .skippedInput: result.recordsLost += count
            case .duplicate: result.recordsDuplicated += count
            case .abortedRead, .earlyRead, .disorder, .unexplained: result.recordsCorrupt += count
            }
        }
    }
}

// A long, steady load on a topic with short retention: records are written at a fixed rate, read and removed. The
// nodes' memory, open files and disk use must stop growing. Runs on the main thread.
import Base
import Foundation
import Glibc
import LabCluster
import LabKit
import LoadCore
import Records
import StrataClient
import Synchronization

struct SoakPlan: Sendable {
    var endpoints: [String]
    var topic: String
    var seconds: Double
    var partitions: UInt32 = 4
    var recordBytes = 1000
    var bytesPerSecond = 2_000_000

    /// The sampling interval.
    var sampleSeconds: Double { min(10, seconds / 40) }

    /// Retention per partition: the data of a twentieth of the run, within 256 KiB to 64 MiB, so removal begins early.
    var retentionBytes: Int { min(max(bytesPerPartition / 20, 256 << 10), 64 << 20) }
    var segmentBytes: Int { max(retentionBytes / 4, 64 << 10) }

    private var bytesPerPartition: Int { Int(Double(bytesPerSecond) * seconds) / Int(partitions) }

    /// A partition's expected peak size, as retention lags and removes whole segments. Scales the tolerated growth.
    var spaceBytes: Int { retentionBytes + 3 * segmentBytes + 10 * bytesPerSecond / Int(partitions) }
}

/// What a node holds at one moment.
struct NodeHoldings: Hashable, Sendable {
    var memoryBytes: UInt64
    var openFiles: Int
    var diskBytes: UInt64

    /// Nil when the process is gone.
    static func of(_ pid: pid_t, folder: String) -> NodeHoldings? {
        guard let usage = ProcessUsage.of(pid, at: 0),
            let files = try? FileManager.default.contentsOfDirectory(atPath: "/proc/\(pid)/fd")
        else { return nil }
        return NodeHoldings(
            memoryBytes: usage.residentBytes, openFiles: files.count, diskBytes: allocatedBytes(below: folder))
    }

    /// Sums the allocated bytes of all files, skipping files that are deleted meanwhile.
    private static func allocatedBytes(below folder: String) -> UInt64 {
        guard let paths = FileManager.default.enumerator(atPath: folder) else { return 0 }
        var sum: UInt64 = 0
        for case let path as String in paths {
            var status = stat()
            if lstat("\(folder)/\(path)", &status) == 0 { sum += UInt64(max(status.st_blocks, 0)) * 512 }
        }
        return sum
    }
}

struct SoakOutcome: Sendable {
    /// Samples by node, then by time.
    var samples: [[NodeHoldings]] = []
    var recordsWritten: UInt64 = 0
    var recordsRead: UInt64 = 0
    /// The first offset that each partition still has.
    var starts: [UInt64] = []
}

/// Writes and reads in the background while the main thread looks at the nodes.
final class SoakLoad: Sendable {
    private let plan: SoakPlan
    private let written = Atomic<UInt64>(0)
    private let read = Atomic<UInt64>(0)
    private let ended = Atomic<Bool>(false)

    private static let slices = 10

    init(_ plan: SoakPlan) { self.plan = plan }

    var counts: (written: UInt64, read: UInt64) {
        (written.load(ordering: .relaxed), read.load(ordering: .relaxed))
    }

    var hasEnded: Bool { ended.load(ordering: .relaxed) }

    /// Runs until it is cancelled, a record can't be written, or a reader ends.
    func run() async throws {
        defer { ended.store(true, ordering: .relaxed) }
        try await withStrataClient(plan.endpoints) { client in
            try await withThrowingTaskGroup(of: Void.self) { group in
                for partition in 0..<plan.partitions { group.addTask { try await self.read(partition, client) } }
                group.addTask { try await self.write(client) }
                try await group.next()
                group.cancelAll()
            }
        }
    }

    private func write(_ client: StrataClient) async throws {
        let count = max(plan.bytesPerSecond / plan.recordBytes / Self.slices, 1)
        let value = [UInt8](repeating: 0x73, count: plan.recordBytes)
        try await client.withProducer { producer in
            while !Task.isCancelled {
                let next = ContinuousClock.now + .seconds(1) / Self.slices
                var receipts: [PendingReceipt] = []
                for number in 0..<count {
                    let partition = UInt32(number) % self.plan.partitions
                    receipts.append(
                        try await producer.enqueue(
                            OutgoingRecord(value: value), to: self.plan.topic, partition: partition))
                }
                for receipt in receipts { _ = try await receipt.receipt }
                self.written.add(UInt64(count), ordering: .relaxed)
                try await Task.sleep(until: next)
            }
        }
    }

    private func read(_ partition: UInt32, _ client: StrataClient) async throws {
        try await client.consumeBatches(
            topic: plan.topic, partition: partition, from: .earliest, options: ReadOptions(follows: true)
        ) { message in
            let batches = try RecordBatchView.batches(in: message.bytes)
            self.read.add(batches.reduce(0) { $0 + UInt64($1.count) }, ordering: .relaxed)
            return batches.last?.endOffset ?? message.startOffset
        }
    }
}

enum SoakScenario {
    static func run(_ plan: SoakPlan, on cluster: EmbeddedCluster, progress: LoadCore.Progress) throws(LoadGenError)
        -> SoakOutcome
    {
        try Blocking.run {
            try await withStrataClient(plan.endpoints) { client in
                let settings = [
                    "retention.bytes": "\(plan.retentionBytes)", "segment.bytes": "\(plan.segmentBytes)",
                ]
                try await client.createTopic(plan.topic, partitions: plan.partitions, settings: settings)
            }
        }
        let load = SoakLoad(plan)
        let running = Task { try await load.run() }
        defer { running.cancel() }
        var outcome = SoakOutcome(samples: cluster.nodes.map { _ in [] })
        let started = MonotonicClock.now()
        let deadline = started + UInt64(plan.seconds * 1e9)
        while MonotonicClock.now() < deadline {
            try Interruption.check()
            try cluster.checkAlive()
            MonotonicClock.sleep(seconds: plan.sampleSeconds)
            // Idle nodes would look flat.
            if load.hasEnded {
                try Blocking.run { try await running.value }
                throw .failed("the load ended before the soak did; see the nodes' logs")
            }
            var words: [String] = []
            for (index, node) in cluster.nodes.enumerated() {
                guard let pid = node.process?.pid, let found = NodeHoldings.of(pid, folder: node.dataFolder) else {
                    continue
                }
                outcome.samples[index].append(found)
                words.append(
                    "\(found.memoryBytes >> 20) MiB, \(found.openFiles) files, \(found.diskBytes >> 20) MiB on disk")
            }
            let seconds = MonotonicClock.seconds(from: started, to: MonotonicClock.now())
            progress.say("\(NumberText.fixed(seconds, 0)) s: \(words.joined(separator: "; "))")
        }
        (outcome.recordsWritten, outcome.recordsRead) = load.counts
        outcome.starts = try Blocking.run {
            try await withStrataClient(plan.endpoints) { client in
                try await client.topics([plan.topic]).first?.partitions.map(\.logStartOffset) ?? []
            }
        }
        return outcome
    }
}

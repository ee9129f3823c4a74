// A long, steady load on a topic with short retention: records are written at a fixed rate, read and removed. The
// nodes' memory, open files and disk use must stop growing. Runs on the main thread.
import Base
import Foundation
import Glibc
import LabCluster
import LabKit
import LoadCore
import StrataClient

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

/// The resources that a node uses at one moment.
struct NodeHoldings: Hashable, Sendable {
    var memoryBytes: UInt64
    var openFiles: Int
    /// Without the journal.
    var diskBytes: UInt64

    /// A node makes its journal when a load first needs it, which can be at any time. The file never grows.
    private static let journalPaths: Set<String> = ["node/journal", "node/journal.new"]

    /// Nil when the process is gone.
    static func of(_ pid: pid_t, folder: String) -> NodeHoldings? {
        guard let usage = ProcessUsage.of(pid, at: 0),
            let files = try? FileManager.default.contentsOfDirectory(atPath: "/proc/\(pid)/fd")
        else { return nil }
        return NodeHoldings(
            memoryBytes: usage.residentBytes, openFiles: files.count, diskBytes: allocatedBytes(below: folder))
    }

    /// Sums the allocated bytes of the other files, skipping those that are deleted meanwhile.
    private static func allocatedBytes(below folder: String) -> UInt64 {
        guard let paths = FileManager.default.enumerator(atPath: folder) else { return 0 }
        var sum: UInt64 = 0
        for case let path as String in paths where !journalPaths.contains(path) {
            var status = stat()
            if lstat("\(folder)/\(path)", &status) == 0 { sum += UInt64(max(status.st_blocks, 0)) * 512 }
        }
        return sum
    }
}

struct SoakOutcome: Sendable {
    /// Samples by node, then by time.
    var samples: [[NodeHoldings]] = []
    /// The number of records that were acknowledged and that a reader got.
    var records: UInt64 = 0
    /// The first offset that each partition still has.
    var starts: [UInt64] = []
}

enum SoakScenario {
    private static let recordsPerBatch: Int = 50

    static func run(
        _ plan: SoakPlan, on cluster: EmbeddedCluster, live: LiveCounters, progress: LoadCore.Progress
    ) throws(LoadGenError) -> SoakOutcome {
        var ingest = IngestPlan(
            endpoints: plan.endpoints, topic: plan.topic, partitions: plan.partitions, warmupSeconds: 0,
            windowSeconds: .infinity, seed: 1, timestamp: WallTime.now().milliseconds)
        ingest.settings = ["retention.bytes": "\(plan.retentionBytes)", "segment.bytes": "\(plan.segmentBytes)"]
        ingest.shape = BatchShape(recordBytes: plan.recordBytes...plan.recordBytes, records: recordsPerBatch)
        (ingest.readers, ingest.batchesInFlight) = (1, IngestPlan.batchesInFlightPaced)
        let (topics, control) = (try TopicLoad(ingest), LoopControl())
        let load = LoopThread(control) {
            var topics = topics
            return try topics.run(rate: Double(plan.bytesPerSecond / plan.recordBytes), control: control, live: live)
        }
        let watched = Result { () throws(LoadGenError) in try watch(cluster, plan, live, progress) }
        let result = try load.finish()
        var outcome = try watched.get()
        if let error = result.firstError { throw .failed("the load failed: \(error); see the nodes' logs") }
        outcome.records = result.all.completed
        outcome.starts = try Blocking.run {
            try await withStrataClient(plan.endpoints) { client in
                try await client.topics([plan.topic]).first?.partitions.map(\.logStartOffset) ?? []
            }
        }
        return outcome
    }

    /// Samples the nodes until the time is up or a write has failed.
    private static func watch(
        _ cluster: EmbeddedCluster, _ plan: SoakPlan, _ live: LiveCounters, _ progress: LoadCore.Progress
    ) throws(LoadGenError) -> SoakOutcome {
        var outcome = SoakOutcome(samples: cluster.nodes.map { _ in [] })
        let started = MonotonicClock.now()
        let deadline = started + UInt64(plan.seconds * 1e9)
        while MonotonicClock.now() < deadline {
            try Interruption.check()
            try cluster.checkAlive()
            MonotonicClock.sleep(seconds: plan.sampleSeconds)
            // Idle nodes would look flat.
            let counts = live.counts
            if counts.error + counts.unknown > 0 { break }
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
        return outcome
    }
}

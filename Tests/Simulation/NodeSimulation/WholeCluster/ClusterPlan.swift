// What a seed chooses for a run of a whole cluster. Each run leaves most loads and faults out, because some faults hide
// others: a node that crashes every second never falls far behind (Groce et al., "Swarm Testing", 2012).
import Base
import Cluster
import SegmentedLog
import Storage
import StrataNode

enum SimulatedTime {
    static let millisecond: UInt64 = 1_000_000
    static let second: UInt64 = 1_000_000_000
}

struct ClusterPlan: CustomStringConvertible {
    enum Load: String, CaseIterable {
        /// Reads of one key with every consistency, at every node.
        case reads
        /// Transactions on keys, expiry, leases and watches.
        case keyspace
        /// Increments in sessions.
        case counters
        /// Large values, which push entries out of the log.
        case bulk
        case records, compaction, groups, transactions
    }

    enum Fault: String, CaseIterable {
        case crash, crashInWrite, powerCut, pause, cut, oneWayCut, loss
        case diskStall, slowReads, slowFlush, fullDisk, damage, clock
    }

    /// What the operator does without a reason.
    enum Step: String, CaseIterable {
        case restart, add, remove, move, transfer
    }

    /// How the run goes on after the healed cluster has been judged.
    enum Ending: String, CaseIterable {
        case restore, recover
    }

    let seed: UInt64
    let size: Int
    let loads: [Load]
    let faults: [Fault]
    let steps: [Step]
    let ending: Ending?
    /// Whether all nodes but one may be damaged, and not only one.
    let damagesMajority: Bool
    /// The size of each disk. The keys then take over half of it.
    let diskBytes: Int?
    let hasHistory: Bool
    let hasLeases: Bool
    /// Whether links keep the order of messages and send lost ones again, as TCP does.
    let resends: Bool
    let memtableBytes: Int
    let segmentBytes: UInt64
    let logRetainedBytes: UInt64
    /// Nanoseconds between two requests of a client.
    let pace: UInt64
    let faultTime: UInt64
    /// Whether leaders delay the appends that no commit needs.
    let isShortOfProcessors: Bool
    /// Each node's memory budget; nil for none. Some values and batches are then large enough to wait for it.
    let memoryBytes: Int?

    init(seed: UInt64) {
        var random = SeededRandom(seed: SeededRandom.mix(seed))
        func some<Element>(of all: [Element], _ share: Double) -> [Element] {
            let chosen = all.filter { _ in random.chance(share) }
            return chosen.isEmpty ? [all[random.below(all.count)]] : chosen
        }
        func one<Element>(of all: Element...) -> Element { all[random.below(all.count)] }
        self.seed = seed
        size = one(of: 1, 3, 3, 3, 3, 3, 5)
        diskBytes = random.chance(0.08) ? 6 << 20 : nil
        let loads = some(of: Load.allCases, 0.3)
        // The coordinators' files alone would fill a small disk.
        self.loads = diskBytes == nil ? loads : loads.filter { [.reads, .counters, .records].contains($0) } + [.bulk]
        let faults = some(of: Fault.allCases, 0.25)
        self.faults = size > 1 ? faults : faults.filter { $0 != .damage }
        damagesMajority = size == 3 && faults.contains(.damage) && random.chance(0.5)
        let steps = some(of: Step.allCases, 0.3)
        self.steps = damagesMajority ? steps.filter { $0 == .restart || $0 == .transfer } : steps
        ending = diskBytes == nil && random.chance(0.2) ? one(of: .restore, .recover) : nil
        hasHistory = seed.isMultiple(of: 2) && diskBytes == nil && random.chance(0.5)
        hasLeases = random.chance(0.3)
        resends = random.chance(0.5)
        memtableBytes = one(of: 64, 64, 256) << 10
        segmentBytes = one(of: 16, 16, 64) << 10
        logRetainedBytes = one(of: 32, 32, 256, 4096) << 10
        pace = one(of: 10, 20, 50) * SimulatedTime.millisecond
        faultTime = one(of: 4, 6, 10) * SimulatedTime.second
        isShortOfProcessors = random.chance(0.3)
        memoryBytes = random.chance(0.4) ? one(of: 512, 1024, 4096) << 10 : nil
    }

    var hasLargeWrites: Bool { memoryBytes != nil && diskBytes == nil }

    var hasTopics: Bool { loads.contains { [.records, .compaction, .groups, .transactions].contains($0) } }

    var snapshots: SnapshotSettings {
        var settings = SnapshotSettings.small
        settings.scrubPause = faultTime / 2
        settings.logRetainedBytes = logRetainedBytes
        settings.logRetainedForLiveBytes = logRetainedBytes * 3 / 2
        if diskBytes != nil {
            // A server's window is a twentieth of its least memory.
            settings.windowBytes = min(256 << 10, (memoryBytes ?? .max) / 8)
            settings.chunkBytes = settings.windowBytes / 4
            settings.bytesPerSecond.value = 8 << 20
        }
        return settings
    }

    func configure(_ options: inout Node.Options) {
        options.log.segmentBytes = segmentBytes
        options.storage.lsm.memtableBytes = memtableBytes
        options.storage.hashLog.fileBytes = memtableBytes
        options.storage.hashLog.writeBufferBytes = memtableBytes / 4
    }

    var description: String {
        func list(_ all: [some RawRepresentable<String>]) -> String { all.map(\.rawValue).joined(separator: " ") }
        return "seed \(seed): \(size) nodes, \(seed.isMultiple(of: 2) ? "lsm" : "hashlog"), "
            + "\(logRetainedBytes >> 10) KiB of log\(diskBytes == nil ? "" : ", small disks")"
            + "\(memoryBytes.map { ", \($0 >> 10) KiB of memory" } ?? ""); loads: \(list(loads)); "
            + "faults: \(list(faults))\(damagesMajority ? " (of a majority)" : ""); "
            + "operator: \(list(steps)) \(ending?.rawValue ?? "")"
    }
}

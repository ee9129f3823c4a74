// What a seed chooses for a run of a whole cluster. Each run leaves most loads and faults out, because some faults hide
// others: a node that crashes every second never falls far behind (Groce et al., "Swarm Testing", 2012).
import Base
import Cluster
import KeyValue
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
        /// Commands and reads that need old keys from the store's files.
        case cold
        case records, compaction, groups, transactions
        /// Ordered writes of one connection, which entries defer and which wait for memory.
        case pipelines
    }

    enum Fault: String, CaseIterable {
        case crash, crashInWrite, powerCut, pause, cut, oneWayCut, loss
        case diskStall, slowReads, slowFlush, fullDisk, damage, readError, clock
    }

    /// What the operator does without a reason.
    enum Step: String, CaseIterable {
        case restart, add, remove, move, transfer
    }

    /// What has happened to the cluster before the faults begin.
    enum Past: String, CaseIterable {
        /// The partitions began with one replica.
        case grown
        /// Two of the three founders were replaced.
        case replaced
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
    let past: Past?
    /// Whether damage, read errors and full disks strike several nodes at the same moment and in the same place.
    /// Replicas apply the same entries together, so their faults come together too.
    let strikesAlike: Bool
    /// How many nodes may be damaged: one, a majority, or all.
    let fragileCount: Int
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
        strikesAlike = random.chance(0.3)
        var loads = some(of: Load.allCases.filter { $0 != .pipelines }, 0.3)
        var faults = some(of: Fault.allCases, strikesAlike ? 0.1 : 0.25)
        if strikesAlike {
            let common: [Fault] = one(of: [.readError], [.damage], [.damage], [.readError, .damage], [.fullDisk])
            faults = Fault.allCases.filter((faults + common).contains)
            if !loads.contains(.cold), random.chance(0.7) { loads.append(.cold) }
        }
        // The coordinators' files alone would fill a small disk.
        let small: [Load] = [.reads, .counters, .cold, .records]
        if diskBytes != nil { loads = loads.filter(small.contains) + [.bulk] }
        self.faults = faults
        let majority = size / 2 + 1
        fragileCount = !faults.contains(.damage) ? 0 : strikesAlike ? one(of: majority, size) : one(of: 1, majority)
        // An operator who removes the last whole replica is to blame for the loss.
        let steps = some(of: Step.allCases, 0.3)
        self.steps = fragileCount >= majority ? steps.filter { $0 != .add && $0 != .remove } : steps
        past =
            size == 3 && diskBytes == nil && random.chance(fragileCount > 0 ? 0.4 : 0.1)
            ? one(of: .grown, .replaced) : nil
        ending = diskBytes == nil && random.chance(0.2) ? one(of: .restore, .recover) : nil
        hasHistory = seed.isMultiple(of: 2) && diskBytes == nil && random.chance(0.5)
        hasLeases = random.chance(0.3)
        resends = random.chance(0.5)
        memtableBytes = one(of: 64, 64, 256) << 10
        segmentBytes = one(of: 16, 16, 64) << 10
        logRetainedBytes = (strikesAlike ? one(of: 32, 32, 32, 4096) : one(of: 32, 32, 256, 4096)) << 10
        pace = one(of: 10, 20, 50) * SimulatedTime.millisecond
        faultTime = one(of: 4, 6, 10) * SimulatedTime.second
        isShortOfProcessors = random.chance(0.3)
        memoryBytes = random.chance(0.4) ? one(of: 512, 1024, 4096) << 10 : nil
        // This choice comes last, so that it changes no other. Forwarded writes keep their order only if the links do.
        if diskBytes == nil, resends, memoryBytes != nil || random.chance(0.4) { loads.append(.pipelines) }
        self.loads = loads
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
        // This leaves nothing for the block cache.
        if loads.contains(.cold) { options.storage.lsm.memoryBudgetBytes = memtableBytes }
        options.storage.hashLog.fileBytes = memtableBytes
        options.storage.hashLog.writeBufferBytes = memtableBytes / 4
        if loads.contains(.pipelines) { options.applyLimits = PipelineLoad.applyLimits }
    }

    var description: String {
        func list(_ all: [some RawRepresentable<String>]) -> String { all.map(\.rawValue).joined(separator: " ") }
        return "seed \(seed): \(size) nodes, \(seed.isMultiple(of: 2) ? "lsm" : "hashlog"), "
            + "\(logRetainedBytes >> 10) KiB of log\(diskBytes == nil ? "" : ", small disks")"
            + "\(memoryBytes.map { ", \($0 >> 10) KiB of memory" } ?? ""); loads: \(list(loads)); "
            + "faults: \(list(faults))\(strikesAlike ? ", alike" : ""), \(fragileCount) fragile; "
            + "operator: \(list(steps)) \(ending?.rawValue ?? "")\(past.map { "; past: \($0)" } ?? "")"
    }
}

// One simulated node: a core, its host and a disk. The host follows the contract of `RaftCore`: it stages payloads
// beside `ready.entries`, indexes them when it drains, and queues storage jobs, which the simulation finishes in order.
// A crash keeps the synced data and any prefix of the rest. The commit index survives only in a hard state.

import Raft

/// An entry whose payload is represented by a number.
struct SimulatedEntry: Hashable {
    var header: EntryHeader
    var payload: UInt64
}

/// A message on the way, with the bytes that a host attaches.
struct SimulatedMessage {
    var message: Message
    var payloads: [UInt64] = []
    /// State machine hash and members of a snapshot.
    var state: UInt64 = 0
    var configuration: Configuration?
    /// Number of a snapshot transfer, whose fate the sender learns; 0 for other messages.
    var transfer: Int = 0
}

/// What survives a crash.
struct SimulatedDisk {
    var hardState = HardState()
    var base = SnapshotPoint()
    var baseState: UInt64 = 0
    var baseConfiguration: Configuration
    var log: [SimulatedEntry] = []
    /// The entries that the log lost, until the member has recovered.
    var lost = SimulatedLoss()

    var lastIndex: LogIndex { base.index + UInt64(log.count) }

    /// The term of a durable entry; nil when the disk does not have it.
    func term(at index: LogIndex) -> Term? {
        if index == base.index { return base.term }
        if index < base.index || index > lastIndex { return nil }
        return log[Int(index - base.index - 1)].header.term
    }

    func holds(_ index: LogIndex, _ term: Term) -> Bool {
        index < base.index || self.term(at: index) == term
    }

    mutating func cut(from index: LogIndex) {
        if index <= lastIndex { log.removeLast(Int(lastIndex - index + 1)) }
    }

    mutating func compact(to point: SnapshotPoint, state: UInt64, configuration: Configuration) {
        if point.index <= base.index { return }
        log.removeFirst(Swift.min(log.count, Int(point.index - base.index)))
        base = point
        baseState = state
        baseConfiguration = configuration
    }

    var restored: RaftCore.Restored {
        var starts: [TermStart] = []
        for entry in log where entry.header.term != starts.last?.term {
            starts.append(TermStart(index: entry.header.index, term: entry.header.term))
        }
        let changes = log.filter { $0.header.kind == .configuration }.map(\.header.index)
        var restored = RaftCore.Restored(
            hardState: hardState, snapshot: base, lastIndex: lastIndex, termStarts: starts, commit: base.index,
            applied: base.index, configurationEntries: changes)
        restored.isDamaged = lost.isUnmarked
        return restored
    }

    /// Drops the entries after `index`, and the snapshot too if `index` lies before it.
    mutating func lose(after index: LogIndex, initial: Configuration) {
        for entry in log where entry.header.index > index {
            lost.entries.insert(SnapshotPoint(index: entry.header.index, term: entry.header.term))
        }
        cut(from: Swift.max(index, base.index) + 1)
        if index < base.index {
            lost.base = Swift.max(lost.base, base.index)
            base = SnapshotPoint()
            baseState = 0
            baseConfiguration = initial
        }
        lost.isUnmarked = true
    }

    /// Whether the disk has the entry, or had it before a loss that no leader has repaired yet.
    func held(_ index: LogIndex, _ term: Term) -> Bool {
        if holds(index, term) { return true }
        guard lost.isUnmarked || hardState.isRecovering else { return false }
        return index <= lost.base || lost.entries.contains(SnapshotPoint(index: index, term: term))
    }
}

/// Entries that a disk lost. They count as copies until the member votes again, since a minority may be damaged.
struct SimulatedLoss {
    var entries: Set<SnapshotPoint> = []
    var base: LogIndex = 0
    /// The loss is detectable, but the hard state does not have `isRecovering` set yet.
    var isUnmarked = false
}

/// The storage requests of one drained turn.
struct StorageJob {
    var snapshot: (point: SnapshotPoint, state: UInt64, configuration: Configuration)?
    var truncateFrom: LogIndex?
    var entries: [SimulatedEntry] = []
    var hardState: HardState?
    var compaction: (point: SnapshotPoint, state: UInt64, configuration: Configuration)?
    var afterDurable: [SimulatedMessage] = []
}

/// Serves the core's log reads from the host's drained entries.
struct SimulatedReader: LogReader {
    var base: LogIndex
    var entries: ArraySlice<SimulatedEntry>
    var isPending: Bool
    /// Set when the core asks for entries outside the drained range.
    let misuse: Misuse

    final class Misuse {
        var message: String?
    }

    func entries(from: LogIndex, through: LogIndex, maxBytes: Int) -> LogRead {
        if from <= base { return .compacted }
        guard from <= through, through <= base + UInt64(entries.count) else {
            misuse.message = "asked for \(from)...\(through) of \(base + 1)...\(base + UInt64(entries.count))"
            return .compacted
        }
        if isPending { return .pending }
        var found: [EntryHeader] = []
        var bytes = 0
        for entry in entries[Int(from - base - 1)...Int(through - base - 1)] {
            bytes += Int(entry.header.byteCount)
            if !found.isEmpty && bytes > maxBytes { break }
            found.append(entry.header)
        }
        return .entries(found)
    }
}

struct SimulatedNode {
    let id: NodeID
    /// Nil while the node is down.
    var core: RaftCore?
    var ready = Ready()
    var disk: SimulatedDisk
    var settings: RaftCore.Settings

    // The host's memory; void after a crash.
    var base = SnapshotPoint()
    var baseState: UInt64 = 0
    /// Drained entries after `base`.
    var log: [SimulatedEntry] = []
    /// Payloads of `ready.entries`.
    var staged: [SimulatedEntry] = []
    /// The state that came with the snapshot in `ready.snapshot`.
    var stagedState: UInt64 = 0
    var stagedConfiguration: Configuration
    var baseConfiguration: Configuration
    /// As of `applied`.
    var configuration: Configuration
    var jobs: [StorageJob] = []
    var completions: [Input] = []
    var applied: LogIndex = 0
    /// The highest index that the core has released for applying.
    var applicable: LogIndex = 0
    var state: UInt64 = 0
    var incarnation = 0
    var recoveries = 0
    var isPaused = false
    /// Permanently out of service: the group removed the node, or the liveness check killed it.
    var isRetired = false
    /// Time of the next tick and time between ticks, where the simulation has a clock.
    var nextTick = 0
    var tickPeriod = 10

    init(id: NodeID, configuration: Configuration, settings: RaftCore.Settings) {
        self.id = id
        self.settings = settings
        self.configuration = configuration
        baseConfiguration = configuration
        stagedConfiguration = configuration
        disk = SimulatedDisk(baseConfiguration: configuration)
    }

    /// Whether the node may have acknowledged entries that its disk has lost.
    var isDamaged: Bool { disk.hardState.isRecovering || disk.lost.isUnmarked }

    mutating func step(_ input: Input, _ reader: SimulatedReader) {
        core?.step(input, log: reader, into: &ready)
    }

    mutating func propose(_ entries: [ProposedEntry], _ reader: SimulatedReader) throws(ProposalDropped) {
        _ = try core?.propose(entries, log: reader, into: &ready)
    }

    mutating func propose(_ change: ConfigurationChange, _ reader: SimulatedReader) throws(ConfigurationRefused) {
        _ = try core?.propose(change, byteCount: change.isLeave ? 0 : 8, log: reader, into: &ready)
    }

    var hasOutput: Bool {
        ready.needsStorage || ready.commit != nil || !ready.messages.isEmpty || !ready.afterDurable.isEmpty
            || !ready.reads.isEmpty || !ready.droppedReads.isEmpty || !ready.snapshotsNeeded.isEmpty
    }

    /// The entry at `index` as the host knows it, drained or not.
    func entry(at index: LogIndex) -> SimulatedEntry? {
        if let first = staged.first?.header.index, index >= first {
            let position = Int(index - first)
            return position < staged.count ? staged[position] : nil
        }
        guard index > base.index, index <= base.index + UInt64(log.count) else { return nil }
        return log[Int(index - base.index - 1)]
    }

    /// Writes a job to the disk. A torn write stores only the first `kept` entries, and optionally the hard state.
    mutating func write(_ job: StorageJob, tornAfter kept: Int? = nil, keepsHardState: Bool = true) {
        if let snapshot = job.snapshot {
            disk.log = []
            disk.base = snapshot.point
            disk.baseState = snapshot.state
            disk.baseConfiguration = snapshot.configuration
        }
        if let cut = job.truncateFrom { disk.cut(from: cut) }
        disk.log += job.entries.prefix(kept ?? job.entries.count)
        if let hardState = job.hardState, keepsHardState { write(hardState) }
        if kept != nil { return }
        if let compaction = job.compaction {
            disk.compact(
                to: compaction.point, state: compaction.state, configuration: compaction.configuration)
        }
    }

    private mutating func write(_ hardState: HardState) {
        if hardState.isRecovering { disk.lost.isUnmarked = false }
        if disk.hardState.isRecovering && !hardState.isRecovering {
            disk.lost = SimulatedLoss()
            recoveries += 1
        }
        disk.hardState = hardState
    }

    /// What the host reports once `job` is durable.
    static func completions(of job: StorageJob) -> [Input] {
        var inputs: [Input] = []
        if let hardState = job.hardState { inputs.append(.hardStateDurable(hardState)) }
        if let last = job.entries.last?.header {
            inputs.append(.appendDurable(index: last.index, term: last.term))
        } else if let point = job.snapshot?.point {
            inputs.append(.appendDurable(index: point.index, term: point.term))
        }
        return inputs
    }
}

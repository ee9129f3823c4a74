// Storage requests and their receipts, through which a host appends to its logs. A request may share one write and one
// sync with its group's requests queued behind it. Requests run on threads that may block.
import Base
package import FileIO
package import Raft
package import SegmentedLog
import Synchronization

/// Writes of one group, in this order: hard state, received snapshot, truncation, seal, entries.
package struct StorageRequest: Sendable {
    /// A way to record how far a log is durable; see Docs/Decisions/0010-absence-is-evidence.md.
    package enum Seal: Sendable {
        /// Stores the durable position in the hard state file.
        case floor
        /// Stores the durable position in both slots of that file and writes a sync marker at the log's end.
        case end
    }

    /// The group that made the request.
    package var group: GroupID
    /// The request's number within its group. Requests must complete in this order.
    package var sequence: UInt64
    /// The log to write to.
    package var log: SegmentedLog {
        get { files.log }
        set { files = LogFiles(newValue, files.hardStateFile, files.expectation) }
    }
    /// The file that holds the group's term and vote.
    package var hardStateFile: HardStateFile {
        get { files.hardStateFile }
        set { files = LogFiles(files.log, newValue, files.expectation) }
    }
    /// The hard state to store, if it changed.
    package var hardState: HardState?
    /// A received snapshot that replaces the log and the state.
    package var install: SnapshotInstall? {
        get { installBox?.install }
        set { installBox = newValue.map(InstallBox.init) }
    }
    /// The first entry to remove before appending.
    package var truncateFrom: LogIndex?
    /// The entries to append.
    package var frames: [FrameBatch] {
        get { Array(batches) }
        set {
            (batches, frameBytes) = (.empty, 0)
            for batch in newValue { append(batch) }
        }
    }
    /// The seal to write. It precedes this request's entries and does not cover them.
    package var seal: Seal?
    /// A commit index that a seal of the end stores, if it is higher than the stored one.
    var sealedCommit: LogIndex = 0
    /// How durable the entries must be when the request completes.
    package var durability: WriteDurability
    /// Messages that may leave once this is durable, and wait for nothing else.
    var answers: Few<Message> = .empty
    /// Whether the request goes to the log writer that all groups' small appends share. A group's outstanding requests
    /// all have the same value, so they stay in order.
    package internal(set) var isShared: Bool = false

    // A request is copied into a log writer's queue, so it holds few references. A call on a request in an array copies
    // it too, unless the call is mutating or inlined.
    private(set) var files: LogFiles
    private var installBox: InstallBox?
    private var batches: Few<FrameBatch> = .empty
    private(set) var frameBytes: Int = 0

    private final class InstallBox: Sendable {
        let install: SnapshotInstall

        init(_ install: SnapshotInstall) { self.install = install }
    }

    init(group: GroupID, sequence: UInt64, files: LogFiles, durability: WriteDurability) {
        (self.group, self.sequence, self.files, self.durability) = (group, sequence, files, durability)
    }

    var isInstall: Bool { installBox != nil }
    @inline(__always) private var holdsOnlyEntries: Bool {
        hardState == nil && !isInstall && truncateFrom == nil && seal == nil
    }
    /// Whether the request holds only entries, and so few of them that it delays no other request.
    @inline(__always)
    package var isSmallAppend: Bool { holdsOnlyEntries && frameBytes <= LogJournal.appendBytesMax }
    /// Whether the journal would save the request a sync.
    @inline(__always) var suitsJournal: Bool { isSmallAppend && durability == .power }

    mutating func append(_ batch: consuming FrameBatch) {
        frameBytes += batch.byteCount
        batches.append(batch)
    }

    /// Takes over the work of its group's next request, which ``canAbsorb(_:)`` must allow.
    mutating func absorb(_ next: StorageRequest) {
        sequence = next.sequence
        hardState = next.hardState ?? hardState
        for batch in next.batches { append(batch) }
        for answer in next.answers { answers.append(answer) }
    }

    func absorbing(_ later: some Sequence<StorageRequest>) -> StorageRequest {
        later.reduce(into: self) { $0.absorb($1) }
    }

    /// Carries the request out. Blocks; call it on a thread that may.
    ///
    /// - Parameter later: further requests of the same group, in order, whose entries ride on the same write and sync.
    package func perform(with later: [StorageRequest] = []) -> StorageReceipt {
        StorageTurn.performTogether([[self] + later])[0]
    }

    /// Performs every step before the append, and removes and returns the entries to append.
    mutating func prepare() throws -> LogAppend? {
        if !holdsOnlyEntries { try performStepsBeforeEntries() }
        guard frameBytes > 0 else { return nil }
        if durability == .process { try hardStateFile.noteUnsynced() }
        return LogAppend(log, removeFrames(), durability: durability)
    }

    private mutating func removeFrames() -> FrameBatch {
        let byteCount = exchange(&frameBytes, with: 0)
        switch exchange(&batches, with: .empty) {
        case .empty: return FrameBatch()
        case .one(let only): return only
        case .many(let parts): return Self.join(parts, byteCount: byteCount)
        }
    }

    private static func join(_ parts: [FrameBatch], byteCount: Int) -> FrameBatch {
        var all = FrameBatch()
        for batch in parts {
            all.append(contentsOf: batch)
            if all.byteCount < byteCount { all.reserveCapacity(bytes: byteCount) }
        }
        return all
    }

    private func performStepsBeforeEntries() throws {
        if let install {
            // Until the snapshot is in its place the log may be older, shorter or empty.
            try files.store(hardState, floor: .none)
            try install.perform(log: log)
            try files.store(nil, floor: log.durableEnd)
        } else {
            try files.store(hardState, floor: floor(isStoring: hardState != nil))
        }
        if let truncateFrom { try log.truncate(from: truncateFrom) }
        if let seal {
            if seal == .end { try log.markEnd() }
            var record = hardStateFile.record
            record.floor = log.durableEnd
            if seal == .end {
                record.unsyncedIn = 0
                record.commit = max(record.commit, sealedCommit)
                try hardStateFile.settle(record)
            } else {
                try files.store(nil, floor: record.floor)
            }
        }
    }

    /// The durable position to store before this request's truncation. It advances only when a hard state is stored
    /// anyway, and never covers entries that the truncation removes.
    private func floor(isStoring: Bool) -> LogFloor {
        let known = hardStateFile.record.floor
        guard let truncateFrom else { return isStoring ? log.durableEnd : known }
        let left = log.durableEnd(truncatingFrom: truncateFrom)
        return isStoring || known.index >= truncateFrom || known.head > left.head ? left : known
    }

    /// The hard state that `prepare()` would store first, if it may be stored early together with other groups' hard
    /// states.
    var hardStateToStore: (file: HardStateFile, record: HardStateRecord)? {
        guard !isInstall, truncateFrom == nil, let hardState else { return nil }
        let record = files.record(hardState, floor: log.durableEnd)
        return record == hardStateFile.record ? nil : (hardStateFile, record)
    }

    /// Estimates the number of durable writes that ``perform(with:)`` needs for hard state, seal and entries.
    package func syncs(with later: [StorageRequest] = []) -> Int { absorbing(later).syncCount }

    @inline(__always) var syncCount: Int {
        (hardState == nil ? 0 : 1) + (durability == .power && !batches.isEmpty ? 1 : 0)
            + (seal == nil ? 0 : seal == .end ? 3 : 1)
    }

    /// True when `next` may share this request's write: it has the same group and durability, and no truncation,
    /// snapshot or seal of its own. Both together must not be too large to bypass the page cache.
    package func canAbsorb(_ next: StorageRequest) -> Bool {
        next.group == group && next.truncateFrom == nil && !next.isInstall && next.seal == nil
            && next.durability == durability && frameBytes + next.frameBytes <= SegmentedLog.directBytes.upperBound
    }
}

/// The result of a ``StorageRequest``: the group's requests up to `sequence` are durable, or they failed.
package struct StorageReceipt: Sendable {
    /// The group that made the requests.
    package var group: GroupID
    /// The number of the last request that this receipt covers.
    package var sequence: UInt64
    /// The error message, or nil on success.
    package var failure: String?
    var scope = FailureScope.node
    /// Whether the entries shared a write of the journal.
    package internal(set) var isJournaled: Bool = false
    /// When the write ended, on the host's clock; nil if the log writer does not tell. The host may learn of it much
    /// later, because not every receipt wakes it.
    package var writtenAt: UInt64?
    /// The messages that waited for the requests. The host sends them unless the log writer has done so.
    var answers: [Message] = []
    /// Bytes that the log writer sent to each peer on the host's behalf.
    var bytesSent: Few<(peer: NodeID, count: Int)> = .empty
    private let expectation: ReceiptExpectation?

    /// Whether the receipt must wake a sleeping host.
    var isExpected: Bool { expectation?.isUrgent.load(ordering: .relaxed) ?? true }

    /// The receipt for requests that have succeeded, without their answers.
    init(group: GroupID, sequence: UInt64, expectation: ReceiptExpectation?) {
        (self.group, self.sequence, self.expectation) = (group, sequence, expectation)
    }

    init(group: GroupID, sequence: UInt64, failed error: any Error) {
        self.init(group: group, sequence: sequence, expectation: nil)
        failure = "\(error)"
        scope = FailureScope(running: error)
    }
}

/// The encoded messages that a log writer sends after a pass, by peer.
struct AnswerBatches {
    private var batches: [(peer: NodeID, writer: ByteWriter)] = []

    /// Adds a message, and counts its bytes in the receipt that it has waited for.
    mutating func add(_ answer: Message, for receipt: inout StorageReceipt) {
        let place = batches.indices.first { batches[$0].peer == answer.to } ?? batches.count
        if place == batches.count { batches.append((answer.to, ByteWriter())) }
        let before = batches[place].writer.bytes.count
        PeerCodec.encode(answer, group: receipt.group, frames: nil, into: &batches[place].writer)
        receipt.bytesSent.append((answer.to, batches[place].writer.bytes.count - before))
    }

    mutating func drain(_ send: (PeerBatch, NodeID) -> Void) {
        for place in batches.indices where !batches[place].writer.bytes.isEmpty {
            send(PeerBatch(batches[place].writer.bytes), batches[place].peer)
            batches[place].writer.reuse()
        }
    }
}

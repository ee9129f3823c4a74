// What a group wants written, and what comes back: the only way from a host to its logs. One request becomes one write
// and one sync, shared with the requests that were queued behind it. Carried out on threads that may block.
import Base
public import FileIO
public import Raft
public import SegmentedLog
import Synchronization

/// What one turn has for one group's disk: hard state, then a received snapshot, then truncation, then entries, then
/// one sync.
public struct StorageRequest: Sendable {
    /// What is recorded of a log that nobody is writing to; see Docs/Decisions/0010-absence-is-evidence.md.
    public enum Seal: Sendable {
        /// How far the log is durable, beside the term and the vote.
        case floor
        /// The same in both slots, and a sync marker at the log's end.
        case end
    }

    public var group: GroupID
    /// Counts up within the group; completions must keep the order.
    public var sequence: UInt64
    public var log: SegmentedLog
    public var hardStateFile: HardStateFile
    public var hardState: HardState?
    public var install: SnapshotInstall?
    public var truncateFrom: LogIndex?
    public var frames: [FrameBatch] = []
    /// Done before the entries, which it says nothing about.
    public var seal: Seal?
    public var durability: WriteDurability
    /// Messages that may leave once this is durable, and wait for nothing else.
    var answers: [Message] = []
    var expectation: ReceiptExpectation?

    /// Carries the request out. Blocks; call it on a thread that may.
    ///
    /// - Parameter later: further requests of the same group, in order, whose entries ride on the same write and sync.
    public func perform(with later: [StorageRequest] = []) -> StorageReceipt {
        let last = later.last ?? self
        do {
            let all = try prepare(with: later)
            if !all.isEmpty {
                try log.append(all, durability: durability)
                try recordNewSegment()
            }
            return StorageReceipt(self, later)
        } catch {
            return StorageReceipt(group: group, sequence: last.sequence, failed: error)
        }
    }

    /// Hard state, snapshot and truncation; returns the entries that are left to append.
    func prepare(with later: [StorageRequest]) throws -> FrameBatch {
        let hardState = later.last(where: { $0.hardState != nil })?.hardState ?? hardState
        if let install {
            // Until the snapshot is in its place the log may be older, shorter or empty.
            try store(hardState, floor: .none)
            try install.perform(log: log)
            try store(nil, floor: log.durableEnd)
        } else {
            try store(hardState, floor: floor(isStoring: hardState != nil))
        }
        if let truncateFrom { try log.truncate(from: truncateFrom) }
        if let seal {
            if seal == .end { try log.markEnd() }
            var record = hardStateFile.record
            record.floor = log.durableEnd
            if seal == .end {
                record.unsyncedIn = 0
                try hardStateFile.settle(record)
            } else {
                try store(nil, floor: record.floor)
            }
        }
        let appends = !frames.isEmpty || later.contains { !$0.frames.isEmpty }
        if appends, durability == .process { try hardStateFile.noteUnsynced() }
        if later.isEmpty, frames.count == 1 { return frames[0] }
        var all = FrameBatch()
        for batch in frames { all.append(contentsOf: batch) }
        for request in later {
            for batch in request.frames { all.append(contentsOf: batch) }
        }
        return all
    }

    /// What the log is known to hold, to be stored before this request's truncation: it moves with a hard state that is
    /// stored anyway, and never claims what the truncation takes away.
    private func floor(isStoring: Bool) -> LogFloor {
        let known = hardStateFile.record.floor
        guard let truncateFrom else { return isStoring ? log.durableEnd : known }
        let left = log.durableEnd(truncatingFrom: truncateFrom)
        return isStoring || known.index >= truncateFrom || known.head > left.head ? left : known
    }

    /// After entries were appended: a new segment is noted before anybody learns what is in it.
    func recordNewSegment() throws(SegmentedLogError) {
        // A durable append covers what stands before it.
        if durability == .power { try hardStateFile.noteSynced() }
        if log.sealedIndex > hardStateFile.record.floor.head { try store(nil, floor: log.durableEnd) }
    }

    /// The hard state that ``prepare(with:)`` would store first, where it may be stored earlier, with those of other
    /// groups; nil when there is none.
    func hardStateToStore(
        with later: some BidirectionalCollection<StorageRequest>
    ) -> (file: HardStateFile, record: HardStateRecord)? {
        guard install == nil, truncateFrom == nil,
            let hardState = later.last(where: { $0.hardState != nil })?.hardState ?? hardState
        else { return nil }
        let record = record(hardState, floor: log.durableEnd)
        return record == hardStateFile.record ? nil : (hardStateFile, record)
    }

    /// Stores what has changed, if anything has.
    private func store(_ hardState: HardState?, floor: LogFloor) throws(SegmentedLogError) {
        let record = record(hardState, floor: floor)
        if record != hardStateFile.record { try hardStateFile.store(record) }
    }

    private func record(_ hardState: HardState?, floor: LogFloor) -> HardStateRecord {
        var record = hardStateFile.record
        record.floor = floor
        if let hardState {
            record.term = hardState.term
            record.vote = hardState.vote?.rawValue ?? 0
            record.commit = hardState.commit
            record.isRecovering = hardState.isRecovering
        }
        return record
    }

    /// Durable writes that ``perform(with:)`` takes.
    public func syncs(with later: [StorageRequest] = []) -> Int {
        let all = [self] + later
        let syncsEntries = durability == .power && all.contains { !$0.frames.isEmpty }
        return (all.contains { $0.hardState != nil } ? 1 : 0) + (syncsEntries ? 1 : 0)
            + (seal == nil ? 0 : seal == .end ? 3 : 1)
    }

    /// True when `next` may share this request's write: same group, and nothing has to be cut in between.
    public func canAbsorb(_ next: StorageRequest) -> Bool {
        next.group == group && next.truncateFrom == nil && next.install == nil && next.seal == nil
            && next.durability == durability
    }
}

/// The end of a ``StorageRequest``: everything of the group up to `sequence` is durable, or it failed.
public struct StorageReceipt: Sendable {
    public var group: GroupID
    public var sequence: UInt64
    public var failure: String?
    /// Whose trouble the failure is.
    var scope = FailureScope.node
    /// Those of the requests. The host sends what nobody has taken out with ``drainAnswers(of:)``.
    private(set) var answers: [Message] = []
    /// Bytes that were sent to each member in their place.
    private(set) var bytesSent: [(peer: NodeID, count: Int)] = []
    private var expectation: ReceiptExpectation?

    /// Whether a host that sleeps has to be roused for it.
    var isExpected: Bool { expectation?.isUrgent.load(ordering: .relaxed) ?? true }

    /// Requests of one group were carried out together.
    init(_ first: StorageRequest, _ later: [StorageRequest]) {
        self.init(group: first.group, sequence: later.last?.sequence ?? first.sequence, failure: nil)
        answers = later.reduce(first.answers) { $0 + $1.answers }
        expectation = first.expectation
    }

    /// Takes out what tells other members that they can count on this one's disk: whoever wrote it sends it at once, on
    /// the control lane, and spares it the way through the host.
    public static func drainAnswers(of receipts: inout [StorageReceipt]) -> [(peer: NodeID, batch: PeerBatch)] {
        var batches: [(peer: NodeID, writer: ByteWriter)] = []
        for position in receipts.indices {
            let group = receipts[position].group
            for answer in receipts[position].answers {
                let place = batches.firstIndex { $0.peer == answer.to } ?? batches.count
                if place == batches.count { batches.append((answer.to, ByteWriter())) }
                let before = batches[place].writer.bytes.count
                PeerCodec.encode(answer, group: group, frames: FrameBatch(), into: &batches[place].writer)
                receipts[position].bytesSent.append((answer.to, batches[place].writer.bytes.count - before))
            }
            receipts[position].answers = []
        }
        return batches.map { ($0.peer, PeerBatch($0.writer.bytes)) }
    }

    init(group: GroupID, sequence: UInt64, failure: String?) {
        self.group = group
        self.sequence = sequence
        self.failure = failure
    }

    init(group: GroupID, sequence: UInt64, failed error: any Error) {
        self.init(group: group, sequence: sequence, failure: "\(error)")
        scope = FailureScope(running: error)
    }
}

/// Whether anything waits for a group's log writes to be done: a host that sleeps is not roused for the others, and
/// learns of them when it wakes. Written by the host, read by whoever posts receipts.
final class ReceiptExpectation: Sendable {
    let isUrgent = Atomic<Bool>(true)
}

// The host's side of one group's log: the newest entries in memory, the storage requests being built, and the actions
// that wait for each request to be durable. It does no I/O: the host passes the requests to a log writer and brings the
// receipts back.
import FileIO
import Raft
import SegmentedLog
import Synchronization

/// A class, because each call on a struct in a group would copy all its arrays first.
final class LogPipeline: LogReader {
    let group: GroupID
    let file: SegmentedLog
    let hardStateFile: HardStateFile
    private let files: LogFiles
    /// The durability of future appends.
    var durability: WriteDurability

    private var tail = LogTail()
    /// Entries from disk, during the one step in which the core may send them.
    private var offered: LogTail = LogTail()
    private let memory: MemoryBudget
    /// The bytes of the tail that are counted in the memory budget.
    private var countedBytes: Int = 0
    private let received: ReceivedBytes
    /// This group's part of `received`.
    private var receivedBytes: Int = 0
    /// Offset that the next record gets.
    private(set) var nextOffset: UInt64

    /// The request being built in this turn, and the actions that wait for it.
    private var request: StorageRequest?
    private var release = StorageRelease()
    /// Finished requests that the host has not handed to storage yet.
    private var finished: [StorageRequest] = []
    /// The actions that wait for finished requests to be durable, in request order.
    private var awaiting: [StorageRelease] = []
    /// The actions that are being carried out. This array is swapped with `awaiting`, so that both keep their capacity.
    private var completed: [StorageRelease] = []
    private var sequence: UInt64 = 0
    /// See ``StorageRequest/isShared``.
    private var isShared: Bool = false

    init(
        group: GroupID, file: SegmentedLog, hardStateFile: HardStateFile, durability: WriteDurability,
        memory: MemoryBudget = .unlimited, received: ReceivedBytes = ReceivedBytes()
    ) {
        (self.memory, self.received) = (memory, received)
        self.group = group
        self.file = file
        self.hardStateFile = hardStateFile
        files = LogFiles(file, hardStateFile)
        self.durability = durability
        nextOffset = file.nextOffset
    }

    deinit {
        memory.change(.log, by: -countedBytes)
        received.change(by: -receivedBytes)
    }

    private func countTail() {
        let more = tail.byteCount - exchange(&countedBytes, with: tail.byteCount)
        if more != 0 { memory.change(.log, by: more) }
    }

    // MARK: reading

    /// Answers the group's core. Entries that are only on disk can't be read here: ``FollowerLinks`` has them read on a
    /// thread that may block, and steps the core again.
    func entries(from: LogIndex, through: LogIndex, maxBytes: Int) -> LogRead {
        if let headers = tail.headers(from: from, through: through, maxBytes: maxBytes) { return .entries(headers) }
        if let headers = offered.headers(from: from, through: through, maxBytes: maxBytes) { return .entries(headers) }
        return from < file.firstIndex ? .compacted : .pending
    }

    /// Whether an entry of the log must be read from disk.
    func isOnlyOnDisk(_ index: LogIndex) -> Bool { !tail.contains(index) && index >= file.firstIndex }

    /// Makes entries that were read from disk available to the core while `body` runs.
    func offer(_ frames: FrameBatch, during body: () -> Void) {
        offered.append(frames)
        body()
        offered = LogTail()
    }

    /// Bytes of entries held in memory.
    var memoryBytes: Int { tail.byteCount }
    /// The oldest and the newest entry in memory.
    var firstInMemory: LogIndex? { tail.firstIndex }
    var lastInMemory: LogIndex? { tail.lastIndex }

    /// An entry that is in memory.
    func entry(at index: LogIndex) -> CommittedEntry? { tail.entry(at: index) }

    /// The offset at which an entry's records begin, when the entry is in memory or comes next.
    func offset(at index: LogIndex) -> UInt64 { tail.header(at: index)?.baseOffset ?? nextOffset }

    /// Frames for a follower; nil when they have left memory.
    func frames(from: LogIndex, through: LogIndex) -> FrameBatch? {
        tail.frames(from: from, through: through) ?? offered.frames(from: from, through: through)
    }

    /// Evicts written and applied entries. Those above `replicated` stay for followers, up to `keptBytes`.
    func evict(applied: LogIndex, replicated: LogIndex, keeping keptBytes: Int) {
        // Entries that are only in the page cache can be read back too.
        let written = durability == .power ? file.durableIndex : file.lastIndex
        tail.evict(through: min(applied, written), keeping: keptBytes)
        tail.evict(through: min(applied, written, replicated), keeping: min(keptBytes, LogTail.spareBytes))
        countTail()
    }

    // MARK: writing

    /// Sets whether the next storage receipt must wake the host.
    /// - Parameter isAwaited: whether something outside the log waits for the receipt.
    func expectReceipts(isAwaited: Bool) {
        let isUrgent =
            isAwaited
            || awaiting.indices.contains { awaiting[$0].isAwaited }
        files.expectation.isUrgent.store(isUrgent, ordering: .relaxed)
    }

    /// Whether no request is being built or written.
    var isIdle: Bool { !isBuilding && awaiting.isEmpty }
    private var isBuilding: Bool { if case .some = request { true } else { false } }
    /// Whether a finished request still waits for its receipt.
    var isWriting: Bool { !awaiting.isEmpty }

    private func begin() {
        guard !isBuilding else { return }
        request = StorageRequest(group: group, sequence: sequence + 1, files: files, durability: durability)
    }

    func store(_ hardState: HardState) {
        begin()
        request?.hardState = hardState
        release.hardState = hardState
    }

    func append(_ batch: FrameBatch, isReceived: Bool = false) {
        guard let last = batch.lastHeader else { return }
        begin()
        tail.append(batch)
        countTail()
        if isReceived {
            release.receivedBytes += batch.byteCount
            countReceived(batch.byteCount)
        }
        nextOffset = last.baseOffset + UInt64(last.recordCount)
        request?.append(batch)
        release.last = (last.index, last.term)
    }

    private func countReceived(_ more: Int) {
        guard more != 0 else { return }
        receivedBytes += more
        received.change(by: more)
    }

    /// Drops the entries from `index` on, in memory now and on disk before anything that follows.
    /// - Parameter offset: the base offset of the entry that replaces entry `index`. Both logs match up to there.
    func truncate(from index: LogIndex, offset: UInt64) {
        finishRequest()
        begin()
        request?.truncateFrom = index
        tail.truncate(from: index)
        countTail()
        nextOffset = offset
    }

    /// A received snapshot takes the place of the log: nothing of it stays in memory.
    func install(_ snapshot: SnapshotInstall, at point: SnapshotPoint, nextOffset: UInt64) {
        finishRequest()
        tail.truncate(from: 0)
        countTail()
        self.nextOffset = nextOffset
        begin()
        request?.install = snapshot
        release.last = (point.index, point.term)
        release.installed = point
    }

    /// Writes a sync marker or records the durable position, after all earlier requests.
    func seal(_ seal: StorageRequest.Seal, commit: LogIndex = 0) {
        finishRequest()
        begin()
        request?.seal = seal
        request?.sealedCommit = commit
    }

    /// Answers a proposal with `base` once the current request is durable.
    func whenDurable(answer proposal: Proposal, with base: UInt64, proposed: UInt64) {
        release.answers.append((proposal, base, proposed))
    }

    /// Delays messages that reveal durable state until all requests so far are durable.
    /// - Returns: the messages, if no request is pending and they may be sent at once.
    func hold(_ messages: [Message]) -> [Message] {
        if release.installed != nil {
            // The host, not the log writer, acknowledges a snapshot: the state machine must adopt it first.
            release.messages.append(contentsOf: messages)
        } else if isBuilding {
            for place in messages.indices { request?.answers.append(messages[place]) }
        } else if !awaiting.isEmpty {
            awaiting[awaiting.count - 1].messages.append(contentsOf: messages)
        } else {
            return messages
        }
        return []
    }

    private func finishRequest() { closeRequest(into: &finished) }

    private func closeRequest(into requests: inout [StorageRequest]) {
        guard isBuilding else { return }
        sequence += 1
        release.sequence = sequence
        if awaiting.isEmpty { isShared = file.isJournalReady && request?.isSmallAppend == true }
        request?.isShared = isShared
        awaiting.append(exchange(&release, with: StorageRelease()))
        if let request = request.take() { requests.append(request) }
    }

    /// Whether ``drainRequests(into:)`` would add a request.
    var hasRequests: Bool { isBuilding || !finished.isEmpty }

    /// Adds the requests for storage, in the order in which they must be carried out.
    func drainRequests(into requests: inout [StorageRequest]) {
        assert(isBuilding || !release.isAwaited, "nothing waits for a request that is never made")
        if !finished.isEmpty { requests += exchange(&finished, with: []) }
        closeRequest(into: &requests)
    }

    /// Drops the unsubmitted requests when the group closes.
    /// - Returns: the proposals that waited for a write. Their outcome is unknown.
    func giveUp() -> [Proposal] {
        let waiting = (awaiting.flatMap(\.answers) + release.answers).map(\.proposal)
        for place in awaiting.indices { (awaiting[place].answers, awaiting[place].receivedBytes) = ([], 0) }
        countReceived(-receivedBytes)
        if let first = finished.first { awaiting.removeAll { $0.sequence >= first.sequence } }
        finished = []
        request = nil
        release = StorageRelease()
        return waiting
    }

    /// Completes the requests up to `sequence`, and then calls `body` with their waiting actions, in order.
    /// - Returns: whether they held entries or a hard state.
    @discardableResult
    func complete(through sequence: UInt64, _ body: (borrowing StorageRelease) -> Void) -> Bool {
        assert(sequence < finished.first?.sequence ?? self.sequence + 1, "only a submitted request has a receipt")
        assert(completed.isEmpty, "an action never completes requests")
        var (count, hasWritten) = (0, false)
        while count < awaiting.count, awaiting[count].sequence <= sequence {
            countReceived(-awaiting[count].receivedBytes)
            hasWritten = hasWritten || awaiting[count].last != nil || awaiting[count].hardState != nil
            count += 1
        }
        if count == awaiting.count {
            swap(&completed, &awaiting)
        } else {
            completed += awaiting[..<count]
            awaiting.removeFirst(count)
        }
        for place in completed.indices { body(completed[place]) }
        // Only a write is followed by a sweep, which gives the space back.
        completed.removeAll(keepingCapacity: hasWritten && completed.capacity <= 16)
        return hasWritten
    }

    /// Gives back the space that an idle log does not need.
    func releaseCapacity() {
        if awaiting.isEmpty { awaiting = [] }
        completed = []
    }
}

/// The actions that wait for a ``StorageRequest`` to be durable.
struct StorageRelease {
    fileprivate(set) var sequence: UInt64 = 0
    fileprivate(set) var last: (index: LogIndex, term: Term)?
    fileprivate(set) var hardState: HardState?
    fileprivate(set) var messages: [Message] = []
    /// Proposals that wait for no quorum, with their answers and the time at which they were proposed.
    fileprivate(set) var answers: [(proposal: Proposal, base: UInt64, proposed: UInt64)] = []
    fileprivate(set) var installed: SnapshotPoint?
    /// The bytes of the request's entries that were received from a leader.
    fileprivate var receivedBytes: Int = 0

    /// Whether a message, an answer, a hard state or a snapshot waits for the request, besides its entries.
    fileprivate var isAwaited: Bool { !messages.isEmpty || !answers.isEmpty || hardState != nil || installed != nil }
}

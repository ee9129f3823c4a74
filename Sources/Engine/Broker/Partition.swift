// One topic partition on this node. The group's log is the data: applying an entry moves the high watermark and wakes
// waiting consumers, and copies nothing. Reads come from any thread and never pass the high watermark.
public import Cluster
import Raft
import Records
public import SegmentedLog
import Synchronization

/// A partition's readable side, shared by its state machine and its consumers.
public final class Partition: Sendable {
    /// Name of the topic.
    public let topic: String
    /// The partition's number in its topic, from 0.
    public let number: UInt32
    /// The Raft group that replicates it.
    public let group: GroupID
    let log: SegmentedLog
    /// The cleaned records in front of the log; nil for a partition that can't be compacted.
    let base: PartitionBase?
    /// Shared by all partitions of the topic.
    let counters: TopicCounters

    private struct State {
        var highWatermark: UInt64
        /// The newest applied entry. A leader knows the true high watermark once it has applied one of its own term.
        var applied: SnapshotPoint
        var producers = ProducerLedger()
        /// See ``Partition/loadProducers()``.
        var producersLoader: (@Sendable () -> Void)?
        /// Set when log damage prevents loading the producer table.
        var producersFailure: String?
        /// See ``Partition/discard(before:)``.
        var firstOffsetKept: UInt64 = 0
        /// See ``Partition/claimRemoval(from:to:)``.
        var removalsCounted: UInt64 = 0
        var waiters: [Waiter] = []
        /// See ``Partition/committedBytes``.
        var committedBytes: Int = 0
        /// The part of `committedBytes` that the `waits` have been told of.
        var announcedBytes: Int = 0
        /// Unlike `waiters`, these span several partitions, and stay until they are cancelled.
        var waits: [ObjectIdentifier: RecordWait] = [:]
    }
    private struct Waiter {
        var deadline: UInt64
        var body: @Sendable () -> Void
    }
    private let state: Mutex<State>
    /// Lets ``expire(now:)`` skip the lock when no consumer waits.
    private let hasWaiters = Atomic<Bool>(false)
    private let times = Mutex(TimeIndex())

    /// Consumers that may wait at the end of one partition.
    public static let waitersMax = 4096

    /// Creates a partition over an open log. Get `counters` from ``TopicTable/counters(of:)``.
    public convenience init(
        topic: String, number: UInt32, group: GroupID, log: SegmentedLog, counters: TopicCounters = TopicCounters()
    ) {
        self.init(topic: topic, number: number, group: group, log: log, base: nil, counters: counters)
    }

    package init(
        topic: String, number: UInt32, group: GroupID, log: SegmentedLog, base: PartitionBase?, counters: TopicCounters
    ) {
        self.base = base
        self.counters = counters
        self.topic = topic
        self.number = number
        self.group = group
        self.log = log
        // Entries before the log's head were committed.
        let head = log.head
        var state = State(highWatermark: head.offset, applied: SnapshotPoint(index: head.index, term: head.term))
        state.producers.skip(to: state.highWatermark)
        self.state = Mutex(state)
    }

    /// The name used in messages.
    var title: String { "\(topic)-\(number)" }

    /// First offset that is not committed.
    public var highWatermark: UInt64 { state.withLock { $0.highWatermark } }
    /// Term of the last entry that was applied.
    public var appliedTerm: UInt64 { state.withLock { $0.applied.term } }
    /// The first offset that can be read. Records in front of it may still be in the log's oldest file.
    public var logStartOffset: UInt64 {
        // The log comes first: it is trimmed behind a base only after the base is there.
        let first = log.firstOffset
        let (start, end) = base?.bounds ?? (0, nil)
        return max(end == nil ? first : 0, start, firstOffsetKept)
    }

    /// The offsets that can be read. Nil unless the replica has applied an entry of a leader that it still knows:
    /// without one, its end may be far behind the partition's.
    package func offsets(given status: GroupStatus?) -> Range<UInt64>? {
        guard let status, status.leader != nil, appliedTerm == status.term else { return nil }
        let (start, end) = (logStartOffset, highWatermark)
        return min(start, end)..<end
    }

    /// Reads committed batches from `offset` on. Blocks on the disk.
    ///
    /// The batches of a compacted partition have gaps between them, and there may be none before the high watermark.
    /// Calls `damaged` if the read finds log damage.
    /// - Throws: `offsetOutOfRange`, or `storage` if the log can't be read.
    public func read(
        from offset: UInt64, maxBytes: Int, damaged: (SegmentedLogError) -> Void = { _ in }
    ) throws(RequestError) -> FetchedBatches {
        let found = try read(from: offset, maxBytes: maxBytes, mayExceed: true, keepsHoles: false, damaged: damaged)
        counters.countConsumed(records: found.recordCount ?? found.nextOffset - offset, bytes: found.bytes.count)
        return found
    }

    /// Reads without counting the batches as consumed.
    /// - Parameters:
    ///   - mayExceed: whether a first batch of more than `maxBytes` is returned, or none.
    ///   - keepsHoles: whether batches may have holes, as Kafka's clients know them.
    func read(
        from offset: UInt64, maxBytes: Int, mayExceed: Bool, keepsHoles: Bool, window: ReadWindow? = nil,
        damaged: (SegmentedLogError) -> Void
    ) throws(RequestError) -> FetchedBatches {
        var found = try emptyBatches(at: offset)
        let highWatermark = found.highWatermark
        guard offset <= highWatermark else { throw outside(offset, found) }
        guard offset < highWatermark else { return found }
        if let error = lateness(at: offset, end: highWatermark) { throw error }
        let frames: FrameBatch
        do throws(SegmentedLogError) {
            if base?.exists == true,
                try readBase(into: &found, maxBytes: maxBytes, mayExceed: mayExceed, keepsHoles: keepsHoles)
            {
                return found
            }
            frames = try log.readOffsets(
                from: found.nextOffset, belowOffset: highWatermark, maxBytes: maxBytes, window: window)
        } catch {
            // Retention may have taken it away a moment ago.
            if offset < logStartOffset { throw removed(offset) }
            if error.isDamage { damaged(error) }
            guard error.code == .outOfRange, base?.exists == true else { throw .storage("\(error)") }
            // The cleaner may have moved it from the log to the base. Each retry needs another such change.
            guard error.path == log.path, found.nextOffset < baseEnd else { throw .unavailable("\(error); try again") }
            return try read(
                from: offset, maxBytes: maxBytes, mayExceed: mayExceed, keepsHoles: keepsHoles, damaged: damaged)
        }
        if found.nextOffset > offset { found.recordCount = frames.headers.reduce(0) { $0 + UInt64($1.recordCount) } }
        guard mayExceed || Int(frames.headers.first?.payloadCount ?? 0) <= maxBytes else { return found }
        found.bytes.reserveCapacity(frames.byteCount)
        for (position, header) in frames.headers.enumerated() {
            found.bytes.append(contentsOf: frames.payload(position))
            found.nextOffset = header.baseOffset + UInt64(header.recordCount)
        }
        return found
    }

    /// The partition's offsets as the result of a read. Throws if `offset` was removed.
    func emptyBatches(at offset: UInt64) throws(RequestError) -> FetchedBatches {
        var found = FetchedBatches(
            bytes: [], nextOffset: offset, highWatermark: highWatermark, logStartOffset: logStartOffset)
        found.partitionID = group.rawValue
        guard offset >= found.logStartOffset else { throw removed(offset) }
        return found
    }

    func outside(_ offset: UInt64, _ found: FetchedBatches) -> RequestError {
        .invalid(
            .offsetOutOfRange,
            "offset \(offset) of \(title) is outside \(found.logStartOffset)...\(found.highWatermark)")
    }

    /// See ``TimeIndexService/newestIndexedTime(topic:partition:in:)``.
    func newestIndexedTime(in offsets: Range<UInt64>) -> Int64? {
        let version = base?.view.version ?? 0
        return times.withLock { $0.version == version ? $0.newest(in: offsets) : nil }
    }

    /// See ``TimeIndexService/skipRecords(olderThan:topic:partition:from:completion:)``. Blocks on the disk.
    func skipRecords(olderThan time: Int64, from offset: UInt64) -> UInt64 {
        let start = logStartOffset
        let from = max(offset, start)
        let version = base?.view.version ?? 0
        let (known, indexed) = times.withLock { index in
            if index.version < version { index = TimeIndex(version: version) }
            index.discard(before: start)
            return (index.firstCandidate(from: from, at: time), index.endOffset)
        }
        if let known { return known }
        visitTimes(in: indexed..<max(indexed, highWatermark), bytesMax: TimeIndex.bytesPerStep) { newest, bytes, end in
            times.withLock { if $0.version == version { $0.append(newest: newest, bytes: bytes, end: end) } }
            return newest < time
        }
        return times.withLock { $0.firstCandidate(from: from, at: time) ?? max($0.endOffset, from) }
    }

    private func removed(_ offset: UInt64) -> RequestError {
        .invalid(
            .offsetOutOfRange,
            "offset \(offset) of \(title) was removed; its records begin at \(logStartOffset) now, read from there")
    }

    /// Runs `body` once, when the high watermark has passed `offset` or at the next ``expire(now:)`` after `deadline`.
    /// Returns false when it has passed already, or too many wait: then `body` is not kept.
    func wait(past offset: UInt64, deadline: UInt64, _ body: @escaping @Sendable () -> Void) -> Bool {
        state.withLock { state in
            guard state.highWatermark <= offset, state.waiters.count < Self.waitersMax else { return false }
            state.waiters.append(Waiter(deadline: deadline, body: body))
            noteWaiters(state.waiters)
            return true
        }
    }

    /// Called under the lock after the waiters change.
    private func noteWaiters(_ waiters: [Waiter]) {
        guard waiters.isEmpty == hasWaiters.load(ordering: .relaxed) else { return }
        hasWaiters.store(!waiters.isEmpty, ordering: .relaxed)
        counters.awaitedPartitions.add(waiters.isEmpty ? -1 : 1, ordering: .relaxed)
    }

    /// Wakes consumers whose deadline has passed.
    public func expire(now: UInt64) {
        guard hasWaiters.load(ordering: .relaxed) else { return }
        let late = state.withLock { state -> [Waiter] in
            guard state.waiters.contains(where: { $0.deadline <= now }) else { return [] }
            let late = state.waiters.filter { $0.deadline <= now }
            state.waiters.removeAll { $0.deadline <= now }
            noteWaiters(state.waiters)
            return late
        }
        for waiter in late { waiter.body() }
    }

    /// The bytes of the batches that were applied since the partition was opened.
    var committedBytes: Int { state.withLock { $0.committedBytes } }

    /// Tells a wait of all further commits.
    /// - Returns: the ``committedBytes`` that it will not be told of; nil if too many wait, and it is not kept.
    func add(_ wait: RecordWait) -> Int? {
        state.withLock { state in
            guard state.waits.count < Self.waitersMax, state.waits[ObjectIdentifier(wait)] == nil else { return nil }
            state.waits[ObjectIdentifier(wait)] = wait
            return state.announcedBytes
        }
    }

    func remove(_ wait: RecordWait) { state.withLock { $0.waits[ObjectIdentifier(wait)] = nil } }

    /// The number of waits that span several partitions.
    package var waitCount: Int { state.withLock { $0.waits.count } }

    /// Wakes all consumers, because the partition leaves this node or is out of service.
    package func endWaiting() {
        expire(now: .max)
        for wait in state.withLock({ Array($0.waits.values) }) { wait.note(bytes: .max) }
    }

    // MARK: called by the state machine

    /// Moves past an applied entry without examining its records or those of skipped entries before it.
    func advance(to header: FrameHeader) {
        state.withLock { state in
            if header.endOffset > state.highWatermark {
                state.producers.skip(to: header.endOffset)
                state.highWatermark = header.endOffset
                state.committedBytes += Int(header.payloadCount)
            }
            state.applied = SnapshotPoint(index: header.index, term: header.term)
        }
    }

    /// Records an applied batch.
    /// - Returns: true if the producer table needs loading: it is not loaded, no load runs, and no damage is known.
    func append(_ header: FrameHeader, by producer: RecordBatch.Producer) -> Bool {
        state.withLock { state in
            if header.baseOffset > state.highWatermark { state.producers.skip(to: header.baseOffset) }
            state.producers.note(producer, count: header.recordCount, at: header.baseOffset)
            state.highWatermark = max(state.highWatermark, header.endOffset)
            state.committedBytes += Int(header.payloadCount)
            state.applied = SnapshotPoint(index: header.index, term: header.term)
            return state.producers.isUnread && state.producersFailure == nil
        }
    }

    func wake() {
        let (waiters, waits, bytes) = state.withLock { state in
            let waiters = state.waiters
            state.waiters = []
            noteWaiters(state.waiters)
            defer { state.announcedBytes = state.committedBytes }
            return (waiters, state.waits, state.committedBytes - state.announcedBytes)
        }
        for waiter in waiters { waiter.body() }
        for wait in waits.values { wait.note(bytes: bytes) }
    }

    // MARK: retention

    /// Hides the records before an offset.
    ///
    /// Their segments are deleted once the producer table is saved. The offset must come from the log, so that all
    /// replicas start at the same record. A follower with a full disk learns it earlier, from its leader's heartbeat.
    public func discard(before offset: UInt64) {
        state.withLock { $0.firstOffsetKept = max($0.firstOffsetKept, min(offset, $0.highWatermark)) }
    }

    /// The same for an offset that is known to be committed, although the high watermark may not have reached it.
    func discard(beforeCommitted offset: UInt64) {
        state.withLock { $0.firstOffsetKept = max($0.firstOffsetKept, offset) }
    }

    var firstOffsetKept: UInt64 { state.withLock { $0.firstOffsetKept } }

    /// Claims the records before `end` for the removal metrics, so that each is counted once.
    /// - Returns: the first offset not counted yet; at least `start`.
    func claimRemoval(from start: UInt64, to end: UInt64) -> UInt64 {
        state.withLock { state in
            defer { state.removalsCounted = max(state.removalsCounted, end) }
            return max(start, state.removalsCounted)
        }
    }
}

// MARK: - Producers

extension Partition {
    /// What is known of one producer.
    enum KnownProducer {
        /// Nil: the producer has not written, or was evicted from the table.
        case known(ProducerHistory?)
        case unread
        /// The log can't be read.
        case unreadable(String)
    }

    func history(of producer: Int64) -> KnownProducer {
        state.withLock { state in
            if let table = state.producers.table { return .known(table.history(of: producer)) }
            return state.producersFailure.map { .unreadable($0) } ?? .unread
        }
    }

    /// Producers that are remembered; 0 until the table was read.
    var producerCount: Int { state.withLock { $0.producers.table?.count ?? 0 } }

    /// The table of producers and the newest entry in it; nil until it was read.
    var producers: (table: ProducerTable, point: SnapshotPoint)? {
        state.withLock { state in state.producers.table.map { ($0, state.applied) } }
    }

    /// Has the table of producers read in the background. Returns at once.
    func loadProducers() { state.withLock { $0.producersLoader }?() }

    func setProducersLoader(_ load: @escaping @Sendable () -> Void) { state.withLock { $0.producersLoader = load } }

    /// Starts a load of the producer table.
    /// - Returns: the offset to read up to; nil if the table is already loaded.
    func beginReadingProducers() -> UInt64? {
        state.withLock { $0.producers.beginReading() ? $0.highWatermark : nil }
    }

    /// - Parameter table: covers all records before the offset that ``beginReadingProducers()`` returned.
    func finishReadingProducers(_ table: ProducerTable) {
        state.withLock { $0.producers.finishReading(table, end: $0.highWatermark) }
    }

    /// - Parameter damage: a permanent failure; if nil, the next use of the table retries the load.
    func failReadingProducers(_ damage: String?) {
        state.withLock { state in
            state.producers.abandonReading()
            state.producersFailure = damage
        }
    }

    /// A received snapshot has taken the log's place.
    func install(_ table: ProducerTable, at point: SnapshotPoint, nextOffset: UInt64) {
        state.withLock { state in
            state.producers.replace(by: table)
            state.highWatermark = max(state.highWatermark, nextOffset)
            state.applied = point
        }
    }
}

// One topic partition on this node. The group's log is the data: applying an entry moves the high watermark and wakes
// waiting consumers, and copies nothing. Reads come from any thread and never pass the high watermark.
package import Cluster
import Raft
import Records
package import SegmentedLog
import Synchronization

/// A partition's readable side, shared by its state machine and its consumers.
package final class Partition: Sendable {
    /// Name of the topic.
    package let topic: String
    /// The partition's number in its topic, from 0.
    package let number: UInt32
    /// The Raft group that replicates it.
    package let group: GroupID
    let log: SegmentedLog
    /// The cleaned records in front of the log; nil for a partition that can't be compacted.
    let base: PartitionBase?
    /// Shared by all partitions of the topic.
    let counters: TopicCounters
    let recent: RecentBatches = RecentBatches()

    private struct State {
        var highWatermark: UInt64
        /// The newest applied entry. A leader knows the true high watermark once it has applied one of its own term.
        var applied: SnapshotPoint
        var producers = ProducerLedger()
        /// See ``Partition/loadProducers()``.
        weak var producersFile: PartitionSnapshots?
        var grants: TransactionGrants = TransactionGrants()
        /// Set when log damage prevents loading the producer table.
        var producersFailure: String?
        /// See ``Partition/discard(before:)``.
        var firstOffsetKept: UInt64 = 0
        /// See ``Partition/claimRemoval(from:to:)``.
        var removalsCounted: UInt64 = 0
        var waiters: [Waiter] = []
        /// See ``Partition/readableBytes(for:)``.
        var readableBytes: ByteCounts = ByteCounts()
        /// The part of `readableBytes` that the `waits` have been told of.
        var announcedBytes: ByteCounts = ByteCounts()
        /// Unlike `waiters`, these span several partitions, and stay until they are cancelled.
        var waits: [ObjectIdentifier: RecordWait] = [:]

        func end(for isolation: Isolation) -> UInt64 {
            isolation == .committed ? min(producers.firstOpenOffset ?? .max, highWatermark) : highWatermark
        }

        /// Counts an applied entry. Whenever the stable offset rises, all earlier bytes count as stable.
        mutating func count(bytes: UInt32, stableBefore: UInt64) {
            readableBytes.uncommitted += Int(bytes)
            if end(for: .committed) != stableBefore { readableBytes.committed = readableBytes.uncommitted }
        }
    }
    private struct ByteCounts {
        var uncommitted: Int = 0
        var committed: Int = 0

        subscript(isolation: Isolation) -> Int { isolation == .committed ? committed : uncommitted }
    }
    private struct Waiter {
        var offset: UInt64
        var isolation: Isolation
        var deadline: UInt64
        var body: @Sendable () -> Void
    }
    private let state: Mutex<State>
    /// Lets ``expire(now:)`` skip the lock when no consumer waits.
    private let hasWaiters = Atomic<Bool>(false)
    private let times = Mutex(TimeIndex())

    /// The most consumers that may wait at the end of one partition. New records don't wake further consumers: a gRPC
    /// consumer polls, and a Kafka Fetch gets the records when its wait is over.
    package static let waitersMax = 4096

    /// Creates a partition over an open log. Get `counters` from ``TopicTable/counters(of:)``.
    package init(
        topic: String, number: UInt32, group: GroupID, log: SegmentedLog, base: PartitionBase? = nil,
        counters: TopicCounters = TopicCounters()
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
    package var highWatermark: UInt64 { state.withLock { $0.highWatermark } }
    /// Term of the last entry that was applied.
    package var appliedTerm: UInt64 { state.withLock { $0.applied.term } }
    /// The first offset that can be read. Records in front of it may still be in the log's oldest file.
    package var logStartOffset: UInt64 {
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

    /// See ``BrokerService/newestIndexedTime(topic:partition:in:)``.
    func newestIndexedTime(in offsets: Range<UInt64>) -> Int64? {
        let version = base?.view.version ?? 0
        return times.withLock { $0.version == version ? $0.newest(in: offsets) : nil }
    }

    /// See ``BrokerService/skipRecords(olderThan:topic:partition:from:completion:)``. Blocks on the disk.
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

    /// Runs `body` once, when the reader's end has passed `offset` or at the next ``expire(now:)`` after `deadline`.
    /// Returns false when it has passed already, or too many wait: then `body` is not kept.
    func wait(past offset: UInt64, isolation: Isolation, deadline: UInt64, _ body: @escaping @Sendable () -> Void)
        -> Bool
    {
        state.withLock { state in
            guard state.end(for: isolation) <= offset, state.waiters.count < Self.waitersMax else { return false }
            state.waiters.append(Waiter(offset: offset, isolation: isolation, deadline: deadline, body: body))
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
    package func expire(now: UInt64) {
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

    /// The bytes of the batches that have become readable since the partition was opened.
    func readableBytes(for isolation: Isolation) -> Int { state.withLock { $0.readableBytes[isolation] } }

    /// Tells a wait of all further commits.
    /// - Returns: the readable bytes that it will not be told of; nil if too many wait, and it is not kept.
    func add(_ wait: RecordWait) -> Int? {
        state.withLock { state in
            guard state.waits.count < Self.waitersMax, state.waits[ObjectIdentifier(wait)] == nil else { return nil }
            state.waits[ObjectIdentifier(wait)] = wait
            return state.announcedBytes[wait.isolation]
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
                let stable = state.end(for: .committed)
                state.producers.skip(to: header.endOffset)
                state.highWatermark = header.endOffset
                state.count(bytes: header.payloadCount, stableBefore: stable)
            }
            if header.kind == TransactionGate.noteKind {
                state.producers.expectTransactions()
                state.grants.note(announcementIn: header.term)
            }
            state.applied = SnapshotPoint(index: header.index, term: header.term)
        }
    }

    /// Records an applied batch.
    /// - Returns: true if the producer table needs loading: it is not loaded, no load runs, and no damage is known.
    func append(_ header: FrameHeader, by producer: RecordBatch.Producer, as role: BatchRole, time: Int64) -> Bool {
        state.withLock { state in
            let stable = state.end(for: .committed)
            if header.baseOffset > state.highWatermark { state.producers.skip(to: header.baseOffset) }
            if role.isMarker { state.grants.remove(producer.id) }
            state.producers.note(producer, as: role, count: header.recordCount, at: header.baseOffset, time: time)
            state.highWatermark = max(state.highWatermark, header.endOffset)
            assert(
                state.end(for: .committed) >= min(stable, header.baseOffset)
                    || TransactionMutant.isOn(.earlyStableOffset),
                "a batch never lowers the stable offset")
            state.count(bytes: header.payloadCount, stableBefore: stable)
            state.applied = SnapshotPoint(index: header.index, term: header.term)
            return state.producers.isUnread && state.producersFailure == nil
        }
    }

    func wake() {
        let found = state.withLock { state -> ([Waiter], [ObjectIdentifier: RecordWait], ByteCounts, ByteCounts)? in
            let before = exchange(&state.announcedBytes, with: state.readableBytes)
            guard !state.waiters.isEmpty || !state.waits.isEmpty else { return nil }
            var due: [Waiter] = []
            for waiter in exchange(&state.waiters, with: []) {
                if state.end(for: waiter.isolation) > waiter.offset {
                    due.append(waiter)
                } else {
                    state.waiters.append(waiter)
                }
            }
            noteWaiters(state.waiters)
            return (due, state.waits, before, state.readableBytes)
        }
        guard let (waiters, waits, before, now) = found else { return }
        assert(
            before.committed <= now.committed && now.committed <= now.uncommitted,
            "stable bytes only grow, and are a part of the readable ones")
        for waiter in waiters { waiter.body() }
        for wait in waits.values { wait.note(bytes: now[wait.isolation] - before[wait.isolation]) }
    }

    // MARK: retention

    /// Hides the records before an offset.
    ///
    /// Their segments are deleted once the producer table is saved. The offset must come from the log, so that all
    /// replicas start at the same record. A follower with a full disk learns it earlier, from its leader's heartbeat.
    package func discard(before offset: UInt64) {
        state.withLock { $0.firstOffsetKept = max($0.firstOffsetKept, min(offset, $0.highWatermark)) }
    }

    /// Hides the records before an offset that is known to be committed, although the high watermark may not have
    /// reached it.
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
            if state.producers.isKnown { return .known(state.producers.history(of: producer)) }
            return state.producersFailure.map { .unreadable($0) } ?? .unread
        }
    }

    /// See ``EvictedProducers/trace(of:)``.
    func trace(ofEvicted producer: Int64) -> EvictedProducers.Trace? {
        state.withLock { $0.producers.evicted.trace(of: producer) }
    }

    /// Producers that are remembered; 0 until the table was read.
    var producerCount: Int { state.withLock { $0.producers.table?.count ?? 0 } }

    /// About the memory that the log's indexes and the tables of producers and transactions take.
    package var tableBytes: Int { log.indexBytes + state.withLock { $0.producers.table?.memoryBytes ?? 0 } }

    /// The table of producers and the newest entry in it; nil until it was read.
    var producers: (table: ProducerTable, point: SnapshotPoint)? {
        state.withLock { state in state.producers.table.map { ($0, state.applied) } }
    }

    /// Has the table of producers read in the background. Returns at once.
    func loadProducers() { state.withLock { $0.producersFile }?.readInBackground() }

    func setProducersFile(_ file: PartitionSnapshots) { state.withLock { $0.producersFile = file } }

    /// Starts a load of the producer table.
    /// - Returns: the offset to read up to; nil if the table is already loaded.
    func beginReadingProducers() -> UInt64? {
        state.withLock { $0.producers.beginReading() ? $0.highWatermark : nil }
    }

    /// - Parameter table: covers all records before the offset that ``beginReadingProducers()`` returned.
    func finishReadingProducers(_ table: ProducerTable) {
        state.withLock { $0.producers.finishReading(table, end: $0.highWatermark) }
    }

    /// - Parameter damage: a failure that lasts until the next scrub; if nil, the next use retries the load.
    func failReadingProducers(_ damage: String?) {
        state.withLock { state in
            state.producers.abandonReading()
            state.producersFailure = damage
        }
    }

    /// Lets the next use of the table try the load again.
    func forgetProducersFailure() { state.withLock { $0.producersFailure = nil } }

    /// Adopts the producer table of a received snapshot, which has replaced the log.
    func install(_ table: ProducerTable, at point: SnapshotPoint, nextOffset: UInt64) {
        state.withLock { state in
            state.producers.replace(by: table)
            state.highWatermark = max(state.highWatermark, nextOffset)
            state.applied = point
        }
    }
}

// MARK: - Transactions

extension Partition {
    /// Where a reader's records end. Until the transactions are known it may be too high, so it is only for waits.
    func end(for isolation: Isolation) -> UInt64 { state.withLock { $0.end(for: isolation) } }

    /// The offsets at one moment; nil until the transactions are known.
    var knownOffsets: PartitionOffsets? {
        let start = logStartOffset
        return state.withLock { state in
            guard state.producers.knowsTransactions else { return nil }
            return PartitionOffsets(
                of: group, logStartOffset: start, firstOpenOffset: state.producers.firstOpenOffset,
                highWatermark: state.highWatermark)
        }
    }

    /// The offsets at one moment. Blocks if the transactions are not known yet.
    func readOffsets() throws(RequestError) -> PartitionOffsets {
        while true {
            if let knownOffsets { return knownOffsets }
            try readTransactions()
        }
    }

    /// Reads the transactions under the partition's lock. Blocks if they are not known yet.
    func withTransactions<Value: Sendable>(_ body: (TransactionTable) -> Value) throws(RequestError) -> Value {
        while true {
            if let value = withGrants({ _, table in table.map(body) }) { return value }
            try readTransactions()
        }
    }

    /// Changes the grants under the partition's lock. `body` gets the transactions too, if they are known.
    func withGrants<Value: Sendable>(_ body: (inout TransactionGrants, TransactionTable?) -> Value) -> Value {
        state.withLock { body(&$0.grants, $0.producers.knowsTransactions ? $0.producers.transactions : nil) }
    }

    private func readTransactions() throws(RequestError) {
        let (file, failure) = state.withLock { ($0.producersFile, $0.producersFailure) }
        if let failure { throw .storage(failure) }
        guard let file else { throw .unavailable("\(title) is not in service on this node; try again") }
        do throws(SnapshotFailure) {
            try file.readTransactions()
        } catch {
            throw .storage("\(error)")
        }
    }

    /// Whether the log is known to have announced or held a transaction.
    var hasHadTransactions: Bool { state.withLock { $0.producers.hasHadTransactions } }

    func expectTransactions() { state.withLock { $0.producers.expectTransactions() } }

    /// See ``ProducerLedger/doubts``.
    var transactionDoubts: UInt64 { state.withLock { $0.producers.doubts } }

    func noteNoTransactions(at doubts: UInt64) { state.withLock { $0.producers.notePlain(at: doubts) } }
}

// Loads a replica's producer table lazily. Startup does not scan the log: the first use starts a background load while
// batches continue to be applied. It must never return a table that misses an applied batch.
import Records

/// The producer table and its loading state.
struct ProducerLedger {
    private enum Phase {
        /// Records were applied without updating the table.
        case unread
        /// A load is running. Batches applied meanwhile are buffered in `missed`.
        case reading
        case known
    }
    private struct Missed {
        var producer: RecordBatch.Producer
        var role: BatchRole
        var count: UInt32
        var baseOffset: UInt64
        var time: Int64
    }

    /// Batches buffered during a load. On overflow the load restarts, closer to the log's end.
    private static let missedMax = 65_536

    private var phase = Phase.known
    private var storage = ProducerTable()
    private var missed: [Missed] = []

    /// Counts the events after which an unread log may hold transactions.
    private(set) var doubts: UInt64 = 0
    /// The value of `doubts` when the log was last found to have no transactions.
    private var plainAt: UInt64?

    /// The producer table; nil until it is loaded.
    var table: ProducerTable? { phase == .known ? storage : nil }
    var isUnread: Bool { phase == .unread }
    var isKnown: Bool { phase == .known }

    /// A producer's history; nil if the producer is unknown, or the table is not loaded.
    func history(of producer: Int64) -> ProducerHistory? { storage.history(of: producer) }

    /// Empty unless the table is loaded.
    var evicted: EvictedProducers { storage.evicted }

    /// Whether ``transactions`` is complete. For a log without transactions, the table need not be read.
    var knowsTransactions: Bool { phase == .known || plainAt == doubts }
    /// The partition's transactions; empty unless ``knowsTransactions``.
    var transactions: TransactionTable { storage.transactions }

    var hasHadTransactions: Bool { storage.transactions.isUsed }
    var firstOpenOffset: UInt64? { storage.transactions.firstOpenOffset }

    /// The log had no transactions when `doubts` had this value.
    mutating func notePlain(at doubts: UInt64) { plainAt = doubts }

    /// The log has announced transactions.
    mutating func expectTransactions() {
        doubts += 1
        storage.expectTransactions()
    }

    /// A batch was applied.
    mutating func note(
        _ producer: RecordBatch.Producer, as role: BatchRole, count: UInt32, at baseOffset: UInt64, time: Int64
    ) {
        if phase == .known { return storage.note(producer, as: role, count: count, at: baseOffset, time: time) }
        if role != .plain { doubts += 1 }
        assert(storage.count == 0 && firstOpenOffset == nil, "a table that is not read is empty")
        switch phase {
        case .known, .unread: break
        case .reading:
            guard producer.isIdempotent || role.isMarker else { return }
            if missed.count < Self.missedMax {
                missed.append(Missed(producer: producer, role: role, count: count, baseOffset: baseOffset, time: time))
            } else {
                forget()
            }
        }
    }

    /// Notes that the records before an offset were applied without being examined.
    mutating func skip(to offset: UInt64) {
        doubts += 1
        if phase != .known || storage.endOffset < offset { forget() }
    }

    private mutating func forget() {
        phase = .unread
        storage = ProducerTable()
        missed = []
    }

    /// Starts a load of all records applied so far.
    /// - Returns: false when the table is known.
    mutating func beginReading() -> Bool {
        guard phase != .known else { return false }
        phase = .reading
        missed = []
        return true
    }

    /// - Parameters:
    ///   - table: covers the records that were applied when the load began.
    ///   - end: the offset after the last record applied by now.
    mutating func finishReading(_ table: ProducerTable, end: UInt64) {
        // If the buffer overflowed meanwhile, the caller loads again.
        guard phase == .reading else { return }
        storage = table
        assert(missed.allSatisfy { $0.baseOffset <= end }, "a load has missed only applied batches")
        for batch in missed {
            storage.note(batch.producer, as: batch.role, count: batch.count, at: batch.baseOffset, time: batch.time)
        }
        storage.advance(to: end)
        missed = []
        phase = .known
    }

    /// Resets the state after a failed load.
    mutating func abandonReading() { if phase == .reading { forget() } }

    /// Adopts the table of a received snapshot.
    mutating func replace(by table: ProducerTable) {
        forget()
        storage = table
        phase = .known
    }
}

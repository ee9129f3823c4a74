// The last batches of each idempotent producer of one partition, used to detect resent batches. The table depends only
// on the log, so replicas that applied the same entries have equal tables. It must never hold uncommitted batches.
import Base
package import Records

/// The recent batches of a partition's producers. A full table evicts the producer that wrote least recently,
/// of those without an open transaction, and notes where the log has its last batch.
package struct ProducerTable: Sendable {
    /// The maximum number of producers in the table.
    package static let producersMax = 8192

    private struct Slot {
        var id: Int64
        var history: ProducerHistory
        /// See ``EvictedProducers/Trace/startTime``.
        var startTime: Int64
        /// Slots of the producers that wrote before and after this one, -1 at the ends.
        var older: Int
        var newer: Int
    }

    private var slots: [Slot] = []
    private var slotByID: [Int64: Int] = [:]
    private var oldest = -1
    private var newest = -1
    /// The table covers all records before this offset.
    package private(set) var endOffset: UInt64
    private(set) var transactions: TransactionTable = TransactionTable()
    private(set) var evicted: EvictedProducers = EvictedProducers()
    /// Whether the table was decoded from a format with evicted producers, which proves that all members can read it.
    private(set) var wasStoredWithEvicted: Bool = false

    /// Creates an empty table for a log that starts at `endOffset`.
    package init(endOffset: UInt64 = 0) { self.endOffset = endOffset }

    init(endOffset: UInt64, transactions: TransactionTable, evicted: EvictedProducers?) {
        (self.endOffset, self.transactions, self.evicted) = (endOffset, transactions, evicted ?? EvictedProducers())
        wasStoredWithEvicted = evicted != nil
    }

    /// The number of producers in the table.
    package var count: Int { slots.count }

    /// About the memory that the table takes.
    var memoryBytes: Int {
        slots.capacity * MemoryLayout<Slot>.stride + slotByID.capacity * 24 + transactions.memoryBytes
            + evicted.memoryBytes
    }

    // MARK: judging

    /// Decides whether a batch of `count` records is new, a duplicate or out of order. An unknown producer may start at
    /// any sequence number. Only the log can tell about an evicted one.
    package func verdict(for producer: RecordBatch.Producer, count: UInt32) -> ProducerVerdict {
        history(of: producer.id)?.verdict(for: producer, count: count) ?? .write
    }

    func history(of id: Int64) -> ProducerHistory? { slotByID[id].map { slots[$0].history } }

    /// All producers, the one that wrote longest ago first.
    var histories: [(id: Int64, history: ProducerHistory, startTime: Int64)] {
        var result: [(id: Int64, history: ProducerHistory, startTime: Int64)] = []
        result.reserveCapacity(slots.count)
        var place = oldest
        while place >= 0 {
            result.append((slots[place].id, slots[place].history, slots[place].startTime))
            place = slots[place].newer
        }
        assert(result.count == slots.count, "the order of eviction has every producer")
        return result
    }

    // MARK: following the log

    /// Adds a committed batch of `count` records. Call it in log order.
    ///
    /// A batch that the table already covers is ignored, so a replay may start too early.
    /// - Parameter time: the batch's base timestamp.
    mutating func note(
        _ producer: RecordBatch.Producer, as role: BatchRole, count: UInt32, at baseOffset: UInt64, time: Int64
    ) {
        guard baseOffset >= endOffset else { return }
        endOffset = baseOffset + UInt64(count)
        switch role {
        case .plain: break
        case .transactional: transactions.note(producer, at: baseOffset)
        case .marker(let marker): transactions.note(marker, at: baseOffset)
        }
        guard producer.isIdempotent else { return }
        let startTime = producer.baseSequence == 0 ? time : .min
        guard let place = slotByID[producer.id] else {
            // An unknown start time must not refuse first batches for ever. It lies before the eviction.
            if slots.count == Self.producersMax, case let place = evictable, slots[place].startTime == .max {
                slots[place].startTime = time
            }
            return insert(producer.id, ProducerHistory(producer, count: count, at: baseOffset), startTime: startTime)
        }
        slots[place].startTime = max(slots[place].startTime, startTime)
        slots[place].history.append(producer, count: count, at: baseOffset)
        guard place != newest else { return }
        unlink(place)
        linkAsNewest(place)
    }

    /// The log has announced transactions.
    mutating func expectTransactions() { transactions.beginUse() }

    /// Moves the end offset forward without adding a batch.
    mutating func advance(to offset: UInt64) { endOffset = max(endOffset, offset) }

    /// Adds a producer that is not known, as the one that wrote last.
    mutating func insert(_ id: Int64, _ history: ProducerHistory, startTime: Int64) {
        assert(slotByID[id] == nil, "a producer has one history")
        let place: Int
        if slots.count < Self.producersMax {
            place = slots.count
            slots.append(Slot(id: id, history: history, startTime: startTime, older: -1, newer: -1))
        } else {
            place = evictable
            Eviction.producer.count()
            evicted.insert(slots[place].id, slots[place].history, startTime: slots[place].startTime)
            unlink(place)
            slotByID[slots[place].id] = nil
            slots[place].id = id
            slots[place].history = history
            slots[place].startTime = startTime
        }
        slotByID[id] = place
        assert(slotByID.count == slots.count, "each slot belongs to one producer")
        linkAsNewest(place)
    }

    private var evictable: Int {
        var place = oldest
        while slots[place].newer >= 0, transactions.open[slots[place].id] != nil { place = slots[place].newer }
        return place
    }

    private mutating func unlink(_ place: Int) {
        let (older, newer) = (slots[place].older, slots[place].newer)
        assert(
            (older >= 0 ? slots[older].newer : oldest) == place && (newer >= 0 ? slots[newer].older : newest) == place,
            "the order of eviction is linked both ways")
        if older >= 0 { slots[older].newer = newer } else { oldest = newer }
        if newer >= 0 { slots[newer].older = older } else { newest = older }
    }

    private mutating func linkAsNewest(_ place: Int) {
        slots[place].older = newest
        slots[place].newer = -1
        if newest >= 0 { slots[newest].newer = place } else { oldest = place }
        newest = place
    }
}

extension ProducerTable: Equatable {
    /// Compares the end offsets, the histories, the eviction order, the evicted producers and the transactions.
    package static func == (left: ProducerTable, right: ProducerTable) -> Bool {
        left.endOffset == right.endOffset && left.histories.elementsEqual(right.histories, by: ==)
            && left.transactions == right.transactions && left.evicted == right.evicted
    }
}

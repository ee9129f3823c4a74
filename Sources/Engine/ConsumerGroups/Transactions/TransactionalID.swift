// What a coordinator keeps of one transactional id: its current producer, and its newest transaction.
import Base

package struct TransactionalID: Hashable, Sendable {
    /// A transaction that is decided, and whose markers may be missing.
    package struct Decision: Hashable, Sendable {
        package let transaction: TransactionNumber
        /// The epoch of its markers.
        package let epoch: Int16
        package let commits: Bool
        /// The newest backup that was running at a commit; 0 without one.
        package let cut: UInt64
    }

    /// How the present producer's last transaction has ended.
    private enum Outcome: UInt8 { case none, committed, aborted }

    package private(set) var producer: TransactionalProducer
    /// The former producer id and epoch of the caller that asked for the current epoch, so that it may repeat its
    /// request. Both are -1 if it had none.
    private var formerID: Int64 = -1
    private var formerEpoch: Int16 = -1
    package private(set) var timeoutMs: Int32
    /// The number of the newest transaction; 0 before the first.
    package private(set) var number: UInt64 = 0
    /// The participants of the transaction that is open or decided.
    private var members: PartitionSet = PartitionSet()
    package private(set) var isOpen: Bool = false
    package private(set) var decision: Decision?
    private var outcome: Outcome = .none
    package private(set) var openedAt: UInt64 = 0
    private(set) var usedAt: UInt64

    init(_ caller: TransactionalProducer, producerID: Int64, timeoutMs: Int32, time: UInt64) {
        producer = TransactionalProducer(id: caller.id, producerID: producerID, epoch: 0)
        (formerID, formerEpoch, self.timeoutMs, usedAt) = (caller.producerID, caller.epoch, timeoutMs, time)
    }

    package var participants: [TopicPartition] { members.elements }
    package var isUnfinished: Bool { isOpen || decision != nil }
    /// Whether the next instance needs another producer id. One epoch is left for a timeout.
    package var isExhausted: Bool { producer.epoch >= .max - 1 }
    var deadline: UInt64? { isOpen ? openedAt.after(timeoutMs) : nil }

    /// - Parameter isMarked: whether the decision's markers are all written.
    package func state(isMarked: Bool) -> TransactionState {
        if isOpen { return .open }
        if let decision, !isMarked { return decision.commits ? .committing : .aborting }
        return outcome == .none ? .empty : outcome == .committed ? .committed : .aborted
    }

    func has(_ participant: TopicPartition) -> Bool { members.contains(participant) }

    /// Why this instance may not use the id; nil if it may.
    func refusal(ofProducer id: Int64, epoch: Int16) -> TransactionAnswer? {
        guard id == producer.producerID else {
            return .refused(
                .unknownProducer, "the transactional id has another producer id than \(id); initialize again")
        }
        return epoch == producer.epoch && epoch < .max ? nil : Self.fenced
    }

    private static let fenced: TransactionAnswer = .refused(
        .fenced, "another instance has taken the transactional id, or the transaction has timed out; stop this one")

    // MARK: Changes

    /// Gives the id to a new instance, and aborts what is open. Answers with the epoch.
    mutating func initialize(
        by caller: TransactionalProducer, timeoutMs: Int32, spareID: Int64, time: UInt64
    ) -> TransactionAnswer {
        if caller.producerID >= 0 {
            if caller.producerID == formerID, caller.epoch == formerEpoch { return .number(UInt64(producer.epoch)) }
            guard refusal(ofProducer: caller.producerID, epoch: caller.epoch) == nil else { return Self.fenced }
        }
        let needsID = isExhausted
        guard !needsID || spareID >= 0 else {
            return .refused(.concurrent, "another instance has just taken the transactional id; try again")
        }
        fence()
        if needsID { producer = TransactionalProducer(id: producer.id, producerID: spareID, epoch: 0) }
        (formerID, formerEpoch, self.timeoutMs) = (caller.producerID, caller.epoch, timeoutMs)
        (outcome, usedAt) = (.none, time)
        assert(!isOpen && producer.epoch < .max, "a new instance has a usable epoch, and no open transaction")
        return .number(UInt64(producer.epoch))
    }

    /// Raises the epoch, and aborts what is open.
    mutating func fence() {
        let epoch = producer.epoch == .max ? .max : producer.epoch + 1
        producer = TransactionalProducer(id: producer.id, producerID: producer.producerID, epoch: epoch)
        (formerID, formerEpoch) = (-1, -1)
        if isOpen { decide(commits: false, cut: 0) }
    }

    /// Fences all instances for good. The next one gets another producer id.
    mutating func retire() {
        producer = TransactionalProducer(id: producer.id, producerID: producer.producerID, epoch: .max)
        fence()
    }

    /// Answers with the transaction's number. The last one must be finished.
    mutating func add(_ participants: [TopicPartition], time: UInt64) -> TransactionAnswer {
        assert(decision == nil, "a transaction begins only after the last one has its markers")
        let all = members.union(PartitionSet(participants))
        guard all.elements.count <= TransactionLimits.participantsMax else {
            return .refused(
                .policyViolation,
                "a transaction has at most \(TransactionLimits.participantsMax) partitions; use several transactions")
        }
        if !isOpen { (isOpen, number, openedAt) = (true, number &+ 1, time) }
        (members, usedAt) = (all, time)
        return .number(number)
    }

    mutating func decide(commits: Bool, cut: UInt64) {
        assert(isOpen, "only an open transaction is decided")
        decision = Decision(
            transaction: TransactionNumber(producerID: producer.producerID, number: number), epoch: producer.epoch,
            commits: commits, cut: cut)
        (isOpen, outcome) = (false, commits ? .committed : .aborted)
    }

    mutating func noteUse(at time: UInt64) { usedAt = max(usedAt, time) }

    /// Whether a request to end a transaction repeats the last decision.
    func hasEnded(committing commits: Bool) -> Bool { !isOpen && outcome == (commits ? .committed : .aborted) }

    /// All markers are written.
    mutating func finish() {
        assert(decision != nil, "only a decided transaction is finished")
        (decision, members) = (nil, PartitionSet())
    }
}

extension TransactionalID: GroupCoded {
    var record: [UInt8] {
        var writer = ByteWriter()
        writer.put(self)
        return writer.bytes
    }

    /// Nil unless the bytes are the record of the id with this name.
    package init?(record: [UInt8], name: some Sequence<UInt8>) {
        var reader = ByteReader(record[...])
        self.init(from: &reader)
        guard reader.isAtEnd, name.elementsEqual(producer.id.utf8) else { return nil }
    }

    func write(to writer: inout ByteWriter) {
        writer.put(producer, formerID, formerEpoch, timeoutMs, usedAt)
        writer.put(number, members, isOpen, decision, outcome.rawValue, openedAt)
    }

    init?(from reader: inout ByteReader) {
        guard
            let identity = reader.take(TransactionalProducer.self, Int64.self, Int16.self, Int32.self, UInt64.self),
            let newest = reader.take(UInt64.self, PartitionSet.self, Bool.self, Decision?.self),
            let outcome = reader.read(UInt8.self).flatMap(Outcome.init), let openedAt = reader.read(UInt64.self),
            identity.0.producerID >= 0, identity.0.epoch >= 0
        else { return nil }
        (producer, formerID, formerEpoch, timeoutMs, usedAt) = identity
        (number, members, isOpen, decision) = newest
        (self.outcome, self.openedAt) = (outcome, openedAt)
    }
}

extension TransactionalID.Decision: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.put(transaction, epoch, commits, cut) }

    init?(from reader: inout ByteReader) {
        guard let fields = reader.take(TransactionNumber.self, Int16.self, Bool.self, UInt64.self) else { return nil }
        (transaction, epoch, commits, cut) = fields
    }
}

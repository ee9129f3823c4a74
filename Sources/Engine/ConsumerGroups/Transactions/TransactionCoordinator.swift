// The replicated state of the transactional ids of one coordinator. Nothing here reads a clock or depends on the order
// of a hash table, and a refused command changes nothing. A decision never changes once it is applied.
import Base

package struct TransactionCoordinator: Sendable {
    /// A backup that is running.
    package struct Cut: Hashable, Sendable {
        package let number: UInt64
        /// How often the backup has renewed its cut. Commits are paused until the first renewal.
        package let renewals: UInt32
    }

    /// Ids are compared by their bytes.
    private typealias Name = [UInt8]

    private static let idPrefix: UInt8 = UInt8(ascii: "x")
    private static let cutsKey: [UInt8] = [UInt8(ascii: "c")]

    private var ids: [Name: TransactionalID] = [:]
    /// The transactional ids by producer id. An id is listed under its current producer, and under the producer of its
    /// decision.
    private var names: [Int64: Name] = [:]
    private var unfinishedNames: Set<Name> = []
    /// In the order of their numbers.
    package private(set) var cuts: [Cut] = []
    private var newestCut: UInt64 = 0
    package private(set) var archive: IDArchive = IDArchive()
    private var changes: [GroupChange] = []
    /// The transactions that commands have aborted for their age.
    package private(set) var timeoutCount: UInt64 = 0

    package init() {}

    /// Whether a stored record belongs here, and not to the groups.
    package static func owns(key: [UInt8]) -> Bool {
        key.first == idPrefix || key == cutsKey || isOfArchive(key)
    }

    private static func isOfArchive(_ key: [UInt8]) -> Bool {
        key == IDArchive.voidBeforeKey || key.starts(with: IDArchive.firstAgeKey)
    }

    /// Adds a stored record. Among ``IDArchive/keys``, pass only the first record in the order of last use.
    package mutating func load(key: [UInt8], value: [UInt8]) throws(GroupError) {
        var reader = ByteReader(value[...])
        if key == Self.cutsKey, let stored = reader.take(UInt64.self, [Cut].self), reader.isAtEnd {
            (newestCut, cuts) = stored
        } else if Self.isOfArchive(key) {
            guard archive.load(key: key, value: value) else { throw .corruptRecord("the archive of ids") }
        } else if let id = TransactionalID(record: value, name: key.dropFirst()) {
            index(id, as: Array(key.dropFirst()))
        } else {
            throw .corruptRecord("a transactional id")
        }
    }

    /// Returns the store changes since the last call.
    package mutating func drainChanges() -> [GroupChange] { exchange(&changes, with: []) }

    // MARK: Queries

    package subscript(id: String) -> TransactionalID? { ids[Name(id.utf8)] }

    package var idCount: Int { ids.count }
    /// In no order.
    package var all: some Collection<TransactionalID> & Sendable { ids.values }
    /// The ids whose transaction is open or decided, by producer.
    package var unfinished: [TransactionalID] {
        unfinishedNames.compactMap { ids[$0] }.sorted { $0.producer.producerID < $1.producer.producerID }
    }

    /// Whether a tick would abort a transaction.
    package static func isLate(_ id: TransactionalID, at time: UInt64) -> Bool {
        id.deadline.map { $0 <= time } ?? false
    }

    /// Whether a tick would forget an id.
    /// - Complexity: O(ids).
    package func hasUnusedID(at time: UInt64) -> Bool {
        archive.needsSweep(at: time) || ids.values.contains { Self.isUnused($0, at: time) }
    }

    private static func isUnused(_ id: TransactionalID, at time: UInt64) -> Bool {
        !id.isUnfinished && id.usedAt.after(TransactionLimits.idRetentionMs) <= time
    }

    /// Answers a participant's question. A number is correct even if this state is outdated. A refusal is correct only
    /// if the state is current.
    package func answer(_ question: TransactionQuestion) -> TransactionAnswer {
        switch question {
        case .number(let producerID, let epoch, let participant):
            guard let id = names[producerID].flatMap({ ids[$0] }) else { return Self.unknownID }
            if let refusal = id.refusal(ofProducer: producerID, epoch: epoch) { return refusal }
            return id.isOpen && id.has(participant) ? .number(id.number) : Self.notAdded
        case .awaitsMarker(let producerID, let epoch, let participant):
            guard let id = names[producerID].flatMap({ ids[$0] }), id.has(participant),
                id.decision.map({ $0.transaction.producerID == producerID })
                    ?? (id.refusal(ofProducer: producerID, epoch: epoch) == nil)
            else { return Self.notAdded }
            return .number(id.number)
        case .commitsUnderWay(let number):
            guard cuts.contains(Cut(number: number, renewals: 0)) else { return Self.lapsed }
            return .number(UInt64(unfinishedNames.count { ids[$0]?.decision?.commits == true }))
        case .hasCut(let number): return cuts.first.map { $0.number <= number } == true ? .number(0) : Self.lapsed
        }
    }

    private static let unknownID: TransactionAnswer = .refused(
        .unknownProducer, "the transactional id or its producer is not known, or has expired; initialize it again")
    private static let notAdded: TransactionAnswer = .refused(
        .invalidState, "the producer has no open transaction with this partition or group; add it to one first")
    private static let lapsed: TransactionAnswer = .refused(
        .invalidState,
        "the backup's cut through the transactions has expired, or a newer backup came first; begin the backup again")

    /// Why an instance can't have this id and timeout; nil if it can.
    package static func refusal(
        ofID id: String, timeoutMs: Int32, under settings: CoordinatorSettings? = nil
    ) -> TransactionRefusal? {
        guard (1...TransactionLimits.idBytesMax).contains(id.utf8.count) else {
            return TransactionRefusal(
                .invalidRequest, "a transactional id has 1 to \(TransactionLimits.idBytesMax) bytes")
        }
        let most = settings?.transactionTimeoutMsMax ?? TransactionLimits.timeoutMsMax
        guard timeoutMs < 1 || timeoutMs > most else { return nil }
        return TransactionRefusal(
            .invalidTimeout,
            "a transaction timeout of \(timeoutMs) ms is refused; use 1 to \(most) ms, or raise the nodes' "
                + "--transaction-timeout-max")
    }

    // MARK: Commands

    /// Applies a committed command. Those about offsets belong to ``GroupCoordinator``.
    package mutating func apply(
        _ command: TransactionCommand, under settings: CoordinatorSettings? = nil
    ) -> TransactionAnswer {
        switch command {
        case .initProducer(let caller, let timeoutMs, let spareID, let time):
            if let refusal = Self.refusal(ofID: caller.id, timeoutMs: timeoutMs, under: settings) {
                return .refused(refusal)
            }
            return initialize(caller, timeoutMs: timeoutMs, spareID: spareID, under: settings, time: time)
        case .add(let participants, let producer, let marked, let time):
            let full = refusalOfTransaction
            return change(producer) { id in
                (id.isUnfinished ? nil : full) ?? Self.add(participants, to: &id, marked: marked, time: time)
            }
        case .end(let producer, var number, let commits, let time):
            let cuts = cuts
            return change(producer) { id in
                if settings?.archivesIDs == true {
                    if id.isOpen { id.noteUse(at: time) } else if number == 0 { number = id.number }
                }
                return Self.end(&id, number: number, commits: commits, cuts: cuts)
            }
        case .tick(let time, let marked, let expiresIDs):
            tick(time, marked: marked, expiresIDs: expiresIDs)
            return .number(0)
        case .cut(let step, let number): return cut(step, number: number)
        case .holdOffsets, .mark: return .number(0)
        }
    }

    private mutating func initialize(
        _ caller: TransactionalProducer, timeoutMs: Int32, spareID: Int64, under settings: CoordinatorSettings?,
        time: UInt64
    ) -> TransactionAnswer {
        if var id = self[caller.id] {
            let answer = id.initialize(by: caller, timeoutMs: timeoutMs, spareID: spareID, time: time)
            store(id)
            return answer
        }
        guard ids.count < TransactionLimits.idsMax || settings != nil else {
            return .refused(
                .policyViolation,
                "this coordinator has \(TransactionLimits.idsMax) transactional ids; reuse ids, or upgrade all nodes"
            )
        }
        guard spareID >= 0 else { return .refused(.concurrent, "the transactional id has just expired; try again") }
        evictIDs(archiving: settings?.archivesIDs == true)
        store(TransactionalID(caller, producerID: spareID, timeoutMs: timeoutMs, time: time))
        return .number(0)
    }

    /// Evicts the ids that were unused for longest. There are some, because far fewer transactions may be unfinished.
    private mutating func evictIDs(archiving: Bool) {
        guard ids.count >= TransactionLimits.idsMax else { return }
        let oldest = ids.lazy.filter { !$0.value.isUnfinished }
            .map { (usedAt: $0.value.usedAt, producerID: $0.value.producer.producerID, name: $0.key) }
            .sorted { ($0.usedAt, $0.producerID) < ($1.usedAt, $1.producerID) }.prefix(TransactionLimits.evictedIDs)
        for evicted in oldest {
            if archiving, let id = ids[evicted.name] { changes += archive.add(id) }
            remove(evicted.name)
        }
        Eviction.transactionalID.count(oldest.count)
    }

    /// Why no further transaction may begin; nil if one may. Producers retry only while some are about to end.
    private var refusalOfTransaction: TransactionAnswer? {
        guard unfinishedNames.count >= TransactionLimits.openMax else { return nil }
        let isPassing = unfinishedNames.contains { ids[$0]?.isOpen == false }
        return .refused(
            isPassing ? .concurrent : .policyViolation,
            "this coordinator has \(TransactionLimits.openMax) open transactions; end some, or use fewer producers")
    }

    /// Changes a copy of a producer's id, and keeps it unless the change is refused.
    private mutating func change(
        _ producer: TransactionalProducer, _ body: (inout TransactionalID) -> TransactionAnswer
    ) -> TransactionAnswer {
        guard var id = self[producer.id] else { return Self.unknownID }
        let answer = id.refusal(ofProducer: producer.producerID, epoch: producer.epoch) ?? body(&id)
        if case .number = answer { store(id) }
        return answer
    }

    private static func add(
        _ participants: [TopicPartition], to id: inout TransactionalID, marked: UInt64, time: UInt64
    ) -> TransactionAnswer {
        if let decision = id.decision {
            guard decision.transaction.number == marked else {
                return .refused(.concurrent, "the producer's last transaction is still ending; try again")
            }
            id.finish()
        }
        return id.add(participants, time: time)
    }

    private static func end(_ id: inout TransactionalID, number: UInt64, commits: Bool, cuts: [Cut])
        -> TransactionAnswer
    {
        guard id.number == number, id.isOpen || id.hasEnded(committing: commits) else {
            return .refused(.invalidState, "the producer has no open transaction to \(commits ? "commit" : "abort")")
        }
        guard id.isOpen else { return .number(number) }
        guard !commits || cuts.allSatisfy({ $0.renewals > 0 }) else {
            return .refused(.concurrent, "commits are paused briefly while a backup begins; try again")
        }
        id.decide(commits: commits, cut: commits ? cuts.last?.number ?? 0 : 0)
        return .number(number)
    }

    private mutating func tick(_ time: UInt64, marked: [TransactionNumber], expiresIDs: Bool) {
        let marked = Set(marked)
        for var id in unfinished {
            if let decision = id.decision, marked.contains(decision.transaction) {
                id.finish()
            } else if Self.isLate(id, at: time) {
                id.fence()
                timeoutCount += 1
            }
            store(id)
        }
        guard expiresIDs else { return }
        let unused = ids.filter { Self.isUnused($0.value, at: time) }.keys
        for name in unused.sorted(by: { $0.lexicographicallyPrecedes($1) }) { remove(name) }
    }

    private mutating func cut(_ step: CutStep, number: UInt64) -> TransactionAnswer {
        let position = cuts.firstIndex { $0.number == number }
        switch (step, position) {
        case (.hold, nil):
            guard number > newestCut else { return Self.lapsed }
            guard cuts.count < TransactionLimits.cutsMax else {
                return .refused(.policyViolation, "\(cuts.count) backups are running; wait for one to end")
            }
            cuts.append(Cut(number: number, renewals: 0))
            newestCut = number
        case (.keep, let position?):
            cuts[position] = Cut(number: number, renewals: max(cuts[position].renewals &+ 1, 1))
        case (.keep, nil): return Self.lapsed
        case (.release, let position?): cuts.remove(at: position)
        case (.hold, .some), (.release, nil): return .number(0)
        }
        storeCuts()
        return .number(0)
    }

    /// Forgets ids and backups, after a restore or a repair. Commits that lack markers stay, so that they become
    /// whole. Participants abort all else when they ask. This is no command: the coordinator has no other replica.
    /// - Parameter time: the newest time of the log.
    package mutating func forget(at time: UInt64 = 0) {
        changes += archive.forget(through: time)
        for name in ids.keys.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
            guard var id = ids[name], id.decision?.commits == true else {
                remove(name)
                continue
            }
            id.retire()
            store(id)
        }
        guard !cuts.isEmpty else { return }
        cuts = []
        storeCuts()
    }

    // MARK: The archive

    /// The newest change of a key that the store does not have yet.
    package func unwrittenChange(of key: [UInt8]) -> GroupChange? { changes.last { $0.key == key } }

    /// Takes an id out of the archive, before a command about it. One that has expired is dropped.
    package mutating func recall(_ id: TransactionalID, at time: UInt64) {
        assert(self[id.producer.id] == nil, "an id is in memory or in the archive")
        changes += archive.remove(id)
        guard archive.holds(id, at: time) else { return }
        evictIDs(archiving: true)
        store(id)
    }

    /// See ``IDArchive/sweep(_:beside:at:)``.
    package mutating func sweepArchive(_ stored: [[UInt8]], at time: UInt64) {
        changes += archive.sweep(stored, beside: changes, at: time)
    }

    // MARK: Records

    private mutating func storeCuts() {
        var writer = ByteWriter()
        writer.put(newestCut, cuts)
        changes.append(GroupChange(key: Self.cutsKey, value: writer.bytes))
    }

    private mutating func store(_ id: TransactionalID) {
        let name = Name(id.producer.id.utf8)
        guard ids[name] != id else { return }
        assert(
            ids[name].map { id.producer.epoch >= $0.producer.epoch || $0.isExhausted } ?? true,
            "an epoch falls only when the epochs are used up")
        assert(
            ids[name].map { id.number == $0.number || id.number == $0.number &+ 1 && !$0.isOpen } ?? true,
            "transactions are numbered one after another")
        assert(ids[name]?.isOpen != true || id.isUnfinished, "an open transaction ends only by a decision")
        assert(
            ids[name].map { $0.isOpen || id.decision == nil || id.decision == $0.decision } ?? true,
            "a decision never changes")
        index(id, as: name)
        changes.append(GroupChange(key: [Self.idPrefix] + name, value: id.record))
    }

    private mutating func remove(_ name: Name) {
        assert(ids[name]?.decision?.commits != true, "a commit stays until all its markers are written")
        index(nil, as: name)
        changes.append(GroupChange(key: [Self.idPrefix] + name, value: nil))
    }

    private mutating func index(_ id: TransactionalID?, as name: Name) {
        for (id, name) in [(ids[name], nil), (id, name)] {
            guard let id else { continue }
            names[id.producer.producerID] = name
            if let decision = id.decision { names[decision.transaction.producerID] = name }
        }
        ids[name] = id
        if id?.isUnfinished == true { unfinishedNames.insert(name) } else { unfinishedNames.remove(name) }
    }
}

extension TransactionCoordinator.Cut: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.put(number, renewals) }

    init?(from reader: inout ByteReader) {
        guard let fields = reader.take(UInt64.self, UInt32.self) else { return nil }
        (number, renewals) = fields
    }
}

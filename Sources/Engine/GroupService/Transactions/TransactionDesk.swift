// One coordinator's transactional ids, with what its leader keeps beside them: the markers under way, the requests that
// wait for those, and the timers. It does no I/O and runs no callbacks: it returns the work to its caller.
import ConsumerGroups
import ReplicatedStore

struct TransactionDesk: Sendable {
    /// Learns whether all markers are written; false if its time is over first.
    typealias Waiter = @Sendable (_ isMarked: Bool) -> Void

    /// What the caller must do after it has released the lock.
    struct Work: Sendable {
        fileprivate(set) var markers: [(decision: TransactionalID.Decision, participant: TopicPartition)] = []
        fileprivate(set) var answers: [(waiter: Waiter, isMarked: Bool)] = []
        fileprivate(set) var commands: [TransactionCommand] = []
    }

    private struct Marking {
        var missing: Set<TopicPartition>
        /// The missing participants to which no marker is under way.
        var due: [TopicPartition]
        var waiters: [(deadline: UInt64, body: Waiter)] = []
    }

    /// How long a request waits for a transaction's markers. EndTxn then succeeds, and other requests get
    /// `CONCURRENT_TRANSACTIONS`. All times here are in milliseconds.
    private static let markerWait: UInt64 = 1_000
    /// The most requests that wait for the markers of one transaction. A further one is answered at once, as if its
    /// wait were over.
    private static let waitersMax: Int = 64
    /// How often the leader writes the time to the log while a transaction is open. A new leader's clock continues from
    /// the log's newest time.
    private static let openTimeInterval: UInt64 = 500
    private static let idleTimeInterval: UInt64 = 3_600_000
    private static let expiryInterval: UInt64 = 60_000

    private(set) var transactions: TransactionCoordinator
    private var clock: ClusterClock
    private var loggedTime: UInt64
    /// The term in which this node leads; 0 if it does not.
    private var term: UInt64 = 0
    private var markings: [TransactionNumber: Marking] = [:]
    /// When this leader first saw each cut in its present state.
    private var cutTimes: [TransactionCoordinator.Cut: UInt64] = [:]
    private var isTicking: Bool = false
    private var nextExpiry: UInt64 = 0
    private(set) var statistics: TransactionStatistics = TransactionStatistics()

    init(_ transactions: TransactionCoordinator, time: UInt64, clock: @escaping @Sendable () -> UInt64) {
        (self.transactions, self.clock, loggedTime) = (transactions, ClusterClock(start: time, clock: clock), time)
    }

    // MARK: On every replica

    mutating func apply(_ command: TransactionCommand, under settings: CoordinatorSettings? = nil) -> TransactionAnswer
    {
        guard term != 0 else { return transactions.apply(command, under: settings) }
        let timeouts = transactions.timeoutCount
        var ending: (id: String, commits: Bool)?
        if case .end(let producer, _, let commits, _) = command { ending = (producer.id, commits) }
        if case .initProducer(let caller, _, _, _) = command { ending = (caller.id, false) }
        let wasOpen = ending.flatMap { transactions[$0.id]?.isOpen } ?? false
        let answer = transactions.apply(command, under: settings)
        if let ending, wasOpen, transactions[ending.id]?.isOpen == false {
            if ending.commits { statistics.commitCount += 1 } else { statistics.abortCount += 1 }
        }
        statistics.timeoutCount += transactions.timeoutCount - timeouts
        return answer
    }

    mutating func recall(_ id: TransactionalID, at time: UInt64) { transactions.recall(id, at: time) }

    mutating func sweepArchive(_ stored: [[UInt8]], at time: UInt64) { transactions.sweepArchive(stored, at: time) }

    /// Ends an entry whose newest time is `time`.
    mutating func drainChanges(time: UInt64) -> [GroupChange] {
        clock.saw(time)
        loggedTime = max(loggedTime, time)
        return transactions.drainChanges()
    }

    /// A snapshot was installed.
    mutating func replace(_ new: TransactionCoordinator, time: UInt64) {
        transactions = new
        _ = drainChanges(time: time)
    }

    /// See ``TransactionCoordinator/forget(at:)``.
    mutating func forget() -> [GroupChange] {
        transactions.forget(at: loggedTime)
        return transactions.drainChanges()
    }

    // MARK: On the leader

    /// Returns the time for a command of this term's leader.
    mutating func lead(term current: UInt64) -> UInt64 {
        if term != current { (term, cutTimes) = (current, [:]) }
        return clock.now(term: current)
    }

    /// Returns the waiters, which must be told that their time is over.
    mutating func resign() -> [Waiter] {
        (term, statistics.idCount, statistics.openCount, statistics.oldestAgeMs) = (0, 0, 0, 0)
        guard !markings.isEmpty else { return [] }
        return Self.sorted(exchange(&markings, with: [:])).flatMap { $0.value.waiters.map(\.body) }
    }

    /// Whether the id has no decision, or one whose markers are all written.
    func isMarked(_ id: TransactionalID) -> Bool {
        id.decision.map { markings[$0.transaction]?.missing.isEmpty == true } ?? true
    }

    /// Sends an id's missing markers, and has `waiter` told of the result.
    mutating func awaitMarkers(of name: String, now: UInt64, _ waiter: @escaping Waiter) -> Work {
        var work = Work()
        guard let id = transactions[name], let transaction = id.decision?.transaction, !isMarked(id) else {
            work.answers = [(waiter, true)]
            return work
        }
        sendMarkers(of: id, into: &work)
        if isMarked(id) || markings[transaction]?.waiters.count == Self.waitersMax {
            work.answers = [(waiter, isMarked(id))]
        } else {
            markings[transaction]?.waiters.append((now + Self.markerWait, waiter))
        }
        return work
    }

    private mutating func sendMarkers(of id: TransactionalID, into work: inout Work) {
        guard let decision = id.decision else { return }
        var marking =
            markings.removeValue(forKey: decision.transaction)
            ?? Marking(missing: Set(id.participants), due: id.participants)
        work.markers += exchange(&marking.due, with: []).map { (decision, $0) }
        markings[decision.transaction] = marking
    }

    /// A participant has answered a marker. After a failure, the next ``advance(term:now:)`` sends it again.
    mutating func note(_ participant: TopicPartition, hasMarker: Bool, of transaction: TransactionNumber) -> Work {
        var work = Work()
        guard var marking = markings.removeValue(forKey: transaction) else { return work }
        if hasMarker {
            marking.missing.remove(participant)
        } else if marking.missing.contains(participant) {
            marking.due.append(participant)
        }
        if marking.missing.isEmpty { work.answers = exchange(&marking.waiters, with: []).map { ($0.body, true) } }
        markings[transaction] = marking
        return work
    }

    /// Does what is due. If the work has commands, ``tickEnded()`` must follow the answer to the first one.
    /// - Parameter now: milliseconds of this node's clock.
    mutating func advance(term current: UInt64, now: UInt64) -> Work {
        let (time, unfinished) = (lead(term: current), transactions.unfinished)
        var work = Work()
        let decided = Set(unfinished.compactMap(\.decision?.transaction))
        for (transaction, marking) in Self.sorted(markings) {
            let isFinished = !decided.contains(transaction)
            work.answers += marking.waiters.filter { isFinished || $0.deadline <= now }.map { ($0.body, isFinished) }
            if isFinished { markings[transaction] = nil }
            markings[transaction]?.waiters.removeAll { $0.deadline <= now }
        }
        for id in unfinished { sendMarkers(of: id, into: &work) }
        assert(markings.count == decided.count, "each decision, and nothing else, has markers to write")
        let ages = unfinished.filter { $0.isOpen || !isMarked($0) }.map { time - min($0.openedAt, time) }
        (statistics.idCount, statistics.openCount) = (transactions.idCount, ages.count)
        statistics.oldestAgeMs = ages.max() ?? 0
        if !isTicking { work.commands = dueTick(time: time, unfinished, now: now) + lapsedCuts(now: now) }
        if !work.commands.isEmpty { isTicking = true }
        return work
    }

    mutating func tickEnded() {
        assert(isTicking, "a leader has one tick at a time")
        isTicking = false
    }

    private mutating func dueTick(time: UInt64, _ unfinished: [TransactionalID], now: UInt64) -> [TransactionCommand] {
        guard transactions.idCount > 0 || transactions.archive.needsSweep(at: time) else { return [] }
        let marked = unfinished.filter(isMarked).compactMap(\.decision?.transaction)
        var expiresIDs = false
        if now >= nextExpiry {
            (nextExpiry, expiresIDs) = (now + Self.expiryInterval, transactions.hasUnusedID(at: time))
        }
        let interval = unfinished.contains(where: \.isOpen) ? Self.openTimeInterval : Self.idleTimeInterval
        guard
            !marked.isEmpty || expiresIDs || time - min(loggedTime, time) >= interval
                || unfinished.contains(where: { TransactionCoordinator.isLate($0, at: time) })
        else { return [] }
        return [.tick(time: time, marked: marked, expiresIDs: expiresIDs)]
    }

    private mutating func lapsedCuts(now: UInt64) -> [TransactionCommand] {
        cutTimes = Dictionary(transactions.cuts.map { ($0, cutTimes[$0] ?? now) }) { $1 }
        return transactions.cuts.filter { cut in
            let allowed = cut.renewals == 0 ? TransactionLimits.cutHoldMs : TransactionLimits.cutLeaseMs
            return (cutTimes[cut] ?? now) + allowed <= now
        }.map { .cut(.release, number: $0.number) }
    }

    private static func sorted(_ markings: [TransactionNumber: Marking]) -> [(key: TransactionNumber, value: Marking)] {
        markings.sorted { ($0.key.producerID, $0.key.number) < ($1.key.producerID, $1.key.number) }
    }
}

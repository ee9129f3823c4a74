// One coordinator on this node: the applied state of its consumer groups and, on the leader, the last contact with each
// member. The state machine writes the applied state; the service records the contacts. An access to the groups may
// read the store, so it must never run on the host's thread.
package import Cluster
package import ConsumerGroups
import ReplicatedStore
package import Storage
import Synchronization

/// The groups of one partition of the internal topic.
package final class Coordinator: Sendable {
    /// The number of the partition: see ``number(for:among:)``.
    package let number: UInt32
    /// The Raft group that replicates it.
    package let group: GroupID
    /// The durable state. The caller must run its `performMaintenance()` regularly.
    package let store: any StorageEngine

    private struct State {
        var groups: GroupCoordinator
        /// The newest time of the log, in milliseconds.
        var time: UInt64
        var clock: ClusterClock
        var leadership: Leadership?
        var waiters = ClassicWaiters()
    }
    private let state: Mutex<State>
    /// Has its own lock, which is never held while the store is used. So any thread may use it.
    let desk: Mutex<TransactionDesk>
    /// The term of the last applied entry. A leader may answer once it has applied an entry of its own term.
    private let term = Atomic<UInt64>(0)
    /// The snapshots that have replaced the store, and how many of them the state in memory follows.
    private let installCount: Atomic<UInt64> = Atomic(0)
    private let loadedInstalls: Atomic<UInt64> = Atomic(0)
    private let clock: @Sendable () -> UInt64

    /// Loads a coordinator from its store. `clock` returns monotonic nanoseconds.
    package init(
        number: UInt32, group: GroupID, store: any StorageEngine, limits: GroupLimits = GroupLimits(),
        clock: @escaping @Sendable () -> UInt64
    ) throws(StorageError) {
        self.number = number
        self.group = group
        self.store = store
        self.clock = clock
        let (groups, transactions, time) = try GroupStore.load(store, limits: limits)
        desk = Mutex(TransactionDesk(transactions, time: time, clock: clock))
        state = Mutex(State(groups: groups, time: time, clock: ClusterClock(start: time, clock: clock)))
    }

    /// Checks that a coordinator can be loaded from a store.
    package static func check(_ store: any StorageEngine) throws(StorageError) {
        _ = try GroupStore.load(store, limits: GroupLimits())
    }

    // MARK: the applied state

    /// Reads the groups as this node has applied them.
    func read<Value: Sendable>(_ body: (GroupCoordinator) -> Value) throws(StorageError) -> Value {
        try locked { body($0.groups) }
    }

    /// Like ``read(_:)``, for a `body` that asks only about one group. That group may be archived.
    func read<Value: Sendable>(about name: String, _ body: (GroupCoordinator) -> Value) throws(StorageError) -> Value {
        try locked { (state) throws(StorageError) in
            guard state.groups.spelling(of: name)?.utf8.elementsEqual(name.utf8) != true,
                let archived = try GroupStore.archived(spelled: name, in: store, beside: state.groups)
            else { return body(state.groups) }
            return body(GroupCoordinator(limits: state.groups.limits, showing: archived))
        }
    }

    /// Describes the groups in memory and in the archive.
    func describeAll() throws(StorageError) -> [GroupDescription] {
        try locked { (state) throws(StorageError) in
            var all = state.groups.allGroups
            let limits = state.groups.limits
            guard state.groups.archive.earliestDeadline != nil else { return all }
            try GroupStore.visitArchive(store) { all += GroupCoordinator(limits: limits, showing: $0).allGroups }
            return all
        }
    }

    /// Runs `body` on the newest state.
    private func locked<Value: Sendable>(_ body: (inout State) throws(StorageError) -> Value) throws(StorageError)
        -> Value
    {
        try state.withLock { (state) throws(StorageError) -> Value in
            let installs = installCount.load(ordering: .acquiring)
            if installs != loadedInstalls.load(ordering: .acquiring) {
                let (groups, transactions, time) = try GroupStore.load(store, limits: state.groups.fixedLimits)
                state.groups = groups
                state.time = time
                state.clock.saw(time)
                state.leadership = nil
                desk.withLock { $0.replace(transactions, time: time) }
                loadedInstalls.store(installs, ordering: .releasing)
            }
            return try body(&state)
        }
    }

    /// Applies the commands of a committed entry. Nil stands for an unreadable command, which every replica skips.
    func apply(
        _ commands: [CoordinatorCommand?], at position: LogPosition
    ) throws(StorageError) -> [Result<UInt64, RequestError>?] {
        defer { note(term: position.term) }
        let (results, answers) = try locked { (state) throws(StorageError) in
            var results: [Result<UInt64, RequestError>?] = []
            var answers: [@Sendable () -> Void] = []
            try sweepGroups(before: commands, in: &state.groups)
            for command in commands {
                if let command, let refusal = try recallGroup(for: command, in: &state.groups) {
                    results.append(.failure(RequestError(refusal)))
                    continue
                }
                if case .transactions(let command) = command?.body, let name = command.transactionalID,
                    let id = try archived(name)
                {
                    desk.withLock { [time = max(state.time, command.time ?? 0)] in $0.recall(id, at: time) }
                }
                results.append(command.map { apply($0, to: &state.groups, index: position.index) })
                if !state.waiters.isEmpty, case .groups(let command) = command?.body,
                    let group = command.answersClassicMembers
                {
                    answers += state.waiters.answered(in: state.groups, group: group)
                }
            }
            let time = commands.compactMap { $0?.time }.max() ?? 0
            let isNewTime = time > state.time
            if isNewTime {
                state.time = time
                state.clock.saw(time)
            }
            try sweepArchive(at: state.time)
            let further = desk.withLock { $0.drainChanges(time: time) }
            let changes = try GroupStore.batch(state.groups.drainChanges() + further, time: isNewTime ? time : nil)
            _ = try store.apply(changes, at: position)
            return (results, answers)
        }
        for answer in answers { answer() }
        return results
    }

    private func apply(
        _ command: CoordinatorCommand, to groups: inout GroupCoordinator, index: UInt64
    ) -> Result<UInt64, RequestError> {
        let settings = command.settings
        groups.adopt(settings)
        switch command.body {
        case .groups(let command): return groups.apply(command).map { _ in index }.mapError { RequestError($0) }
        case .transactions(.holdOffsets(let commit, let transaction, let epoch)):
            return groups.hold(commit, in: transaction, epoch: epoch).result
        case .transactions(.mark(let transaction, let commits)):
            groups.mark(transaction, commits: commits)
            return .success(index)
        case .transactions(let command): return desk.withLock { $0.apply(command, under: settings) }.result
        }
    }

    // MARK: groups that have left memory

    /// Brings a command's group back from the archive.
    /// - Returns: the refusal of the command, if memory has no capacity for the group.
    private func recallGroup(
        for command: CoordinatorCommand, in groups: inout GroupCoordinator
    ) throws(StorageError) -> GroupError? {
        guard groups.archive.earliestDeadline != nil, let name = command.groupName, groups.spelling(of: name) == nil,
            let archived = try GroupStore.archived(spelled: name, in: store, beside: groups)
        else { return nil }
        groups.adopt(command.settings)
        return groups.recall(archived)
    }

    /// Expires archived groups by an entry's first tick. It runs before the commands, while the store has all changes.
    private func sweepGroups(
        before commands: [CoordinatorCommand?], in groups: inout GroupCoordinator
    ) throws(StorageError) {
        guard groups.archive.earliestDeadline != nil else { return }
        for case let command? in commands {
            guard case .groups(.tick(let tick)) = command.body else { continue }
            groups.adopt(command.settings)
            return try GroupStore.sweepArchive(store, of: &groups, at: tick.time)
        }
    }

    // MARK: transactional ids that have left memory

    /// Reads an id from the archive; nil if it is not there, or is in memory. Call it with the state's lock.
    private func archived(_ name: String) throws(StorageError) -> TransactionalID? {
        guard desk.withLock({ $0.transactions[name] == nil }), name.utf8.count <= TransactionLimits.idBytesMax else {
            return nil
        }
        let unwritten = desk.withLock { $0.transactions.unwrittenChange(of: IDArchive.key(of: name)) }
        return try GroupStore.archived(name, in: store, unwritten: unwritten)
    }

    private func sweepArchive(at time: UInt64) throws(StorageError) {
        guard desk.withLock({ $0.transactions.archive.needsSweep(at: time) }) else { return }
        let oldest = try store.scan(
            from: IDArchive.firstAgeKey, to: IDArchive.keys.to, limit: IDArchive.sweptIDsMax + 1)
        desk.withLock { $0.sweepArchive(oldest.map(\.key), at: time) }
    }

    /// Finds a transactional id in memory or in the archive.
    func transactionalID(_ name: String) throws(StorageError) -> TransactionalID? {
        try locked { (state) throws(StorageError) in
            guard let id = try archived(name) else { return desk.withLock { $0.transactions[name] } }
            return desk.withLock { [time = state.time] in $0.transactions.archive.holds(id, at: time) } ? id : nil
        }
    }

    /// The transactional ids in memory and in the archive that are wanted, in no order. The archive is read without the
    /// lock, so memory is read before and after it: an id may move either way meanwhile.
    /// - Returns: nil if more than `limit` archived ids are wanted.
    func transactionalIDs(
        limit: Int, where isWanted: (TransactionalID) -> Bool
    ) throws(StorageError) -> [TransactionalID]? {
        let (before, time) = try locked { state in (desk.withLock { $0.transactions }, state.time) }
        var found: [[UInt8]: TransactionalID] = [:]
        try GroupStore.visitArchivedIDs(store) { id in
            if before.archive.holds(id, at: time), isWanted(id) { found[Array(id.producer.id.utf8)] = id }
            return found.count <= limit
        }
        guard found.count <= limit else { return nil }
        let after = try locked { _ in desk.withLock { $0.transactions } }
        for id in Array(before.all) + after.all { found[Array(id.producer.id.utf8)] = isWanted(id) ? id : nil }
        return Array(found.values)
    }

    // MARK: repairs and snapshots

    /// Moves offsets back to the ends of their partitions and raises the groups' epochs, as the entry at `position`.
    /// With an epoch above 0 it also forgets the transactional ids. The node must not be running.
    /// - Returns: false if there was nothing to change. The store is then unchanged.
    package func reconcile(
        ends end: (TopicPartition) -> UInt64?, epoch: Int32, at position: LogPosition
    ) throws(StorageError) -> Bool {
        try locked { (state) throws(StorageError) in
            state.groups.lowerOffsets(to: end)
            state.groups.raiseEpochs(to: epoch)
            try GroupStore.visitArchive(store) { state.groups.reconcile($0, ends: end, epoch: epoch) }
            let changes = state.groups.drainChanges() + (epoch > 0 ? desk.withLock { $0.forget() } : [])
            guard !changes.isEmpty else { return false }
            _ = try store.apply(try GroupStore.batch(changes, time: nil), at: position)
            return true
        }
    }

    /// Records that an entry of this term is applied. Any thread may call it.
    func note(term new: UInt64) { term.store(new, ordering: .releasing) }

    /// Records that a snapshot was installed, so the state in memory is outdated. Any thread may call it.
    func outdate() { installCount.add(1, ordering: .releasing) }

    /// Whether `desk` covers all entries of the terms before this one. Any thread may call it.
    func isCurrent(in current: UInt64) -> Bool {
        term.load(ordering: .acquiring) == current
            && installCount.load(ordering: .acquiring) == loadedInstalls.load(ordering: .acquiring)
    }

    // MARK: members that wait for others

    /// Answers a member of a classic group now, or after the command that answers it.
    func wait(_ waiter: ClassicWaiter, for name: GroupMemberName) throws(StorageError) {
        let (answer, replaced) = try locked { state -> ((@Sendable () -> Void)?, ClassicWaiter?) in
            if let answer = waiter.findAnswer(state.groups) { return (answer, nil) }
            return (nil, state.waiters.insert(waiter, for: name))
        }
        answer?()
        replaced?.fail(.unavailable("a newer request of member \(name.member) has taken the place of this one"))
    }

    /// Members with a pending join or sync. They count as alive without heartbeats.
    var waitingMembers: [GroupMemberName] { state.withLock { $0.waiters.names } }

    /// Fails all pending joins and syncs, and ends the waits for markers.
    func failWaiters(_ error: RequestError) {
        for waiter in state.withLock({ $0.waiters.removeAll() }) { waiter.fail(error) }
        for waiter in desk.withLock({ $0.resign() }) { waiter(false) }
    }

    // MARK: leading

    /// Runs `body` as the leader of a term; nil until an entry of that term is applied. The first call in a term gives
    /// every member a full session time-out.
    /// - Parameter settings: those that the leader gives its commands.
    func lead<Value: Sendable>(
        term current: UInt64, under settings: CoordinatorSettings? = nil,
        _ body: (GroupCoordinator, inout Leadership) -> Value
    ) throws(StorageError) -> Value? {
        guard term.load(ordering: .acquiring) == current else { return nil }
        return try locked { state in
            let now = clock() / 1_000_000
            state.groups.adopt(settings)
            if state.leadership?.term != current {
                state.leadership = Leadership(term: current, groups: state.groups, now: now)
            }
            guard var leadership = state.leadership else { return nil }
            // Drop the stored reference during the mutation, to avoid a copy-on-write of the sessions.
            state.leadership = nil
            leadership.now = now
            leadership.time = state.clock.now(term: current)
            defer { state.leadership = leadership }
            return body(state.groups, &leadership)
        }
    }
}

/// The leader's unreplicated state, valid for one term.
struct Leadership: Sendable {
    let term: UInt64
    /// Milliseconds of this node's clock, for sessions.
    var now: UInt64
    /// The time for commands, in milliseconds: see ``ClusterClock``.
    var time: UInt64 = 0
    var patterns: PatternMatches = PatternMatches()
    private var sessions: GroupSessions
    private var spellings = GroupSpellings()
    private var reserved: ReservedMembers = ReservedMembers()
    /// Members that a proposed tick removes. They must not be told they are alive until it is applied or refused.
    private var ending: Set<GroupMemberName> = []
    /// The members of `ending` that a tick with an unknown outcome named.
    private var inDoubt: Set<GroupMemberName> = []
    private var isTicking = false
    private var nextSessionCheck: UInt64 = 0
    private var nextTick: UInt64 = 0
    /// Topics that existed when the groups were last compared with them.
    private var knownTopics: Set<UInt64>?
    private var nextTopicCheck: UInt64 = 0
    private var seenHeld: Set<TransactionNumber>?
    private var nextHeldCheck: UInt64 = 0

    /// Milliseconds between checks for expired sessions.
    private static let sessionCheckInterval: UInt64 = 500
    /// Milliseconds between checks for deleted topics.
    private static let topicCheckInterval: UInt64 = 1_000
    /// Milliseconds between checks for offsets whose marker will never come.
    private static let heldCheckInterval: UInt64 = 2_500
    /// Milliseconds between deadline checks, and between ticks.
    private static let tickInterval: UInt64 = 100

    init(term: UInt64, groups: GroupCoordinator, now: UInt64) {
        self.term = term
        self.now = now
        sessions = GroupSessions(groups, time: now)
    }

    func isEnding(_ name: GroupMemberName) -> Bool { ending.contains(name) }

    /// Why a request may not name this group; nil if it may.
    mutating func refusal(ofName group: String, in groups: GroupCoordinator) -> RequestError? {
        spellings.refusal(of: group, in: groups, now: now)
    }

    /// Keeps a new member's id for one session time-out.
    mutating func reserve(_ name: GroupMemberName, sessionTimeoutMs: UInt32) {
        reserved.reserve(name, until: now + UInt64(sessionTimeoutMs))
    }

    /// Whether the id was reserved until now.
    mutating func claim(_ name: GroupMemberName) -> Bool { reserved.claim(name, now: now) }

    /// A request of a member came in.
    mutating func noteContact(_ name: GroupMemberName, sessionTimeoutMs: UInt32) {
        sessions.noteContact(name, sessionTimeoutMs: sessionTimeoutMs, time: now)
    }

    /// The tick that is due; nil: none. ``tickEnded(_:)`` must follow.
    mutating func dueTick(in groups: GroupCoordinator) -> GroupTick? {
        guard !isTicking, now >= nextTick else { return nil }
        nextTick = now + Self.tickInterval
        if now >= nextSessionCheck {
            nextSessionCheck = now + Self.sessionCheckInterval
            ending.formUnion(sessions.silentMembers(in: groups, time: now))
        }
        guard !ending.isEmpty || groups.nextDeadline.map({ $0 <= time }) == true else { return nil }
        isTicking = true
        assert(inDoubt.isSubset(of: ending), "a tick names again the members of one with an unknown outcome")
        return GroupTick(time: time, silent: ending.sorted())
    }

    /// Records a tick's result. A tick with an unknown outcome may still be applied, so its members stay in `ending`
    /// and later ticks name them again until one is applied.
    mutating func tickEnded(_ result: Result<UInt64, RequestError>) {
        isTicking = false
        switch result {
        case .success: inDoubt = []
        case .failure(.unknown): inDoubt = ending
        case .failure: break
        }
        ending = inDoubt
    }

    /// Returns the deleted topics that groups still refer to. After ``forgetTopics()`` they are reported again.
    mutating func deletedTopics(in groups: GroupCoordinator, _ directory: any TopicDirectory) -> [UInt64] {
        guard now >= nextTopicCheck else { return [] }
        nextTopicCheck = now + Self.topicCheckInterval
        let (known, newest) = directory.topicIDs
        guard known != knownTopics else { return [] }
        knownTopics = known
        return groups.topicIDs.filter { $0 <= newest && !known.contains($0) }.sorted()
    }

    /// The transactions that have held offsets since the last check, or since before this term.
    mutating func lastingTransactions(in groups: GroupCoordinator) -> [HeldTransaction] {
        guard now >= nextHeldCheck else { return [] }
        nextHeldCheck = now + Self.heldCheckInterval
        let held = groups.heldTransactions
        let before = exchange(&seenHeld, with: Set(held.map(\.transaction)))
        return held.filter { before?.contains($0.transaction) ?? true }
    }

    /// Adds what is new about the patterns of its group to a completed heartbeat.
    mutating func addMatches(
        to heartbeat: inout GroupHeartbeat, in groups: GroupCoordinator, _ directory: any TopicDirectory
    ) throws(GroupError) {
        // A topic may have been deleted while the heartbeat that matched it was being committed.
        if try patterns.addMatches(to: &heartbeat, in: groups, directory, now: now) { forgetTopics() }
    }

    mutating func forgetTopics() { knownTopics = nil }
}

/// One command of a coordinator's log.
struct CoordinatorCommand {
    enum Body {
        case groups(GroupCommand)
        case transactions(TransactionCommand)
    }

    let settings: CoordinatorSettings?
    let body: Body

    /// Nil if the bytes are malformed, or of an unknown kind.
    init?(_ bytes: ArraySlice<UInt8>) {
        var bytes = bytes
        settings = CoordinatorSettings(removingFrom: &bytes)
        let body =
            TransactionCommand.isTag(bytes.first)
            ? TransactionCommand(bytes).map(Body.transactions) : GroupCommand(bytes).map(Body.groups)
        guard let body else { return nil }
        self.body = body
    }

    fileprivate var groupName: String? {
        switch body {
        case .groups(let command): command.groupName
        case .transactions(.holdOffsets(let commit, _, _)): commit.group
        case .transactions: nil
        }
    }

    fileprivate var time: UInt64? {
        switch body {
        case .groups(let command): command.time
        case .transactions(let command): command.time
        }
    }
}

extension GroupCommand {
    /// The leader's time, of commands that have one.
    fileprivate var time: UInt64? {
        switch self {
        case .heartbeat(let heartbeat): heartbeat.time
        case .commitOffsets(let commit), .setOffsets(let commit): commit.time
        case .tick(let tick): tick.time
        case .classicJoin(let join): join.time
        case .classicLeave(let leave): leave.time
        case .topicsChanged, .deleteGroup, .deleteOffsets, .classicSync: nil
        }
    }
}

// Applies committed entries in log order, from memory or (after a restart) from disk. The host's thread applies quick
// in-memory commands. A worker applies all others, so that a store never delays ticks and messages
// (Docs/Decisions/0012-apply-beside-the-host.md).
import Raft
import SegmentedLog

final class Applier {
    /// Bytes applied in one turn; the rest waits for the next, so that ticks and messages come first.
    static let bytesPerTurn: Int = 4 * 1024 * 1024
    /// Bytes that one task of a worker applies at most; a single larger entry is a task of its own.
    static let bytesPerTask: Int = 1024 * 1024

    /// The newest entry that the state machine has.
    private(set) var applied: LogIndex
    /// The newest entry that is committed, as far as this node knows.
    private(set) var committed: LogIndex
    /// Whether a worker has the state machine. The host must not apply anything meanwhile; see ``ApplyTask``.
    private(set) var isWorking: Bool = false
    /// Whether committed entries wait until the store has caught up with its background work. Each tick checks again.
    private(set) var waitsForStore: Bool = false
    /// Whether nothing is applied, because the next entry has failed.
    private(set) var isPaused: Bool = false
    private var isFetching: Bool = false
    private var waiters: ApplyWaiters = ApplyWaiters()
    /// Entries read back from disk, after a restart or on a follower that is far behind.
    private var fetched: FrameBatch = FrameBatch()
    private var fetchedGrant: MemoryGrant?
    private let log: LogPipeline
    private let machine: any StateMachine
    private let context: HostContext

    init(committed: LogIndex, log: LogPipeline, machine: any StateMachine, context: HostContext) {
        (applied, self.committed) = (machine.appliedAtStart, committed)
        (self.log, self.machine, self.context) = (log, machine, context)
    }

    /// Whether everything that is known to be committed is applied.
    var isCurrent: Bool { applied == committed }

    func commit(through index: LogIndex) { committed = max(committed, index) }

    /// Applies committed entries. Returns true if more entries can be applied at once.
    func applyCommitted(in group: Group) throws(StateMachineFailure) -> Bool {
        // Apply only locally durable entries. The store may persist its applied index, and after a crash the log must
        // not end before that index.
        let target = min(committed, group.core.durableIndex)
        let before = applied
        waitsForStore = false
        guard before < target, !isWorking, !isPaused, group.snapshots?.expectsInstall != true else { return false }
        let (isStoreBehind, kind) = (isStoreBehind(in: group), machine.frameKind)
        var bytes = 0
        var rest: CommittedEntry?
        while applied < target, bytes < Self.bytesPerTurn {
            guard let entry = committedEntry(at: applied + 1) else {
                fetchCommitted(from: applied + 1, through: target, in: group)
                break
            }
            if isStoreBehind, entry.header.kind == kind {
                waitsForStore = true
                break
            }
            guard entry.header.kind != kind || machine.appliesInMemory(entry, after: bytes) else {
                rest = entry
                break
            }
            bytes += entry.payload.count + FrameHeader.byteCount
            try apply(entry, in: group)
        }
        if applied > before {
            machine.didApply(through: applied)
            report(to: group, writeDelay: machine.takeWriteDelay())
        }
        if let rest {
            submitEntries(from: rest, through: target, in: group)
            return false
        }
        return before < applied && applied < target && !isFetching && !waitsForStore
    }

    /// Whether commands must stay in the log, because the store would keep them all in memory.
    ///
    /// A leader's own entries never wait, because it stops proposing instead. No entry waits while the disk is nearly
    /// full: the store may then be unable to flush until a deletion is applied.
    private func isStoreBehind(in group: Group) -> Bool {
        if group.core.role == .leader, group.ask({ $0.term(at: applied + 1) == $0.term }) { return false }
        return machine.needsBackpressure && !context.isDiskLow
    }

    private func committedEntry(at index: LogIndex) -> CommittedEntry? {
        if let entry = log.entry(at: index) { return entry }
        guard !fetched.isEmpty, index >= fetched.firstIndex, index <= fetched.lastIndex else { return nil }
        let position = Int(index - fetched.firstIndex)
        return CommittedEntry(header: fetched.headers[position], payload: fetched.payload(position))
    }

    private func apply(_ entry: CommittedEntry, in group: Group) throws(StateMachineFailure) {
        guard entry.header.kind == machine.frameKind else {
            let observed = AppliedEntry(observing: entry, by: machine)
            advance(to: entry.index)
            if entry.header.kind == .membership { try group.applyMembership(entry.payload, at: entry.index) }
            answer(observed, in: group)
            return wakeWaiters()
        }
        let result = try machine.apply(entry)
        advance(to: entry.index)
        if !group.proposer.writes.isEmpty || group.id == .keyValue && context.keysObserver != nil {
            answer(AppliedEntry(entry, result: result, of: machine), in: group)
        }
        wakeWaiters()
    }

    /// Answers the commands of an entry that this node has proposed or forwarded.
    private func answer(_ entry: AppliedEntry, in group: Group) {
        group.proposer.answer(entry)
        if group.id == .keyValue, let observer = context.keysObserver { observer(entry) }
    }

    private func advance(to index: LogIndex) {
        assert(index == applied + 1 && index <= committed, "committed entries are applied once each, in order")
        assert(!isWorking, "the host and a worker never apply at the same time")
        applied = index
    }

    /// Tells the core how far the log is applied. A leader also slows its writers down by the store's `writeDelay`.
    private func report(to group: Group, writeDelay: UInt64) {
        assert(applied <= group.core.durableIndex, "the state is never ahead of the durable log")
        if writeDelay > 0, group.core.role == .leader { group.proposer.throttle(by: writeDelay) }
        if fetchedGrant != nil, applied >= fetched.lastIndex { discardFetched() }
        group.step(.applied(applied))
        group.evict()
    }

    /// Stops before an entry that has failed, and reports the entries before it.
    /// - Parameter isStateIntact: whether the failure has left the state machine as it was.
    func pause(in group: Group, isStateIntact: Bool) {
        isPaused = true
        if isStateIntact { machine.didApply(through: applied) }
        report(to: group, writeDelay: 0)
        group.snapshots?.resumeInstalling(in: group)
    }

    func resume(in group: Group) {
        isPaused = false
        context.schedule.touch(group)
    }

    // MARK: applying on a worker

    /// Hands `first` and the following commands to a worker.
    private func submitEntries(from first: CommittedEntry, through target: LogIndex, in group: Group) {
        // Stop at the next awaited entry: its waiter must see the state as of that entry.
        let last = min(target, waiters.nextIndex ?? .max)
        var entries = [first]
        var bytes = first.payload.count
        var index = first.index + 1
        while index <= last, let next = committedEntry(at: index),
            next.header.kind == machine.frameKind || next.isForwardMarks,
            bytes + next.payload.count <= Self.bytesPerTask
        {
            bytes += next.payload.count
            entries.append(next)
            index += 1
        }
        isWorking = true
        context.environment.submit(ApplyTask(group: group.id, machine: machine, entries: entries))
    }

    /// Takes the state machine back from the worker, and answers the commands that it has applied.
    func finish(_ outcome: ApplyOutcome, in group: Group) throws(StateMachineFailure) {
        assert(isWorking, "an outcome belongs to the running task")
        isWorking = false
        for entry in outcome.applied {
            advance(to: entry.index)
            answer(entry, in: group)
        }
        if let failure = outcome.failure { throw failure }
        wakeWaiters()
        report(to: group, writeDelay: outcome.writeDelay)
        group.snapshots?.resumeInstalling(in: group)
    }

    /// Ends the task of a group that has closed, and whose requests have therefore failed already.
    func abandonTask() { isWorking = false }

    // MARK: entries that are not in memory

    /// Reads entries back from disk. A machine whose log is its data needs the last committed frame only.
    private func fetchCommitted(from index: LogIndex, through target: LogIndex, in group: Group) {
        guard !isFetching else { return }
        isFetching = true
        discardFetched()
        // Entries in memory are applied from there, so that their proposers get answers.
        var end = log.firstInMemory.map { min(target, $0 - 1) } ?? target
        // Changes of the members have to be visited one by one.
        if machine.replay == .lastEntry, let change = group.core.configurationEntries.first { end = min(end, change) }
        let start = machine.replay == .lastEntry ? end : index
        context.replayReads.submit(
            LogFetch(
                group: group.id, purpose: .apply, log: log.file, from: start, through: end,
                maxBytes: context.replayReads.bytesMax, grant: MemoryGrant(for: .log, in: context.inbox.memory)))
    }

    func finish(_ result: LogFetchResult, in group: Group) throws(StateMachineFailure) {
        // A snapshot may have come in between, and taken the entries away.
        let isVoid = group.snapshots.map { $0.isInstalling || result.fetch.from <= applied } ?? false
        let isWhole = machine.replay == .everyEntry
        isFetching = false
        if isVoid { return }
        if isWhole { (fetched, fetchedGrant) = (result.frames, result.fetch.grant) }
        if let failure = result.failure { throw StateMachineFailure(repeatable: failure, scope: result.scope) }
        if !isWhole { try skip(to: result.frames, in: group) }
    }

    /// Skips to the last of `frames`, for a machine whose log is its data.
    private func skip(to frames: FrameBatch, in group: Group) throws(StateMachineFailure) {
        guard let header = frames.headers.last, header.index > applied, header.index <= committed else { return }
        machine.advance(to: header)
        if header.kind == .membership {
            try group.applyMembership(frames.payload(frames.headers.count - 1), at: header.index)
        }
        applied = header.index
        machine.didApply(through: header.index)
        group.step(.applied(header.index))
        wakeWaiters()
    }

    /// Drops the entries that were read back, as when a snapshot replaces the state.
    func discardFetched() { (fetched, fetchedGrant) = (FrameBatch(), nil) }

    /// Skips the entries that an installed snapshot covers.
    func adoptSnapshot(through index: LogIndex) {
        assert(index > applied && index <= committed, "a snapshot moves the state forward, to a committed entry")
        applied = index
        wakeWaiters()
        machine.didInstallSnapshot(through: index)
    }

    // MARK: waiters

    var hasWaiters: Bool { !waiters.isEmpty }

    /// Calls `body` with the applied index once `index` is applied. The state machine must not change while `body`
    /// runs, so the call waits for a running worker.
    func whenApplied(
        _ index: LogIndex, in group: Group, deadline: UInt64,
        _ body: @escaping @Sendable (Result<LogIndex, RequestError>) -> Void
    ) {
        if index <= applied, !isWorking { return body(.success(applied)) }
        if waiters.isFull {
            return body(.failure(.unavailable("too many requests wait for this group to apply entries; try again")))
        }
        waiters.append(ApplyWaiter(index: index, deadline: deadline, body: body))
        context.schedule.touch(group)
    }

    private func wakeWaiters() {
        guard !waiters.isEmpty, !isWorking else { return }
        for waiter in waiters.drain(applied: applied) { waiter.body(.success(applied)) }
    }

    func expireWaiters(now: UInt64) {
        for waiter in waiters.drainExpired(now: now) {
            let why = "entry \(waiter.index) was not applied here in time; the last applied entry is \(applied)"
            waiter.body(.failure(.unavailable(why)))
        }
    }
}

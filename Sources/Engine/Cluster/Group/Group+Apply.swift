// Applies committed entries in log order, from memory or (after a restart) from disk. The host's thread applies quick
// in-memory commands. A worker applies all others, so that a store never delays ticks and messages
// (Docs/Decisions/0012-apply-beside-the-host.md).
import Raft
import SegmentedLog

extension Group {
    /// Bytes applied in one turn; the rest waits for the next, so that ticks and messages come first.
    static let applyBytesPerTurn = 4 * 1024 * 1024
    /// Bytes that one task of a worker applies at most; a single larger entry is a task of its own.
    static let applyBytesPerTask = 1024 * 1024

    /// Applies what is committed. Returns true when there is more to do at once.
    func applyCommitted() throws(StateMachineFailure) -> Bool {
        // Apply only locally durable entries. The store may persist its applied index, and after a crash the log must
        // not end before that index.
        let target = min(applier.committed, core.durableIndex)
        let before = applier.applied
        guard before < target, !applier.isWorking, !expectsInstall else { return false }
        var bytes = 0
        var rest: CommittedEntry?
        while applier.applied < target, bytes < Self.applyBytesPerTurn {
            guard let entry = committedEntry(at: applier.applied + 1) else {
                fetchCommitted(from: applier.applied + 1, through: target)
                break
            }
            guard entry.header.kind != machine.frameKind || machine.appliesInMemory(entry, after: bytes) else {
                rest = entry
                break
            }
            bytes += entry.payload.count + FrameHeader.byteCount
            try apply(entry)
        }
        if applier.applied > before {
            machine.didApply(through: applier.applied)
            throttleProposals(by: machine.takeWriteDelay())
            step(.applied(applier.applied))
            evict()
        }
        if let rest {
            submitEntries(from: rest, through: target)
            return false
        }
        return before < applier.applied && applier.applied < target && !applier.isFetching
    }

    private func committedEntry(at index: LogIndex) -> CommittedEntry? {
        log.entry(at: index) ?? applier.fetchedEntry(at: index)
    }

    private func apply(_ entry: CommittedEntry) throws(StateMachineFailure) {
        guard entry.header.kind == machine.frameKind else {
            machine.observe(entry)
            applier.advance(to: entry.index)
            if entry.header.kind == .membership { try applyMembership(entry.payload, at: entry.index) }
            answer(AppliedEntry(index: entry.index, term: entry.term, result: .success(0), answers: []))
            return wakeWaiters()
        }
        let result = try machine.apply(entry)
        applier.advance(to: entry.index)
        answer(AppliedEntry(entry, result: result, of: machine))
        wakeWaiters()
    }

    private func answer(_ entry: AppliedEntry) {
        for pending in writes.drain(through: entry.index) {
            if let timer = context.timer, pending.index == entry.index, pending.term == entry.term {
                let end = timer.now()
                for place in pending.proposals.indices {
                    timer.record(pending.proposals[place].proposal, of: id, pending.times, end: end)
                }
            }
            HostCounters.add(pending.answer(entry), to: context.counters.committedCommands)
        }
        for pending in writes.drainOverwritten(by: entry.term) { pending.failAsOverwritten() }
    }

    // MARK: applying on a worker

    /// Hands `first` and the following entries of the same kind to a worker.
    private func submitEntries(from first: CommittedEntry, through target: LogIndex) {
        // Stop at the next awaited entry: its waiter must see the state as of that entry.
        let last = min(target, waiters.nextIndex ?? .max)
        var entries = [first]
        var bytes = first.payload.count
        var index = first.index + 1
        while index <= last, let next = committedEntry(at: index), next.header.kind == machine.frameKind,
            bytes + next.payload.count <= Self.applyBytesPerTask
        {
            bytes += next.payload.count
            entries.append(next)
            index += 1
        }
        applier.beginWorking()
        context.environment.submit(ApplyTask(group: id, machine: machine, entries: entries))
    }

    /// The worker is done, and the machine is back.
    func applied(_ outcome: ApplyOutcome) throws(StateMachineFailure) {
        applier.endWorking()
        for entry in outcome.applied {
            applier.advance(to: entry.index)
            answer(entry)
        }
        if let failure = outcome.failure { throw failure }
        wakeWaiters()
        throttleProposals(by: outcome.writeDelay)
        step(.applied(applier.applied))
        evict()
        resumeSnapshot()
    }

    /// Throttles proposals by the delay that the store asked for. Only a leader throttles.
    private func throttleProposals(by owed: UInt64) {
        guard owed > 0, core.role == .leader else { return }
        HostCounters.add(proposals.throttle(by: owed, now: context.now), to: context.counters.throttledNanoseconds)
    }

    /// Reads entries back from disk. A machine whose log is its data needs the last committed frame only.
    private func fetchCommitted(from index: LogIndex, through target: LogIndex) {
        guard !applier.isFetching else { return }
        applier.beginFetching()
        // Entries in memory are applied from there, so that their proposers get answers.
        var end = log.firstInMemory.map { min(target, $0 - 1) } ?? target
        // Changes of the members have to be visited one by one.
        if machine.replay == .lastEntry, let change = core.configurationEntries.first { end = min(end, change) }
        let start = machine.replay == .lastEntry ? end : index
        context.environment.fetch(
            LogFetch(
                group: id, purpose: .apply, log: log.file, from: start, through: end,
                maxBytes: Self.applyBytesPerTurn))
    }

    /// Entries came back from disk.
    func fetched(_ result: LogFetchResult) throws(StateMachineFailure) {
        if let failure = result.failure {
            let purpose = result.fetch.purpose == .apply ? "committed entries" : "entries for a follower"
            context.diagnostics.report(.logReadFailed, "\(id): \(purpose) can't be read: \(failure)")
        }
        switch result.fetch.purpose {
        case .replication:
            // A truncation or a snapshot may have made these frames obsolete.
            let isCurrent = result.frames.headers.last.map { core.term(at: $0.index) == $0.term } ?? false
            log.finishRead(result.frames, isCurrent: result.failure == nil && isCurrent)
            // After a failed read, pause before the next one.
            if result.failure == nil { step(.entriesAvailable) } else { log.pauseReading(now: context.now) }
        case .apply:
            // A snapshot may have come in between, and taken the entries away.
            let isVoid = snapshots != nil && (isInstalling || result.fetch.from <= applier.applied)
            let isWhole = machine.replay == .everyEntry
            applier.endFetching(isVoid || !isWhole ? FrameBatch() : result.frames)
            if isVoid { return }
            if let failure = result.failure { throw StateMachineFailure(failure, scope: result.scope) }
            if !isWhole { try skip(to: result.frames) }
        }
    }

    /// Skips to the last of `frames`, for a machine whose log is its data.
    private func skip(to frames: FrameBatch) throws(StateMachineFailure) {
        guard let header = frames.headers.last, header.index > applier.applied, header.index <= applier.committed else {
            return
        }
        machine.advance(to: header)
        if header.kind == .membership {
            try applyMembership(frames.payload(frames.headers.count - 1), at: header.index)
        }
        applier.advance(to: header.index)
        machine.didApply(through: header.index)
        step(.applied(header.index))
        wakeWaiters()
    }

    /// Retries failed reads for followers once the pause is over. Called on every tick while the group is awake.
    func resumeReading() {
        if log.resumesReading(now: context.now) { step(.entriesAvailable) }
    }

    /// Asks for old entries that some follower needs.
    func fetchForFollowers() {
        if let fetch = log.nextRead(through: core.lastIndex) { context.environment.fetch(fetch) }
    }
}

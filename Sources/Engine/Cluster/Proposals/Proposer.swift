// Turns a group's commands into log entries, and answers them. The commands of one turn are checked, joined, framed and
// proposed together. A command that leaves the queue unproposed was certainly not applied. Once it is in the log, only
// the entry that is applied at its index tells its outcome.
import Raft
import SegmentedLog

final class Proposer {
    /// Bytes of one command; a larger one is refused before it reaches the log.
    static let commandBytesMax: Int = 32 * 1024 * 1024

    /// The commands that are not in the log yet.
    private(set) var queue: ProposalQueue = ProposalQueue()
    /// The commands that are in the log, and wait to be applied.
    private(set) var writes: PendingWrites = PendingWrites()
    private var floors: SessionFloors = SessionFloors()
    private let id: GroupID
    private let log: LogPipeline
    private let context: HostContext
    private let machine: any StateMachine
    /// Whether the machine stamps a command in its frame, without a copy.
    private let stampsInFrame: Bool
    /// The machine, if its commands can reserve the log.
    private let reserving: (any StateMachine)?

    init(log: LogPipeline, machine: any StateMachine, context: HostContext) {
        (id, self.log, self.machine, self.context) = (log.group, log, machine, context)
        stampsInFrame = machine.frameKind == .records
        reserving = machine.takesReservations ? machine : nil
    }

    // MARK: the queue

    func enqueue(_ proposal: consuming Proposal) { queue.append(proposal) }

    /// Queues proposals that a leader has returned. They are older than those that wait, so they go first.
    func requeue(_ proposals: [Proposal]) { queue.putInFront(proposals) }

    /// Makes the host try the queue again in a moment.
    func postpone(in group: Group) {
        queue.postpone(now: context.now)
        context.schedule.delay(group)
    }

    /// Removes all queued proposals.
    func drainQueue() -> [Proposal] { queue.drain() }

    /// Notes which writes of a peer's session may still be appended.
    /// - Returns: the session's lane; nil unless this node leads in its term.
    func note(_ session: SessionHeader, from peer: NodeID, in group: Group) -> WriteLane? {
        guard group.core.role == .leader, group.core.term == session.term else { return nil }
        return floors.note(session, from: peer)
    }

    /// Refuses the queued commands that store data.
    func refuseGrowing(_ error: RequestError) { queue.drain(where: grows).fail(error) }

    /// Throttles proposals by the nanoseconds that the store has asked for.
    func throttle(by delay: UInt64) { queue.throttle(by: delay, now: context.now) }

    /// Whether the proposals must wait for the throttle. It ends early once the store has caught up: one large entry
    /// can owe a second for a flush that takes milliseconds.
    private func awaitsThrottle(now: UInt64) -> Bool {
        guard queue.isThrottled(now: now) else { return false }
        guard machine.delaysWrites else {
            queue.endThrottle()
            return false
        }
        HostCounters.add(queue.awaitThrottle(now: now), to: context.counters.throttledNanoseconds)
        return true
    }

    /// Whether lingering pays off: a log write is in progress, or many commands wait for a quorum.
    private var isBusyWriting: Bool { log.isWriting || writes.count >= ProposalQueue.lingerCommands }

    /// Whether proposals have lingered, and need wait neither for earlier writes nor for the store.
    var hasLingered: Bool {
        queue.hasLingered(isBusy: isBusyWriting) && !queue.isThrottled(now: context.now)
            && !machine.needsBackpressure && !awaitsTime
    }

    // MARK: proposing

    /// Proposes the queued commands. If this node does not lead, leaves them in `batch` instead.
    /// - Parameters:
    ///   - batch: empty at the start.
    ///   - forwardableBytes: bounds the commands that are left in `batch`. The first one may exceed it.
    func proposeWaiting(in group: Group, batch: inout ProposalBatch, forwardableBytes: Int) {
        guard group.core.role == .leader else { return queue.drain(upTo: forwardableBytes, into: &batch.proposals) }
        if !group.isTransferring { drainDue(in: group, into: &batch.proposals) }
        if batch.proposals.isEmpty { return }
        batch.proposals.keep {
            !refuseSettled($0, in: group) && !$0.refuseIfBehindRefusal() && !refuseUnreadable($0) && !refuseGrowth($0)
        }
        let duplicates = admit(&batch.proposals, in: group)
        if batch.proposals.isEmpty { return follow(duplicates, term: group.core.term) }
        assert(
            batch.proposals.allSatisfy { context.inbox.allows($0.requiredLevel) }, "no fenced command enters the log")
        batch.join(for: id, by: machine)
        do throws(ProposalDropped) {
            try group.propose(batch.proposed) { first in frame(&batch, first: first, term: group.core.term) }
            follow(duplicates, term: group.core.term)
        } catch {
            machine.withdraw(from: group.core.lastIndex + 1)
            batch.proposals += duplicates.map(\.proposal)
            switch error {
            case .notLeader: return
            case .transferring: batch.proposals.fail(.unavailable("leadership is being handed over; try again"))
            case .overloaded: batch.proposals.fail(.noRoom(.tooManyUncommitted))
            }
            batch.removeAll()
        }
    }

    /// Takes the proposals out of the queue that need not wait for the store, for the disk or for each other. The next
    /// tick tries the rest again.
    private func drainDue(in group: Group, into due: inout [Proposal]) {
        if context.diskBudget.isAnyMemberLow {
            // A refusal needs no wait.
            if context.isDiskLow { refuseGrowing(Self.diskIsLow) }
            due = queue.drain { $0.freesSpace || $0.frameKind == .prefixTrim }
        }
        guard due.isEmpty, !machine.needsBackpressure else { return }
        let now = context.now
        if queue.awaitsReservation(now: now, of: reserving) || awaitsThrottle(now: now)
            || queue.lingers(now: now, isBusy: isBusyWriting) || awaitsTime
        {
            return context.schedule.delay(group)
        }
        let proposable = context.logMemory.proposableBytes(
            in: group, first: queue.firstBytes, deadline: queue.firstDeadline, now: now)
        let granted = min(group.grantedBytes, proposable)
        if granted > 0 { queue.drain(upTo: granted, into: &due) }
        if !queue.isEmpty, granted == proposable { postpone(in: group) }
        if queue.beginReservation(in: &due, now: now, of: reserving), !queue.isEmpty {
            context.schedule.delay(group)
        }
    }

    /// Whether entries of the keys must wait for the time with which they are stamped.
    private var awaitsTime: Bool { id == .keyValue && context.settings.clock?.isAwaited == true }

    /// Keeps the commands that the state machine admits. Those that it can't judge yet go back into the queue.
    /// - Returns: the duplicates that share the answer of a pending entry.
    private func admit(_ proposals: inout [Proposal], in group: Group) -> [(index: LogIndex, proposal: Proposal)] {
        var place = LogPlace(index: group.core.lastIndex + 1, term: group.core.term, baseOffset: log.nextOffset)
        var duplicates: [(index: LogIndex, proposal: Proposal)] = []
        var postponed: [Proposal] = []
        proposals.keep { proposal in
            let isCommand = proposal.frameKind == nil
            switch !postponed.isEmpty ? .wait : isCommand ? admission(of: proposal.payload, at: place) : .propose {
            case .propose:
                place.index += 1
                if isCommand { place.baseOffset += UInt64(machine.recordCount(of: proposal.payload)) }
                return true
            case .answer(let result): proposal.answer(result)
            case .refuse(let error): refuse(proposal, error, in: group)
            case .follow(let index): duplicates.append((index, proposal))
            case .wait: postponed.append(proposal)
            }
            return false
        }
        if !postponed.isEmpty {
            queue.putInFront(postponed)
            postpone(in: group)
        }
        return duplicates
    }

    private func admission(of payload: [UInt8], at place: LogPlace) -> Admission {
        guard let conditional = ConditionalCommand(payload, for: id) else { return machine.admit(payload, at: place) }
        guard conditional.previous == place.index - 1 else { return .answer(.failure(ConditionalCommand.overtaken)) }
        return machine.admit(conditional.command, at: place)
    }

    /// Refuses a proposal as soon as this leadership is confirmed.
    private func refuse(_ proposal: Proposal, _ error: RequestError, in group: Group) {
        var request = ReadRequest { result in
            let isConfirmed = if case .success = result { true } else { false }
            proposal.answer(
                .failure(isConfirmed ? error : .unavailable("leadership may have changed; ask the new leader")))
        }
        request.asksAgain = false
        group.reads.append(
            request.accepted(at: context.now, timeout: proposal.deadline - min(proposal.deadline, context.now)))
    }

    /// Makes duplicates wait for the pending entries whose answers they share.
    private func follow(_ duplicates: [(index: LogIndex, proposal: Proposal)], term: Term) {
        for (index, proposal) in duplicates {
            var proposal = proposal
            // The original entry already counts these operations.
            proposal.operations = 0
            writes.append(proposal, at: WritePlace(index: index, term: term))
        }
    }

    /// Returns a forwarded write whose sender may have concluded that it is not applied.
    private func refuseSettled(_ proposal: Proposal, in group: Group) -> Bool {
        guard let origin = proposal.origin, !floors.admits(origin, in: group.core.term) else { return false }
        proposal.answer(.failure(.notLeader(leader: nil)))
        return true
    }

    /// Refuses a command that no replica could apply, because a commit can't be undone.
    private func refuseUnreadable(_ proposal: Proposal) -> Bool {
        let problem: RequestError?
        if proposal.payload.count > Self.commandBytesMax {
            problem = .invalid(
                .valueTooLong,
                "the command has \(proposal.payload.count) bytes; at most \(Self.commandBytesMax) are allowed")
        } else if proposal.isChecked || proposal.frameKind != nil {
            problem = nil
        } else {
            problem = machine.validate(ConditionalCommand(proposal.payload, for: id)?.command ?? proposal.payload)
        }
        if let problem { proposal.answer(.failure(problem)) }
        return problem != nil
    }

    /// Refuses a command that stores data while the disk is nearly full. The remaining space is kept for deletions.
    private func refuseGrowth(_ proposal: Proposal) -> Bool {
        guard context.isDiskLow || proposal.payload.count > context.diskBudget.commandBytesMax, grows(by: proposal)
        else { return false }
        proposal.answer(.failure(Self.diskIsLow))
        return true
    }

    private func grows(by proposal: Proposal) -> Bool {
        proposal.frameKind == nil && machine.grows(by: proposal.payload)
    }

    private static let diskIsLow: RequestError = .unavailable(
        "the disk of the leader is nearly full; reads and deletions go on, and writes resume once there is room")

    /// Frames the batch's entries, and moves its proposals to where they wait for their answers.
    private func frame(_ batch: inout ProposalBatch, first: LogIndex, term: Term) -> FrameBatch {
        var frames = FrameBatch()
        frames.reserveCapacity(bytes: batch.proposed.reduce(0) { $0 + Int($1.byteCount) })
        var offset = log.nextOffset
        // An array gives up only its last element without a copy. Unsafe: a buffer reverses without copies too.
        batch.proposals.withUnsafeMutableBufferPointer { $0.reverse() }
        for position in batch.entries.indices {
            let (index, next) = (first + UInt64(position), batch.proposals.count - 1)
            let kind = batch.entries[position].proposalCount == 0 ? .noop : batch.proposals[next].frameKind
            var payload = batch.takePayload(ofEntry: position, place: next)
            if kind == nil, !stampsInFrame { machine.stamp(&payload, baseOffset: offset, term: term) }
            let records = kind == nil ? machine.recordCount(of: payload) : 0
            // Unsafe: both buffers are used only during the call.
            payload.withUnsafeBytes { payload in
                frames.append(
                    kind: kind ?? machine.frameKind, index: index, term: term, baseOffset: offset,
                    recordCount: records, payload: payload
                ) {
                    guard kind == nil, stampsInFrame else { return }
                    machine.stamp(framed: $0, records: records, baseOffset: offset, term: term)
                }
            }
            var place = WritePlace(index: index, term: term, times: EntryTimes(proposed: context.now))
            for _ in 0..<batch.entries[position].proposalCount {
                let proposal = batch.proposals.removeLast()
                let operations = UInt64(proposal.operations)
                if proposal.wait == .appended {
                    log.whenDurable(answer: proposal, with: offset, proposed: context.now)
                } else {
                    writes.append(consume proposal, at: place)
                }
                place.offset += operations
            }
            offset += UInt64(records)
        }
        context.diskBudget.spend(frames.byteCount)
        return consume frames
    }

    // MARK: answers

    /// Records when entries became durable, for the metrics of a write's stages.
    func noteDurable(through index: LogIndex, at time: UInt64) { writes.noteDurable(through: index, at: time) }
    func noteCommitted(through index: LogIndex, at time: UInt64) { writes.noteCommitted(through: index, at: time) }

    /// Answers the commands of an applied entry, and those that it shows to be overwritten.
    func answer(_ entry: AppliedEntry) {
        var (end, committed): (UInt64, UInt64) = (0, 0)
        while let (place, proposal) = writes.popFirst(through: entry.index) {
            if let timer = context.timer, place.index == entry.index, place.term == entry.term {
                if end == 0 { end = timer.now() }
                timer.record(proposal, of: id, place.times, end: end)
            }
            committed += proposal.answer(at: place, after: entry)
        }
        HostCounters.add(committed, to: context.counters.committedCommands)
        writes.drainOverwritten(by: entry.term)?.fail(Proposal.overwritten)
    }

    /// Answers "unknown" to the commands in the log up to `index`.
    func giveUp(through index: LogIndex, because reason: String) {
        while let write = writes.popFirst(through: index) { write.proposal.answer(.failure(.unknown(reason))) }
    }

    func expire(now: UInt64, isLeader: Bool) {
        if !writes.isEmpty { writes.drainExpired(now: now).fail(.unknown("no quorum answered in time")) }
        expireQueued(dueBy: now, isLeader ? .storeIsBehind : .leaderIsBehind)
    }

    /// Refuses the queued commands whose time ends by `time`, and those that must not run behind them.
    func expireQueued(dueBy time: UInt64, _ reason: RequestError.NoRoom) {
        guard !queue.isEmpty else { return }
        queue.drainExpired(now: time).fail(.noRoom(reason))
        queue.drain(where: \.isBehindRefusal).fail(.noRoom(.behindRefusal))
    }

    /// Frees the lists that a burst has made long.
    func releaseCapacity() {
        queue.releaseCapacity()
        writes.releaseCapacity()
    }

    /// Fails the queued commands with `refusal`, and those in the log as unknown.
    func close(_ refusal: RequestError, unknown reason: String) {
        queue.drain().fail(refusal)
        giveUp(through: .max, because: reason)
        log.giveUp().fail(.unknown(reason))
    }
}

// Turns a group's commands into log entries, and answers them. The commands of one turn are checked, joined, framed and
// proposed together. A command that leaves the queue unproposed was certainly not applied. Once it is in the log, only
// the entry that is applied at its index tells its outcome.
import Raft
import SegmentedLog

final class Proposer {
    /// Bytes of joined commands in one entry; a single larger command still gets an entry of its own.
    static let joinedBytesMax: Int = 1024 * 1024
    /// Bytes of one command; a larger one is refused before it reaches the log.
    static let commandBytesMax: Int = 32 * 1024 * 1024

    /// The commands that are not in the log yet.
    private(set) var queue: ProposalQueue = ProposalQueue()
    /// The commands that are in the log, and wait to be applied.
    private(set) var writes: PendingWrites = PendingWrites()
    private let id: GroupID
    private let log: LogPipeline
    private let context: HostContext
    private let machine: any StateMachine
    /// The same machine, if it stamps a command without a copy.
    private let frameStamper: (any FrameStamper)?
    /// The machine, if its commands can reserve the log.
    private let reserving: (any ReservingMachine)?

    init(log: LogPipeline, machine: any StateMachine, context: HostContext) {
        (id, self.log, self.machine, self.context) = (log.group, log, machine, context)
        frameStamper = machine as? any FrameStamper
        reserving = machine as? any ReservingMachine
    }

    // MARK: the queue

    func enqueue(_ proposal: Proposal) { queue.append(proposal) }

    /// Queues proposals that a leader has returned. They are older than those that wait, so they go first.
    func requeue(_ proposals: [Proposal]) { queue.putInFront(proposals) }

    /// Refuses the queued commands that store data.
    func refuseGrowing(_ error: RequestError) { queue.drain(where: grows).fail(error) }

    /// Throttles proposals by the nanoseconds that the store has asked for.
    func throttle(by delay: UInt64) {
        HostCounters.add(queue.throttle(by: delay, now: context.now), to: context.counters.throttledNanoseconds)
    }

    /// Whether lingering pays off: a log write is in progress, or many commands wait for a quorum.
    private var isBusyWriting: Bool { log.isWriting || writes.count >= ProposalQueue.lingerCommands }

    /// Whether proposals have lingered, and need wait neither for earlier writes nor for the store.
    var hasLingered: Bool {
        queue.hasLingered(isBusy: isBusyWriting) && !queue.isThrottled(now: context.now)
            && !machine.needsBackpressure
    }

    // MARK: proposing

    /// Proposes the queued commands. If this node does not lead, returns them instead.
    func proposeWaiting(in group: Group) -> [Proposal] {
        guard !queue.isEmpty else { return [] }
        guard group.core.role == .leader else { return queue.drain() }
        var due = group.isTransferring ? [] : drainDue(in: group)
        if due.isEmpty { return [] }
        due.removeAll { refuseUnreadable($0) || refuseGrowth($0) }
        let (admitted, duplicates) = admit(due, in: group)
        if admitted.isEmpty {
            follow(duplicates, term: group.core.term)
            return []
        }
        assert(admitted.allSatisfy { context.inbox.allows($0.requiredLevel) }, "no fenced command enters the log")
        let entries = joined(id == .controller ? admitted.map(\.unconditional) : admitted)
        let proposed = entries.map {
            ProposedEntry(kind: .data, byteCount: UInt32(FrameHeader.byteCount + $0.payload.count))
        }
        do throws(ProposalDropped) {
            try group.propose(proposed) { first in
                let frames = frame(entries, first: first, term: group.core.term)
                context.diskBudget.spend(frames.byteCount)
                return frames
            }
            follow(duplicates, term: group.core.term)
        } catch {
            machine.withdraw(from: group.core.lastIndex + 1)
            let dropped = admitted + duplicates.map(\.proposal)
            switch error {
            case .notLeader: return dropped
            case .transferring: dropped.fail(.unavailable("leadership is being handed over; try again"))
            case .overloaded: dropped.fail(.unavailable("too many writes wait for a quorum; slow down"))
            }
        }
        return []
    }

    /// Takes the proposals out of the queue that need not wait for the store, for the disk or for each other.
    private func drainDue(in group: Group) -> [Proposal] {
        var due: [Proposal] = []
        if context.diskBudget.isAnyMemberLow {
            // A refusal needs no wait.
            if context.isDiskLow { refuseGrowing(Self.diskIsLow) }
            due = queue.drain { $0.freesSpace || $0.frameKind == .prefixTrim }
        }
        if due.isEmpty {
            if machine.needsBackpressure { return [] }
            let now = context.now
            if reserving.map({ queue.awaitsReservation(now: now, of: $0) }) == true
                || queue.isThrottled(now: now) || queue.lingers(now: now, isBusy: isBusyWriting)
            {
                context.schedule.delay(group)
                return []
            }
            let proposable = context.logMemory.proposableBytes(in: group, first: queue.firstBytes)
            let granted = min(group.grantedBytes, proposable)
            if granted > 0 { due = queue.drain(upTo: granted) }
            if !queue.isEmpty, granted == proposable {
                queue.postpone(now: now)
                context.schedule.delay(group)
            }
            if let reserving, queue.beginReservation(in: &due, now: now, of: reserving), !queue.isEmpty {
                context.schedule.delay(group)
            }
        }
        // The next tick tries the rest again.
        return due
    }

    /// Asks the state machine to admit each command. Commands that it can't judge yet go back into the queue.
    /// - Returns: the commands to propose, and the duplicates that share the answer of a pending entry.
    private func admit(
        _ proposals: [Proposal], in group: Group
    ) -> (admitted: [Proposal], duplicates: [(index: LogIndex, proposal: Proposal)]) {
        var place = LogPlace(index: group.core.lastIndex + 1, term: group.core.term, baseOffset: log.nextOffset)
        var duplicates: [(index: LogIndex, proposal: Proposal)] = []
        // Stays nil while every command is admitted, which is the common case.
        var admitted: [Proposal]?
        for (position, proposal) in proposals.enumerated() {
            let isCommand = proposal.frameKind == nil
            let admission = isCommand ? admission(of: proposal.payload, at: place) : .propose
            if case .propose = admission {
                place.index += 1
                if isCommand { place.baseOffset += UInt64(machine.recordCount(of: proposal.payload)) }
                admitted?.append(proposal)
                continue
            }
            if admitted == nil { admitted = Array(proposals[..<position]) }
            switch admission {
            case .propose: break
            case .answer(let result): proposal.answer(result)
            case .refuse(let error): refuse(proposal, error, in: group)
            case .follow(let index): duplicates.append((index, proposal))
            case .wait:
                queue.putInFront(Array(proposals[position...]))
                queue.postpone(now: context.now)
                context.schedule.delay(group)
                return (admitted ?? [], duplicates)
            }
        }
        return (admitted ?? proposals, duplicates)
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
            writes.append(PendingWrites.Entry(index: index, term: term, proposals: [(0, proposal)]))
        }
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
        "the disk of the leader is nearly full; reads and deletions go on, and writes once there is room")

    private struct JoinedEntry {
        /// Nil means the state machine's frame kind.
        var kind: FrameKind?
        var payload: [UInt8]
        /// Each proposal with the position of its first answer in the entry.
        var proposals: [(offset: UInt64, proposal: Proposal)]
    }

    private func joined(_ proposals: [Proposal]) -> [JoinedEntry] {
        var entries: [JoinedEntry] = []
        var start = 0
        while start < proposals.count {
            var end = start
            var bytes = 0
            while end < proposals.count,
                end == start
                    || bytes + proposals[end].payload.count <= Self.joinedBytesMax
                        && proposals[end].frameKind == nil && proposals[start].frameKind == nil
            {
                bytes += proposals[end].payload.count
                end += 1
            }
            let run = proposals[start..<end]
            if run.count > 1, let payload = machine.join(run.map(\.payload)) {
                var offset: UInt64 = 0
                var members: [(offset: UInt64, proposal: Proposal)] = []
                members.reserveCapacity(run.count)
                for proposal in run {
                    members.append((offset, proposal))
                    offset += UInt64(proposal.operations)
                }
                entries.append(JoinedEntry(payload: payload, proposals: members))
            } else {
                for proposal in run {
                    entries.append(
                        JoinedEntry(kind: proposal.frameKind, payload: proposal.payload, proposals: [(0, proposal)]))
                }
            }
            start = end
        }
        return entries
    }

    /// Frames proposed entries and remembers who waits for them.
    private func frame(_ entries: [JoinedEntry], first: LogIndex, term: Term) -> FrameBatch {
        var frames = FrameBatch()
        frames.reserveCapacity(bytes: entries.reduce(0) { $0 + FrameHeader.byteCount + $1.payload.count })
        var offset = log.nextOffset
        for (position, entry) in entries.enumerated() {
            let index = first + UInt64(position)
            var payload = entry.payload
            let stamper = entry.kind == nil ? frameStamper : nil
            if entry.kind == nil, stamper == nil { machine.stamp(&payload, baseOffset: offset, term: term) }
            let records = entry.kind == nil ? machine.recordCount(of: payload) : 0
            // Unsafe: both buffers are used only during the call.
            payload.withUnsafeBytes { payload in
                frames.append(
                    kind: entry.kind ?? machine.frameKind, index: index, term: term, baseOffset: offset,
                    recordCount: records, payload: payload
                ) { stamper?.stamp(framed: $0, records: records, baseOffset: offset, term: term) }
            }
            let base = offset
            for (_, proposal) in entry.proposals where proposal.wait == .appended {
                log.whenDurable(answer: proposal, with: base, proposed: context.now)
            }
            let allWait = entry.proposals.allSatisfy { $0.proposal.wait == .applied }
            let waiting = allWait ? entry.proposals : entry.proposals.filter { $0.proposal.wait == .applied }
            if !waiting.isEmpty {
                let times = EntryTimes(proposed: context.now)
                writes.append(PendingWrites.Entry(index: index, term: term, proposals: waiting, times: times))
            }
            offset += UInt64(records)
        }
        return frames
    }

    // MARK: answers

    /// Records when entries became durable, for the metrics of a write's stages.
    func noteDurable(through index: LogIndex, at time: UInt64) { writes.noteDurable(through: index, at: time) }
    func noteCommitted(through index: LogIndex, at time: UInt64) { writes.noteCommitted(through: index, at: time) }

    /// Answers the commands of an applied entry, and those that it shows to be overwritten.
    func answer(_ entry: AppliedEntry) {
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

    /// Answers "unknown" to the commands in the log up to `index`.
    func giveUp(through index: LogIndex, because reason: String) {
        for entry in writes.drain(through: index) { entry.fail(.unknown(reason)) }
    }

    func expire(now: UInt64, isLeader: Bool) {
        writes.drainExpired(now: now).fail(.unknown("no quorum answered in time"))
        queue.drainExpired(now: now).fail(
            .unavailable(
                isLeader
                    ? "the store is behind with its background work; slow down" : "no leader took the write in time"))
    }

    /// Frees the lists that a burst has made long.
    func releaseCapacity() { writes.releaseCapacity() }

    /// Fails the queued commands with `refusal`, and those in the log as unknown.
    func close(_ refusal: RequestError, unknown reason: String) {
        queue.drain().fail(refusal)
        giveUp(through: .max, because: reason)
        log.giveUp().fail(.unknown(reason))
    }
}

// Applies committed entries on a thread that may block. Used for commands that touch the store's files and for long
// runs of inserts. A group runs at most one task at a time, so its entries stay in order.

/// Entries for a worker thread to apply.
package struct ApplyTask: @unchecked Sendable {
    // Unchecked: the group hands its machine over with the task, and applies nothing itself until the outcome is back.
    private let machine: any StateMachine
    private let entries: [CommittedEntry]
    /// The group that the entries belong to.
    package let group: GroupID

    init(group: GroupID, machine: any StateMachine, entries: [CommittedEntry]) {
        self.group = group
        self.machine = machine
        self.entries = entries
    }

    /// Applies the entries. Blocks; call it on a thread that may.
    package func perform() -> ApplyOutcome {
        var outcome = ApplyOutcome(group: group)
        // If the store falls behind during the task, stop: the host decides whether the other entries may wait. If the
        // store was behind at the start, the host has already decided that they may not.
        let wasBehind = machine.needsBackpressure
        do throws(StateMachineFailure) {
            for entry in entries {
                guard !entry.isForwardMarks else {
                    outcome.applied.append(AppliedEntry(observing: entry, by: machine))
                    continue
                }
                let result = try machine.apply(entry)
                outcome.applied.append(
                    AppliedEntry(entry, result: result, of: machine))
                if !wasBehind, machine.needsBackpressure { break }
            }
        } catch {
            outcome.failure = error
        }
        if let last = outcome.applied.last { machine.didApply(through: last.index) }
        outcome.writeDelay = machine.takeWriteDelay()
        return outcome
    }
}

/// The result of an ``ApplyTask``.
package struct ApplyOutcome: Sendable {
    /// The group that submitted the task.
    package let group: GroupID
    /// The applied entries in log order. The task's last ones are missing if it has failed, or if the store is behind.
    fileprivate(set) var applied: [AppliedEntry] = []
    fileprivate(set) var writeDelay: UInt64 = 0
    fileprivate(set) var failure: StateMachineFailure?
}

/// An applied entry with the answers for its proposers.
struct AppliedEntry: Sendable {
    var index: UInt64
    var term: UInt64
    var result: Result<UInt64, RequestError>
    /// See ``StateMachine/answers``.
    var answers: [Result<UInt64, RequestError>]
    /// See ``StateMachine/answerBytes``.
    var answerBytes: [[UInt8]] = []
    /// The payload, if the entry holds ``ForwardMarks``.
    var marks: [UInt8] = []
}

extension AppliedEntry {
    /// The entry that `machine` has just applied.
    init(_ entry: CommittedEntry, result: Result<UInt64, RequestError>, of machine: any StateMachine) {
        self.init(
            index: entry.index, term: entry.term, result: result, answers: machine.answers,
            answerBytes: machine.answerBytes)
    }

    /// Shows `machine` an entry that is not one of its commands.
    init(observing entry: CommittedEntry, by machine: any StateMachine) {
        machine.observe(entry)
        self.init(index: entry.index, term: entry.term, result: .success(0), answers: [])
        if entry.isForwardMarks { marks = Array(entry.payload) }
    }
}

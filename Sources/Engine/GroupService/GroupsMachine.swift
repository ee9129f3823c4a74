// The state machine of a coordinator's Raft group. Commands are applied by a worker, never on the host's thread: an
// assignment may take milliseconds, and the store may have been replaced.
package import Cluster
import ConsumerGroups
import ReplicatedStore
package import SegmentedLog
import Storage
import Synchronization

/// Applies the commands of consumer groups to a ``Coordinator``.
package final class GroupsMachine: StateMachine {
    private let coordinator: Coordinator
    private let diagnostics: Diagnostics
    private var owedNanoseconds: UInt64 = 0
    /// The result of each command in the last applied entry.
    private(set) package var answers: [Result<UInt64, RequestError>] = []
    /// The store that sends and installs the coordinator's snapshots.
    package let snapshotStore: (any SnapshotStore)?

    /// Creates a coordinator's state machine.
    ///
    /// `snapshots` is nil for a store that is never sent. Unreadable commands are reported to `diagnostics`.
    package init(
        coordinator: Coordinator, snapshots: (any SnapshotStore)? = nil, diagnostics: Diagnostics = Diagnostics()
    ) {
        self.coordinator = coordinator
        self.diagnostics = diagnostics
        snapshotStore = snapshots
    }

    /// A coordinator's entries are command frames.
    package var frameKind: FrameKind { .command }
    /// The last entry that the store covers.
    package var appliedAtStart: UInt64 { coordinator.store.applied.index }
    /// Always false: members talk to the leader.
    package var isReadOnFollowers: Bool { false }
    /// Whether the store asks writers to wait.
    package var needsBackpressure: Bool { coordinator.store.needsBackpressure }
    package var delaysWrites: Bool { coordinator.store.writeDelayNanoseconds(bytes: 1) > 0 }
    /// Always false: a worker applies every entry.
    package func appliesInMemory(_ entry: CommittedEntry, after bytes: Int) -> Bool { false }

    /// Returns and resets the throttle delay that the store has asked for, in nanoseconds.
    package func takeWriteDelay() -> UInt64 {
        defer { owedNanoseconds = 0 }
        return owedNanoseconds
    }

    private static let unreadable = RequestError.invalid(
        .corruptBatch, "the command is malformed, or of a kind that this version does not know; it changed nothing")

    /// Refuses a command that can't be decoded.
    package func validate(_ payload: [UInt8]) -> RequestError? {
        CoordinatorCommand(payload[...]) == nil && TransactionQuestion(payload[...]) == nil ? Self.unreadable : nil
    }

    /// Answers a participant's question about a transaction, and admits every command.
    package func admit(_ payload: [UInt8], at place: LogPlace) -> Admission {
        guard TransactionQuestion.isTag(payload.first), let question = TransactionQuestion(payload[...]) else {
            return .propose
        }
        guard coordinator.isCurrent(in: place.term) else { return .wait }
        switch coordinator.desk.withLock({ $0.transactions.answer(question) }).result {
        case .success(let number): return .answer(.success(number))
        case .failure(let error): return .refuse(error)
        }
    }

    /// Combines several commands into one log entry.
    package func join(_ commands: [[UInt8]]) -> [UInt8]? { JoinedCommands.join(commands) }

    /// Applies an entry and returns its index on success. Callers read further details from the coordinator.
    package func apply(_ entry: CommittedEntry) throws(StateMachineFailure) -> Result<UInt64, RequestError> {
        defer { owedNanoseconds += coordinator.store.writeDelayNanoseconds(bytes: entry.payload.count) }
        do throws(StorageError) {
            let commands = JoinedCommands.split(entry.payload).map { CoordinatorCommand($0) }
            let results = try coordinator.apply(commands, at: LogPosition(index: entry.index, term: entry.term))
            answers = results.map { result in
                if let result { return result }
                diagnostics.report(
                    .unreadableCommand, "entry \(entry.index) of coordinator \(coordinator.number): \(Self.unreadable)")
                return .failure(Self.unreadable)
            }
            return answers.count == 1 ? answers[0] : .success(entry.index)
        } catch {
            throw StateMachineFailure("\(error)", scope: error.scope)
        }
    }

    /// Records the term of an entry that holds no command.
    package func advance(to header: FrameHeader) { coordinator.note(term: header.term) }

    /// Makes the coordinator reload its state on the next access.
    package func didInstallSnapshot(through index: UInt64) { coordinator.outdate() }
}

// The controller group's state machine. It applies committed commands to ``ControllerState`` and reports the changes to
// the node. After a snapshot is loaded or received, it reports the difference to the node's topic table.
package import AccessControl
package import Cluster
package import Raft
package import SegmentedLog
import Synchronization

/// Callbacks for changes of the controller's state. They run on the host's thread in log order, also during replay.
package struct ControllerObserver {
    /// Called when the desired membership changes.
    package var declared: (ClusterMembership) -> Void
    /// Called with the feature level that a command or a snapshot announces. It need not be higher than before.
    package var raised: (UInt32) -> Void
    /// Called when a snapshot replaces the state. The other callbacks then report the differences.
    package var replaced: (ControllerState) -> Void
    /// Called when topics are created, changed or deleted.
    package var changed: (ControllerState.Change) -> Void
    /// Called with ``ControllerState/copyRate`` when it may have changed.
    package var throttled: (UInt64?) -> Void

    /// Creates an observer. Omitted callbacks do nothing.
    package init(
        declared: @escaping (ClusterMembership) -> Void = { _ in }, raised: @escaping (UInt32) -> Void = { _ in },
        replaced: @escaping (ControllerState) -> Void = { _ in },
        changed: @escaping (ControllerState.Change) -> Void = { _ in },
        throttled: @escaping (UInt64?) -> Void = { _ in }
    ) {
        self.throttled = throttled
        self.declared = declared
        self.raised = raised
        self.replaced = replaced
        self.changed = changed
    }
}

/// Thread-safe access to the controller's state. Only its state machine and its snapshot store write it.
package final class ControllerView: Sendable {
    private let content: Mutex<ControllerSnapshot>
    /// A copy of the state's table. Event loops read it, and must not wait while thousands of replicas are placed.
    private let accessCopy: Mutex<AccessTable>

    /// The state as of an entry.
    package init(_ snapshot: ControllerSnapshot) {
        content = Mutex(snapshot)
        accessCopy = Mutex(snapshot.state.access)
    }

    /// Creates the state before the first command, with the founding members.
    package convenience init(founders: [Member]) {
        self.init(ControllerSnapshot(ControllerState(founders: founders), at: SnapshotPoint()))
    }

    /// A copy of the current state.
    package var current: ControllerState { content.withLock { $0.state } }
    /// A copy of the current state with the last entry that it covers.
    package var snapshot: ControllerSnapshot { content.withLock { $0 } }
    /// The users and roles of the state.
    package var access: AccessTable { accessCopy.withLock { $0 } }

    fileprivate func apply(
        _ command: ControllerCommand, at point: SnapshotPoint
    ) -> (result: Result<UInt64, RequestError>, change: ControllerState.Change) {
        content.withLock { content in
            content.point = point
            let outcome = content.state.apply(command, at: point.index)
            if case .access = command { publish(content.state.access) }
            return outcome
        }
    }

    /// Records an entry that did not change the state.
    fileprivate func advance(to point: SnapshotPoint) { content.withLock { $0.point = point } }

    package func replace(by snapshot: ControllerSnapshot) {
        content.withLock { content in
            content = snapshot
            publish(snapshot.state.access)
        }
    }

    private func publish(_ table: AccessTable) { accessCopy.withLock { $0 = table } }
}

/// The state machine of the controller's group.
package final class ControllerMachine: StateMachine {
    private let view: ControllerView
    private let topics: TopicTable
    private let observer: ControllerObserver
    /// Partitions that this node may hold; a topic beyond that is not proposed. nil: no bound.
    private let partitionsMax: Int?
    /// Where commands that can't be read are reported.
    private let diagnostics: Diagnostics
    private let snapshots: ControllerSnapshots?
    /// The newest command that this leader proposed, with the state that it will be applied to; nil if that is unknown.
    private var proposed: (command: ControllerCommand, place: LogPlace, before: ControllerState)?

    /// Creates a state machine that continues from the state in `view`.
    ///
    /// `snapshots` must use the same view. Without it, the log is never compacted.
    package init(
        view: ControllerView, topics: TopicTable, partitionsMax: Int? = nil, diagnostics: Diagnostics = Diagnostics(),
        snapshots: ControllerSnapshots? = nil, observer: ControllerObserver = ControllerObserver()
    ) {
        appliedAtStart = view.snapshot.point.index
        self.snapshots = snapshots
        self.view = view
        self.partitionsMax = partitionsMax
        self.diagnostics = diagnostics
        self.topics = topics
        self.observer = observer
    }

    /// The controller's entries are command frames.
    package var frameKind: FrameKind { .command }
    /// The last entry that the initial state covers.
    package let appliedAtStart: UInt64
    /// The controller's snapshot store; nil if the log is never compacted.
    package var snapshotStore: (any SnapshotStore)? { snapshots }

    // MARK: before a command is proposed

    /// Refuses a command that is malformed, exceeds a limit or is not allowed yet.
    package func validate(_ payload: [UInt8]) -> RequestError? {
        guard let command = ControllerCommand(payload[...]) else { return Self.unreadable("the command") }
        switch command {
        case .createTopic(let name, let partitions):
            return BrokerLimits.check(topic: name, partitions: partitions, of: BrokerLimits.partitionsPerOldTopicMax)
                ?? checkBudget(command, in: view.current)
        case .topics(.create(let name, let partitions, _, _)):
            return BrokerLimits.check(topic: name, partitions: partitions) ?? checkBudget(command, in: view.current)
        case .featureLevel(let level):
            return level <= FeatureLevel.supported ? nil : Self.unreadable("a feature level of \(level)")
        case .access(let change):
            let state = view.current
            if let refusal = state.accessFence { return refusal }
            guard change.hasScram, state.featureLevel < FeatureLevel.scram else { return nil }
            return .unavailable("the command needs feature level \(FeatureLevel.scram); try again")
        case .membership, .topics: return checkBudget(command, in: view.current)
        }
    }

    /// Checks the partition limits against the commands that are proposed and not applied yet.
    package func admit(_ payload: [UInt8], at place: LogPlace) -> Admission {
        let applied = view.snapshot
        guard let command = ControllerCommand(payload[...]), command.growingTopic(in: applied.state) != nil else {
            // Predicting the effect of the other commands would double their cost, so later ones wait for them.
            proposed = nil
            return .propose
        }
        // With nothing under way, `validate` has checked against this state.
        var state = applied.state
        if applied.point.index + 1 != place.index {
            guard let proposed, proposed.place.term == place.term else { return .wait }
            state = proposed.before
            _ = state.apply(proposed.command, at: proposed.place.index)
            if let error = checkBudget(command, in: state) { return .refuse(error) }
        }
        proposed = (command, place, state)
        return .propose
    }

    /// Forgets the admitted commands, because some were not proposed after all.
    package func withdraw(from index: LogIndex) { proposed = nil }

    private func checkBudget(_ command: ControllerCommand, in before: ControllerState) -> RequestError? {
        Self.checkBudget(command, in: before, partitionsMax: partitionsMax)
    }

    /// Applies the command to a copy of the state and returns an error if the result exceeds a partition limit.
    /// - Parameter partitionsMax: of one node; nil for no bound.
    static func checkBudget(
        _ command: ControllerCommand, in before: ControllerState, partitionsMax: Int?
    ) -> RequestError? {
        guard let name = command.growingTopic(in: before) else { return nil }
        var after = before
        // Other errors are reported when the command is applied.
        guard case .success = after.apply(command, at: .max).result else { return nil }
        let (held, most) = (before.partitionCount, Int(BrokerLimits.partitionsPerClusterMax))
        guard after.partitionCount <= max(most, held) else {
            return .invalid(
                .tooManyPartitions,
                "a cluster has at most \(most) partitions, and there are \(held); use fewer for topic \(name), or "
                    + "delete topics")
        }
        let fullest = after.replicasOnFullestNode
        guard let partitionsMax, fullest > max(partitionsMax, before.replicasOnFullestNode) else { return nil }
        return .invalid(
            .tooManyPartitions,
            "a node may hold \(partitionsMax) partitions by its limit of open files, and one node would hold "
                + "\(fullest) with topic \(name): raise the limit (ulimit -Hn, LimitNOFILE) on every node and "
                + "restart it, or use fewer partitions")
    }

    private static func unreadable(_ what: String) -> RequestError {
        .invalid(.corruptBatch, "\(what) is malformed, or of a kind that this version does not know; it did nothing")
    }

    // MARK: once it is committed

    /// Applies a command and notifies the observer. An unreadable command is reported and skipped.
    package func apply(_ entry: CommittedEntry) throws(StateMachineFailure) -> Result<UInt64, RequestError> {
        let point = SnapshotPoint(index: entry.index, term: entry.term)
        guard let command = ControllerCommand(entry.payload) else {
            view.advance(to: point)
            let error = Self.unreadable("entry \(entry.index) of the controller")
            diagnostics.report(.unreadableCommand, "\(error)")
            return .failure(error)
        }
        let (result, change) = view.apply(command, at: point)
        if let level = change.featureLevel { observer.raised(level) }
        if let membership = change.membership { observer.declared(membership) }
        if case .topics(.throttle) = command { observer.throttled(view.current.copyRate) }
        if let deleted = change.deleted { topics.remove(deleted) }
        for topic in change.topics { topics.insert(topic) }
        if change.deleted != nil || !change.topics.isEmpty { observer.changed(change) }
        return result
    }

    /// Moves past an entry that holds no command.
    package func advance(to header: FrameHeader) {
        view.advance(to: SnapshotPoint(index: header.index, term: header.term))
    }

    // MARK: snapshots

    /// Reports the changes that the installed snapshot brought.
    package func didInstallSnapshot(through index: LogIndex) { announce() }

    /// Tells the observer how the state differs from what the topic table has. A node that starts from a file calls it
    /// on the host's thread before the first entry is applied.
    package func announce() {
        let snapshot = view.snapshot
        guard snapshot.point.index > 0 else { return }
        let state = snapshot.state
        observer.replaced(state)
        if state.featureLevel > 0 { observer.raised(state.featureLevel) }
        observer.throttled(state.copyRate)
        if state.membership.version > 0 { observer.declared(state.membership) }
        for topic in topics.records where state.record(topic.id) == nil {
            topics.remove(topic)
            var change = ControllerState.Change()
            change.deleted = topic
            observer.changed(change)
        }
        var change = ControllerState.Change()
        change.topics = state.records.filter { topics.record(id: $0.id) != $0 }
        for topic in change.topics { topics.insert(topic) }
        if !change.topics.isEmpty { observer.changed(change) }
    }
}

extension ControllerCommand {
    /// The name of the topic for which this command may add replicas to a node; nil if the limits don't apply to it.
    fileprivate func growingTopic(in state: ControllerState) -> String? {
        switch self {
        case .createTopic(let name, _), .topics(.create(let name, _, _, _)), .topics(.createAssigned(let name, _, _)):
            name
        case .topics(.addPartitions(let id, _)), .topics(.change(let id, _, _)), .topics(.place(let id, _, _)),
            .topics(.addAssigned(let id, _, _)), .topics(.reassign(let id, _)):
            state.record(id)?.name ?? ""
        case .topics(.avoiding(_, let command)): ControllerCommand.topics(command).growingTopic(in: state)
        default: nil
        }
    }
}

extension BrokerLimits {
    /// Checks a new topic's name and partition count. Names become folder names: letters, digits, `.`, `_` and `-`.
    package static func check(
        topic name: String, partitions: UInt32, of most: UInt32 = partitionsPerTopicMax
    ) -> RequestError? {
        let allowed = name.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "_"), UInt8(ascii: "-"):
                true
            default: false
            }
        }
        guard allowed, !name.isEmpty, name.utf8.count <= topicNameBytesMax, name != ".", name != ".." else {
            return .invalid(
                .invalidTopicName,
                "topic name \"\(name.excerpt)\" is not usable; use 1 to \(topicNameBytesMax) letters, digits, "
                    + "'.', '_' or '-'")
        }
        guard partitions >= 1, partitions <= most else {
            return .invalid(.invalidPartitions, "a topic has 1 to \(most) partitions, not \(partitions)")
        }
        return nil
    }
}

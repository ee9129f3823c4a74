// The order in which a backup copies the groups of a running cluster. Pure: the caller makes the copies. A group that
// refers to another must be copied before it. So coordinators come before the partitions whose offsets they hold, and
// the controller, which numbers topics and producers, comes last.
package import Broker
package import Cluster
import Raft

/// The groups that a backup has yet to copy, and where they are.
///
/// The controller is also copied at the start and after the coordinators, to learn which groups there are. Groups that
/// are created later hold nothing that was acknowledged before the backup began; they are restored empty.
/// If transactions become possible meanwhile, the plan returns to the coordinators once, and copies them at a cut.
package struct BackupPlan: Sendable {
    /// One group to copy.
    package struct Part: Hashable, Sendable {
        package static let controller = Part(group: .controller, name: "controller")
        static let keyValue = Part(group: .keyValue, name: "keyvalue")

        package var group: GroupID
        /// As `events-3`.
        package var name: String
    }

    private enum Stage { case start, stores, partitions }

    private var stage = Stage.start
    private var waiting: ArraySlice<Part> = [.controller]
    private var coordinators: [Part] = []
    private var partitions: [Part] = []
    private var places: [GroupID: [Member]] = [:]
    /// Whether the cluster can have transactions, by the newest state of the controller.
    private var allowsTransactions: Bool = false
    private var hasCut: Bool = false
    /// All members, the voters first.
    package private(set) var members: [Member] = []

    package init() {}

    /// Returns the next group to copy; nil at the end. Pass each copy of the controller to ``learn(_:)`` first.
    package mutating func next() -> Part? {
        while let part = waiting.popFirst() {
            if exists(part.group) { return part }
        }
        switch stage {
        case .start:
            (stage, waiting, hasCut) = (.stores, [.keyValue] + coordinators[...] + [.controller], allowsTransactions)
        case _ where allowsTransactions && !hasCut:
            (stage, waiting, hasCut) = (.stores, coordinators[...] + [.controller], true)
        case .stores: (stage, waiting) = (.partitions, partitions[...] + [.controller])
        case .partitions: return nil
        }
        return next()
    }

    /// Returns all coordinators if `part` is the first of them and they must be copied at a cut; otherwise nil.
    /// ``next()`` then skips them.
    package mutating func coordinatorsToCut(from part: Part) -> [Part]? {
        guard hasCut, part == coordinators.first else { return nil }
        waiting = waiting.drop(while: coordinators.contains)
        return coordinators
    }

    /// Adopts a newer state of the controller, at any time.
    package mutating func learn(_ state: ControllerState) {
        let all = state.membership.members
        members = (all.filter { $0.role == .voter } + all.filter { $0.role != .voter }).map(\.member)
        (coordinators, partitions, places) = ([], [], [.controller: members, .keyValue: members])
        for topic in state.records {
            for (number, partition) in topic.partitions.enumerated() {
                let part = Part(group: partition.group, name: "\(topic.name)-\(number)")
                if topic.isInternal { coordinators.append(part) } else { partitions.append(part) }
                // During a move the records may be on the leaving nodes alone, which may be removed members.
                let known = members + state.membership.removed
                let holders = (partition.replicas + partition.leaving).compactMap { id in known.first { $0.id == id } }
                places[part.group] = topic.isEverywhere ? members : holders
            }
        }
        allowsTransactions = !coordinators.isEmpty && state.featureLevel >= FeatureLevel.transactions
    }

    /// The number of groups in the cluster; 0 until the plan has learned the controller's state.
    package var groupCount: Int { places.count }

    /// False for a partition whose topic was deleted.
    package func exists(_ group: GroupID) -> Bool { group == .controller || places[group] != nil }

    /// The nodes that have a replica of the group, or are getting one.
    package func holders(of group: GroupID) -> [Member] { places[group] ?? [] }
}

// A topic as the controller stores it: its partitions, their Raft groups and their nodes. Only ``ControllerState``
// changes these values.
package import Cluster
package import Raft

/// The controller's record of one topic.
package struct TopicRecord: Hashable, Sendable {
    /// The index of the controller entry that created the topic. A recreated topic gets a new id.
    package let id: UInt64
    /// The topic's name.
    package let name: String
    /// The desired replicas per partition, if the cluster has enough voters; 0: one on every member.
    package internal(set) var replicationFactor: UInt32
    /// The topic's settings.
    package internal(set) var settings: TopicSettings
    /// The partitions, ordered by number.
    package internal(set) var partitions: [PartitionRecord]
    /// Whether file names include the group number, so that a recreated topic never finds its predecessor's files.
    /// False for topics from before feature level 2.
    package let hasNumberedFiles: Bool
    /// Whether a missing `retention.ms` means a week. This follows from the feature level, and is not stored.
    var defaultsToAWeek: Bool = false

    /// The internal topic whose partitions coordinate consumer groups.
    package static let consumerGroups = "__consumer_groups"
    /// Whether this is the consumer groups' topic, which holds no records and is not listed.
    package var isInternal: Bool { name == Self.consumerGroups }

    /// The number of partitions.
    package var partitionCount: UInt32 { UInt32(partitions.count) }
    /// Every member holds every partition.
    package var isEverywhere: Bool { replicationFactor == 0 }

    /// The settings that apply. A missing `retention.ms` has meant no limit before feature level 2, and a week from
    /// there to level 9. This is not stored: older members must hold the same state.
    var settingsInForce: TopicSettings {
        guard !hasNumberedFiles || defaultsToAWeek, settings[.retentionMilliseconds] == nil else { return settings }
        let age = defaultsToAWeek ? TopicSettings.retentionMillisecondsDefault : TopicSettings.unlimited
        return settings.applying([.init(.retentionMilliseconds, age)])
    }

    /// This topic in a cluster of a feature level. When the default of a week ends, the topic keeps it as a setting.
    func at(level: UInt32) -> TopicRecord {
        var topic = self
        topic.defaultsToAWeek = level < FeatureLevel.lastingRecords && hasNumberedFiles && !isInternal
        if defaultsToAWeek, !topic.defaultsToAWeek { topic.settings = settingsInForce }
        return topic
    }

    /// Changes the count of each partition whose replicas somebody chose; 0 forgets the choice.
    mutating func setChosenCounts(to count: UInt16) {
        for number in partitions.indices where partitions[number].chosenCount > 0 {
            partitions[number].chosenCount = count
        }
    }

    /// The numbers of the partitions that differ from an earlier record of this topic; all if its settings do.
    package func partitions(changedSince old: TopicRecord?) -> [UInt32] {
        guard let old, old.settings == settings, old.isEverywhere == isEverywhere else {
            return Array(0..<partitionCount)
        }
        return (0..<partitionCount).filter {
            $0 >= old.partitionCount || old.partitions[Int($0)] != partitions[Int($0)]
        }
    }

    /// Returns a partition's Raft group; nil if there is no such partition.
    package func group(of partition: UInt32) -> GroupID? {
        partition < partitions.count ? partitions[Int(partition)].group : nil
    }

    /// Whether a node has a replica of a partition, or still has to keep one.
    package func isHeld(_ partition: UInt32, by node: NodeID) -> Bool {
        isEverywhere || partition < partitions.count && partitions[Int(partition)].isHeld(by: node)
    }

    /// Returns a partition's desired membership; nil if it is on every member or does not exist.
    package func target(of partition: UInt32) -> GroupTarget? {
        guard !isEverywhere, partition < partitions.count else { return nil }
        let record = partitions[Int(partition)]
        var target = GroupTarget(
            version: record.version, voters: record.replicas, leaving: record.leaving,
            preferredLeader: record.replicas.first)
        target.isAwaited = !record.origin.isEmpty
        return target
    }
}

/// The controller's record of one partition.
package struct PartitionRecord: Hashable, Sendable {
    /// The Raft group that replicates the partition.
    package let group: GroupID
    /// The nodes that should hold a replica, the preferred leader first. Empty if every member holds one.
    package internal(set) var replicas: [NodeID]
    /// The nodes that keep their replica until the group has removed them.
    package internal(set) var leaving: [NodeID] = []
    /// The nodes that have held a replica since the partition was created.
    ///
    /// Any other node may have deleted an earlier replica and forgotten its votes, so it can't vote until it has caught
    /// up.
    package internal(set) var founders: [NodeID]
    /// The index of the controller entry that last placed the partition.
    package internal(set) var version: UInt64
    /// The members with which the group began.
    package let initial: GroupMembership
    /// The replicas before the move that is under way; empty without one, or if it began before feature level 9.
    package internal(set) var origin: [NodeID] = []
    /// The number of replicas, if somebody chose their nodes; otherwise 0. Such a replica moves only if its node ceases
    /// to be a voter.
    package internal(set) var chosenCount: UInt16 = 0

    /// Whether the group has yet to report that it has its replicas.
    package var isMoving: Bool { !origin.isEmpty || !leaving.isEmpty }

    /// The nodes that had the records before the move that is under way.
    var formerReplicas: [NodeID] { origin.isEmpty ? founders : origin }

    /// Whether a node should hold a replica or is still leaving.
    package func isHeld(by node: NodeID) -> Bool { replicas.contains(node) || leaving.contains(node) }

    /// Reassigns the partition. Former holders keep their replicas until the group has removed them.
    mutating func move(to next: [NodeID], at index: LogIndex, keepsOrigin: Bool) {
        if keepsOrigin, !isMoving, Set(next) != Set(replicas) { origin = replicas }
        let holders = replicas + leaving
        leaving = Set(holders).subtracting(next).sorted()
        founders = founders.filter { holders.contains($0) }
        replicas = next
        version = index
        assert(holders.allSatisfy(isHeld), "a former holder keeps its replica until the group has removed it")
    }

    /// Records that the group has its new replicas, and has removed the leaving nodes.
    mutating func settle() {
        (leaving, origin) = ([], [])
        founders = founders.filter { replicas.contains($0) }
    }
}

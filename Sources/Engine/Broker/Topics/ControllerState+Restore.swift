// The initial controller state of a restored cluster: all old topics on one new node. Groups, topics and producers
// keep their ids, so ids in logs and stores keep their meaning.
package import Cluster
import Raft

extension ControllerState {
    /// The same topics, settings and users in a cluster whose only member is `member`. Replicas come back as members
    /// are added, for every topic keeps its replication factor.
    /// - Parameter version: the least version of the members of the cluster and of each partition.
    package func restored(on member: Member, version: UInt64) -> ControllerState {
        let membership = ClusterMembership(version: version, members: [ClusterMember(member)], removed: [])
        let topics = records.map { topic in
            let holders = topic.isEverywhere ? [] : [member.id]
            let partitions = topic.partitions.map { partition in
                let own = max(partition.version, version)
                return PartitionRecord(
                    group: partition.group, replicas: holders, founders: holders, version: own,
                    initial: GroupMembership(
                        configuration: Configuration(voters: [member.id]),
                        version: topic.isEverywhere ? version : own))
            }
            return TopicRecord(
                id: topic.id, name: topic.name, replicationFactor: topic.replicationFactor, settings: topic.settings,
                partitions: partitions, hasNumberedFiles: topic.hasNumberedFiles)
        }
        return ControllerState(
            membership: membership, featureLevel: featureLevel, nextGroup: nextGroup, nextProducer: nextProducer,
            topics: topics, racks: [:], access: access, copyRate: copyRate)
    }

    /// The same state, in which each topic that removes records or tombstones by age counts ages from a restore. If
    /// there is such a topic, the state gets the feature level of that setting.
    /// - Parameter time: milliseconds since 1970.
    package func countingAges(from time: Int64) -> ControllerState {
        var state = self
        for topic in records where topic.settingsInForce.retentionMilliseconds != nil || topic.settings.compacts {
            let change = TopicSettings.Change(.restoreTime, UInt64(clamping: time))
            // Neither command stores its index.
            if state.featureLevel < change.requiredLevel { _ = state.apply(.featureLevel(change.requiredLevel), at: 0) }
            _ = state.apply(.topics(.change(id: topic.id, replicationFactor: 0, settings: [change])), at: 0)
        }
        return state
    }

    /// The same state with other counters. Each function maps the next number that would be given out to a later one.
    package func skipping(groups: (UInt64) -> UInt64, producers: (UInt64) -> UInt64) -> ControllerState {
        ControllerState(
            membership: membership, featureLevel: featureLevel, nextGroup: groups(nextGroup),
            nextProducer: producers(nextProducer), topics: records, racks: racks, access: access, copyRate: copyRate)
    }
}

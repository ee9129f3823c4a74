// The parts of a running node that any thread may use. `Node` itself belongs to the host's turns.
package import AccessControl
package import Broker
package import Cluster
package import GroupService
package import KeyValue
import SegmentedLog
package import Storage
package import StrataNode

/// The services that ``ServiceGate`` gives to the front ends.
package final class NodeServices: Sendable {
    package let keyValue: ReplicatedKeyValue
    package let broker: ReplicatedBroker
    package let consumerGroups: ReplicatedGroups
    package let administration: any ClusterAdministration
    package let access: any AccessService
    package let stateHash: any StateHashService
    package let backups: NodeBackup
    /// Nil while the key-value group is out of service because its files can't be opened.
    package let store: SwitchableStore?
    /// Collects the current statistics of the node's topics.
    package let brokerStatistics: @Sendable () -> BrokerStatistics
    let status: NodeStatusReader
    let statuses: StatusTable
    let topicTable: TopicTable
    let snapshots: SnapshotCounters
    let journal: LogJournal?
    let census: MemoryCensus

    /// Call it on the host's thread.
    init(of node: Node, status: NodeStatusReader, stateHash: any StateHashService, backups: NodeBackup) {
        (self.status, self.stateHash, self.backups) = (status, stateHash, backups)
        (keyValue, broker, consumerGroups) = (node.keyValue, node.broker, node.consumerGroups)
        (administration, access, store) = (node.administration, node.access, node.store)
        (statuses, topicTable, journal) = (node.statuses, node.topics, node.journal)
        (snapshots, census) = (node.host.snapshotCounters, node.census)
        brokerStatistics = { [topicTable, statuses, members = node.host.members] in
            BrokerStatistics(topics: topicTable, statuses: statuses, members: members)
        }
    }
}

// Statistics of topics and partitions, computed when metrics are requested. Never waits for the host's thread.
package import Cluster
import Raft
import SegmentedLog
import Synchronization

/// What a node knows of its topics at one moment.
package struct BrokerStatistics: Sendable {
    /// One topic, or all those without counters of their own.
    package struct Topic: Sendable {
        /// The topic's name; nil for the sum of all topics beyond ``TopicTable/countedTopicsMax``.
        package let name: String?
        /// The topic's traffic counters.
        package let counters: TopicCounters
        /// Bytes of the log files and the cleaned records on this node.
        package fileprivate(set) var logBytes: UInt64 = 0
        /// Readable records in the partitions that this node leads.
        package fileprivate(set) var records: UInt64 = 0
        /// The sizes of this node's cleaned records and of its records that are left to clean. Only a compacted topic
        /// has them.
        package fileprivate(set) var cleaning: (baseBytes: UInt64, dirtyBytes: UInt64)?
    }

    /// The topics, sorted by name. The entry without a name comes last.
    package private(set) var topics: [Topic]
    /// Partitions of the cluster of which this node knows no leader.
    package private(set) var leaderlessPartitions = 0
    /// The difference between the highest and the lowest replica count among the voters.
    package private(set) var replicaSkew = 0
    /// The difference between the highest and the lowest leader count among the voters.
    package private(set) var leaderSkew = 0
    /// Idempotent producers that the partitions of this node remember.
    package private(set) var producers = 0

    /// Reads the tables of a node.
    /// - Complexity: O(replicas of the cluster + segments on this node).
    package init(topics table: TopicTable, statuses: StatusTable, members: MembershipTable) {
        topics = table.counted.map { Topic(name: $0.name, counters: $0.counters) }
        measurePartitions(of: table, statuses)
        measurePlacement(of: table.records, statuses, voters: members.current.voters)
    }

    private mutating func measurePartitions(of table: TopicTable, _ statuses: StatusTable) {
        var places: [ObjectIdentifier: Int] = [:]
        for (place, topic) in topics.enumerated() { places[ObjectIdentifier(topic.counters)] = place }
        for partition in table.partitions {
            producers += partition.producerCount
            guard let place = places[ObjectIdentifier(partition.counters)] else { continue }
            topics[place].logBytes += partition.diskBytes
            if table.record(partition.topic)?.settings.compacts == true {
                let (status, sum) = (partition.cleaningStatus, topics[place].cleaning ?? (0, 0))
                topics[place].cleaning = (sum.baseBytes + status.baseBytes, sum.dirtyBytes + status.dirtyBytes)
            }
            guard statuses.status(of: partition.group)?.role == .leader else { continue }
            topics[place].records += partition.recordCount
        }
    }

    private mutating func measurePlacement(of topics: [TopicRecord], _ statuses: StatusTable, voters: [NodeID]) {
        var held = Dictionary(uniqueKeysWithValues: voters.map { ($0, 0) })
        var led = held
        for topic in topics {
            for partition in topic.partitions {
                for node in topic.isEverywhere ? voters : partition.replicas { held[node]? += 1 }
                if let leader = statuses.leader(of: partition.group), !statuses.isLeaderLost(of: partition.group) {
                    led[leader]? += 1
                } else {
                    leaderlessPartitions += 1
                }
            }
        }
        replicaSkew = (held.values.max() ?? 0) - (held.values.min() ?? 0)
        leaderSkew = (led.values.max() ?? 0) - (led.values.min() ?? 0)
    }
}

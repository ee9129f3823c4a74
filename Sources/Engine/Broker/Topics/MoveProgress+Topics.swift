// Sums up the moves of all topics.
package import Cluster
import Raft

extension MoveProgress {
    /// - Complexity: O(partitions).
    package init(of topics: [TopicRecord], _ statuses: StatusTable) {
        self.init()
        let partitions = topics.lazy.flatMap(\.partitions)
        var oldest = UInt64.max
        for partition in partitions where partition.isMoving {
            let led = statuses.replicas(of: partition.group)
            let copies = partition.formerReplicas + (led?.inSync ?? [])
            add(
                ledBy: statuses.isLeaderLost(of: partition.group) ? nil : statuses.leader(of: partition.group),
                to: partition.replicas.filter { !copies.contains($0) }, lacking: led?.lackingBytes ?? 0)
            oldest = min(oldest, partition.version)
        }
        // A partition whose founders are all in place is new, or has only got another preferred leader.
        finishedCount = partitions.count {
            !$0.isMoving && $0.version >= oldest
                && ($0.founders.count < $0.replicas.count || $0.replicas.count < $0.initial.configuration.voters.count)
        }
    }
}

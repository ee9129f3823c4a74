// Members that speak Kafka's consumer protocol (KIP-848). They share groups and rules with Strata's own members, but:
//
// - A heartbeat names only what has changed, so the leader completes it from the member's state.
// - A member may subscribe by a pattern. The leader matches it, and replicas see only the resulting names.
// - A static member can't take the place of one that has not left.
// - A member with the current epoch may commit any partition, and a member with an older epoch may commit the
//   partitions that it has kept since.
// - A member whose target stays gets the group's new epoch without a command.
import Base

/// What a coordinator keeps of such a member beyond the fields of Strata's own.
package struct KafkaMember: Hashable, Sendable {
    package var rack: String?
    package var pattern: String?
    /// The topics that the member has named beside its pattern; empty without a pattern.
    package var namedTopics: [String] = []
}

/// A heartbeat as Kafka's clients send it.
package struct KafkaHeartbeat: Hashable, Sendable {
    /// Its topics are the named ones.
    package let heartbeat: GroupHeartbeat
    let rebalanceTimeoutMs: UInt32?
    let rack: String?
    let pattern: String?

    /// Nil means no change. An empty pattern removes the pattern.
    package init(_ heartbeat: GroupHeartbeat, rebalanceTimeoutMs: UInt32?, rack: String? = nil, pattern: String?) {
        (self.heartbeat, self.rebalanceTimeoutMs, self.rack, self.pattern) = (
            heartbeat, rebalanceTimeoutMs, rack, pattern
        )
    }
}

extension GroupCoordinator {
    /// Returns the heartbeat with all that its member has said before.
    /// - Parameter matching: returns the topics that a pattern stands for.
    package func completing(
        _ changes: KafkaHeartbeat, matching: (String) throws(GroupError) -> [String]
    ) throws(GroupError) -> GroupHeartbeat {
        var heartbeat = changes.heartbeat
        let known = heartbeat.memberEpoch > 0 ? groups[heartbeat.group]?.consumer.members[heartbeat.memberID] : nil
        var member = KafkaMember(rack: changes.rack ?? known?.kafka?.rack)
        member.pattern = changes.pattern == "" ? nil : changes.pattern ?? known?.kafka?.pattern
        let namedBefore = known?.kafka?.pattern == nil ? known?.subscribed : known?.kafka?.namedTopics
        heartbeat.subscribedTopics = heartbeat.subscribedTopics ?? namedBefore
        if let pattern = member.pattern {
            member.namedTopics = Set(heartbeat.subscribedTopics ?? []).sorted()
            heartbeat.subscribedTopics = Set(try member.namedTopics + matching(pattern)).sorted()
        }
        heartbeat.rebalanceTimeoutMs =
            changes.rebalanceTimeoutMs ?? known?.rebalanceTimeoutMs ?? heartbeat.rebalanceTimeoutMs
        heartbeat.kafka = member
        return heartbeat
    }
}

extension KafkaMember: GroupCoded {
    var byteCount: Int { namedTopics.reduce(pattern?.utf8.count ?? 0) { $0 + $1.utf8.count + 4 } }

    func write(to writer: inout ByteWriter) { writer.put(rack, pattern, namedTopics) }

    init?(from reader: inout ByteReader) {
        guard let fields = reader.take(String?.self, String?.self, [String].self) else { return nil }
        (rack, pattern, namedTopics) = fields
    }
}

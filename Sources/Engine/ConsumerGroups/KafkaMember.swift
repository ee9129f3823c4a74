// Members that speak Kafka's consumer protocol (KIP-848). They share groups and rules with Strata's own members, but:
//
// - A heartbeat names only what has changed, so the leader completes it from the member's state.
// - A member may subscribe by a pattern. Its group keeps the matches: see SharedPatterns.swift. Below feature level
//   10, they are part of the member's subscription instead.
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
    /// The topics that its pattern may match; nil unless the group keeps the matches.
    var readable: ReadableTopics?

    var sharedPattern: SharedPattern? {
        guard let pattern, let readable else { return nil }
        return SharedPattern(text: pattern, readable: readable)
    }
}

/// A heartbeat as Kafka's clients send it.
package struct KafkaHeartbeat: Hashable, Sendable {
    /// Its topics are the named ones.
    package let heartbeat: GroupHeartbeat
    let rebalanceTimeoutMs: UInt32?
    let rack: String?
    let pattern: String?
    let readable: ReadableTopics

    /// Nil means no change. An empty pattern removes the pattern.
    /// - Parameter readable: the topics that the member's pattern may match.
    package init(
        _ heartbeat: GroupHeartbeat, rebalanceTimeoutMs: UInt32?, rack: String? = nil, pattern: String?,
        readable: ReadableTopics
    ) {
        (self.heartbeat, self.rebalanceTimeoutMs) = (heartbeat, rebalanceTimeoutMs)
        (self.rack, self.pattern, self.readable) = (rack, pattern, readable)
    }
}

/// How a heartbeat relates to the patterns of its group.
package enum PatternState: Hashable, Sendable {
    /// The member brings a pattern that the group has not resolved.
    case new
    /// The matches stay right while this group epoch and the cluster's topics stay.
    case known(epoch: Int32)
}

extension GroupCoordinator {
    /// Returns the heartbeat with all that its member has said before.
    /// - Parameter matching: returns the topics that a pattern stands for. It is called only below feature level 10.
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
            if limits.makesMemberRecords || groups[heartbeat.group]?.consumer.hasMemberRecords == true {
                (member.readable, heartbeat.subscribedTopics) = (changes.readable, member.namedTopics)
            } else {
                let matched = try matching(pattern).filter(changes.readable.contains)
                heartbeat.subscribedTopics = Set(member.namedTopics + matched).sorted()
            }
        }
        heartbeat.rebalanceTimeoutMs =
            changes.rebalanceTimeoutMs ?? known?.rebalanceTimeoutMs ?? heartbeat.rebalanceTimeoutMs
        heartbeat.kafka = member
        return heartbeat
    }

    /// What the leader must do about patterns for a completed heartbeat; nil if neither member nor group has one.
    package func patternState(for heartbeat: GroupHeartbeat) -> PatternState? {
        let group = groups[heartbeat.group]?.consumer ?? ConsumerMembership()
        if let own = heartbeat.kafka?.sharedPattern, !group.patterns.has(own) { return .new }
        guard !group.patterns.isEmpty else { return nil }
        return group.members[heartbeat.memberID] == nil && heartbeat.memberEpoch > 0 ? nil : .known(epoch: group.epoch)
    }

    /// Returns the heartbeat with the topics that are new or have grown, for all patterns of its group at once. They
    /// then cause only one new target.
    /// - Parameter matching: returns the topics that a pattern stands for. `isNew` says that no member has it yet.
    package func addingMatches(
        to heartbeat: GroupHeartbeat, matching: (String, _ isNew: Bool) throws(GroupError) -> [TopicLayout]
    ) throws(GroupError) -> GroupHeartbeat {
        var heartbeat = heartbeat
        let group = groups[heartbeat.group]?.consumer ?? ConsumerMembership()
        let own = heartbeat.kafka?.sharedPattern
        var listed = Set(heartbeat.topics.map(\.name))
        var found: [String: [TopicLayout]] = [:]
        for pattern in (own.map { [$0] } ?? []) + group.patterns.all.filter({ $0 != own }) {
            if found[pattern.text] == nil {
                let isKnown =
                    group.patterns.has(text: pattern.text)
                    || group.members[heartbeat.memberID]?.kafka?.pattern == pattern.text
                found[pattern.text] = try matching(pattern.text, !isKnown)
            }
            let known = group.patterns.topics(of: pattern)
            var match = PatternMatch(pattern: pattern, topics: [])
            for layout in found[pattern.text] ?? [] where pattern.readable.contains(layout.name) {
                let isNew = !known.containsSorted(layout.name)
                if isNew { match.topics.append(layout.name) }
                if isNew || group.topics[layout.name] != layout, listed.insert(layout.name).inserted {
                    heartbeat.topics.append(layout)
                }
            }
            if !match.topics.isEmpty { heartbeat.matches.append(match) }
        }
        return heartbeat
    }

    /// The ids of the topics that a group with server-side assignment reads.
    package func topicIDs(readBy group: String) -> [UInt64] { groups[group]?.consumer.topics.values.map(\.id) ?? [] }
}

extension KafkaMember: GroupCoded {
    var byteCount: Int { namedTopics.reduce(pattern?.utf8.count ?? 0) { $0 + $1.utf8.count + 4 } }

    func write(to writer: inout ByteWriter) { writer.put(rack, pattern, namedTopics) }

    init?(from reader: inout ByteReader) {
        guard let fields = reader.take(String?.self, String?.self, [String].self) else { return nil }
        (rack, pattern, namedTopics) = fields
    }
}

// The bytes of commands, as Docs/Formats/consumer-groups.md describes them: one tag byte, then the fields in order. The
// log keeps them, so a tag or a field never changes its meaning.
import Base

extension GroupCommand {
    /// The command as bytes.
    package var encoded: [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .heartbeat(let value) where value.sharesPatterns:
            writer.put(tag: 16, value)
            writer.put(value.kafka, value.kafka?.readable, value.matches)
        case .heartbeat(let value):
            writer.put(tag: value.kafka == nil ? 1 : 13, value)
            if let member = value.kafka { writer.put(member) }
        case .commitOffsets(let value): writer.put(tag: 2, value)
        case .tick(let value): writer.put(tag: 3, value)
        case .topicsChanged(let value): writer.put(tag: 4, value)
        case .deleteGroup(let group): writer.put(tag: 5, group)
        case .deleteOffsets(let group, let partitions):
            writer.put(tag: 6, group)
            writer.put(partitions)
        case .setOffsets(let value): writer.put(tag: 7, value)
        case .classicJoin(let value): writer.put(tag: 8, value)
        case .classicSync(let value): writer.put(tag: 9, value)
        case .classicLeave(let value): writer.put(tag: 10, value)
        }
        return writer.bytes
    }

    /// Decodes a command; nil if it is malformed or unknown.
    package init?(_ bytes: ArraySlice<UInt8>) {
        var reader = ByteReader(bytes)
        guard let tag = reader.read(UInt8.self), let command = Self.read(tag: tag, from: &reader), reader.isAtEnd else {
            return nil
        }
        self = command
    }

    private static func read(tag: UInt8, from reader: inout ByteReader) -> Self? {
        switch tag {
        case 1: GroupHeartbeat(from: &reader).map { .heartbeat($0) }
        case 2: OffsetCommit(from: &reader).map { .commitOffsets($0) }
        case 3: GroupTick(from: &reader).map { .tick($0) }
        case 4: TopicsChange(from: &reader).map { .topicsChanged($0) }
        case 5: String(from: &reader).map { .deleteGroup($0) }
        case 6:
            if let group = String(from: &reader), let partitions = [TopicPartition](from: &reader) {
                .deleteOffsets(group: group, partitions)
            } else {
                nil
            }
        case 7: OffsetCommit(from: &reader).map { .setOffsets($0) }
        case 8: ClassicJoin(from: &reader).map { .classicJoin($0) }
        case 9: ClassicSync(from: &reader).map { .classicSync($0) }
        case 10: ClassicLeave(from: &reader).map { .classicLeave($0) }
        case 13: kafkaHeartbeat(from: &reader).map { .heartbeat($0) }
        case 16: heartbeatWithMatches(from: &reader).map { .heartbeat($0) }
        default: nil
        }
    }

    private static func kafkaHeartbeat(from reader: inout ByteReader) -> GroupHeartbeat? {
        guard var heartbeat = GroupHeartbeat(from: &reader), let member = KafkaMember(from: &reader) else { return nil }
        heartbeat.kafka = member
        return heartbeat
    }

    private static func heartbeatWithMatches(from reader: inout ByteReader) -> GroupHeartbeat? {
        guard var heartbeat = GroupHeartbeat(from: &reader),
            let (member, readable, matches) = reader.take(KafkaMember?.self, ReadableTopics?.self, [PatternMatch].self)
        else { return nil }
        (heartbeat.kafka, heartbeat.matches) = (member, matches)
        heartbeat.kafka?.readable = readable
        return heartbeat
    }
}

extension ByteWriter {
    fileprivate mutating func put(tag: UInt8, _ value: some GroupCoded) {
        write(tag)
        value.write(to: &self)
    }
}

extension GroupHeartbeat: GroupCoded {
    func write(to writer: inout ByteWriter) {
        writer.put(group, memberID, memberEpoch, instanceID, clientID, clientHost, rebalanceTimeoutMs, sessionTimeoutMs)
        writer.put(subscribedTopics, assignor, ownedPartitions, time, topics)
    }

    init?(from reader: inout ByteReader) {
        guard let group = String(from: &reader), let memberID = String(from: &reader),
            let memberEpoch = Int32(from: &reader), let instanceID = String?(from: &reader),
            let clientID = String(from: &reader), let clientHost = String(from: &reader),
            let rebalanceTimeoutMs = UInt32(from: &reader), let sessionTimeoutMs = UInt32(from: &reader),
            let subscribedTopics = [String]?(from: &reader), let assignor = String?(from: &reader),
            let ownedPartitions = [TopicPartition]?(from: &reader), let time = UInt64(from: &reader),
            let topics = [TopicLayout](from: &reader)
        else { return nil }
        self.init(group: group, memberID: memberID, memberEpoch: memberEpoch, time: time)
        self.instanceID = instanceID
        self.clientID = clientID
        self.clientHost = clientHost
        self.rebalanceTimeoutMs = rebalanceTimeoutMs
        self.sessionTimeoutMs = sessionTimeoutMs
        self.subscribedTopics = subscribedTopics
        self.assignor = assignor
        self.ownedPartitions = ownedPartitions
        self.topics = topics
    }
}

extension OffsetCommit: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.put(group, memberID, epoch, offsets, time, retentionMs) }

    init?(from reader: inout ByteReader) {
        guard let group = String(from: &reader), let memberID = String?(from: &reader),
            let epoch = Int32(from: &reader), let offsets = [OffsetToCommit](from: &reader),
            let time = UInt64(from: &reader), let retentionMs = UInt64?(from: &reader)
        else { return nil }
        self.init(
            group: group, memberID: memberID, epoch: epoch, offsets: offsets, time: time, retentionMs: retentionMs)
    }
}

extension OffsetToCommit: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.put(partition, topicName, offset, leaderEpoch, metadata) }

    init?(from reader: inout ByteReader) {
        guard let partition = TopicPartition(from: &reader), let topicName = String(from: &reader),
            let offset = UInt64(from: &reader), let leaderEpoch = Int32(from: &reader),
            let metadata = String(from: &reader)
        else { return nil }
        self.init(
            partition: partition, topicName: topicName, offset: offset, leaderEpoch: leaderEpoch, metadata: metadata)
    }
}

extension GroupMemberName: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.put(group, member) }

    init?(from reader: inout ByteReader) {
        guard let group = String(from: &reader), let member = String(from: &reader) else { return nil }
        self.init(group: group, member: member)
    }
}

extension GroupTick: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.put(time, silent) }

    init?(from reader: inout ByteReader) {
        guard let time = UInt64(from: &reader), let silent = [GroupMemberName](from: &reader) else { return nil }
        self.init(time: time, silent: silent)
    }
}

extension TopicsChange: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.put(topics, deleted) }

    init?(from reader: inout ByteReader) {
        guard let topics = [TopicLayout](from: &reader), let deleted = [UInt64](from: &reader) else { return nil }
        self.init(topics: topics, deleted: deleted)
    }
}

extension ClassicProtocol: GroupCoded {
    func write(to writer: inout ByteWriter) {
        writer.put(name)
        writer.write(counted: metadata)
    }

    init?(from reader: inout ByteReader) {
        guard let name = String(from: &reader), let metadata = reader.readCounted() else { return nil }
        self.init(name: name, metadata: Array(metadata))
    }
}

extension ClassicAssignment: GroupCoded {
    func write(to writer: inout ByteWriter) {
        writer.put(memberID)
        writer.write(counted: assignment)
    }

    init?(from reader: inout ByteReader) {
        guard let memberID = String(from: &reader), let assignment = reader.readCounted() else { return nil }
        self.init(memberID: memberID, assignment: Array(assignment))
    }
}

extension ClassicJoin: GroupCoded {
    func write(to writer: inout ByteWriter) {
        writer.put(group, memberID, instanceID, clientID, clientHost, sessionTimeoutMs, rebalanceTimeoutMs)
        writer.put(protocolType, protocols, time, isNew)
    }

    init?(from reader: inout ByteReader) {
        guard let group = String(from: &reader), let memberID = String(from: &reader),
            let instanceID = String?(from: &reader), let clientID = String(from: &reader),
            let clientHost = String(from: &reader), let sessionTimeoutMs = UInt32(from: &reader),
            let rebalanceTimeoutMs = UInt32(from: &reader), let protocolType = String(from: &reader),
            let protocols = [ClassicProtocol](from: &reader), let time = UInt64(from: &reader),
            let isNew = Bool(from: &reader)
        else { return nil }
        self.init(
            group: group, memberID: memberID, isNew: isNew, protocolType: protocolType, protocols: protocols, time: time
        )
        self.instanceID = instanceID
        self.clientID = clientID
        self.clientHost = clientHost
        self.sessionTimeoutMs = sessionTimeoutMs
        self.rebalanceTimeoutMs = rebalanceTimeoutMs
    }
}

extension ClassicSync: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.put(group, memberID, instanceID, generation, assignments) }

    init?(from reader: inout ByteReader) {
        guard let group = String(from: &reader), let memberID = String(from: &reader),
            let instanceID = String?(from: &reader), let generation = Int32(from: &reader),
            let assignments = [ClassicAssignment](from: &reader)
        else { return nil }
        self.init(
            group: group, memberID: memberID, instanceID: instanceID, generation: generation, assignments: assignments)
    }
}

extension ClassicLeave: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.put(group, memberID, instanceID, time) }

    init?(from reader: inout ByteReader) {
        guard let group = String(from: &reader), let memberID = String(from: &reader),
            let instanceID = String?(from: &reader), let time = UInt64(from: &reader)
        else { return nil }
        self.init(group: group, memberID: memberID, instanceID: instanceID, time: time)
    }
}

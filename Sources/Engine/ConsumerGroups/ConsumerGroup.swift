// One group: its type, members and offsets. All members have the same type. An empty group takes the type of the next
// member that joins.
import Base

/// The protocol of a group's members.
package enum GroupType: UInt8, Hashable, Sendable {
    /// No member has ever joined: its consumers assign partitions to themselves.
    case simple
    /// The coordinator assigns partitions (KIP-848).
    case consumer
    /// The members assign partitions (JoinGroup and SyncGroup).
    case classic
}

struct ConsumerGroup: Hashable, Sendable {
    let name: String
    private(set) var type = GroupType.simple
    private(set) var consumer = ConsumerMembership()
    private(set) var classic = ClassicMembership()
    private(set) var offsets = OffsetTable()
    /// When the last member left, or the group was created. Used only while the group is empty.
    private var emptySince: UInt64

    init(name: String, time: UInt64) {
        self.name = name
        emptySince = time
    }

    var memberCount: Int { consumer.members.count + classic.members.count }

    /// When the group needs a tick: the end of a phase or, for an empty group, the expiry of its offsets.
    func deadline(limits: GroupLimits) -> UInt64? {
        guard memberCount == 0 else { return type == .classic ? classic.deadline : consumer.deadline }
        let retention =
            offsets.entries.isEmpty ? min(limits.retentionMs, limits.bareRetentionMsMax) : limits.retentionMs
        return max(emptySince.after(retention), offsets.expiresAt)
    }

    func isExpired(at time: UInt64, limits: GroupLimits) -> Bool {
        memberCount == 0 && deadline(limits: limits).map { $0 <= time } ?? false
    }

    func requireNoMembers() throws(GroupError) {
        if memberCount > 0 { throw .groupNotEmpty(group: name, members: memberCount) }
    }

    // MARK: Members

    mutating func heartbeat(_ heartbeat: GroupHeartbeat, limits: GroupLimits) throws(GroupError) {
        try become(.consumer)
        try consumer.heartbeat(heartbeat, limits: limits)
        noteMembers(at: heartbeat.time, limits: limits)
    }

    mutating func join(_ join: ClassicJoin, limits: GroupLimits) throws(GroupError) {
        try become(.classic)
        try classic.join(join, limits: limits)
    }

    mutating func sync(_ sync: ClassicSync, limits: GroupLimits) throws(GroupError) {
        try classic.sync(sync, limits: limits)
    }

    mutating func leave(_ leave: ClassicLeave, limits: GroupLimits) throws(GroupError) {
        try classic.leave(leave)
        noteMembers(at: leave.time, limits: limits)
    }

    /// Ends the sessions of `silent` members and whatever else is due; answers whether anything has changed.
    mutating func tick(_ time: UInt64, silent: [String], limits: GroupLimits) -> Bool {
        guard memberCount > 0 else { return false }
        let isChanged =
            type == .classic
            ? [classic.remove(silent, time: time), classic.endLatePhase(at: time)]
            : [consumer.remove(silent), consumer.fenceLateMembers(at: time)]
        noteMembers(at: time, limits: limits)
        return isChanged.contains(true)
    }

    mutating func topicsChanged(_ change: TopicsChange, limits: GroupLimits) -> Bool {
        consumer.topicsChanged(change, limits: limits)
    }

    /// Classic members must then join again. The others get the epoch with their next heartbeat.
    mutating func raiseEpoch(to lowest: Int32) {
        if type == .classic { classic.raiseGeneration(to: lowest) }
        if type == .consumer { consumer.raiseEpoch(to: lowest) }
    }

    private mutating func noteMembers(at time: UInt64, limits: GroupLimits) {
        assert(
            (type == .consumer || consumer.members.isEmpty) && (type == .classic || classic.members.isEmpty),
            "all members have their group's type")
        guard memberCount == 0 else { return }
        emptySince = time
        if !limits.keepsProtocolType { classic.forgetProtocolType() }
    }

    /// Changes the group's type. The epoch continues, so that an old epoch never becomes valid again.
    private mutating func become(_ type: GroupType) throws(GroupError) {
        guard type != self.type else { return }
        guard memberCount == 0 else {
            let speaks = self.type == .classic ? "the classic protocol" : "the consumer protocol"
            throw .inconsistentProtocol(group: name, reason: "its members use \(speaks); stop them first")
        }
        let epoch = max(consumer.epoch, classic.generation)
        consumer = ConsumerMembership(epoch: type == .consumer ? epoch : 0)
        classic = ClassicMembership(generation: type == .classic ? epoch : 0)
        self.type = type
    }

    // MARK: Offsets

    /// Checks that the sender may commit these offsets. A member may commit a partition until it has released it.
    func check(_ commit: OffsetCommit) throws(GroupError) {
        guard let id = commit.memberID else {
            guard commit.epoch == -1 else { throw .invalidRequest("a commit with an epoch must name its member") }
            return try requireNoMembers()
        }
        if type == .classic {
            _ = try classic.member(id, instance: nil, generation: commit.epoch, group: name)
            if classic.phase == .completing { throw .rebalanceInProgress(group: name) }
            return
        }
        guard let member = consumer.members[id] else { throw .unknownMember(group: name, member: id) }
        guard member.mayCommit(commit.offsets, in: commit.epoch), !member.isAway else {
            throw .staleEpoch(member: id, epoch: commit.epoch, current: member.epoch)
        }
        guard member.kafka == nil else { return }
        for offset in commit.offsets
        where !member.assigned.contains(offset.partition) && !member.revoking.contains(offset.partition) {
            throw .notAssigned(member: id, topic: offset.topicName, partition: offset.partition.partition)
        }
    }

    /// Checks that a transaction may commit these offsets. As in Kafka, a producer need not name a member, and a member
    /// that has its new generation need not wait for the assignments.
    func check(inTransaction commit: OffsetCommit) throws(GroupError) {
        guard let id = commit.memberID else {
            let current = max(classic.generation, consumer.epoch)
            guard commit.epoch < 0 || commit.epoch == current else {
                throw .illegalGeneration(group: name, generation: commit.epoch, current: current)
            }
            return
        }
        guard type == .classic else { return try check(commit) }
        _ = try classic.member(
            id, instance: nil, generation: commit.epoch < 0 ? classic.generation : commit.epoch, group: name)
    }

    mutating func store(_ offset: CommittedOffset) { offsets.store(offset) }

    mutating func removeOffsets(_ partitions: [TopicPartition]) -> [TopicPartition] { offsets.remove(partitions) }
}

extension ConsumerGroup {
    /// The group's stored record. Offsets have their own records, and in version 3 the members have too.
    var record: [UInt8] {
        var writer = ByteWriter()
        let version: Version =
            consumer.hasMemberRecords ? .withoutMembers : consumer.hasKafkaMembers ? .withKafkaMembers : .plain
        writer.put(version.rawValue, type.rawValue, emptySince)
        switch type {
        case .simple: break
        case .consumer where version == .withoutMembers: consumer.writeWithoutMembers(to: &writer)
        case .consumer: writer.put(consumer)
        case .classic: writer.put(classic)
        }
        if version == .withKafkaMembers { consumer.writeKafkaMembers(to: &writer) }
        return writer.bytes
    }

    /// The changes of the group's and its members' records that turn `old` into this group.
    func changes(since old: Self?) -> [GroupChange] {
        let isSame =
            old.map { $0.emptySince == emptySince && consumer.differsOnlyInMembers(from: $0.consumer) } ?? false
        let members = consumer.memberRecords(changedSince: old?.consumer ?? ConsumerMembership()).map {
            GroupChange(key: GroupKey.member(group: name, id: $0.id).bytes, value: $0.record)
        }
        return isSame ? members : [GroupChange(key: GroupKey.group(name).bytes, value: record)] + members
    }

    /// Returns false if the record is damaged.
    mutating func load(member id: String, record: [UInt8]) -> Bool { consumer.load(member: id, record: record) }

    init?(name: String, record: [UInt8]) {
        var reader = ByteReader(record[...])
        guard let version = reader.read(UInt8.self).flatMap({ Version(rawValue: $0) }),
            let type = reader.read(UInt8.self).flatMap({ GroupType(rawValue: $0) }),
            let emptySince = UInt64(from: &reader), type == .consumer || version != .withoutMembers
        else { return nil }
        self.init(name: name, time: emptySince)
        self.type = type
        switch type {
        case .simple: break
        case .consumer:
            let members =
                version == .withoutMembers
                ? ConsumerMembership(withoutMembersFrom: &reader) : ConsumerMembership(from: &reader)
            guard let members else { return nil }
            consumer = members
        case .classic:
            guard let members = ClassicMembership(from: &reader) else { return nil }
            classic = members
        }
        guard version != .withKafkaMembers || consumer.readKafkaMembers(from: &reader), reader.isAtEnd else {
            return nil
        }
    }

    private enum Version: UInt8 { case plain = 1, withKafkaMembers, withoutMembers }
}

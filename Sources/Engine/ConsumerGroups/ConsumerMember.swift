// One member of a group with server-side assignment, and the step that brings it from what it owns towards its target.
import Base

/// What a member reads.
struct Subscription: Hashable {
    let topics: [String]
    let pattern: SharedPattern?
}

/// A member as in KIP-848. It owns `assigned` and `revoking` together; nobody else may have those partitions.
struct ConsumerMember: Hashable, Sendable {
    var id: String
    let instanceID: String?
    var clientID = ""
    var clientHost = ""
    var rebalanceTimeoutMs: UInt32 = 0
    var sessionTimeoutMs: UInt32 = 0
    /// Sorted names, without the matches of a shared pattern.
    private(set) var subscribed: [String] = []
    private(set) var assignor: Assignor?
    /// The group epoch that the member has reached.
    private(set) var epoch: Int32 = 0
    /// The epoch before, which a member still names when an answer was lost. A member that follows its group may name
    /// any epoch from this one on.
    private(set) var previousEpoch: Int32 = 0
    /// The partitions that the member may read.
    private(set) var assigned = PartitionSet()
    /// The partitions that the member must give up and has not reported as released.
    private(set) var revoking = PartitionSet()
    /// The member's target assignment.
    var target = PartitionSet()
    /// When the member is removed because it still has not given up `revoking`.
    private(set) var revocationDeadline: UInt64?
    /// Whether this static member has left temporarily.
    private(set) var isAway = false
    /// Nil for Strata's own clients.
    var kafka: KafkaMember?
    /// The partitions that a Kafka member was given in its current epoch. Empty in a group with member records.
    var gained: PartitionSet = PartitionSet()
    /// The epoch in which the member got each partition that it owns. Nil in a group without member records.
    private var assignmentEpochs: [TopicPartition: Int32]?

    init(id: String, instanceID: String?) {
        self.id = id
        self.instanceID = instanceID
    }

    var owned: PartitionSet { revoking.isEmpty ? assigned : assigned.union(revoking) }

    /// The name that outlives a restart of the member's process, if it has one.
    var lastingName: String { instanceID ?? id }

    /// Whether the member gets a new group epoch without a command, as long as its target stays. Strata's own members
    /// don't, because they must commit with their exact epoch.
    private var followsGroup: Bool { kafka != nil && assignmentEpochs != nil }

    /// Whether the topic is among ``subscribed``.
    func subscribes(to topic: String) -> Bool { subscribed.containsSorted(topic) }

    var subscription: Subscription { Subscription(topics: subscribed, pattern: kafka?.sharedPattern) }

    /// Returns the member with the heartbeat's client details, time-outs, subscription and assignor.
    func adopting(_ heartbeat: GroupHeartbeat) throws(GroupError) -> Self {
        var member = self
        member.id = heartbeat.memberID
        member.clientID = heartbeat.clientID
        member.clientHost = heartbeat.clientHost
        member.rebalanceTimeoutMs = heartbeat.rebalanceTimeoutMs
        member.sessionTimeoutMs = heartbeat.sessionTimeoutMs
        member.kafka = heartbeat.kafka
        if assignmentEpochs == nil, kafka == nil || member.kafka == nil {
            member.gained = member.kafka == nil ? PartitionSet() : owned
        }
        if let topics = heartbeat.subscribedTopics, topics != subscribed { member.subscribed = Set(topics).sorted() }
        if let name = heartbeat.assignor {
            guard let assignor = Assignor(rawValue: name) else { throw .unsupportedAssignor(name) }
            member.assignor = assignor
        }
        return member
    }

    /// Whether a heartbeat may name this epoch.
    func mayName(_ named: Int32) -> Bool {
        followsGroup ? named.isEpoch(from: previousEpoch, through: epoch) : named == epoch || named == previousEpoch
    }

    /// Kafka's clients commit with the epoch in which they read the records. An older epoch is accepted for the
    /// partitions that the member has owned since then (KIP-1251). Without member records, only the previous one is.
    func mayCommit(_ offsets: [OffsetToCommit], in named: Int32) -> Bool {
        guard named != epoch, kafka != nil, named > 0 else { return named == epoch }
        guard let assignmentEpochs else {
            let held = owned.subtracting(gained)
            return named == previousEpoch && offsets.allSatisfy { held.contains($0.partition) }
        }
        return offsets.allSatisfy { offset in
            assignmentEpochs[offset.partition].map { named.isEpoch(from: $0, through: epoch) } ?? false
        }
    }

    func wantsTheSame(as other: Self) -> Bool { subscription == other.subscription && assignor == other.assignor }

    /// The next step towards the target. Partitions outside of it are revoked first; only when the member has given
    /// them all up does it reach the group's epoch and get new ones, as far as nobody else owns them.
    ///
    /// - Parameters:
    ///   - reported: the partitions that the member reads now; nil when it did not say.
    ///   - named: the epoch of its heartbeat.
    ///   - isFree: whether no other member owns a partition.
    func reconciled(
        groupEpoch: Int32, reported: PartitionSet?, named: Int32, time: UInt64, isFree: (TopicPartition) -> Bool
    ) -> Self {
        var next = self
        let lost = assigned.subtracting(target)
        next.assigned = assigned.subtracting(lost)
        next.revoking = revoking.union(lost)
        if let reported { next.revoking = next.revoking.intersection(reported) }
        next.forgetReleased()
        guard next.revoking.isEmpty else {
            if !next.revoking.isSubset(of: revoking) || revocationDeadline == nil {
                next.revocationDeadline = time.after(rebalanceTimeoutMs)
            }
            return next
        }
        next.revocationDeadline = nil
        if epoch != groupEpoch {
            next.previousEpoch = followsGroup && named > 0 ? named : epoch
            next.epoch = groupEpoch
            next.gained = PartitionSet()
        }
        let missing = target.subtracting(next.assigned)
        guard !missing.isEmpty else { return next }
        let own = owned
        let gained = missing.elements.filter { own.contains($0) || isFree($0) }
        next.assigned = next.assigned.union(PartitionSet(sorted: gained))
        if assignmentEpochs != nil {
            for partition in gained { next.assignmentEpochs?[partition] = groupEpoch }
        } else if kafka != nil {
            next.gained = next.gained.union(PartitionSet(sorted: gained))
        }
        return next
    }

    /// Moves on with the group, whose new target changes nothing for this member.
    /// - Returns: whether it has moved.
    mutating func follow(from old: Int32, to new: Int32) -> Bool {
        guard followsGroup, epoch == old, revoking.isEmpty, !isAway else { return false }
        epoch = new
        return true
    }

    /// Begins to keep the epoch of each partition, as far as it is known.
    mutating func keepAssignmentEpochs() {
        guard assignmentEpochs == nil else { return }
        let kept = kafka != nil && previousEpoch > 0 ? previousEpoch : epoch
        assignmentEpochs = Dictionary(
            uniqueKeysWithValues: owned.elements.map { ($0, gained.contains($0) ? epoch : kept) })
        gained = PartitionSet()
    }

    private mutating func forgetReleased() {
        guard let epochs = assignmentEpochs, epochs.count != assigned.elements.count + revoking.elements.count else {
            return
        }
        assignmentEpochs = epochs.filter { assigned.contains($0.key) || revoking.contains($0.key) }
    }

    /// A restarted member rejoins. It has nothing to revoke and keeps its assignment.
    mutating func comeBack() {
        isAway = false
        revoking = PartitionSet()
        revocationDeadline = nil
        forgetReleased()
    }

    /// A static member leaves temporarily. Only its assigned partitions that are in its target stay reserved.
    mutating func goAway() {
        isAway = true
        revoking = PartitionSet()
        revocationDeadline = nil
        assigned = assigned.intersection(target)
        forgetReleased()
    }
}

extension ConsumerMember {
    /// Members mostly read the same topics. With one array for all of them, comparing two is one comparison of
    /// pointers.
    mutating func shareSubscription(with others: some Sequence<ConsumerMember>) {
        if let twin = others.first(where: { $0.subscribed == subscribed }) { subscribed = twin.subscribed }
    }

    /// Writes the member; its topics only when they are not those of the member before.
    func write(to writer: inout ByteWriter, after previous: Self?) {
        writer.put(id, instanceID, clientID, clientHost, rebalanceTimeoutMs, sessionTimeoutMs)
        writer.put(previous?.subscribed == subscribed ? nil : subscribed)
        writer.put(assignor?.rawValue, epoch, previousEpoch, assigned, revoking, target, revocationDeadline, isAway)
    }

    init?(from reader: inout ByteReader, after previous: Self?) {
        guard let id = String(from: &reader), let instanceID = String?(from: &reader),
            let clientID = String(from: &reader), let clientHost = String(from: &reader),
            let rebalanceTimeoutMs = UInt32(from: &reader), let sessionTimeoutMs = UInt32(from: &reader),
            let subscribed = [String]?(from: &reader), let assignorName = String?(from: &reader),
            let epoch = Int32(from: &reader), let previousEpoch = Int32(from: &reader),
            let assigned = PartitionSet(from: &reader), let revoking = PartitionSet(from: &reader),
            let target = PartitionSet(from: &reader), let revocationDeadline = UInt64?(from: &reader),
            let isAway = Bool(from: &reader)
        else { return nil }
        self.init(id: id, instanceID: instanceID)
        if let assignorName {
            guard let assignor = Assignor(rawValue: assignorName) else { return nil }
            self.assignor = assignor
        }
        self.clientID = clientID
        self.clientHost = clientHost
        self.rebalanceTimeoutMs = rebalanceTimeoutMs
        self.sessionTimeoutMs = sessionTimeoutMs
        self.subscribed = subscribed ?? previous?.subscribed ?? []
        self.epoch = epoch
        self.previousEpoch = previousEpoch
        self.assigned = assigned
        self.revoking = revoking
        self.target = target
        self.revocationDeadline = revocationDeadline
        self.isAway = isAway
    }
}

// MARK: - The member's own record

extension ConsumerMember {
    /// Stands in a record for the group's epoch, so that following the group does not change the record.
    private static let groupEpochMark: Int32 = -1

    /// The member as its record has it.
    func stored(groupEpoch: Int32) -> Self {
        guard followsGroup, epoch == groupEpoch else { return self }
        var member = self
        member.epoch = Self.groupEpochMark
        return member
    }

    var record: [UInt8] {
        var writer = ByteWriter()
        write(to: &writer, after: nil)
        writer.put(kafka, kafka?.readable, owned.elements.map { assignmentEpochs?[$0] ?? 0 })
        return writer.bytes
    }

    init?(record: [UInt8], groupEpoch: Int32) {
        var reader = ByteReader(record[...])
        self.init(from: &reader, after: nil)
        guard let (kafka, readable, epochs) = reader.take(KafkaMember?.self, ReadableTopics?.self, [Int32].self),
            reader.isAtEnd, epochs.count == owned.elements.count
        else { return nil }
        self.kafka = kafka
        self.kafka?.readable = readable
        assignmentEpochs = Dictionary(uniqueKeysWithValues: zip(owned.elements, epochs))
        if epoch == Self.groupEpochMark { epoch = groupEpoch }
    }
}

// What the leader reads from the applied state: answers for members and descriptions for administrators. Nothing here
// changes the state.

/// What a member of a group with server-side assignment does next.
package struct HeartbeatAnswer: Hashable, Sendable {
    /// The member.
    package let memberID: String
    /// The epoch for the next heartbeat and for commits.
    package let memberEpoch: Int32
    /// The partitions to read. The client gives up all others, and then reports what it owns.
    package let assignment: [TopicPartition]
    /// The time until the next heartbeat: a third of the session time-out, or at most 250 ms while the member waits for
    /// other members to release partitions.
    package let heartbeatIntervalMs: UInt32

    static let waitingIntervalMs: UInt32 = 250
}

/// The answer to a classic join or sync, which may have to wait for other members.
package enum ClassicAnswer<Value: Hashable & Sendable>: Hashable, Sendable {
    /// Ask again after the group's next command.
    case waiting
    /// The answer.
    case ready(Value)
}

/// The answer to a classic join.
package struct ClassicJoined: Hashable, Sendable {
    /// The generation that has begun.
    package let generation: Int32
    /// The protocol that all members know.
    package let protocolName: String
    /// The member that assigns the partitions.
    package let leader: String
    /// The member that joined.
    package let memberID: String
    /// For the leader: all members with their metadata. Empty for the others.
    package let members: [Member]
    /// Whether the existing assignments stay, as after a static leader's restart.
    ///
    /// JoinGroup before version 9 can't express this, so those clients must be told that another member leads.
    package let keepsAssignments: Bool

    /// One member as its leader sees it.
    package struct Member: Hashable, Sendable {
        /// The member's id.
        package let id: String
        /// The name of a static member.
        package let instanceID: String?
        /// What the member said about itself in the chosen protocol.
        package let metadata: [UInt8]
    }
}

/// What a group is doing.
package enum GroupState: String, Hashable, Sendable {
    /// No members.
    case empty = "Empty"
    /// Partitions are on their way from one member to another.
    case reconciling = "Reconciling"
    /// A classic group waits for its members to join.
    case preparingRebalance = "PreparingRebalance"
    /// A classic group waits for its leader's assignments.
    case completingRebalance = "CompletingRebalance"
    /// Every member has its target assignment.
    case stable = "Stable"
}

/// A group for an administrator.
package struct GroupDescription: Hashable, Sendable {
    /// The group's name.
    package let name: String
    /// The protocol of its members.
    package let type: GroupType
    /// The group's rebalance state.
    package let state: GroupState
    /// The group epoch, which is the target assignment's too; the generation of a classic group.
    package let epoch: Int32
    /// The assignor, or the classic protocol.
    package let assignor: String
    /// The classic protocol's type, "consumer" for groups with server-side assignment.
    package let protocolType: String
    /// The members by id.
    package let members: [GroupMemberDescription]
}

/// A member for an administrator.
package struct GroupMemberDescription: Hashable, Sendable {
    /// The member's id.
    package let id: String
    /// The name of a static member.
    package let instanceID: String?
    /// What the client calls itself.
    package let clientID: String
    /// Where the client runs.
    package let clientHost: String
    /// The member's epoch; the generation in a classic group.
    package let epoch: Int32
    /// The topics that it reads.
    package var subscribedTopics: [String] = []
    /// The partitions that it holds, including those that it has yet to give up.
    package var assignment: [TopicPartition] = []
    /// The member's target assignment.
    package var target: [TopicPartition] = []
    /// The metadata of a classic member in the chosen protocol.
    package var classicMetadata: [UInt8] = []
    /// The assignment of a classic member.
    package var classicAssignment: [UInt8] = []
    /// Nil unless it speaks Kafka's consumer protocol.
    package var kafka: KafkaMember?
}

extension GroupCoordinator {
    /// What a member with server-side assignment does next.
    package func heartbeatAnswer(group: String, member id: String) throws(GroupError) -> HeartbeatAnswer {
        guard let member = groups[group]?.consumer.members[id] else { throw .unknownMember(group: group, member: id) }
        let interval = member.sessionTimeoutMs / 3
        let isWaiting = !member.target.isSubset(of: member.assigned)
        return HeartbeatAnswer(
            memberID: id, memberEpoch: member.epoch, assignment: member.assigned.elements,
            heartbeatIntervalMs: isWaiting ? min(interval, HeartbeatAnswer.waitingIntervalMs) : interval)
    }

    /// The answer to the join that a member has sent.
    ///
    /// - Throws: ``GroupError/rebalanceInProgress(group:)`` when another rebalance began meanwhile: join again.
    package func joinAnswer(group: String, member id: String) throws(GroupError) -> ClassicAnswer<ClassicJoined> {
        guard let classic = groups[group]?.classic, let member = classic.members[id] else {
            throw .unknownMember(group: group, member: id)
        }
        if classic.phase == .preparing {
            guard member.progress == .joined else { throw .rebalanceInProgress(group: group) }
            return .waiting
        }
        var members: [ClassicJoined.Member] = []
        if id == classic.leader {
            members = classic.members.values.sorted { $0.id < $1.id }.map {
                ClassicJoined.Member(
                    id: $0.id, instanceID: $0.instanceID, metadata: $0.metadata(in: classic.protocolName))
            }
        }
        return .ready(
            ClassicJoined(
                generation: classic.generation, protocolName: classic.protocolName, leader: classic.leader ?? "",
                memberID: id, members: members, keepsAssignments: classic.phase == .stable))
    }

    /// The assignment that a member has asked for with a sync.
    package func syncAnswer(
        group: String, member id: String, instanceID: String? = nil, generation: Int32
    ) throws(GroupError) -> ClassicAnswer<[UInt8]> {
        let classic = groups[group]?.classic ?? ClassicMembership()
        let member = try classic.member(id, instance: instanceID, generation: generation, group: group)
        switch classic.phase {
        case .stable: return .ready(member.assignment)
        case .completing: return .waiting
        case .preparing, .empty: throw .rebalanceInProgress(group: group)
        }
    }

    /// Answers the heartbeat of a classic member, which changes nothing and so is never a command.
    ///
    /// - Throws: what the client has to react to; ``GroupError/rebalanceInProgress(group:)`` asks it to join again.
    package func checkClassicHeartbeat(
        group: String, member id: String, instanceID: String? = nil, generation: Int32
    ) throws(GroupError) {
        let classic = groups[group]?.classic ?? ClassicMembership()
        _ = try classic.member(id, instance: instanceID, generation: generation, group: group)
        if classic.phase == .preparing { throw .rebalanceInProgress(group: group) }
    }

    /// Refuses a classic member whose instance id a newer member has taken over. If it were only told that it is
    /// unknown, it would join again and take the id back.
    package func checkInstance(_ instanceID: String?, of name: GroupMemberName) throws(GroupError) {
        try groups[name.group]?.classic.checkInstance(instanceID, of: name.member)
    }

    /// The command for Kafka's LeaveGroup. Administrators send it for members of either protocol.
    package func command(for leave: ClassicLeave) -> GroupCommand {
        guard let group = groups[leave.group], group.type == .consumer,
            let member = leave.instanceID.map(group.consumer.member(withInstance:))
                ?? group.consumer.members[leave.memberID]
        else { return .classicLeave(leave) }
        return .heartbeat(
            GroupHeartbeat(
                group: leave.group, memberID: leave.memberID.isEmpty ? member.id : leave.memberID, memberEpoch: -1,
                time: leave.time, instanceID: leave.instanceID))
    }

    /// When the leader proposes the next ``GroupCommand/tick(_:)``, apart from silent members.
    ///
    /// - Complexity: linear in groups and members; ask about once in 100 ms.
    package var nextDeadline: UInt64? {
        // A group does not expire while a transaction holds offsets of it.
        let inMemory = groups.values.compactMap {
            $0.memberCount == 0 && held.holds(group: $0.name) ? nil : $0.deadline(limits: limits)
        }.min()
        return [inMemory, archive.earliestDeadline].compactMap(\.self).min()
    }

    /// Names of all topics that groups with server-side assignment subscribe to, sorted.
    package var subscribedTopics: [String] {
        groups.values.reduce(into: Set<String>()) { names, group in
            for member in group.consumer.members.values {
                names.formUnion(group.consumer.topics(of: member.subscription))
            }
        }.sorted()
    }

    /// Ids of all topics that groups keep offsets of or read with server-side assignment, for a leader that looks for
    /// deleted ones.
    ///
    /// - Complexity: linear in offsets.
    package var topicIDs: Set<UInt64> {
        groups.values.reduce(into: Set(held.holding.flatMap(\.offsets).map(\.offset.value.partition.topic))) {
            ids, group in
            ids.formUnion(group.consumer.topics.values.lazy.map(\.id))
            ids.formUnion(group.offsets.entries.keys.lazy.map(\.topic))
        }
    }

    /// The topics that one member has named, for the layouts of its next heartbeat.
    package func subscribedTopics(group: String, member: String) -> [String] {
        groups[group]?.consumer.members[member]?.subscribed ?? []
    }

    /// All members with their session time-outs in milliseconds, by name.
    package var sessionTimeouts: [(name: GroupMemberName, milliseconds: UInt32)] {
        groups.values.sorted { $0.name < $1.name }.flatMap { group in
            let consumers = group.consumer.members.values.map { ($0.id, $0.sessionTimeoutMs) }
            let classics = group.classic.members.values.map { ($0.id, $0.sessionTimeoutMs) }
            return (consumers + classics).sorted { $0 < $1 }.map {
                (GroupMemberName(group: group.name, member: $0.0), $0.1)
            }
        }
    }

    /// The session time-out of a member in milliseconds; nil when it is not in its group.
    package func sessionTimeoutMs(of name: GroupMemberName) -> UInt32? {
        guard let group = groups[name.group] else { return nil }
        return group.consumer.members[name.member]?.sessionTimeoutMs
            ?? group.classic.members[name.member]?.sessionTimeoutMs
    }

    /// A classic member's session time-out in milliseconds; nil unless `generation` is the current one.
    package func classicSessionTimeoutMs(of name: GroupMemberName, generation: Int32) -> UInt32? {
        guard let group = groups[name.group], group.type == .classic, group.classic.generation == generation else {
            return nil
        }
        return group.classic.members[name.member]?.sessionTimeoutMs
    }

    /// Throws if a member of the current generation expects another protocol than its group has (KIP-559).
    package func checkProtocol(of sync: ClassicSync) throws(GroupError) {
        guard let classic = groups[sync.group]?.classic, classic.generation == sync.generation,
            classic.members[sync.memberID] != nil, classic.phase != .preparing
        else { return }
        guard sync.protocolType ?? classic.protocolType == classic.protocolType,
            sync.protocolName ?? classic.protocolName == classic.protocolName
        else { throw .inconsistentProtocol(group: sync.group, reason: "its generation has another protocol") }
    }

    /// The committed offsets of a group by partition; empty when there is no such group.
    package func committedOffsets(of group: String) -> [CommittedOffset] {
        self.group(spelled: group)?.offsets.sorted.filter { !$0.value.isCleared } ?? []
    }

    /// The offsets of a group that wait for their transactions' markers.
    package func heldOffsets(of group: String) -> [OffsetToCommit] {
        self.group(spelled: group) == nil ? [] : held.offsets(of: group)
    }

    /// The transactions that hold offsets, by producer.
    package var heldTransactions: [HeldTransaction] { held.holding }

    /// The committed offset of one partition.
    package func committedOffset(of group: String, _ partition: TopicPartition) -> CommittedOffset? {
        (self.group(spelled: group)?.offsets.entries[partition]).flatMap { $0.value.isCleared ? nil : $0 }
    }

    /// The names of all groups, in order.
    package var groupNames: [String] { groups.keys.sorted() }

    /// All groups by name.
    package var allGroups: [GroupDescription] { groupNames.compactMap { group($0) } }

    /// Describes a group; nil when there is none.
    package func group(_ name: String) -> GroupDescription? {
        guard let group = group(spelled: name) else { return nil }
        let isClassic = group.type == .classic
        return GroupDescription(
            name: group.name, type: group.type, state: group.state,
            epoch: isClassic ? group.classic.generation : group.consumer.epoch,
            assignor: isClassic ? group.classic.protocolName : group.consumer.assignor.rawValue,
            protocolType: isClassic ? group.classic.protocolType : "consumer",
            members: (isClassic ? group.classic.descriptions : group.consumer.descriptions)
                .sorted { $0.id < $1.id })
    }
}

extension GroupDescription {
    /// The topics that any member reads.
    package var subscribedTopics: Set<String> {
        var (names, last): (Set<String>, [String]) = ([], [])
        // Members mostly share one array, which is compared by its address.
        for member in members where member.subscribedTopics != last {
            last = member.subscribedTopics
            names.formUnion(last)
        }
        return names
    }

    /// Fills in the partitions of Kafka's consumers, whose assignments name topics.
    /// - Parameter layout: describes the topic with a name; nil if there is none.
    package func resolvingAssignments(by layout: (String) -> TopicLayout?) -> GroupDescription {
        guard type == .classic, protocolType == ConsumerProtocol.type else { return self }
        var resolved = members
        for place in resolved.indices {
            var partitions: [TopicPartition] = []
            for part in ConsumerProtocol.partitions(inAssignment: resolved[place].classicAssignment) {
                guard let topic = layout(part.topic) else { continue }
                for number in part.numbers where number < topic.partitions {
                    partitions.append(TopicPartition(topic: topic.id, partition: number))
                }
            }
            resolved[place].assignment = PartitionSet(partitions).elements
            resolved[place].target = resolved[place].assignment
        }
        return GroupDescription(
            name: name, type: type, state: state, epoch: epoch, assignor: assignor, protocolType: protocolType,
            members: resolved)
    }
}

extension ConsumerGroup {
    fileprivate var state: GroupState {
        guard memberCount > 0 else { return .empty }
        guard type == .classic else { return consumer.isReconciled ? .stable : .reconciling }
        switch classic.phase {
        case .empty: return .empty
        case .preparing: return .preparingRebalance
        case .completing: return .completingRebalance
        case .stable: return .stable
        }
    }
}

extension ConsumerMembership {
    fileprivate var descriptions: [GroupMemberDescription] {
        var resolved: [Subscription: [String]] = [:]
        return members.values.map { member in
            let names = resolved[member.subscription] ?? topics(of: member.subscription)
            resolved[member.subscription] = names
            return GroupMemberDescription(
                id: member.id, instanceID: member.instanceID, clientID: member.clientID, clientHost: member.clientHost,
                epoch: member.epoch, subscribedTopics: names, assignment: member.owned.elements,
                target: member.target.elements, kafka: member.kafka)
        }
    }
}

extension ClassicMembership {
    fileprivate var descriptions: [GroupMemberDescription] {
        members.values.map { member in
            // Before the first generation, no protocol is chosen.
            let offer = member.protocols.first { $0.name == protocolName } ?? member.protocols.first
            let topics =
                protocolType == ConsumerProtocol.type
                ? ConsumerProtocol.topics(inSubscription: offer?.metadata ?? []) : []
            return GroupMemberDescription(
                id: member.id, instanceID: member.instanceID, clientID: member.clientID, clientHost: member.clientHost,
                epoch: generation, subscribedTopics: topics,
                classicMetadata: member.metadata(in: protocolName), classicAssignment: member.assignment)
        }
    }
}

extension ClassicMember {
    fileprivate func metadata(in name: String) -> [UInt8] { protocols.first { $0.name == name }?.metadata ?? [] }
}

// The operations on topics, groups, users and the cluster, independent of any protocol, and the permission that each
// needs. The rules for topics and groups follow Kafka's: a member of a group needs `read` on the group and on its
// topics. A refusal must never depend on whether a topic or a group exists. No switch has a default, so that a new
// operation needs decisions.
package import AccessControl
import Broker

/// An operation other than a ``KeyOperation``, with the names that decide who may do it.
package enum ServiceOperation: Sendable {
    /// Offsets of one group. A topic's id is 0 if the client gave none.
    package struct Offsets: Sendable {
        let group: String
        let topics: [(name: String, id: UInt64)]

        package init(group: String, topics: [(name: String, id: UInt64)]) {
            (self.group, self.topics) = (group, topics)
        }
    }

    /// No names means all topics that the caller may see.
    case describeTopics([String])
    case createTopic(String), deleteTopic(String), growTopic(String), changeTopic(String), trimTopic(String)
    case initProducer, produce(String), consume(String), previewRecords(String)
    case heartbeat(group: String, topics: [String]), leaveGroup(String)
    case commitOffsets(Offsets), commitMany([Offsets]), resetOffsets(Offsets)
    /// The group's offsets or members.
    case describeGroup(String)
    case listGroups, deleteGroup(String)
    /// Takes a transactional id, adds to its transaction, or ends that. Topics and groups are admitted separately.
    case transact(String)
    case describeTransaction(String), listTransactions
    case placeReplicas, checkPlacement, balanceReplicas, describeNode, copyGroup
    /// The members' names and addresses, which every client needs.
    case describeMembers
    /// The console's list of the keys that this node has below a prefix.
    case previewKeys(prefix: [UInt8])
    /// The description of the node's API.
    case describeService
    case checkHealth
    /// The users and what their roles allow.
    case describeUsers
    /// The status, the metrics, and who leads what.
    case describeCluster
    case hashState
    /// Any request of an operator, before its details are read. A change is then admitted again under its own name.
    case manageCluster, manageUsers
    case declareMember(String), removeMember(String), transferLeadership(to: String), throttleMoves
    /// It is indirect so that the operation of every Produce stays small.
    indirect case changeUsers(AccessChange)

    /// The effect of an operation. It decides when the node must be sure that its users are up to date.
    package enum Effect {
        /// Before the operation, and before each part of a streamed answer.
        case changes
        /// Before the answer is sent, because the read may have waited.
        case reads
        /// Never: the answer is this node's own view, which a node that is cut off must give too.
        case showsOwnView
    }

    package var effect: Effect {
        switch self {
        case .describeGroup, .listGroups, .previewRecords, .describeUsers, .describeTransaction, .listTransactions:
            .reads
        case .describeTopics, .describeNode, .describeMembers, .previewKeys, .describeService, .checkHealth,
            .describeCluster, .hashState:
            .showsOwnView
        case .createTopic, .deleteTopic, .growTopic, .changeTopic, .trimTopic, .initProducer, .produce, .consume,
            .heartbeat, .leaveGroup, .commitOffsets, .commitMany, .resetOffsets, .deleteGroup, .placeReplicas,
            .checkPlacement, .balanceReplicas, .copyGroup, .transact, .manageCluster, .declareMember, .removeMember,
            .transferLeadership, .throttleMoves, .manageUsers, .changeUsers:
            .changes
        }
    }

    /// Whether an operator may need it while clients use up the node's rate.
    package var isUrgent: Bool { rates == .urgent }

    var rates: RateRule {
        switch self {
        case .heartbeat, .leaveGroup, .checkHealth: .exempt
        case .describeTopics, .commitOffsets, .commitMany, .describeGroup, .transact: .requests
        case .deleteTopic, .growTopic, .changeTopic, .trimTopic, .placeReplicas, .checkPlacement, .balanceReplicas,
            .describeNode, .describeMembers, .describeCluster, .manageCluster, .declareMember, .removeMember,
            .transferLeadership, .throttleMoves, .manageUsers, .changeUsers:
            .urgent
        case .createTopic, .initProducer, .produce, .consume, .previewRecords, .resetOffsets, .listGroups, .deleteGroup,
            .previewKeys, .copyGroup, .describeService, .describeUsers, .describeTransaction, .listTransactions,
            .hashState:
            .all
        }
    }

    /// The entry in the audit log; nil if the operation is not administrative.
    package var audit: (action: String, subject: String)? {
        switch self {
        case .createTopic(let name): ("topic.create", Resource.topic(name).auditName)
        case .deleteTopic(let name): ("topic.delete", Resource.topic(name).auditName)
        case .growTopic(let name): ("topic.grow", Resource.topic(name).auditName)
        case .changeTopic(let name): ("topic.change", Resource.topic(name).auditName)
        case .trimTopic(let name): ("topic.trim", Resource.topic(name).auditName)
        case .deleteGroup(let name): ("group.delete", Resource.group(name).auditName)
        case .resetOffsets(let offsets): ("group.reset", Resource.group(offsets.group).auditName)
        case .placeReplicas: ("replicas.place", Resource.cluster.auditName)
        case .balanceReplicas: ("replicas.balance", Resource.cluster.auditName)
        case .throttleMoves: ("replicas.throttle", Resource.cluster.auditName)
        case .copyGroup: ("backup.begin", Resource.cluster.auditName)
        case .declareMember(let name): ("member.add", "node:" + name)
        case .removeMember(let name): ("member.remove", "node:" + name)
        case .transferLeadership(let name): ("leader.transfer", "node:" + name)
        case .changeUsers(let change): change.audit
        case .describeTopics, .initProducer, .produce, .consume, .heartbeat, .leaveGroup, .commitOffsets, .commitMany,
            .describeGroup, .listGroups, .checkPlacement, .describeNode, .describeService, .previewRecords,
            .describeMembers, .previewKeys, .checkHealth, .describeUsers, .transact, .describeTransaction,
            .listTransactions, .describeCluster, .hashState, .manageCluster, .manageUsers:
            nil
        }
    }
}

extension AccessChange {
    fileprivate var audit: (action: String, subject: String)? {
        // A malformed name stays out of the audit log: it may be a whole token in the place of its id.
        guard (try? validate()) != nil else { return nil }
        return switch self {
        case .bootstrap(let name, _): ("user.bootstrap", "user:" + name)
        case .addUser(let name, _, _): ("user.add", "user:" + name)
        case .changeUser(let name, _, _): ("user.change", "user:" + name)
        case .removeUser(let name): ("user.remove", "user:" + name)
        case .addToken(let name, _, _): ("token.add", "user:" + name)
        case .revokeToken(let name, _): ("token.revoke", "user:" + name)
        case .setRole(let role): ("role.set", "role:" + role.name)
        case .removeRole(let name): ("role.remove", "role:" + name)
        }
    }
}

extension Caller {
    /// Throws unless the caller may do this now.
    /// - Parameter topicName: finds a topic by its id.
    func require(_ operation: ServiceOperation, topicName: (UInt64) -> String?) throws(AccessRefusal) {
        switch operation {
        // Every client needs the nodes' addresses. A request that names a forbidden topic is refused. If the topic were
        // only left out of the answer, a producer would try to create it.
        case .describeTopics(let names):
            try requireAuthenticated()
            for name in names { try requireAnyAction(on: .topic(name)) }
        case .createTopic(let name), .deleteTopic(let name), .growTopic(let name), .changeTopic(let name),
            .trimTopic(let name):
            try require(.manage, topic: name)
        case .initProducer: try require(.write, some: .topic)
        case .produce(let name): try require(.write, topic: name)
        case .consume(let name): try require(.read, topic: name)
        case .previewRecords(let name):
            // A member asks for the user of its console, whose permission it has checked.
            if case .node = identity, name != TopicRecord.consumerGroups { return }
            try require(.read, topic: name)
        case .heartbeat(let group, let topics):
            try require(.read, .group(group))
            for name in topics { try require(.read, .topic(name)) }
        case .leaveGroup(let group): try require(.read, .group(group))
        case .commitOffsets(let offsets): try require(.read, offsets, topicName)
        case .commitMany(let commits):
            try require(.read, some: .group)
            for offsets in commits { try require(.read, offsets, topicName) }
        case .resetOffsets(let offsets): try require(.manage, offsets, topicName)
        case .describeGroup(let group): try requireAnyAction(on: .group(group))
        case .deleteGroup(let group): try require(.manage, .group(group))
        // Transactional ids share their names with groups, whose members need no `write`.
        case .transact(let id): try require(.write, .group(id))
        case .describeTransaction(let id): try requireAnyAction(on: .group(id))
        case .listGroups, .listTransactions, .describeMembers, .describeService, .checkHealth:
            try requireAuthenticated()
        // A permission for the prefix as a key covers either all keys below it, or this one key.
        case .previewKeys(let prefix): try require(.read, .key(prefix))
        case .placeReplicas, .checkPlacement, .balanceReplicas, .manageCluster, .declareMember, .removeMember,
            .transferLeadership, .throttleMoves:
            try require(.manage, .cluster)
        case .describeCluster: try require(.read, .cluster)
        case .describeNode:
            // Members ask each other for `/cluster`.
            if case .node = identity { return }
            try require(.read, .cluster)
        // No user exists yet who could have a permission. The route has checked the one-time token instead.
        case .changeUsers(.bootstrap): return
        case .describeUsers, .manageUsers, .changeUsers: try require(.manage, .users)
        // A hash reads all data of a group, and can confirm a guess of its content.
        case .hashState: try requireAdministrator()
        // A copy of the controller holds the hashes of all passwords.
        case .copyGroup: try requireAdministrator()
        }
    }

    private func require(_ action: Action, topic name: String) throws(AccessRefusal) {
        try require(action, .topic(name))
        // This internal topic holds the state of all consumer groups, so `topic:*` is not enough for it.
        if name == TopicRecord.consumerGroups { try requireAdministrator() }
    }

    private func require(
        _ action: Action, _ offsets: ServiceOperation.Offsets, _ topicName: (UInt64) -> String?
    ) throws(AccessRefusal) {
        try require(action, .group(offsets.group))
        for topic in offsets.topics {
            try require(.read, .topic(topic.name))
            // The coordinator goes by the id where there is one. The refusal must not tell that topic's name.
            if topic.id != 0, let name = topicName(topic.id), !allows(.read, .topic(name)) {
                let refusal = AccessRefusal(
                    .denied, "the topic id belongs to another topic; leave it out")
                throw refuse(refusal, "read", Resource.topic(name).auditName)
            }
        }
    }
}

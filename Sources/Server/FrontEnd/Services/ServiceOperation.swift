// What a client can ask of topics, groups and the cluster, in no protocol's terms, and what each asks of its caller.
// The rules for topics and groups follow Kafka's: a member of a group needs `read` on the group and on its topics. A
// refusal must never depend on whether a topic or a group exists. No switch has a default, so that a new operation
// needs decisions.
package import AccessControl
import Broker

/// An operation that is no ``KeyOperation``, with the names that decide who may do it.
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
    /// To take a transactional id, to add to its transaction or to end it. Topics and groups are admitted apart.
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

    /// What an operation does, which decides when the node must be sure that its users are up to date.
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
        case .describeTopics, .describeNode, .describeMembers, .previewKeys, .describeService, .checkHealth:
            .showsOwnView
        case .createTopic, .deleteTopic, .growTopic, .changeTopic, .trimTopic, .initProducer, .produce, .consume,
            .heartbeat, .leaveGroup, .commitOffsets, .commitMany, .resetOffsets, .deleteGroup, .placeReplicas,
            .checkPlacement, .balanceReplicas, .copyGroup, .transact:
            .changes
        }
    }

    /// Whether an operator may need it while clients use up the node's rate.
    package var isUrgent: Bool {
        switch self {
        case .deleteTopic, .growTopic, .changeTopic, .trimTopic, .placeReplicas, .checkPlacement, .balanceReplicas,
            .describeNode, .describeMembers:
            true
        case .describeTopics, .createTopic, .initProducer, .produce, .consume, .heartbeat, .leaveGroup, .commitOffsets,
            .commitMany, .resetOffsets, .describeGroup, .listGroups, .deleteGroup, .copyGroup, .describeService,
            .previewRecords, .previewKeys, .checkHealth, .describeUsers, .transact, .describeTransaction,
            .listTransactions:
            false
        }
    }

    /// The rates that can refuse an operation.
    enum Rates {
        case all
        /// A consumer needs the operation while its streams use up the rate of bytes.
        case requests
        /// A refusal would cost a group its member or its progress, or make a probe take the node for dead.
        case exempt
    }

    var rates: Rates {
        switch self {
        case .heartbeat, .leaveGroup, .checkHealth: .exempt
        case .describeTopics, .commitOffsets, .commitMany, .describeGroup, .transact: .requests
        case .createTopic, .deleteTopic, .growTopic, .changeTopic, .trimTopic, .initProducer, .produce, .consume,
            .previewRecords, .resetOffsets, .listGroups, .deleteGroup, .placeReplicas, .checkPlacement,
            .balanceReplicas, .describeNode, .describeMembers, .previewKeys, .copyGroup, .describeService,
            .describeUsers, .describeTransaction, .listTransactions:
            .all
        }
    }

    /// The entry in the audit log; nil if the operation is not administrative.
    package var audit: (action: String, subject: Resource)? {
        switch self {
        case .createTopic(let name): ("topic.create", .topic(name))
        case .deleteTopic(let name): ("topic.delete", .topic(name))
        case .growTopic(let name): ("topic.grow", .topic(name))
        case .changeTopic(let name): ("topic.change", .topic(name))
        case .trimTopic(let name): ("topic.trim", .topic(name))
        case .deleteGroup(let name): ("group.delete", .group(name))
        case .resetOffsets(let offsets): ("group.reset", .group(offsets.group))
        case .placeReplicas: ("replicas.place", .cluster)
        case .balanceReplicas: ("replicas.balance", .cluster)
        case .copyGroup: ("backup.begin", .cluster)
        case .describeTopics, .initProducer, .produce, .consume, .heartbeat, .leaveGroup, .commitOffsets, .commitMany,
            .describeGroup, .listGroups, .checkPlacement, .describeNode, .describeService, .previewRecords,
            .describeMembers, .previewKeys, .checkHealth, .describeUsers, .transact, .describeTransaction,
            .listTransactions:
            nil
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
        case .placeReplicas, .checkPlacement, .balanceReplicas: try require(.manage, .cluster)
        case .describeNode:
            // Members ask each other for `/cluster`.
            if case .node = identity { return }
            try require(.read, .cluster)
        case .describeUsers: try require(.manage, .users)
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
                    .denied, "the topic id is that of another topic; leave it out")
                throw refuse(refusal, "read", Resource.topic(name).auditName)
            }
        }
    }
}

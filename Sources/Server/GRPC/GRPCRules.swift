// What each gRPC method asks of its caller. A method without a rule is refused. The rules for topics and groups follow
// Kafka's: a member of a group needs `read` on the group and on its topics. A refusal must never depend on whether a
// topic or a group exists.
import AccessControl
import Broker
import Foundation
import FrontEndKit
import GRPCCore
import StrataProtocol

/// The access control of one method.
struct GRPCRule: Sendable {
    /// When the rule is checked.
    enum Shape: Sendable {
        /// Once, for the only request.
        case unary
        /// For the only request, and again before each write of answers.
        case download
        /// For each request of the stream.
        case upload
    }

    /// What a method does, which decides when the node must be sure that its users are up to date.
    enum Effect: Sendable {
        /// Before each request. A download: before each write of answers.
        case changes
        /// Before the answer is sent, because the read may have waited.
        case reads
        /// Never: the answer is this node's own view, which a node that is cut off must give too.
        case showsOwnView
    }

    let shape: Shape
    var effect = Effect.changes
    /// Throws unless the caller may send this message.
    let check: @Sendable (any Sendable, Caller) throws -> Void
    /// The action in the audit log, if the method is administrative.
    let auditAction: String?
    /// The resource in the audit log.
    let subject: @Sendable (any Sendable) -> Resource

    static let missing = AccessRefusal(.denied, "no permission allows this method; report it as a defect of Strata")

    init<Input: Sendable>(
        _ type: Input.Type, _ shape: Shape = .unary, audit: String? = nil,
        subject: @escaping @Sendable (Input) -> Resource = { _ in .cluster },
        check: @escaping @Sendable (Input, Caller) throws -> Void
    ) {
        self.shape = shape
        self.check = { message, caller in
            guard let message = message as? Input else { throw Self.missing }
            try check(message, caller)
        }
        auditAction = audit
        self.subject = { ($0 as? Input).map(subject) ?? .cluster }
    }

    /// Asks for one action on the resource that the message names.
    static func needs<Input: Sendable>(
        _ action: Action, _ type: Input.Type, _ shape: Shape = .unary, audit: String? = nil,
        on resource: @escaping @Sendable (Input) -> Resource
    ) -> GRPCRule {
        GRPCRule(type, shape, audit: audit, subject: resource) { message, caller in
            let resource = resource(message)
            try caller.require(action, resource)
            // This internal topic holds the state of all consumer groups, so `topic:*` is not enough for it.
            if case .topic(TopicRecord.consumerGroups) = resource { try caller.requireAdministrator() }
        }
    }

    /// Asks for valid credentials only. A node's certificate does not count.
    static func authenticated<Input: Sendable>(_ type: Input.Type, _ shape: Shape = .unary) -> GRPCRule {
        GRPCRule(type, shape) { try $1.requireAuthenticated() }
    }
}

/// The rules of all services but `Peer`, which checks node certificates itself, and `KeyValue`, which the request
/// layer checks.
package struct GRPCRules: Sendable {
    private var rules: [MethodDescriptor: GRPCRule] = [:]

    /// - Parameter topicName: finds a topic by its id.
    package init(topicName: @escaping @Sendable (UInt64) -> String? = { _ in nil }) {
        addBroker()
        addAdministration()
        addGroups(topicName)
        typealias Health = Grpc_Health_V1_Health.Method
        rules[Health.Check.descriptor] = .authenticated(Health.Check.Input.self)
        rules[Health.Watch.descriptor] = .authenticated(Health.Watch.Input.self, .download)
        for method in ReflectionGRPCService.methods {
            rules[method] = GRPCRule(Grpc_Reflection_V1_ServerReflectionRequest.self, .upload) { _, caller in
                try caller.requireAuthenticated()
                try caller.admit()
            }
        }
        markEffects()
    }

    subscript(method: MethodDescriptor) -> GRPCRule? { rules[method] }

    /// A method that is not named here counts as a change.
    private mutating func markEffects() {
        typealias Groups = Strata_V1_ConsumerGroups.Method
        typealias Health = Grpc_Health_V1_Health.Method
        typealias Log = Strata_V1_LogBroker.Method
        let reading = [Groups.FetchOffsets.descriptor, Groups.ListGroups.descriptor, Groups.DescribeGroup.descriptor]
        let local = [
            Health.Check.descriptor, Health.Watch.descriptor, Log.ListTopics.descriptor, Log.FetchMetadata.descriptor,
            Strata_V1_Admin.Method.DescribeNode.descriptor,
        ]
        for method in reading { rules[method]?.effect = .reads }
        for method in local + ReflectionGRPCService.methods { rules[method]?.effect = .showsOwnView }
    }

    private mutating func addBroker() {
        typealias Log = Strata_V1_LogBroker.Method
        rules[Log.CreateTopic.descriptor] = .needs(.manage, Log.CreateTopic.Input.self, audit: "topic.create") {
            .topic($0.name)
        }
        rules[Log.ListTopics.descriptor] = .authenticated(Log.ListTopics.Input.self)
        // Every client needs the nodes' addresses. A request that names a forbidden topic is refused. If the topic were
        // only left out of the answer, a producer would try to create it.
        rules[Log.FetchMetadata.descriptor] = GRPCRule(Log.FetchMetadata.Input.self) { message, caller in
            try caller.requireAuthenticated()
            for topic in message.topics { try caller.requireAnyAction(on: .topic(topic)) }
        }
        rules[Log.InitProducer.descriptor] = GRPCRule(Log.InitProducer.Input.self) {
            try $1.require(.write, some: .topic)
        }
        rules[Log.Produce.descriptor] = .needs(.write, Log.Produce.Input.self) { .topic($0.topic) }
        rules[Log.ProduceStream.descriptor] = .needs(.write, Log.ProduceStream.Input.self, .upload) { .topic($0.topic) }
        rules[Log.Consume.descriptor] = .needs(.read, Log.Consume.Input.self, .download) { .topic($0.topic) }
        rules[Log.ConsumeBatches.descriptor] = .needs(.read, Log.ConsumeBatches.Input.self, .download) {
            .topic($0.topic)
        }
    }

    private mutating func addAdministration() {
        typealias Admin = Strata_V1_Admin.Method
        typealias Backup = Strata_V1_Backup.Method
        rules[Admin.DeleteTopic.descriptor] = .needs(.manage, Admin.DeleteTopic.Input.self, audit: "topic.delete") {
            .topic($0.name)
        }
        rules[Admin.AddPartitions.descriptor] = .needs(.manage, Admin.AddPartitions.Input.self, audit: "topic.grow") {
            .topic($0.name)
        }
        rules[Admin.ChangeTopic.descriptor] = .needs(.manage, Admin.ChangeTopic.Input.self, audit: "topic.change") {
            .topic($0.name)
        }
        rules[Admin.DeleteRecords.descriptor] = .needs(.manage, Admin.DeleteRecords.Input.self, audit: "topic.trim") {
            .topic($0.topic)
        }
        rules[Admin.PlacePartition.descriptor] = .needs(
            .manage, Admin.PlacePartition.Input.self, audit: "replicas.place"
        ) { _ in .cluster }
        rules[Admin.CheckPlacement.descriptor] = .needs(.manage, Admin.CheckPlacement.Input.self) { _ in .cluster }
        rules[Admin.BalanceReplicas.descriptor] = .needs(
            .manage, Admin.BalanceReplicas.Input.self, audit: "replicas.balance"
        ) { _ in .cluster }
        rules[Admin.DescribeNode.descriptor] = GRPCRule(Admin.DescribeNode.Input.self) { _, caller in
            // Members ask each other for `/cluster`.
            if case .node = caller.identity { return }
            try caller.require(.read, .cluster)
        }
        // A copy of the controller holds the hashes of all passwords.
        rules[Backup.CopyGroup.descriptor] = GRPCRule(Backup.CopyGroup.Input.self, .download, audit: "backup.begin") {
            try $1.requireAdministrator()
        }
    }

    private mutating func addGroups(_ topicName: @escaping @Sendable (UInt64) -> String?) {
        typealias Groups = Strata_V1_ConsumerGroups.Method
        let move: @Sendable (Action, String, [Strata_V1_GroupOffset], Caller) throws -> Void = {
            action, group, offsets, caller in
            try caller.require(action, .group(group))
            for offset in offsets {
                try caller.require(.read, .topic(offset.topic))
                // The coordinator goes by the id where there is one. The refusal must not tell that topic's name.
                if offset.topicID != 0, let name = topicName(offset.topicID), !caller.allows(.read, .topic(name)) {
                    let refusal = AccessRefusal(.denied, "the topic id is that of another topic; leave it out")
                    throw caller.refuse(refusal, "read", Resource.topic(name).auditName)
                }
            }
        }
        rules[Groups.Heartbeat.descriptor] = GRPCRule(Groups.Heartbeat.Input.self) { message, caller in
            try caller.require(.read, .group(message.group))
            for topic in message.subscribedTopics.names { try caller.require(.read, .topic(topic)) }
        }
        rules[Groups.LeaveGroup.descriptor] = .needs(.read, Groups.LeaveGroup.Input.self) { .group($0.group) }
        rules[Groups.CommitOffsets.descriptor] = GRPCRule(Groups.CommitOffsets.Input.self) {
            try move(.read, $0.group, $0.offsets, $1)
        }
        rules[Groups.CommitMany.descriptor] = GRPCRule(Groups.CommitMany.Input.self) { message, caller in
            try caller.require(.read, some: .group)
            for commit in message.commits { try move(.read, commit.group, commit.offsets, caller) }
        }
        rules[Groups.FetchOffsets.descriptor] = GRPCRule(Groups.FetchOffsets.Input.self) {
            try $1.requireAnyAction(on: .group($0.group))
        }
        rules[Groups.ListGroups.descriptor] = .authenticated(Groups.ListGroups.Input.self)
        rules[Groups.DescribeGroup.descriptor] = GRPCRule(Groups.DescribeGroup.Input.self) {
            try $1.requireAnyAction(on: .group($0.group))
        }
        rules[Groups.DeleteGroup.descriptor] = .needs(.manage, Groups.DeleteGroup.Input.self, audit: "group.delete") {
            .group($0.group)
        }
        rules[Groups.ResetOffsets.descriptor] = GRPCRule(
            Groups.ResetOffsets.Input.self, audit: "group.reset", subject: { .group($0.group) },
            check: { try move(.manage, $0.group, $0.offsets, $1) })
    }
}

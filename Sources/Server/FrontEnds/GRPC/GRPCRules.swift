// Which ``ServiceOperation`` each gRPC message is. A method without a rule is refused.
import FrontEndKit
import GRPCCore
import StrataProtocol

/// The translation of one method.
struct GRPCRule: Sendable {
    /// When the operation is checked.
    enum Shape: Sendable {
        /// Once, for the only request.
        case unary
        /// For the only request, and again before each write of answers.
        case download
        /// For each request of the stream.
        case upload
        /// For each request of the stream, which has one answer. Both count as those of a unary call do.
        case exchange
    }

    let shape: Shape
    let operation: @Sendable (any Sendable) throws -> ServiceOperation
    /// The further operations for which a request needs permission.
    let parts: @Sendable (any Sendable) -> [ServiceOperation]

    static let missing = AccessRefusal(.denied, "no permission allows this method; report it as a defect of Strata")

    init<Input: Sendable>(
        _ type: Input.Type, _ shape: Shape = .unary, _ operation: @escaping @Sendable (Input) -> ServiceOperation,
        parts: @escaping @Sendable (Input) -> [ServiceOperation] = { _ in [] }
    ) {
        self.shape = shape
        self.parts = { ($0 as? Input).map(parts) ?? [] }
        self.operation = { message in
            guard let message = message as? Input else { throw Self.missing }
            return operation(message)
        }
    }
}

/// The rules of all services but `Peer`, which checks node certificates itself, and `KeyValue`, whose methods are
/// ``KeyMethod``s. A ``ProduceCall`` checks its messages itself.
struct GRPCRules: Sendable {
    private var rules: [MethodDescriptor: GRPCRule] = [:]

    /// The paths of the methods that send or receive many messages.
    static let streamingPaths: Set<String> = Set(
        GRPCRules().rules.filter { $0.value.shape != .unary }.map { "/" + $0.key.fullyQualifiedMethod })

    init() {
        addBroker()
        addAdministration()
        addGroups()
        addTransactions()
        typealias Health = Grpc_Health_V1_Health.Method
        rules[Health.Check.descriptor] = GRPCRule(Health.Check.Input.self) { _ in .checkHealth }
        rules[Health.Watch.descriptor] = GRPCRule(Health.Watch.Input.self, .download) { _ in .checkHealth }
        for method in ReflectionGRPCService.methods {
            rules[method] = GRPCRule(Grpc_Reflection_V1_ServerReflectionRequest.self, .upload) { _ in .describeService }
        }
    }

    subscript(method: MethodDescriptor) -> GRPCRule? { rules[method] }

    private mutating func addBroker() {
        typealias Log = Strata_V1_LogBroker.Method
        rules[Log.CreateTopic.descriptor] = GRPCRule(Log.CreateTopic.Input.self) { .createTopic($0.name) }
        rules[Log.ListTopics.descriptor] = GRPCRule(Log.ListTopics.Input.self) { _ in .describeTopics([]) }
        rules[Log.FetchMetadata.descriptor] = GRPCRule(Log.FetchMetadata.Input.self) { .describeTopics($0.topics) }
        rules[Log.InitProducer.descriptor] = GRPCRule(Log.InitProducer.Input.self) { _ in .initProducer }
        rules[Log.Consume.descriptor] = GRPCRule(Log.Consume.Input.self, .download) { .consume($0.topic) }
        rules[Log.ConsumeBatches.descriptor] = GRPCRule(Log.ConsumeBatches.Input.self, .download) { .consume($0.topic) }
    }

    private mutating func addAdministration() {
        typealias Admin = Strata_V1_Admin.Method
        typealias Backup = Strata_V1_Backup.Method
        rules[Admin.DeleteTopic.descriptor] = GRPCRule(Admin.DeleteTopic.Input.self) { .deleteTopic($0.name) }
        rules[Admin.AddPartitions.descriptor] = GRPCRule(Admin.AddPartitions.Input.self) { .growTopic($0.name) }
        rules[Admin.ChangeTopic.descriptor] = GRPCRule(Admin.ChangeTopic.Input.self) { .changeTopic($0.name) }
        rules[Admin.DeleteRecords.descriptor] = GRPCRule(Admin.DeleteRecords.Input.self) { .trimTopic($0.topic) }
        rules[Admin.PlacePartition.descriptor] = GRPCRule(Admin.PlacePartition.Input.self) { _ in .placeReplicas }
        rules[Admin.CheckPlacement.descriptor] = GRPCRule(Admin.CheckPlacement.Input.self) { _ in .checkPlacement }
        rules[Admin.BalanceReplicas.descriptor] = GRPCRule(Admin.BalanceReplicas.Input.self) { _ in .balanceReplicas }
        rules[Admin.DescribeNode.descriptor] = GRPCRule(Admin.DescribeNode.Input.self) { _ in .describeNode }
        rules[Admin.PreviewRecords.descriptor] = GRPCRule(Admin.PreviewRecords.Input.self) { .previewRecords($0.topic) }
        rules[Backup.CopyGroup.descriptor] = GRPCRule(Backup.CopyGroup.Input.self, .download) { _ in .copyGroup }
        rules[Backup.Cut.descriptor] = GRPCRule(Backup.Cut.Input.self) { _ in .copyGroup }
    }

    private mutating func addGroups() {
        typealias Groups = Strata_V1_ConsumerGroups.Method
        rules[Groups.Heartbeat.descriptor] = GRPCRule(Groups.Heartbeat.Input.self) {
            .heartbeat(group: $0.group, topics: $0.subscribedTopics.names)
        }
        rules[Groups.LeaveGroup.descriptor] = GRPCRule(Groups.LeaveGroup.Input.self) { .leaveGroup($0.group) }
        rules[Groups.CommitOffsets.descriptor] = GRPCRule(Groups.CommitOffsets.Input.self) {
            .commitOffsets(.init($0.group, $0.offsets))
        }
        rules[Groups.CommitMany.descriptor] = GRPCRule(Groups.CommitMany.Input.self) {
            .commitMany($0.commits.map { .init($0.group, $0.offsets) })
        }
        rules[Groups.FetchOffsets.descriptor] = GRPCRule(Groups.FetchOffsets.Input.self) { .describeGroup($0.group) }
        rules[Groups.ListGroups.descriptor] = GRPCRule(Groups.ListGroups.Input.self) { _ in .listGroups }
        rules[Groups.DescribeGroup.descriptor] = GRPCRule(Groups.DescribeGroup.Input.self) { .describeGroup($0.group) }
        rules[Groups.DeleteGroup.descriptor] = GRPCRule(Groups.DeleteGroup.Input.self) { .deleteGroup($0.group) }
        rules[Groups.ResetOffsets.descriptor] = GRPCRule(Groups.ResetOffsets.Input.self) {
            .resetOffsets(.init($0.group, $0.offsets))
        }
    }

    private mutating func addTransactions() {
        typealias Method = Strata_V1_Transactions.Method
        rules[Method.InitTransactions.descriptor] = GRPCRule(Method.InitTransactions.Input.self) {
            .transact($0.transactionalID)
        }
        rules[Method.AddParticipants.descriptor] = GRPCRule(Method.AddParticipants.Input.self, .exchange) {
            .transact($0.producer.transactionalID)
        } parts: {
            $0.topics.map { .produce($0.topic) } + $0.groups.map { .commitOffsets(.init($0, [])) }
        }
        rules[Method.CommitTransactionOffsets.descriptor] = GRPCRule(
            Method.CommitTransactionOffsets.Input.self, .exchange
        ) {
            .transact($0.producer.transactionalID)
        } parts: {
            [.commitOffsets(.init($0.commit.group, $0.commit.offsets))]
        }
        rules[Method.EndTransaction.descriptor] = GRPCRule(Method.EndTransaction.Input.self, .exchange) {
            .transact($0.producer.transactionalID)
        }
        rules[Method.ListTransactions.descriptor] = GRPCRule(Method.ListTransactions.Input.self) { _ in
            .listTransactions
        }
        rules[Method.DescribeTransaction.descriptor] = GRPCRule(Method.DescribeTransaction.Input.self) {
            .describeTransaction($0.transactionalID)
        }
    }
}

extension ServiceOperation.Offsets {
    fileprivate init(_ group: String, _ offsets: [Strata_V1_GroupOffset]) {
        self.init(group: group, topics: offsets.map { ($0.topic, $0.topicID) })
    }
}

// Kafka's wire protocol on the gRPC port. The front end translates: it keeps no state beyond its connections, and the
// request layer decides who may do what.
//
//   socket - the gate's handlers - ConnectionMeter - WriteCoalescer - KafkaConnection - a handler for each API
package import Broker
package import Cluster
package import FrontEndKit
import GroupService
import KafkaProtocol
package import Logging
package import NIOCore
package import ServerConfig
import Synchronization

/// What the handlers work with.
package struct KafkaServices: Sendable {
    let nodeName: String
    let members: @Sendable () -> [MemberAddress]
    let broker: any KafkaRecordService
    let groups: any KafkaGroupService
    let topics: any TopicAdministration & TopicValidation
    let settings: KafkaSettings
    let metrics: RequestMetrics
    let pending: PendingRequests = .shared
    let batches: ProduceRequests.Service
    let requests: ServiceRequests

    /// - Parameter inbox: of the broker's host; with nil each batch goes alone.
    package init(
        nodeName: String, members: @escaping @Sendable () -> [MemberAddress], broker: any KafkaRecordService,
        groups: any KafkaGroupService, topics: any TopicAdministration & TopicValidation, inbox: HostInbox?,
        settings: KafkaSettings, metrics: RequestMetrics
    ) {
        self.nodeName = nodeName
        self.members = members
        self.broker = broker
        self.groups = groups
        self.topics = topics
        self.settings = settings
        self.metrics = metrics
        batches = ProduceRequests.Service(
            broker: broker, inbox: inbox, metrics: metrics.operation("Produce", of: .kafka))
        requests = ServiceRequests { groups.topicName($0) }
    }
}

/// What all Kafka connections of a node share.
package final class KafkaServer: SharedPortProtocol {
    /// An API with its metrics.
    struct Entry: Sendable {
        let api: KafkaAPI
        let metrics: OperationMetrics
    }

    let services: KafkaServices
    let authenticator: Authenticator
    let logger: Logger
    /// By the API's key.
    let entries: [Int16: Entry]
    /// Counts requests that end their connection before a handler sees them.
    let refused: OperationMetrics
    /// Bytes of unanswered requests.
    let budget: SharedBudget
    private let budgetBytes: Int
    /// The Fetch requests that run or wait.
    let fetches: Atomic<Int> = Atomic(0)

    package convenience init(services: KafkaServices, authenticator: Authenticator, logger: Logger) {
        self.init(
            services: services, authenticator: authenticator, logger: logger, apis: KafkaAPI.all,
            budgetBytes: KafkaLimits.nodeBytesMax)
    }

    init(services: KafkaServices, authenticator: Authenticator, logger: Logger, apis: [KafkaAPI], budgetBytes: Int) {
        self.services = services
        self.authenticator = authenticator
        self.logger = logger
        var named: [String: OperationMetrics] = [:]
        var entries: [Int16: Entry] = [:]
        for api in apis {
            let name: String = api.metricsName
            let metrics: OperationMetrics = named[name] ?? services.metrics.operation(name, of: .kafka)
            named[name] = metrics
            entries[api.key.rawValue] = Entry(api: api, metrics: metrics)
        }
        self.entries = entries
        refused = named["Other"] ?? services.metrics.operation("Other", of: .kafka)
        self.budgetBytes = budgetBytes
        budget = SharedBudget(totalMax: budgetBytes)
    }

    /// A request begins with the highest byte of its length, which is below 7. Larger lengths are taken too, so
    /// that they are refused at once. Text and TLS go to HTTP/2, whose answer tells such a client what it has reached.
    package func claims(firstByte: UInt8) -> Bool {
        let isLetter: Bool = (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(firstByte | 0x20)
        return !isLetter && firstByte != UInt8(ascii: "*") && firstByte != 22
    }

    package func serve(_ connection: AcceptedConnection, on channel: any Channel, executor: EventLoopExecutor) throws {
        try ConnectionMeter.move(on: channel, to: services.metrics.kafka)
        // A producer with acks=0 may close before the node has started all of its requests.
        try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
        let session = KafkaSession(self, connection, localAddress: channel.localAddress, on: channel.eventLoop)
        try channel.pipeline.syncOperations.addHandlers(WriteCoalescer(), KafkaConnection(session, executor: executor))
    }

    /// Whether half of the budget is used. Connections then hold one request at a time, so that none has to be closed.
    var isShortOfMemory: Bool { budget.available < budgetBytes / 2 }

    /// One Fetch's share of what is left of the budget for unsent bytes.
    var fetchBytesMax: Int {
        let share: Int = authenticator.connections.output.availableBytes / max(fetches.load(ordering: .relaxed), 1)
        return min(max(share, KafkaLimits.fetchBytesMin), BrokerLimits.fetchBytesMax)
    }
}

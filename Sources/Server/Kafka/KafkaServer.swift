// Kafka's wire protocol on the gRPC port. The front end translates: it keeps no state beyond its connections, and the
// request layer decides who may do what.
//
//   socket - the gate's handlers - ConnectionMeter - KafkaConnection - a handler for each API
package import Broker
package import Cluster
package import FrontEndKit
import GroupService
import KafkaProtocol
package import Logging
package import NIOCore
package import ServerConfig
import Synchronization

/// What a handler gets for an operation that is admitted.
final class KafkaEngine: Sendable {
    let broker: any KafkaRecordService
    let groups: any KafkaGroupService
    let topics: any TopicAdministration & TopicValidation
    let batches: ProduceRequests.Service

    fileprivate init(
        broker: any KafkaRecordService, groups: any KafkaGroupService,
        topics: any TopicAdministration & TopicValidation,
        batches: ProduceRequests.Service
    ) {
        (self.broker, self.groups, self.topics, self.batches) = (broker, groups, topics, batches)
    }
}

/// What the handlers work with: this node's own view, and the admission for all else.
package struct KafkaServices: Sendable {
    let nodeName: String
    /// The absolute path of the node's data folder.
    let dataFolder: String
    let members: @Sendable () -> [MemberAddress]
    let settings: KafkaSettings
    let metrics: RequestMetrics
    let pending: PendingRequests = .shared
    let admission: ServiceAdmission<KafkaEngine>
    private let engine: KafkaEngine
    private let inbox: HostInbox?

    /// - Parameter inbox: of the broker's host; with nil each batch goes alone.
    package init(
        nodeName: String, members: @escaping @Sendable () -> [MemberAddress], broker: any KafkaRecordService,
        groups: any KafkaGroupService, topics: any TopicAdministration & TopicValidation, inbox: HostInbox?,
        settings: KafkaSettings, metrics: RequestMetrics, dataFolder: String = "/"
    ) {
        self.nodeName = nodeName
        self.dataFolder = dataFolder
        self.members = members
        self.settings = settings
        self.metrics = metrics
        self.inbox = inbox
        let batches = ProduceRequests.Service(
            broker: broker, inbox: inbox, metrics: metrics.operation("Produce", of: .kafka))
        engine = KafkaEngine(broker: broker, groups: groups, topics: topics, batches: batches)
        admission = ServiceAdmission(to: engine) { groups.topicName($0) }
    }

    /// Show its topics only with their permissions.
    var cluster: ClusterDescription { engine.broker.describe() }

    /// Whether this node did not hear some member at its last check.
    var isAnyMemberAway: Bool { inbox?.counters.missingReplicas.withLock { !$0.silent.isEmpty } ?? false }

    func topicName(_ id: UInt64) -> String? { engine.groups.topicName(id) }

    func leadership(topic: String, partition: UInt32) -> Leadership? {
        engine.broker.leadership(topic: topic, partition: partition)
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
    /// The largest Produce request, which is smaller on a node with little memory.
    let produceBytesMax: Int
    /// The Fetch requests that run or wait.
    let fetches: Atomic<Int> = Atomic(0)
    let wokenProducers: WokenProducers = WokenProducers()

    package convenience init(services: KafkaServices, authenticator: Authenticator, logger: Logger) {
        self.init(services: services, authenticator: authenticator, logger: logger, apis: KafkaAPI.all)
    }

    init(services: KafkaServices, authenticator: Authenticator, logger: Logger, apis: [KafkaAPI]) {
        self.services = services
        self.authenticator = authenticator
        self.logger = logger
        var named: [String: OperationMetrics] = [:]
        var entries: [Int16: Entry] = [:]
        for api in apis {
            let name = api.metricsName
            let metrics = named[name] ?? services.metrics.operation(name, of: .kafka)
            named[name] = metrics
            entries[api.key.rawValue] = Entry(api: api, metrics: metrics)
        }
        self.entries = entries
        refused = named["Other"] ?? services.metrics.operation("Other", of: .kafka)
        let budget = authenticator.connections.input.bytesMax
        produceBytesMax = min(KafkaLimits.produceBytesMax, max(KafkaLimits.requestBytesMax, budget))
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
        try channel.pipeline.syncOperations.addHandler(KafkaConnection(session, executor: executor))
    }

    /// One Fetch's share of what is left of the budget for unsent bytes.
    var fetchBytesMax: Int {
        let share = authenticator.connections.output.availableBytes / max(fetches.load(ordering: .relaxed), 1)
        return min(max(share, KafkaLimits.fetchBytesMin), BrokerLimits.fetchBytesMax)
    }
}

// Kafka's wire protocol on the gRPC port. The front end translates: it keeps no state beyond its connections, and the
// request layer decides who may do what.
//
//   socket - the gate's handlers - ConnectionMeter - KafkaConnection - a handler for each API
import Base
package import Broker
package import Cluster
package import FrontEndKit
package import GroupService
import KafkaProtocol
package import Logging
package import NIOCore
package import ServerConfig
import Synchronization

/// The services of a running node. A handler gets them for an operation that is admitted.
package final class KafkaEngine: Sendable {
    package typealias Handle = ServiceHandle<KafkaEngine>

    let broker: ReplicatedBroker
    let groups: ReplicatedGroups

    package init(broker: ReplicatedBroker, groups: ReplicatedGroups) {
        (self.broker, self.groups) = (broker, groups)
    }
}

/// The handlers' access to the node. They may read this node's own view directly; everything else needs an admission.
package final class KafkaServices: Sendable {
    let nodeName: String
    /// The absolute path of the node's data folder.
    let dataFolder: String
    let members: @Sendable () -> [MemberAddress]
    let settings: KafkaSettings
    let metrics: RequestMetrics
    /// Returns this node's view of the cluster. Show its topics only to a caller with a permission for them.
    let cluster: @Sendable () -> ClusterDescription
    let admission: ServiceAdmission<KafkaEngine.Handle>
    private let engine: KafkaEngine.Handle
    private let produceMetrics: OperationMetrics
    private let inbox: HostInbox?

    /// - Parameter inbox: of the broker's host; with nil each batch goes alone.
    package init(
        nodeName: String, members: @escaping @Sendable () -> [MemberAddress],
        cluster: @escaping @Sendable () -> ClusterDescription, engine: KafkaEngine.Handle, inbox: HostInbox?,
        settings: KafkaSettings, metrics: RequestMetrics, dataFolder: String = "/"
    ) {
        self.nodeName = nodeName
        self.dataFolder = dataFolder
        self.members = members
        self.settings = settings
        self.metrics = metrics
        self.inbox = inbox
        (self.cluster, self.engine) = (cluster, engine)
        produceMetrics = metrics.operation("Produce", of: .kafka)
        admission = ServiceAdmission(to: engine) { engine.current?.groups.topicName($0) }
    }

    /// Returns the service that passes a connection's batches to the broker, once its first batch is admitted.
    func batches(to admitted: KafkaEngine.Handle) -> ProduceRequests.Service {
        ProduceRequests.Service(broker: admitted.map { $0.broker }, inbox: inbox, metrics: produceMetrics)
    }

    /// Whether some member was silent at this node's last check.
    var isAnyMemberAway: Bool { inbox?.counters.silentMembers.withLock { !$0.isEmpty } ?? false }

    /// See ``HostInbox/shortOfProcessorsUntil``.
    var isShortOfProcessors: Bool { MonotonicClock.now() < inbox?.shortOfProcessorsUntil.load(ordering: .relaxed) ?? 0 }

    func countFetchRest() { inbox?.counters.fetchRests.add(1, ordering: .relaxed) }

    /// Empty until the node runs.
    var clusterID: String { engine.current?.broker.clusterID ?? "" }

    func topicName(_ id: UInt64) -> String? { engine.current?.groups.topicName(id) }

    func leadership(topic: String, partition: UInt32) -> Leadership? {
        engine.current?.broker.leadership(topic: topic, partition: partition)
    }
}

/// What all Kafka connections of a node share.
package final class KafkaServer: SharedPortProtocol {
    /// An API with its metrics.
    final class Entry: Sendable {
        let api: KafkaAPI
        let metrics: OperationMetrics
        /// The unlisted error codes that were already logged.
        let unlistedCodes: Mutex<Set<KafkaCoder.WrittenCode>> = Mutex([])

        init(api: KafkaAPI, metrics: OperationMetrics) { (self.api, self.metrics) = (api, metrics) }
    }

    let services: KafkaServices
    let authenticator: Authenticator
    let logger: Logger
    /// By the API's key.
    let entries: [Int16: Entry]
    /// Counts requests that end their connection before a handler sees them.
    let refused: OperationMetrics
    /// The bytes of batches that the node keeps of one Produce request. The memory must also hold their copies for the
    /// log and the followers. A further batch is skipped and gets NOT_ENOUGH_REPLICAS, or MESSAGE_TOO_LARGE if it would
    /// not fit alone.
    let produceBytesMax: Int
    /// The Fetch requests that run or wait.
    let fetches: Atomic<Int> = Atomic(0)
    /// Whether this node's view of the topics has been current since its start. Until then, the node replays old
    /// changes of topics.
    let hasKnownTopics: Atomic<Bool> = Atomic(false)
    let wokenProducers: WokenProducers = WokenProducers()
    private let closings: Mutex<LineWindow> = Mutex(LineWindow())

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
        let budget = authenticator.connections.memory.totalBytes / 6
        produceBytesMax = min(KafkaLimits.produceBytesMax, max(KafkaLimits.requestBytesMax, budget))
    }

    /// Kafka's protocol can't tell a client why its connection ends, so the log must.
    func logClosing(of connection: AcceptedConnection, because reason: String) {
        let leftOut = closings.withLock { $0.admit(now: MonotonicClock.now()) }
        var metadata: Logger.Metadata = ["client": "\(connection.address)", "why": "\(reason)"]
        if let leftOut, leftOut > 0 { metadata["leftOut"] = "\(leftOut)" }
        logger.log(level: leftOut == nil ? .debug : .info, "closing a Kafka connection", metadata: metadata)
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
        let session = KafkaSession(self, connection, localAddress: channel.localAddress)
        try channel.pipeline.syncOperations.addHandler(
            KafkaConnection(session, on: channel.eventLoop, executor: executor))
    }

    /// One Fetch's share of what is left of the budget for unsent bytes.
    var fetchBytesMax: Int {
        let share = authenticator.connections.output.availableBytes / max(fetches.load(ordering: .relaxed), 1)
        return min(max(share, KafkaLimits.fetchBytesMin), BrokerLimits.fetchBytesMax)
    }
}

// Kafka's Produce of one record, with acks=all, to a topic of one partition.
import Broker
import Cluster
import FrontEndKit
import KafkaFrontEnd
import KafkaProtocol
import Logging
import NIOCore
import NIOPosix
import Records
import ServerConfig
import StrataNode

struct ProduceLoad: Load {
    private static let topic: String = "events"
    /// Where the partition's error code stands in an answer of version 9. Its offset follows.
    private static let errorPosition: Int = 16 + topic.utf8.count

    private let request: ByteBuffer
    private let metrics: RequestMetrics
    private let server: KafkaServer
    /// For the handlers that need a task. Produce needs none, so its thread sleeps.
    private let executor: EventLoopExecutor = EventLoopExecutor(MultiThreadedEventLoopGroup(numberOfThreads: 1))

    init(_ cluster: VirtualCluster) throws {
        cluster.retry {
            $0.broker.createTopic(NewTopic(name: Self.topic, partitions: 1), ifNotExists: true, completion: $1)
        }
        cluster.settle()
        guard let group = cluster.nodes[0].node.topics.record(Self.topic)?.group(of: 0) else {
            throw RequestError.unavailable("the topic has no partition")
        }
        let leader = cluster.leader(of: group)
        let broker = leader.node.broker
        let engine = KafkaEngine(broker: broker, groups: leader.node.consumerGroups)
        metrics = leader.metrics
        let services = KafkaServices(
            nodeName: leader.member.name, members: { broker.describe().members }, cluster: { broker.describe() },
            engine: KafkaEngine.Handle { .success(engine) }, inbox: leader.inbox, settings: KafkaSettings(),
            metrics: metrics)
        server = KafkaServer(services: services, authenticator: .off, logger: Logger(label: "kafka"))
        request = try Self.makeRequest()
    }

    private static func makeRequest() throws -> ByteBuffer {
        var batch = RecordBatch()
        batch.append(key: nil, value: Sample.value, timestamp: 1_800_000_000_000)
        var (request, topic, partition) = (ProduceRequest(), ProduceRequest.Topic(), ProduceRequest.Partition())
        partition.records = batch.encoded()
        (topic.name, topic.partitions) = (Self.topic, [partition])
        (request.acks, request.timeoutMs, request.topics) = (-1, 30_000, [topic])
        return try KafkaFrame.request(request, version: 9, correlationID: 1, clientID: "producer")
    }

    func accept(_ channel: any Channel) throws {
        try ConnectionMeter.install(on: channel, metrics.grpc)
        try server.serve(Authenticator.off.connections.accept(channel, on: .grpc), on: channel, executor: executor)
    }

    func writeRequest(number: Int, round: Int, to bytes: inout ByteBuffer) { bytes.writeImmutableBuffer(request) }

    func readAnswer(number: Int, round: Int, from bytes: inout ByteBuffer) -> Bool {
        let end = KafkaFrame.lengthBytes + Int(bytes.peekInteger(as: UInt32.self) ?? 0)
        bytes.moveReaderIndex(to: Self.errorPosition)
        guard let (error, offset) = bytes.readMultipleIntegers(as: (Int16, Int64).self), error == 0, offset == number
        else { fatalError("record \(number) is not stored at that offset: \(bytes.hexDump(format: .plain))") }
        bytes.moveReaderIndex(to: end)
        return true
    }
}

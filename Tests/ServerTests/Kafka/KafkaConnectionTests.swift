// One Kafka connection with handlers that the test ends: order, back-pressure, time limits and bad input.
import Broker
import Cluster
import KafkaProtocol
import Logging
import NIOCore
import NIOEmbedded
import NIOPosix
import PeerNetworking
import Records
import ServerRuntime
import SuiteTraits
import Synchronization
import Testing

@testable import FrontEndKit
@testable import KafkaFrontEnd
@testable import ServerConfig

/// A node that has not started, and whose produce requests wait for the test.
private final class Stage: Sendable {
    let started = Mutex<[KafkaReply<ProduceRequest>]>([])

    var count: Int { started.withLock { $0.count } }

    func reply(_ number: Int) -> KafkaReply<ProduceRequest> { started.withLock { $0[number] } }

    func server(_ authenticator: Authenticator = .off, apis: [KafkaAPI] = []) -> KafkaServer {
        let member = Member(name: "n1", incarnation: "a", address: "127.0.0.1:1")
        let gate = ServiceGate(directory: PeerDirectory(member: member, expected: 1, formed: nil))
        let services = KafkaServices(
            nodeName: "n1", members: { [] }, cluster: gate.describe,
            engine: gate.handle { KafkaEngine(broker: $0.broker, groups: $0.consumerGroups) }, inbox: nil,
            settings: KafkaSettings(), metrics: RequestMetrics())
        let produce = KafkaAPI(pipelined: { (body, reply: KafkaReply<ProduceRequest>) in
            _ = try KafkaFrame.readRequest(ProduceRequest.self, version: reply.context.version, from: body)
            self.started.withLock { $0.append(reply) }
        })
        return KafkaServer(
            services: services, authenticator: authenticator, logger: Logger(label: "test"),
            apis: KafkaAPI.session + [produce] + apis)
    }
}

/// Stands for the socket: counts reads, and can leave writes unfinished.
private final class Socket: ChannelOutboundHandler {
    typealias OutboundIn = IOData
    var reads = 0
    var unfinished: [EventLoopPromise<Void>?]?
    private var kept: [NIOAny] = []
    private var context: ChannelHandlerContext?

    func read(context: ChannelHandlerContext) { reads += 1 }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard unfinished != nil else { return context.write(data, promise: promise) }
        unfinished?.append(promise)
        kept.append(data)
    }

    /// Takes the unfinished writes, and all later ones.
    func resume() {
        for (data, promise) in zip(exchange(&kept, with: []), unfinished.take() ?? []) {
            context?.writeAndFlush(data, promise: promise)
        }
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        for promise in unfinished ?? [] { promise?.fail(ChannelError.ioOnClosedChannel) }
    }
}

private func attach(_ server: KafkaServer, to channel: any Channel) throws {
    try ConnectionMeter.install(on: channel, ConnectionMetrics())
    let accepted = try server.authenticator.connections.accept(channel, on: .grpc)
    try server.serve(accepted, on: channel, executor: EventLoopExecutor(SocketLoopGroup.ofTests))
}

private func frame(_ request: some KafkaRequest, _ id: Int, version: Int16 = 3) throws -> ByteBuffer {
    try KafkaFrame.request(request, version: version, correlationID: Int32(id), clientID: "test")
}

private struct Client {
    let channel = EmbeddedChannel()
    let socket = Socket()

    init(_ server: KafkaServer) throws {
        try channel.pipeline.syncOperations.addHandler(socket)
        try attach(server, to: channel)
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
    }

    func produce(_ ids: Range<Int>) throws {
        var bytes = ByteBuffer()
        for id in ids { bytes.writeImmutableBuffer(try frame(ProduceRequest(), id)) }
        try channel.writeInbound(bytes)
    }

    /// The answers so far, each from its correlation id on.
    func answers() throws -> [ByteBuffer] {
        channel.embeddedEventLoop.run()
        var (bytes, frames) = (ByteBuffer(), [ByteBuffer]())
        while let part = try channel.readOutbound(as: ByteBuffer.self) { bytes.writeImmutableBuffer(part) }
        while let frame = bytes.readLengthPrefixedSlice(as: Int32.self) { frames.append(frame) }
        return frames
    }

    func answeredIDs() throws -> [Int32?] { try answers().map { $0.peekInteger() } }

    /// Whether the connection lets the channel read.
    var isReading: Bool {
        let before = socket.reads
        channel.read()
        return socket.reads > before
    }

    func wait(seconds: Int) {
        for _ in 0..<seconds { channel.embeddedEventLoop.advanceTime(by: .seconds(1)) }
    }
}

@Suite(.exclusive) struct KafkaConnectionTests {
    private let stage = Stage()

    @Test func producesOverlapAndAreAnsweredInOrder() throws {
        let client = try Client(stage.server())
        try client.produce(0..<4)
        #expect(stage.count == 4)
        stage.reply(3).send(.init())
        stage.reply(1).send(answer: KafkaAnswer())
        #expect(try client.answeredIDs() == [])
        stage.reply(0).send(.init())
        #expect(try client.answeredIDs() == [0])
        stage.reply(2).send(.init())
        #expect(try client.answeredIDs() == [2, 3])
    }

    @Test func aRequestMayArriveByteByByte() throws {
        let client = try Client(stage.server())
        for byte in try frame(ProduceRequest(), 0).readableBytesView {
            #expect(stage.count == 0)
            try client.channel.writeInbound(ByteBuffer(integer: byte))
        }
        #expect(stage.count == 1)
    }

    @Test func aFullPipelineStopsTheReading() throws {
        let client = try Client(stage.server())
        try client.produce(0..<KafkaLimits.pipelinedRequestsMax + 1)
        #expect(stage.count == KafkaLimits.pipelinedRequestsMax && !client.isReading)
        stage.reply(0).send(.init())
        #expect(try client.answeredIDs() == [0])
        #expect(stage.count == KafkaLimits.pipelinedRequestsMax + 1 && client.isReading)
    }

    @Test func aClientThatNeverReadsGetsNoMoreAndIsClosed() throws {
        let client = try Client(stage.server())
        client.socket.unfinished = []
        try client.produce(0..<1)
        stage.reply(0).send(.init())
        client.channel.isWritable = false
        try client.produce(1..<2)
        client.wait(seconds: 100)
        #expect(stage.count == 1 && !client.isReading && client.channel.isActive)
        client.wait(seconds: 40)
        #expect(!client.channel.isActive)
    }

    @Test(arguments: [([UInt8]([0, 0, 1]), 110), ([], 590)])
    func aCutRequestAndASilentClientHaveADeadline(bytes: [UInt8], seconds: Int) throws {
        let client = try Client(stage.server())
        try client.channel.writeInbound(ByteBuffer(bytes: bytes))
        client.wait(seconds: seconds)
        #expect(client.channel.isActive)
        client.wait(seconds: 30)
        #expect(!client.channel.isActive)
    }

    @Test(arguments: [
        "80000000", "06400001", "01000000 0012", "00000000", "0000000a 7f00 0000 00000001 0000",
        "0000000a 0000 0063 00000001 0000",
        "00000016 0000 0003 00000001 0000 ffff 0001 00000000 7fffffff",
    ])
    func badInputEndsTheConnectionAfterTheEarlierAnswers(hex: String) throws {
        let client = try Client(stage.server())
        try client.produce(0..<1)
        var bytes = try ByteBuffer(plainHexEncodedBytes: hex)
        bytes.writeImmutableBuffer(try frame(ProduceRequest(), 2))
        try client.channel.writeInbound(bytes)
        stage.reply(0).send(.init())
        #expect(try client.answeredIDs() == [0])
        #expect(stage.count == 1 && !client.channel.isActive)
    }

    @Test func anUnknownVersionOfApiVersionsIsAnsweredInVersionZero() throws {
        let client = try Client(stage.server())
        try client.channel.writeInbound(ByteBuffer(plainHexEncodedBytes: "0000000a 0012 0063 00000007 0000"))
        var answer = try #require(client.answers().first)
        #expect(answer.readInteger(as: Int32.self) == 7)
        let response = try KafkaFrame.readResponse(to: ApiVersionsRequest.self, version: 0, from: answer)
        #expect(response.errorCode == .unsupportedVersion && response.apis.map(\.key) == [0, 17, 18, 36])
        #expect(client.channel.isActive)
    }

    @Test func requestsThatArrivedBeforeTheClientClosedAreAllStarted() throws {
        let client = try Client(stage.server())
        let count = KafkaLimits.pipelinedRequestsMax + 2
        try client.produce(0..<count)
        client.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        for number in 0..<count {
            try #require(stage.count > number)
            stage.reply(number).send(answer: KafkaAnswer())
            client.channel.embeddedEventLoop.run()
        }
        #expect(!client.channel.isActive)
    }

    @Test func aDrainAnswersWhatHasStartedAndStartsNothing() throws {
        let client = try Client(stage.server())
        try client.produce(0..<1)
        client.channel.pipeline.fireUserInboundEventTriggered(ConnectionDrain())
        try client.produce(1..<2)
        stage.reply(0).send(.init())
        #expect(try client.answeredIDs() == [0])
        #expect(stage.count == 1 && !client.channel.isActive)
    }

    /// Clients that have each sent 60,000 bytes of a request, to a node whose budget has 100,000.
    private func crowd(_ count: Int) throws -> (clients: [Client], server: KafkaServer, budget: MemoryBudget) {
        let gate = ConnectionGate(memory: MemoryBudget(totalBytes: 800_000))
        let server = stage.server(Authenticator(AccessSettings(), connections: gate))
        let clients = try (0..<count).map { _ in
            let client = try Client(server)
            try client.channel.writeInbound(ByteBuffer(bytes: [0, 16, 0, 0] + [UInt8](repeating: 0, count: 59_996)))
            return client
        }
        return (clients, server, gate.memory)
    }

    @Test func largeRequestsTakeTurnsWhileSmallOnesPass() throws {
        let (clients, server, budget) = try crowd(3)
        #expect(clients.map(\.isReading) == [true, false, false])
        #expect(clients.map(\.channel.isActive) == [true, true, false] && budget.usedBytes(of: .requests) == 120_000)
        let small = try Client(server)
        try small.produce(0..<2)
        #expect(stage.count == 2 && small.isReading)
        let reads = clients[1].socket.reads
        clients[0].channel.close(promise: nil)
        clients[1].channel.embeddedEventLoop.run()
        #expect(clients[1].socket.reads == reads + 1)
        clients[1].channel.close(promise: nil)
        #expect(budget.usedBytes(of: .requests) == 0)
    }

    @Test func aClientThatStopsInItsRequestIsClosedOnlyIfOthersWait() throws {
        let clients = try crowd(2).clients
        #expect(clients[0].isReading)
        clients[0].channel.embeddedEventLoop.advanceTime(by: .seconds(30))
        #expect(clients[0].channel.isActive && !clients[1].isReading)
        for client in clients.reversed() { client.channel.embeddedEventLoop.advanceTime(by: .seconds(10)) }
        #expect(clients.map(\.channel.isActive) == [false, true] && clients[1].isReading)
    }

    @Test func aRateDelaysRequestsAndSetsTheThrottleTime() throws {
        var settings = AccessSettings()
        settings.clientRate = .init(requests: 2)
        let seconds = Seconds()
        let clock = AccessClock(now: { seconds.value.withLock { $0 } * 1_000_000_000 })
        let client = try Client(stage.server(Authenticator(settings, clock: clock)))
        try client.produce(0..<3)
        #expect(stage.count == 2 && !client.isReading)
        stage.reply(0).send(.init())
        var answer = try #require(client.answers().first)
        answer.moveReaderIndex(forwardBy: 4)
        #expect(try KafkaFrame.readResponse(to: ProduceRequest.self, version: 3, from: answer).throttleTimeMs > 0)
        stage.reply(1).send(answer: KafkaAnswer())
        client.wait(seconds: 150)
        #expect(client.channel.isActive)
        seconds.value.withLock { $0 += 1 }
        client.wait(seconds: 1)
        #expect(stage.count == 3)
    }

    private final class Seconds: Sendable { let value = Mutex<UInt64>(1) }

    @Test func aStrangerIsClosedBeforeAnyHandlerRuns() throws {
        let server = stage.server(Authenticator(AccessSettings(mode: .require)))
        let (asking, long) = (try Client(server), try Client(server))
        try asking.produce(0..<1)
        try long.channel.writeInbound(ByteBuffer(integer: Int32(KafkaLimits.unauthenticatedRequestBytesMax + 1)))
        #expect(stage.count == 0 && !asking.channel.isActive && !long.channel.isActive)
    }

    @Test func aWaitingRequestRunsAloneAndEndsWithTheClientsInput() async throws {
        let wait = KafkaAPI { (_: MetadataRequest, context) async -> MetadataResponse in
            let _: Result<Void, RequestError> = await PendingRequests.shared.run(
                .read, within: 300_000, until: context.end
            ) { _ in }
            return MetadataResponse()
        }
        let server = stage.server(apis: [wait])
        let channel = try await NIOAsyncTestingChannel { try attach(server, to: $0) }
        try await channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1))
        try await channel.writeInbound(frame(MetadataRequest(), 0))
        try await channel.writeInbound(frame(ProduceRequest(), 1))
        #expect(stage.count == 0)
        channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        let answer = try await channel.waitForOutboundWrite(as: ByteBuffer.self)
        #expect(answer.getInteger(at: 4, as: Int32.self) == 0)
        try await channel.testingEventLoop.executeInContext {}
        #expect(stage.count == 1)
    }

    @Test func thePortIsSharedByTheFirstByte() {
        let server = stage.server()
        #expect([0, 1, 0x40, 0x7F, 0x80, 0xFF].allSatisfy { server.claims(firstByte: $0) })
        #expect(!(Array("PG*g".utf8) + [22]).contains { server.claims(firstByte: $0) })
    }

    @Test func everyAPIHasOneHandler() { #expect(KafkaAPI.all.map(\.key) == KafkaAPIKey.allCases) }
}

/// Two partitions with twelve batches of 50 kB each, and a Fetch that returns them all in chunks.
private final class Backlog: Sendable {
    let memory = MemoryBudget(totalBytes: 128 << 20)
    let batches = Mutex(Backlog.batches(of: 1))
    let readCount = Atomic(0)

    static func batches(of byte: UInt8) -> [[UInt8]] {
        (0..<12).map { (offset: UInt8) in
            var batch = RecordBatch()
            batch.append(key: nil, value: [UInt8](repeating: byte &+ offset, count: 50_000), timestamp: 0)
            var bytes = batch.encoded()
            bytes[7] = offset
            return bytes
        }
    }

    var response: FetchResponse {
        var (response, topic, partition) = (FetchResponse(), FetchResponse.Topic(), FetchResponse.Partition())
        partition.records = Array(Self.batches(of: 1).joined())
        topic.partitions = [partition, FetchResponse.Partition(), partition, FetchResponse.Partition()]
        response.topics = [topic]
        return response
    }

    func client() throws -> Client {
        let fetch = KafkaAPI(pipelined: { [self] (_, reply: KafkaReply<FetchRequest>) in
            let response = response
            let bytes = response.topics[0].partitions[0].records
            var records = FetchRecords(grant: MemoryGrant(2 * bytes.capacity, for: .answers, in: memory)) {
                [self] position, done in
                readCount.add(1, ordering: .relaxed)
                let rest = batches.withLock { $0[Int(position.offset)...].prefix(position.maxBytes / 50_000) }
                done(.success((Array(rest.joined()), nil)))
            }
            // One partition's batches lie together, and the other's apart.
            let apart = [bytes.prefix(bytes.count / 2), bytes.dropFirst(bytes.count / 2)]
            records.parts = [(0, [bytes[...]]), (2, apart)].map {
                (FetchPosition(topic: "t", partition: $0, offset: 0, maxBytes: 0), $1)
            }
            reply.context.sendInChunks(records)
            reply.send(response)
        })
        let authenticator = Authenticator(AccessSettings(), connections: ConnectionGate(memory: memory))
        return try Client(Stage().server(authenticator, apis: [fetch]))
    }
}

@Suite(.exclusive) struct KafkaMemoryTests {
    private let backlog = Backlog()

    private func expectWholeAnswer(from client: Client, version: Int16) throws {
        var whole = try KafkaFrame.response(backlog.response, to: FetchRequest.self, version: version, correlationID: 0)
        whole.moveReaderIndex(forwardBy: KafkaFrame.lengthBytes)
        let isWhole = try client.answers() == [whole]
        #expect(isWhole && backlog.memory.usedBytes(of: .answers) == 0)
    }

    /// A consumer that has asked, and reads nothing.
    private func stalledConsumer() throws -> Client {
        let client = try backlog.client()
        client.socket.unfinished = []
        try client.channel.writeInbound(frame(FetchRequest(), 0, version: 11))
        client.wait(seconds: 1)
        #expect(backlog.memory.usedBytes(of: .answers) > 1_200_000)
        return client
    }

    @Test(arguments: [Int16(4), 12]) func chunksMakeTheWholeAnswer(version: Int16) throws {
        let client = try backlog.client()
        try client.channel.writeInbound(frame(FetchRequest(), 0, version: version))
        try expectWholeAnswer(from: client, version: version)
        #expect(backlog.readCount.load(ordering: .relaxed) == 0)
    }

    @Test func aConsumerThatDoesNotReadGivesItsMemoryToOthersAndGetsItsAnswerLater() throws {
        let client = try stalledConsumer()
        let limit = backlog.memory.limitBytes(of: .answers)
        let others = MemoryGrant(limit / 2, for: .answers, in: backlog.memory)
        client.wait(seconds: 1)
        others.resize(to: 0)
        #expect(backlog.memory.usedBytes(of: .answers) <= 64 << 10)
        client.wait(seconds: 60)
        client.socket.resume()
        try expectWholeAnswer(from: client, version: 11)
        #expect(backlog.readCount.load(ordering: .relaxed) == 4 && client.channel.isActive)
    }

    @Test func batchesThatHaveChangedAreNeverSent() throws {
        let client = try stalledConsumer()
        client.wait(seconds: 6)
        backlog.batches.withLock { $0 = Backlog.batches(of: 2) }
        client.socket.resume()
        #expect(try client.answers() == [])
        #expect(!client.channel.isActive && backlog.memory.usedBytes(of: .answers) == 0)
    }

    @Test(arguments: [Int16(0), 1]) func aBatchBeyondTheNodesMemoryIsRefusedAndTheNextRequestRuns(acks: Int16) throws {
        let memory = MemoryBudget(totalBytes: 64 << 20)
        let authenticator = Authenticator(AccessSettings(), connections: ConnectionGate(memory: memory))
        let client = try Client(Stage().server(authenticator, apis: [KafkaAPI(pipelined: ProduceHandler.start)]))
        var (request, topic, partition) = (ProduceRequest(), ProduceRequest.Topic(), ProduceRequest.Partition())
        partition.records = [UInt8](repeating: 2, count: 17 << 20)
        (topic.name, topic.partitions) = ("t", [partition])
        (request.acks, request.topics) = (acks, [topic])
        var wire = try frame(request, 0, version: 9)
        request.topics = []
        request.acks = 1
        wire.writeImmutableBuffer(try frame(request, 1))
        while wire.readableBytes > 0, let part = wire.readSlice(length: min(wire.readableBytes, 1 << 20)) {
            try client.channel.writeInbound(part)
            #expect(memory.usedBytes(of: .requests) == 0)
        }
        var answers = try client.answers()
        #expect(
            answers.map { $0.peekInteger(as: Int32.self) } == (acks == 0 ? [1] : [0, 1]) && client.channel.isActive)
        guard acks == 1 else { return }
        answers[0].moveReaderIndex(forwardBy: 4)
        let response = try KafkaFrame.readResponse(to: ProduceRequest.self, version: 9, from: answers[0])
        #expect(response.topics.first?.partitions.map(\.errorCode) == [.messageTooLarge])
    }

    @Test func unreadMetadataHoldsNothingOfAFullNodeAndIsMadeAgain() async throws {
        let (calls, memory) = (Calls(), backlog.memory)
        let metadata = KafkaAPI { (_: MetadataRequest, _) async -> MetadataResponse in
            calls.count.add(1, ordering: .relaxed)
            var (response, topic) = (MetadataResponse(), MetadataResponse.Topic())
            topic.name = String(repeating: "t", count: 200)
            response.topics = Array(repeating: topic, count: 5000)
            return response
        }
        let authenticator = Authenticator(AccessSettings(), connections: ConnectionGate(memory: memory))
        let server = Stage().server(authenticator, apis: [metadata])
        let others = MemoryGrant(memory.limitBytes(of: .answers), for: .answers, in: memory)
        let channel = try await NIOAsyncTestingChannel { try attach(server, to: $0) }
        try await channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1))
        try await channel.testingEventLoop.executeInContext {
            let socket = Socket()
            socket.unfinished = []
            try channel.pipeline.syncOperations.addHandler(socket, position: .first)
        }
        try await channel.writeInbound(frame(MetadataRequest(), 0))
        let isStalled: @Sendable () throws -> Bool = {
            try channel.pipeline.syncOperations.handler(type: Socket.self).unfinished?.isEmpty == false
        }
        while try await !channel.testingEventLoop.executeInContext(isStalled) { await Task.yield() }
        #expect(memory.usedBytes(of: .answers) - others.bytes <= 16 << 10)
        others.resize(to: 0)
        try await channel.testingEventLoop.executeInContext {
            try channel.pipeline.syncOperations.handler(type: Socket.self).resume()
        }
        var answer = try await channel.waitForOutboundWrite(as: ByteBuffer.self)
        let length = answer.readInteger(as: Int32.self) ?? 0
        while answer.readableBytes < length {
            answer.writeImmutableBuffer(try await channel.waitForOutboundWrite(as: ByteBuffer.self))
        }
        answer.moveReaderIndex(forwardBy: 4)
        #expect(try KafkaFrame.readResponse(to: MetadataRequest.self, version: 3, from: answer).topics.count == 5000)
        #expect(calls.count.load(ordering: .relaxed) == 2)
        try await channel.close()
    }

    private final class Calls: Sendable { let count = Atomic(0) }
}

// etcd's JSON gateway, from the bytes of a connection to the bytes of its answers.
import Cluster
import Foundation
import GRPCCore
import Logging
import NIOCore
import NIOEmbedded
import NIOPosix
import ServiceLifecycle
import SuiteTraits
import Synchronization
import Testing

@testable import EtcdFrontEnd
@testable import FrontEndKit
@testable import GRPCFrontEnd
@testable import HTTPFrontEnd
@testable import KeyValue
@testable import ServerConfig

@Suite(.exclusive) struct GatewayTests {
    private struct Node: EtcdNodeSource {
        var problem: String?

        func etcdState() -> EtcdNodeState {
            var state = EtcdNodeState(clusterID: 11, memberID: 12)
            (state.term, state.leader, state.revision, state.history) = (13, 12, 1, .on)
            return state
        }

        func etcdStatus() -> EtcdNodeStatus {
            var status = EtcdNodeStatus(members: [])
            status.problem = problem
            return status
        }

        func membersWithLowDisk(completion: @escaping @Sendable (Result<[UInt64], RequestError>) -> Void) {
            completion(.success([]))
        }

        func moveLeader(to name: String, completion: @escaping @Sendable (Result<Int, RequestError>) -> Void) {}
    }

    /// Stands for the socket. While the client does not read, no write completes.
    private final class Socket: ChannelOutboundHandler {
        typealias OutboundIn = IOData

        var text = ""
        var isRead = true { didSet { complete() } }
        private var promises: [EventLoopPromise<Void>] = []

        func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
            if case .byteBuffer(let bytes) = unwrapOutboundIn(data) { text += String(buffer: bytes) }
            if let promise { promises.append(promise) }
        }

        func flush(context: ChannelHandlerContext) { complete() }

        private func complete() {
            if isRead { for promise in exchange(&promises, with: []) { promise.succeed() } }
        }
    }

    /// A connection of the gRPC port.
    private final class Wire {
        let store = WatchedStore(ringBytes: WatchLimits.ringBytes)
        let channel = EmbeddedChannel()
        let socket = Socket()
        let service: EtcdService

        init(problem: String? = nil) throws {
            let store = store
            service = EtcdService(
                node: Node(problem: problem), layer: RequestLayer { .success(store) },
                authenticator: Authenticator(AccessSettings()),
                metrics: RequestMetrics())
            try channel.pipeline.syncOperations.addHandler(socket)
            try SharedPortHTTP(etcd: service, logger: Logger(label: "test")).serve(
                ConnectionGate().accept(channel, on: .grpc), on: channel, executor: GRPCServerSettings.executor)
            try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        }

        /// Sends the text, and returns all that the node has written since the last call.
        @discardableResult func send(_ text: String = "") -> String {
            if !text.isEmpty {
                channel.pipeline.syncOperations.fireChannelRead(NIOAny(ByteBuffer(string: text)))
                channel.pipeline.syncOperations.fireChannelReadComplete()
            }
            repeat { channel.embeddedEventLoop.run() } while store.work.step()
            return exchange(&socket.text, with: "")
        }

        func finish() {
            socket.isRead = true
            channel.close(promise: nil)
            send()
            channel.embeddedEventLoop.advanceTime(by: .seconds(5))
        }
    }

    private static let watch = #"{"create_request":{"key":"YQ=="}}"#

    private func post(_ path: String, _ body: String, _ fields: String = "") -> String {
        "POST \(path) HTTP/1.1\r\nHost: localhost\r\n\(fields)Content-Length: \(body.utf8.count)\r\n\r\n\(body)"
    }

    private func get(_ path: String) -> String { "GET \(path) HTTP/1.1\r\nHost: localhost\r\n\r\n" }

    private func statuses(_ answers: String) -> [Int] {
        answers.components(separatedBy: "HTTP/1.1 ").dropFirst().compactMap { Int($0.prefix(3)) }
    }

    @Test func everyMethodHasAPath() {
        let paths = """
            kv/range kv/put kv/deleterange kv/txn kv/compaction watch lease/grant kv/lease/revoke lease/keepalive \
            kv/lease/timetolive kv/lease/leases cluster/member/list maintenance/alarm maintenance/status \
            auth/authenticate maintenance/defragment maintenance/hashkv maintenance/transfer-leadership lock/lock \
            lock/unlock election/campaign election/proclaim election/leader election/observe election/resign
            """
        #expect(paths.split(separator: " ").map { GatewayRoute.named($0)?.method } == EtcdMethod.allCases)
    }

    @Test(arguments: [1, 2, 5, 1000]) func objectsAreFoundHoweverTheyArrive(step: Int) throws {
        let objects = [#"{"a":"}\"{\\","b":[{},[]]}"#, "{}", #"{ "é" : 1 }"#]
        let bytes = Array((" " + objects[0] + objects[1] + "\r\n\t" + objects[2] + "\n").utf8)
        var splitter = JSONSplitter(bytesMax: objects[0].utf8.count, partsMax: 8)
        var found: [String] = []
        for start in stride(from: 0, to: bytes.count, by: step) {
            var chunk = ByteBuffer(bytes: bytes[start...].prefix(step))
            while let object = try splitter.next(from: &chunk) { found.append(String(decoding: object, as: UTF8.self)) }
        }
        #expect(found == objects && splitter.heldBytes == 0)
    }

    @Test func aMistakeGetsItsAnswerAndKeepsTheConnection() throws {
        let wire = try Wire()
        defer { wire.finish() }
        let many = [String](repeating: "{}", count: 2 * EtcdSettings().partsMax).joined(separator: ",")
        let cases: [(request: String, status: Int, text: String)] = [
            (get("/version"), 200, #"{"etcdserver":"3.5.24","etcdcluster":"3.5.0"}"#),
            (get("/health?serializable=true"), 200, #"{"health":"true","reason":""}"#),
            (post("/version", ""), 405, "use GET"),
            (get("/status"), 421, "--http"),
            (get("/v3/kv/range"), 501, "use POST"),
            (post("/v3/maintenance/snapshot", "{}"), 501, #""code":12"#),
            (post("/v3/cluster/member/promote", "{}"), 501, "Server cluster promote"),
            (post("/v3/election/resign", "{}"), 500, "field must be provided"),
            (post("/metrics", ""), 405, "use GET"),
            (post("/v3/kv/range", ""), 400, #""code":3,"message":"etcdserver: key is not provided""#),
            (post("/v3beta/kv/range", #"{"other":[1]} rest"#), 400, #""error":"etcdserver: key is not provided""#),
            (post("/v3/kv/range", #"{"key":"#), 400, "unexpected EOF"),
            (post("/v3/kv/range", "[]"), 400, "JSON objects"),
            (post("/v3/kv/range", #"{"key":"a key!"}"#), 400, "base64"),
            (post("/v3/kv/txn", #"{"x":"# + String(repeating: "[", count: 100)), 400, "too many operations"),
            (post("/v3/kv/txn", #"{"x":[\#(many)]}"#), 400, "too many operations"),
            (post("/v3/auth/authenticate", "{" + String(repeating: " ", count: 8192)), 429, "larger than max"),
            (post("/v3/watch", "x"), 400, #"{"error":{"code":3,"grpc_code":3,"http_code":400,"#),
            (post("/v3/kv/put", #"{"key":"YQ=="}"#, "Origin: http://other.example\r\n"), 403, "another site"),
            (post("/v3/kv/put", #"{"key":"YQ=="}"#, "Sec-Fetch-Site: cross-site\r\n"), 403, "another site"),
            (post("/v3/maintenance/status", ""), 200, #"{"header":{"cluster_id":"11","member_id":"12","#),
        ]
        for (request, status, text) in cases {
            let answer = wire.send(request)
            #expect(statuses(answer) == [status] && answer.contains(text), "\(request.prefix(80)): \(answer)")
        }
        #expect(statuses(wire.send(cases.map(\.request).joined())) == cases.map(\.status))
        #expect(wire.channel.isActive)
    }

    @Test func healthTellsAStrangerNoNames() throws {
        let wire = try Wire(problem: "node7 is gone")
        defer { wire.finish() }
        let answer = wire.send(get("/health"))
        #expect(statuses(answer) == [503] && answer.contains(#""health":"false""#) && !answer.contains("node7"))
    }

    @Test func theBodyIsAskedFor() throws {
        let wire = try Wire()
        defer { wire.finish() }
        let request = post("/v3/maintenance/status", "{}", "Expect: 100-continue\r\n")
        #expect(statuses(wire.send(String(request.dropLast(2)))) == [100])
        #expect(statuses(wire.send("{}")) == [200])
    }

    @Test(arguments: [false, true]) func aWatchEndsWithItsClient(isHalfClosed: Bool) throws {
        let wire = try Wire()
        defer { wire.finish() }
        let created = wire.send(post("/v3/watch", Self.watch + Self.watch))
        #expect(created.contains("chunked") && created.contains(#""watch_id":"1","created":true}}"# + "\n"))
        wire.store.write(["a"])
        #expect(wire.send().contains(#""events":[{"kv":{"key":"YQ==","create_revision":"2","mod_revision":"2","#))
        #expect(wire.store.watches?.watchCount == 2)
        if isHalfClosed {
            wire.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        } else {
            wire.channel.close(promise: nil)
        }
        wire.send()
        #expect(wire.store.watches?.watchCount == 0 && !wire.channel.isActive)
    }

    @Test func aWatchEndsAtItsDeadlineAndWhenTheNodeStops() throws {
        let wire = try Wire()
        defer { wire.finish() }
        wire.send(post("/v3/watch", Self.watch, "Grpc-Timeout: 2S\r\n"))
        wire.channel.embeddedEventLoop.advanceTime(by: .seconds(2))
        #expect(wire.send().contains(#"{"error":{"code":4,"#) && wire.store.watches?.watchCount == 0)
        #expect(wire.send(post("/v3/watch", Self.watch)).contains("created"))
        wire.channel.pipeline.fireUserInboundEventTriggered(ConnectionDrain())
        #expect(wire.send().contains(#"{"error":{"code":14,"#) && !wire.channel.isActive)
    }

    @Test func aWatcherThatDoesNotReadHoldsLittleAndMissesNothing() throws {
        let wire = try Wire()
        defer { wire.finish() }
        wire.send(post("/v3/watch", Self.watch))
        wire.socket.isRead = false
        var text = ""
        for _ in 0..<100 {
            wire.store.write(["a"], valueBytes: 6000)
            text += wire.send()
        }
        #expect(text.utf8.count < RouteDispatcher.unsentBytesMax + 9000)
        wire.socket.isRead = true
        text += wire.send()
        let revisions = text.components(separatedBy: #""mod_revision":""#).dropFirst()
        #expect(revisions.map { Int($0.prefix { $0 != "\"" }) } == Array(2...101))
    }

    @Test func aClientThatReadsNoAnswersGetsNoMoreAndIsCut() throws {
        let wire = try Wire()
        defer { wire.finish() }
        wire.socket.isRead = false
        #expect(statuses(wire.send(String(repeating: get("/version"), count: 1000))).count < 400)
        wire.channel.embeddedEventLoop.advanceTime(by: ConnectionFlow.unreadTimeMax)
        #expect(!wire.channel.isActive)
    }

    @Test func aClientThatDoesNotReadIsCutSoonWhileTheNodesBudgetIsSpent() throws {
        let wire = try Wire()
        defer { wire.finish() }
        wire.send(post("/v3/watch", Self.watch))
        wire.socket.isRead = false
        wire.store.write(["a"], valueBytes: UnsentBytes.stepBytes)
        wire.send()
        let pause = TimeAmount.seconds(Int64(OutputBudget.holdSecondsMax))
        wire.channel.embeddedEventLoop.advanceTime(by: pause)
        #expect(wire.channel.isActive && wire.service.output.usedBytes == UnsentBytes.stepBytes)
        wire.service.output.change(by: OutputBudget.defaultBytesMax)
        wire.channel.embeddedEventLoop.advanceTime(by: pause)
        wire.send()
        #expect(!wire.channel.isActive)
        #expect(wire.service.output.usedBytes == OutputBudget.defaultBytesMax)
    }

    @Test(arguments: [(["P", "OST"], 0x50), (["G"], 0x47), (["P", "RI"], nil)] as [([String], UInt8?)])
    func theSecondByteTellsPOSTFromHTTP2(chunks: [String], byte: UInt8?) throws {
        var told: [UInt8?] = []
        let channel = EmbeddedChannel(handler: FirstByte { first, _ in told.append(first) })
        for chunk in chunks { try channel.writeInbound(ByteBuffer(string: chunk)) }
        #expect(try told == [byte] && channel.readInbound() == ByteBuffer(string: chunks.joined()))
    }

    /// The gateway, the routes of keys and Hummingbird each answer some.
    @Test func pipelinedRequestsKeepTheirOrderOnTheHTTPPort() async throws {
        var logger = Logger(label: "test")
        logger.logLevel = .critical
        let (store, group) = (FakeStore(writeMilliseconds: 2), MultiThreadedEventLoopGroup.singleton)
        let layer = store.layer
        let (ports, port) = AsyncStream<Int>.makeStream()
        let server = HTTPServer(
            address: ListenAddress(host: "127.0.0.1", port: 0), layer: layer, node: FakeNode(),
            hashes: .running(FakeHashes()),
            cluster: BusyCluster(), group: group, logger: logger,
            authenticator: Authenticator(AccessSettings()),
            etcd: EtcdService(
                node: Node(), layer: layer, authenticator: Authenticator(AccessSettings()), metrics: RequestMetrics()),
            metrics: { "" }, onListening: { port.yield($0) })
        let services = ServiceGroup(configuration: .init(services: [server], logger: logger))
        let running = Task { try await services.run() }
        let number = try #require(await ports.first { _ in true })
        let cases: [(request: String, text: String)] = [
            (post("/v3/kv/put", #"{"key":"aw==","value":"dg=="}"#), "cluster_id"), (get("/get?key=k"), #""v""#),
            (get("/version"), "etcdserver"), (get("/health"), #""status":"ok""#), (get("/v3/nothing"), #""code":12"#),
            (get("/nothing"), "there is nothing"),
        ]
        for first in cases.indices {
            let sent = cases[first...] + cases
            let client = try LoopbackClient(port: number)
            try await client.send(sent.map(\.request).joined())
            client.closeSending()
            let answers = try await client.receiveAll().components(separatedBy: "HTTP/1.1 ").dropFirst()
            #expect(answers.count == sent.count)
            for (answer, wanted) in zip(answers, sent) { #expect(answer.contains(wanted.text), "\(answer)") }
        }
        await services.triggerGracefulShutdown()
        try await running.value
    }
}

// Clients of RESP and HTTP that write before they read, read slowly, or never read, on a node with little memory. The
// test controls the sockets and the clock.
import Cluster
import HTTPTypes
import KeyValue
import Logging
import NIOCore
import NIOEmbedded
import NIOHTTPTypes
import SuiteTraits
import Testing

@testable import FrontEndKit
@testable import HTTPFrontEnd
@testable import RESPFrontEnd
@testable import ServerConfig

/// The value of the key `SIZE-NUMBER-…` is `<NUMBER>` and so many bytes more.
private final class SizedValues: PlainKeysOnly {
    func confirmAtOnce(_: ReadConsistency) -> Bool { true }
    func confirm(_: ReadConsistency, reads: Int, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
    }
    func propose(_ runs: [WriteRun], completion: @escaping @Sendable (Int, Result<RunAnswer, RequestError>) -> Void) {}
    func read(_: [[UInt8]], bytesMax: Int, completion: @escaping @Sendable ([Result<[UInt8]?, RequestError>]) -> Void) {
    }

    func withValueInMemory(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        let parts = String(decoding: key.prefix(20), as: UTF8.self).split(separator: "-")
        let value = Array("<\(parts[1])>".utf8) + [UInt8](repeating: 0x76, count: Int(parts[0]) ?? 0)
        value.withUnsafeBytes { body($0) }
        return true
    }
}

/// A socket without buffers: it delivers input only when asked, and completes a write when the client reads it.
private final class Peer: ChannelOutboundHandler {
    typealias OutboundIn = IOData

    let channel: EmbeddedChannel
    var unsent = ByteBuffer()
    /// The client has closed its side behind `unsent`.
    var endsInput = false
    private(set) var received = ByteBuffer()
    private(set) var isEnded = false
    private var isAsked = false
    private var writes: [(bytes: ByteBuffer, promise: EventLoopPromise<Void>?)] = []

    init(on loop: EmbeddedEventLoop) { channel = EmbeddedChannel(loop: loop) }

    var numbers: [Int] {
        received.readableBytesView.split(separator: UInt8(ascii: "<")).dropFirst().compactMap {
            Int(String(decoding: $0.prefix { $0 != UInt8(ascii: ">") }, as: UTF8.self))
        }
    }

    func read(context: ChannelHandlerContext) { isAsked = true }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        if case .byteBuffer(let bytes) = unwrapOutboundIn(data) { writes.append((bytes, promise)) }
        noteWritability()
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        isEnded = true
        if mode == .all { context.close(promise: promise) } else { promise?.succeed() }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        for write in exchange(&writes, with: []) { write.promise?.fail(ChannelError.ioOnClosedChannel) }
    }

    private func noteWritability() {
        let isWritable = writes.reduce(0) { $0 + $1.bytes.readableBytes } < 1 << 20
        guard exchange(&channel.isWritable, with: isWritable) != isWritable else { return }
        channel.pipeline.fireChannelWritabilityChanged()
    }

    /// Sends what the node takes.
    func send() {
        while isAsked, unsent.readableBytes > 0, let part = unsent.readSlice(length: min(unsent.readableBytes, 20_000))
        {
            isAsked = false
            channel.pipeline.fireChannelRead(part)
            channel.pipeline.fireChannelReadComplete()
            if !isAsked { channel.read() }
        }
        guard isAsked, exchange(&endsInput, with: false) else { return }
        channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
    }

    /// Reads what has been written so far.
    func receive() {
        for write in exchange(&writes, with: []) {
            received.writeImmutableBuffer(write.bytes)
            write.promise?.succeed()
        }
        noteWritability()
    }
}

/// Stands for Hummingbird's task: it answers with the problem that its body has thrown.
private final class ProblemRouter: ChannelInboundHandler {
    typealias InboundIn = HTTPRequestPart
    typealias OutboundOut = HTTPResponsePart

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard let answer = (error as? HTTPProblem)?.answer else { return }
        context.write(wrapOutboundOut(.head(HTTPResponse(status: answer.status))), promise: nil)
        context.write(wrapOutboundOut(.body(answer.body)), promise: nil)
        context.writeAndFlush(wrapOutboundOut(.end(nil)), promise: nil)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case ChannelEvent.inputClosed = event { context.close(mode: .output, promise: nil) }
    }
}

@Suite(.shared) final class UnreadAnswerCasesTests {
    enum Spoken: CaseIterable {
        case resp, http, httpWithBodies
    }

    /// Requests may take 2 MiB of it, and answers 3.75 MiB.
    private var memory = MemoryBudget(totalBytes: 16 << 20)
    private lazy var gate: ConnectionGate = ConnectionGate(memory: memory)
    private lazy var layer: RequestLayer = RequestLayer(output: gate.output) { .success(SizedValues()) }
    private let loop = EmbeddedEventLoop()
    private var peers: [Peer] = []

    /// Connects a client that wants to send `count` reads, each of about 4 kB.
    private func connect(_ spoken: Spoken = .resp, count: Int, valueBytes: Int = 20_000) throws -> Peer {
        let peer = Peer(on: loop)
        let (pipeline, metrics) = (peer.channel.pipeline.syncOperations, RequestMetrics())
        let authenticator = Authenticator(AccessSettings(), connections: gate)
        let accepted = try gate.accept(peer.channel, on: spoken == .resp ? .resp : .http)
        try pipeline.addHandler(peer)
        if spoken == .resp {
            try pipeline.addHandler(
                RESPConnection(
                    requests: layer.requests(on: loop),
                    information: RESPInformation(node: FakeNode(), metrics: metrics, connectionsMax: 1),
                    scripts: ScriptEngine(), id: 1, operations: RESPOperations(metrics), authenticator: authenticator))
        } else {
            let keys = DirectKeyRoutes(
                requests: layer.requests(on: loop), operations: KeyMetrics(metrics, of: .http),
                authenticator: authenticator, connection: accepted)
            try pipeline.addHandlers(
                RequestDecoder.handlers(for: accepted, gate: gate, keys: keys, etcd: nil, logger: Logger(label: "test"))
            )
            try pipeline.addHandler(ProblemRouter())
        }
        try peer.channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        peer.channel.read()
        for number in 0..<count { peer.unsent.writeString(Self.request("\(valueBytes)-\(number)-", spoken)) }
        peers.append(peer)
        return peer
    }

    private static func request(_ key: String, _ spoken: Spoken) -> String {
        let (filler, head) = (
            String(repeating: "k", count: 4000), "GET /get?key=\(key) HTTP/1.1\r\nHost: localhost\r\n"
        )
        return switch spoken {
        case .resp: "*2\r\n$3\r\nGET\r\n$\(key.utf8.count + 4000)\r\n\(key)\(filler)\r\n"
        case .http: head + "Filler: \(filler)\r\n\r\n"
        case .httpWithBodies: head + "Content-Length: 4000\r\n\r\n" + String(repeating: " ", count: 4000)
        }
    }

    /// All clients send, and only the given ones read.
    private func run(milliseconds: Int, reading: [Peer] = []) {
        for _ in 0..<milliseconds / 10 {
            for peer in peers { peer.send() }
            for peer in reading { peer.receive() }
            loop.advanceTime(by: .milliseconds(10))
        }
    }

    /// These clients read once they have sent everything.
    private func run(milliseconds: Int, writingFirst: [Peer]) {
        for _ in 0..<milliseconds / 10 {
            run(milliseconds: 10, reading: writingFirst.filter { $0.unsent.readableBytes == 0 })
        }
    }

    private func expectAllMemoryBack(sourceLocation: SourceLocation = #_sourceLocation) {
        for peer in peers { peer.channel.close(promise: nil) }
        loop.advanceTime(by: .seconds(1))
        #expect(
            MemoryBudget.Use.allCases.filter { memory.usedBytes(of: $0) != 0 } == [], sourceLocation: sourceLocation)
    }

    @Test(arguments: Spoken.allCases) func aPipelineThatIsWrittenFirstIsServed(over spoken: Spoken) throws {
        let peer = try connect(spoken, count: 120)
        peer.endsInput = true
        run(milliseconds: 4000)
        #expect(peer.unsent.readableBytes == 0 && memory.usedBytes(of: .requests) > 200_000)
        #expect(memory.usedBytes(of: .connections) > 0)
        run(milliseconds: 1000, reading: [peer])
        #expect(peer.numbers == Array(0..<120) && peer.isEnded)
        expectAllMemoryBack()
    }

    @Test(arguments: Spoken.allCases) func aPipelineBeyondTheBudgetGetsAnError(over spoken: Spoken) throws {
        let peer = try connect(spoken, count: 600)
        run(milliseconds: 2000)
        #expect(peer.unsent.readableBytes > 0 && memory.availableBytes(for: .requests) > 800_000)
        run(milliseconds: 2000)
        #expect(peer.unsent.readableBytes == 0 && memory.usedBytes(of: .requests) < 100_000)
        run(milliseconds: 200, reading: [peer])
        let numbers = peer.numbers
        #expect(!numbers.isEmpty && numbers == Array(0..<numbers.count) && peer.isEnded)
        #expect(String(decoding: peer.received.readableBytesView.suffix(300), as: UTF8.self).contains("too long for"))
        expectAllMemoryBack()
    }

    @Test func eachCommandOfARefusedPipelineGetsAReply() throws {
        let peer = try connect(count: 900)
        run(milliseconds: 4000, writingFirst: [peer])
        let errors = peer.received.readableBytesView.split(separator: UInt8(ascii: "\n")).count {
            $0.starts(with: "-ERR the pipeline is too long".utf8)
        }
        #expect(errors > 500 && peer.numbers == Array(0..<900 - errors) && peer.isEnded)
        expectAllMemoryBack()
    }

    @Test(arguments: [Spoken.resp, .http]) func pipelinesThatFitAloneTakeTurns(over spoken: Spoken) throws {
        let writers = try (0..<6).map { _ in try connect(spoken, count: 240, valueBytes: 5000) }
        for _ in 0..<50 {
            run(milliseconds: 100, writingFirst: writers)
            #expect(memory.usedBytes(of: .requests) <= memory.ceilingBytes(of: .requests))
        }
        #expect(writers.allSatisfy { $0.numbers == Array(0..<240) && !$0.isEnded })
        expectAllMemoryBack()
    }

    @Test func thePipelineWithTheSlotDoesNotWaitForTheAnswersOfTheOthers() throws {
        let writers = try (0..<5).map { _ in try connect(count: 0) }
        for writer in writers {
            for number in 0..<200 {
                writer.unsent.writeString(Self.request("\(number < 3 ? 1_100_000 : 1)-\(number)-", .resp))
            }
        }
        run(milliseconds: 4000, writingFirst: writers)
        #expect(writers.allSatisfy { $0.numbers == Array(0..<200) && !$0.isEnded })
        expectAllMemoryBack()
    }

    @Test func aClientThatNeitherSendsNorReadsLosesItsSlot() throws {
        let idle = try connect(count: 240)
        run(milliseconds: 1000)
        let writer = try connect(count: 240)
        run(milliseconds: 4000, writingFirst: [writer])
        #expect(writer.numbers == Array(0..<240))
        run(milliseconds: 200, reading: [idle])
        #expect(idle.numbers.count < 240 && idle.isEnded)
        expectAllMemoryBack()
    }

    @Test(arguments: [Spoken.resp, .http]) func aLateReaderPassesManyThatDoNotRead(over spoken: Spoken) throws {
        memory = MemoryBudget(totalBytes: 64 << 20)
        for _ in 0..<150 { _ = try connect(spoken, count: 1, valueBytes: 500_000) }
        run(milliseconds: 3000)
        let reader = try connect(spoken, count: 3, valueBytes: 300_000)
        run(milliseconds: 100, reading: [reader])
        #expect(reader.numbers == [0, 1, 2] && !peers.contains { $0.isEnded })
        #expect(memory.usedBytes(of: .answers) <= memory.ceilingBytes(of: .answers) * 9 / 8)
        expectAllMemoryBack()
    }

    @Test func theNewestReaderIsServedOnceTheFirstThatDoNotReadAreCut() throws {
        for _ in 0..<20 { _ = try connect(count: 3, valueBytes: 1_000_000) }
        let reader = try connect(count: 1, valueBytes: 1_000_000)
        run(milliseconds: 6500, reading: [reader])
        #expect(reader.numbers == [0])
        expectAllMemoryBack()
    }

    @Test(arguments: [Spoken.resp, .http]) func aClientThatHasReadPassesACrowdAroundIt(over spoken: Spoken) throws {
        memory = MemoryBudget(totalBytes: 64 << 20)
        let reader = try connect(spoken, count: 1, valueBytes: 10)
        let request = try connect(spoken, count: 1, valueBytes: 300_000)
        let again = exchange(&request.unsent, with: ByteBuffer())
        run(milliseconds: 10, reading: [reader])
        for _ in 0..<100 { _ = try connect(spoken, count: 1, valueBytes: 300_000) }
        run(milliseconds: 10)
        reader.unsent = again
        run(milliseconds: 10)
        for _ in 0..<100 { _ = try connect(spoken, count: 1, valueBytes: 300_000) }
        run(milliseconds: 1500, reading: [reader])
        #expect(reader.numbers == [0, 0] && !peers.contains { $0.isEnded })
        expectAllMemoryBack()
    }

    @Test func theCursorsOfScanAreCounted() {
        do {
            let cursors = RESPCursors(memory: memory)
            for _ in 0..<3000 { _ = cursors.position(of: cursors.cursor(at: [UInt8](repeating: 1, count: 4096))) }
            withExtendedLifetime(cursors) { #expect((7 << 20..<9 << 20).contains(memory.usedBytes(of: .connections))) }
        }
        expectAllMemoryBack()
    }

    @Test func aClientThatReadsWhileItSendsIsOnlySlowed() throws {
        let peer = try connect(count: 600, valueBytes: 10_000)
        for pause in [2000, 10_000, 10_000] {
            run(milliseconds: pause)
            #expect(peer.unsent.readableBytes > 0)
            run(milliseconds: 10, reading: [peer])
        }
        run(milliseconds: 1000, reading: [peer])
        #expect(peer.numbers == Array(0..<600) && !peer.isEnded)
        expectAllMemoryBack()
    }

    @Test func aLargeRequestPassesAClientThatHoardsInput() throws {
        _ = try connect(count: 600)
        run(milliseconds: 1000)
        let other = try connect(count: 0)
        other.unsent.writeString("*2\r\n$4\r\nECHO\r\n$900000\r\n" + String(repeating: "e", count: 900_000) + "\r\n")
        run(milliseconds: 20, reading: [other])
        #expect(other.received.readableBytes > 900_000)
        expectAllMemoryBack()
    }

    @Test(arguments: [100_000, 1_000_000]) func twelveThatDoNotReadHoldUpNoReader(valueBytes: Int) throws {
        for _ in 0..<12 { _ = try connect(count: 30, valueBytes: valueBytes) }
        run(milliseconds: 100)
        #expect(memory.usedBytes(of: .answers) <= memory.ceilingBytes(of: .answers) * 9 / 8)
        let reader = try connect(count: 1, valueBytes: 100_000)
        run(milliseconds: 10, reading: [reader])
        #expect(reader.numbers == [0])
        expectAllMemoryBack()
    }

    @Test func aLargeAnswerWaitsUntilThoseWhoDoNotReadAreCut() throws {
        let deaf = try (0..<3).map { _ in try connect(count: 1, valueBytes: 1_000_000) }
        let reader = try connect(count: 1, valueBytes: 1_000_000)
        run(milliseconds: 4000, reading: [reader])
        #expect(reader.received.readableBytes == 0 && memory.waitingCount(for: .answers) == 1)
        run(milliseconds: 2000, reading: [reader])
        #expect(reader.received.readableBytes > 1_000_000 && deaf.contains { $0.isEnded })
        expectAllMemoryBack()
    }
}

// A connection that ends sends its last answer in full, unless the client never reads it.
import Logging
import NIOCore
import NIOEmbedded
import NIOHTTP1
import SuiteTraits
import Testing

@testable import FrontEndKit
@testable import HTTPFrontEnd
@testable import RESPFrontEnd
@testable import ServerConfig

/// A socket whose writes stay pending until the client reads. It records closes.
private final class FullSocket: ChannelOutboundHandler {
    typealias OutboundIn = NIOAny

    private var pending: [EventLoopPromise<Void>?] = []
    private(set) var closes: [CloseMode] = []

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        pending.append(promise)
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        closes.append(mode)
        if mode == .all { context.close(promise: promise) } else { promise?.succeed() }
    }

    func completeWrites() {
        while !pending.isEmpty { pending.removeFirst()?.succeed() }
    }
}

@Suite(.exclusive) struct LastAnswerTests {
    enum Ending: CaseIterable {
        case respQuit, httpClose, httpKeepAlive
    }

    private func withPendingAnswer(_ ending: Ending, _ body: (EmbeddedChannel, FullSocket) -> Void) throws {
        let socket = FullSocket()
        let channel = EmbeddedChannel(handler: socket)
        channel.embeddedEventLoop.advanceTime(to: .now())
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        let pipeline = channel.pipeline.syncOperations
        if ending == .respQuit {
            try pipeline.addHandler(RESPConnection(FakeStore().layer, on: channel.eventLoop))
            try channel.writeInbound(ByteBuffer(string: "QUIT\r\n"))
        } else {
            try pipeline.addHandler(HTTPConnectionHandler())
            var head = HTTPRequestHead(version: .http1_1, method: .GET, uri: "/", headers: ["Host": "a"])
            if ending == .httpClose { head.headers.add(name: "Connection", value: "close") }
            try channel.writeInbound(HTTPServerRequestPart.head(head))
            try channel.writeInbound(HTTPServerRequestPart.end(nil))
            channel.write(HTTPServerResponsePart.head(.init(version: .http1_1, status: .ok)), promise: nil)
            channel.writeAndFlush(HTTPServerResponsePart.end(nil), promise: nil)
            // Hummingbird does this when no further request can come.
            channel.close(mode: .output, promise: nil)
        }
        body(channel, socket)
        socket.completeWrites()
        _ = try channel.finish(acceptAlreadyClosed: true)
    }

    @Test(arguments: Ending.allCases) func aSlowReaderGetsTheWholeAnswer(ending: Ending) throws {
        try withPendingAnswer(ending) { channel, socket in
            channel.embeddedEventLoop.advanceTime(by: .seconds(10))
            #expect(socket.closes.isEmpty)
            socket.completeWrites()
            #expect(socket.closes == [.output])
            channel.embeddedEventLoop.advanceTime(by: .seconds(2))
            #expect(socket.closes == [.output, .all])
        }
    }

    @Test(arguments: Ending.allCases) func aHalfCloseWaitsForTheAnswer(ending: Ending) throws {
        try withPendingAnswer(ending) { channel, socket in
            channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
            #expect(socket.closes.isEmpty)
            socket.completeWrites()
            #expect(socket.closes == [.all])
        }
    }

    @Test(arguments: Ending.allCases) func aHalfCloseAfterTheAnswerClosesAtOnce(ending: Ending) throws {
        try withPendingAnswer(ending) { channel, socket in
            socket.completeWrites()
            channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
            #expect(socket.closes == [.output, .all])
        }
    }

    @Test(arguments: Ending.allCases) func aClientThatNeverReadsIsDropped(ending: Ending) throws {
        try withPendingAnswer(ending) { channel, socket in
            channel.embeddedEventLoop.advanceTime(by: .seconds(ending == .respQuit ? 15 : 120))
            #expect(socket.closes == [.all])
        }
    }

    @Test(arguments: ["Content-Length: 9\r\n\r\nhalf", "Transfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n"])
    func aRouteLearnsThatTheNodeHasCutItsBody(rest: String) throws {
        let (channel, gate) = (EmbeddedChannel(), ConnectionGate())
        let accepted = try gate.accept(channel, on: .http)
        let keys = DirectKeyRoutes(
            requests: FakeStore().layer.requests(on: channel.eventLoop),
            operations: KeyMetrics(RequestMetrics(), of: .http),
            authenticator: .off, connection: accepted)
        try channel.pipeline.syncOperations.addHandlers(
            RequestDecoder.handlers(for: accepted, gate: gate, keys: keys, etcd: nil, logger: Logger(label: "test")))
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        channel.pipeline.fireChannelRead(ByteBuffer(string: "PUT /v1/kv/k HTTP/1.1\r\nHost: a\r\n" + rest))
        channel.pipeline.fireChannelReadComplete()
        try channel.throwIfErrorCaught()
        channel.close(promise: nil)
        channel.embeddedEventLoop.run()
        #expect(throws: HTTPParserError.invalidEOFState) { try channel.throwIfErrorCaught() }
    }

    @Test(arguments: Ending.allCases) func aFullCloseDoesNotWait(ending: Ending) throws {
        try withPendingAnswer(ending) { channel, socket in
            channel.close(promise: nil)
            #expect(socket.closes == [.all])
        }
    }
}

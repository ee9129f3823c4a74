// Handlers must not be able to tell a ``SocketChannel`` from SwiftNIO's channel, so these tests run on both.
import Cluster
import Glibc
import NIOCore
import NIOPosix
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import FrontEndKit

@Suite(.exclusive) struct SocketChannelTests {
    enum Maker: CaseIterable { case strata, library }

    /// Notes a connection's events and input.
    private final class Recorder: ChannelDuplexHandler, SocketReader, Sendable {
        typealias InboundIn = ByteBuffer
        typealias OutboundIn = ByteBuffer

        struct State {
            var channel: (any Channel)?
            var events: [String] = []
            /// Kept, so that a buffer which is used again too early shows.
            var input: [ByteBuffer] = []
            var reads = true
        }

        let state = Mutex(State())

        var events: [String] { state.withLock { $0.events } }
        var input: [UInt8] { state.withLock { $0.input.flatMap(\.readableBytesView) } }

        private func note(_ event: String) { state.withLock { $0.events.append(event) } }

        func take(_ bytes: ByteBuffer) { state.withLock { $0.input.append(bytes) } }
        func completeReads() -> Bool { state.withLock { $0.reads } }
        func channelRead(context: ChannelHandlerContext, data: NIOAny) { take(unwrapInboundIn(data)) }
        func read(context: ChannelHandlerContext) { if completeReads() { context.read() } }
        func channelActive(context: ChannelHandlerContext) { state.withLock { $0.channel = context.channel } }
        func channelInactive(context: ChannelHandlerContext) { note("inactive") }
        func handlerRemoved(context: ChannelHandlerContext) { note("removed") }
        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) { note("\(event)") }

        func channelWritabilityChanged(context: ChannelHandlerContext) {
            note(context.channel.isWritable ? "writable" : "full")
        }
    }

    private let recorder = Recorder()
    /// More than the buffers of two sockets hold.
    private static let large = ByteBuffer(repeating: 7, count: 24 << 20)

    private func connect(
        _ maker: Maker, allowsHalfClosure: Bool = true
    ) async throws -> (client: LoopbackClient, channel: any Channel) {
        let setUp: ListeningChannel.SetUp = { [recorder] channel in
            try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: allowsHalfClosure)
            try channel.pipeline.syncOperations.addHandler(recorder)
        }
        let listener =
            switch maker {
            case .strata:
                try await ListeningChannel.bind(
                    host: "127.0.0.1", port: 0, on: .ofTests, name: "test", diagnostics: Diagnostics(), setUp: setUp)
            case .library:
                try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                    .childChannelInitializer { channel in channel.eventLoop.makeCompletedFuture { try setUp(channel) } }
                    .bind(host: "127.0.0.1", port: 0).get()
            }
        let client = try LoopbackClient(port: try #require(listener.localAddress?.port))
        #expect(try await until { recorder.state.withLock { $0.channel != nil } })
        try await listener.close()
        return (client, try #require(recorder.state.withLock { $0.channel }))
    }

    @Test(arguments: Maker.allCases) func inputThatAHandlerKeepsStaysWhole(maker: Maker) async throws {
        let (client, channel) = try await connect(maker, allowsHalfClosure: false)
        #expect(channel.remoteAddress?.ipAddress == "127.0.0.1")
        let bytes = (0..<400_000).map { UInt8($0 % 251) }
        try await client.send(bytes)
        client.closeSending()
        try await channel.closeFuture.get()
        #expect(recorder.input == bytes)
        #expect(recorder.events == ["inactive", "removed"])
    }

    @Test(arguments: Maker.allCases) func aClientThatHasStoppedSendingGetsItsAnswer(maker: Maker) async throws {
        let (client, channel) = try await connect(maker)
        client.closeSending()
        #expect(try await until { recorder.events == ["inputClosed"] })
        try await channel.writeAndFlush(ByteBuffer(string: "late"))
        try await channel.close(mode: .output)
        #expect(try await client.receiveAll() == "late")
        try await channel.closeFuture.get()
        #expect(recorder.events == ["inputClosed", "inactive", "removed"])
    }

    @Test(arguments: Maker.allCases) func theEndIsSeenWhileReadsArePaused(maker: Maker) async throws {
        recorder.state.withLock { $0.reads = false }
        let (client, channel) = try await connect(maker)
        try await client.send("unread")
        for _ in 0..<20 { try await channel.eventLoop.submit {}.get() }
        #expect(recorder.input.isEmpty)
        client.closeSending()
        #expect(try await until { recorder.events == ["inputClosed"] })
        #expect(recorder.input == Array("unread".utf8))
        try await channel.close()
    }

    @Test(arguments: Maker.allCases) func theOutputClosesBehindWritesThatHadToWait(maker: Maker) async throws {
        let (client, channel) = try await connect(maker)
        let written: EventLoopFuture<Void> = channel.writeAndFlush(Self.large)
        for _ in 0..<1000 { channel.write(ByteBuffer(string: "ab"), promise: nil) }
        channel.flush()
        #expect(try await channel.getOption(.bufferedWritableBytes).get() > 2000)
        #expect(!channel.isWritable)
        let closed: EventLoopFuture<Void> = channel.close(mode: .output)
        let text = try await client.receiveAll()
        #expect(text.utf8.count == Self.large.readableBytes + 2000)
        #expect(text.hasSuffix(String(repeating: "ab", count: 1000)))
        try await written.and(closed).map { _ in }.get()
        try await channel.close()
        try await channel.closeFuture.get()
        #expect(recorder.events == ["full", "writable", "outputClosed", "inactive", "removed"])
    }

    @Test(arguments: Maker.allCases) func writesFailWhenTheClientIsGone(maker: Maker) async throws {
        var (client, channel): (LoopbackClient?, any Channel) = try await connect(maker)
        let written: EventLoopFuture<Void> = channel.writeAndFlush(Self.large)
        #expect(try await client?.receive(1) == [7])
        client = nil
        await #expect(throws: (any Error).self) { try await written.get() }
        try await channel.closeFuture.get()
        #expect(!channel.isActive)
        await #expect(throws: ChannelError.ioOnClosedChannel) { try await channel.writeAndFlush(ByteBuffer()) }
        await #expect(throws: ChannelError.alreadyClosed) { try await channel.close() }
    }

    @Test func aChannelOutlivesAResetUntilItsDeadline() async throws {
        var (client, channel): (LoopbackClient?, any Channel) = try await connect(.strata)
        let socket = try #require(channel as? SocketChannel)
        try await socket.eventLoop.submit { socket.outliveReset(for: .milliseconds(500)) }.get()
        let written: EventLoopFuture<Void> = channel.writeAndFlush(Self.large)
        #expect(try await client?.receive(1) == [7])
        try await client?.send("last")
        client = nil
        try await written.get()
        try await channel.closeFuture.get()
        #expect(recorder.input == Array("last".utf8))
        #expect(recorder.events == ["full", "inputClosed", "writable", "inactive", "removed"])
    }

    @Test func aWritePastThePipelineNeverOvertakesOneInIt() async throws {
        let (client, channel) = try await connect(.strata)
        let socket = try #require(channel as? SocketChannel)
        let taken = try await socket.eventLoop.submit { [recorder] in
            socket.bypassPipeline(to: recorder)
            let first = socket.sendAtOnce(ByteBuffer(string: "a"))
            socket.write(ByteBuffer(string: "b"), promise: nil)
            defer { socket.flush() }
            return [first, socket.sendAtOnce(ByteBuffer(string: "c"))]
        }.get()
        #expect(taken == [1, 0])
        try await client.send("in")
        #expect(try await until { recorder.input == Array("in".utf8) })
        try await channel.close()
        #expect(try await client.receiveAll() == "ab")
        #expect(try await socket.eventLoop.submit { socket.sendAtOnce(ByteBuffer(string: "d")) }.get() == 0)
    }

    @Test func aConnectionThatCannotBeSetUpIsClosed() async throws {
        let listener = try await ListeningChannel.bind(
            host: "127.0.0.1", port: 0, on: .ofTests, name: "test", diagnostics: Diagnostics()
        ) { _ in throw ChannelError.operationUnsupported }
        let port = try #require(listener.localAddress?.port)
        #expect(try await LoopbackClient(port: port).receiveAll().isEmpty)
        let second = await #expect(throws: IOError.self) {
            try await ListeningChannel.bind(
                host: "127.0.0.1", port: port, on: .ofTests, name: "test", diagnostics: Diagnostics()
            ) { _ in }
        }
        #expect(second?.errnoCode == EADDRINUSE)
        try await listener.close()
    }
}

// The gRPC transport frame by frame, on an event loop and a clock that the test runs by hand.
import Base
import Cluster
import Foundation
import GRPCCore
import KeyValue
import NIOCore
import NIOEmbedded
import NIOHPACK
import NIOHTTP2
import ServerConfig
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import FrontEndKit
@testable import GRPCFrontEnd

/// Every key has a value of 1 MiB, at once. Writes are never answered.
private final class LargeValues: PlainKeysOnly {
    static let value = [UInt8](repeating: 7, count: 1 << 20)

    func propose(_ runs: [WriteRun], completion: @escaping @Sendable (Int, Result<RunAnswer, RequestError>) -> Void) {}
    func confirmAtOnce(_ consistency: ReadConsistency) -> Bool { true }
    func confirm(_: ReadConsistency, reads: Int, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
    }
    func read(_: [[UInt8]], bytesMax: Int, completion: @escaping @Sendable ([Result<[UInt8]?, RequestError>]) -> Void) {
    }

    func withValueInMemory(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        Self.value.withUnsafeBytes { body($0) }
        return true
    }
}

@Suite(.shared) struct GRPCConnectionTests {
    /// A ``GRPCConnection`` without the HTTP/2 library: the test sends frames and reports closed streams.
    private struct Wire {
        let channel = EmbeddedChannel()

        init() throws {
            let gate = ConnectionGate()
            let keys = KeyMethods(
                layer: RequestLayer { .success(LargeValues()) }, authenticator: .off,
                operations: KeyOperations(RequestMetrics(), of: .grpc), tracer: nil)
            try channel.pipeline.syncOperations.addHandler(
                GRPCConnection(try gate.accept(channel, on: .grpc), gate: gate, keys: keys, on: channel.eventLoop) {
                    _ in
                })
            try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
            #expect(try sent() == ["0 window \(GRPCServerSettings.windowBytes - 65_535)"])
        }

        func send(_ payload: HTTP2Frame.FramePayload, on stream: Int = 0) throws {
            try channel.writeInbound(HTTP2Frame(streamID: HTTP2StreamID(stream), payload: payload))
        }

        func call(
            _ method: String, on stream: Int, _ bytes: ByteBuffer = ByteBuffer(message: [0x0a, 1, 97]),
            fields: [(String, String)] = [], isLast: Bool = true
        ) throws {
            var headers: HPACKHeaders = [
                ":method": "POST", ":path": "/strata.v1.\(method)", "content-type": "application/grpc",
            ]
            for (name, value) in fields { headers.replaceOrAdd(name: name, value: value) }
            try send(.headers(.init(headers: headers)), on: stream)
            try send(.data(.init(data: .byteBuffer(bytes), endStream: isLast)), on: stream)
        }

        func close(stream: Int) {
            channel.pipeline.fireUserInboundEventTriggered(
                StreamClosedEvent(streamID: HTTP2StreamID(stream), reason: nil))
            channel.embeddedEventLoop.run()
        }

        func wait(seconds: Int64) { channel.embeddedEventLoop.advanceTime(by: .seconds(seconds)) }

        /// The frames since the last call, each as its stream and its meaning.
        func sent() throws -> [String] {
            var lines: [String] = []
            while let frame = try channel.readOutbound(as: HTTP2Frame.self) {
                let text =
                    switch frame.payload {
                    case .headers(let head):
                        head.headers.first(name: "grpc-status").map { "status \($0)" } ?? head.headers.first(
                            name: ":status") ?? ""
                    case .data: "data"
                    case .windowUpdate(let bytes): "window \(bytes)"
                    case .ping(let data, _): "ping \(data.integer)"
                    case .goAway(let last, let code, _): "goaway \(last == .maxID ? -1 : Int(last)) \(code.networkCode)"
                    case .rstStream(let code): "reset \(code.networkCode)"
                    default: "other"
                    }
                lines.append("\(Int(frame.streamID)) \(text)")
            }
            return lines
        }

        func finish() throws { _ = try channel.finish(acceptAlreadyClosed: true) }
    }

    @Test func whatIsNoCallIsRefusedAndTheConnectionLivesOn() throws {
        let wire = try Wire()
        try wire.call("KeyValue/Get", on: 1, fields: [("content-type", "text/html")])
        try wire.call("KeyValue/Get", on: 3, fields: [(":method", "GET")])
        try wire.call("KeyValue/Get", on: 5, fields: [("grpc-encoding", "gzip")])
        try wire.call("KeyValue/Get", on: 7, ByteBuffer(bytes: [1, 0, 0, 0, 0]))
        try wire.call("KeyValue/Get", on: 9, ByteBuffer(bytes: [0, 0, 0, 0, 0, 0, 0, 0, 0, 0]))
        try wire.call("KeyValue/Get", on: 11, ByteBuffer(bytes: [0, 0, 0, 0, 2, 0]))
        try wire.call("KeyValue/Get", on: 13, ByteBuffer())
        try wire.call("KeyValue/Get", on: 15, ByteBuffer(message: [0xff]))
        try wire.call("KeyValue/Get", on: 17)
        let statuses = ["3 status 3", "5 status 12"] + [7, 9, 11, 13].map { "\($0) status 13" } + ["15 status 3"]
        #expect(try wire.sent() == ["1 415"] + statuses + ["17 200", "17 data", "17 status 0"])
        try wire.finish()
    }

    @Test func answersWaitUntilEarlierOnesHaveLeft() throws {
        let wire = try Wire()
        for stream in stride(from: 1, to: 200, by: 2) { try wire.call("KeyValue/Get", on: stream) }
        #expect(try wire.sent().filter { $0.hasSuffix("data") } == ["1 data", "3 data", "5 data", "7 data"])
        // The client cancels a call that waits; then one answer leaves.
        wire.close(stream: 9)
        wire.close(stream: 1)
        #expect(try wire.sent() == ["11 200", "11 data", "11 status 0"])
        try wire.finish()
    }

    private func pipeline(_ count: Int, _ request: Strata_V1_PipelineOperation.OneOf_Request) throws -> ByteBuffer {
        let operations = Array(repeating: Strata_V1_PipelineOperation.with { $0.request = request }, count: count)
        return ByteBuffer(message: try Strata_V1_PipelineRequest.with { $0.operations = operations }.serializedBytes())
    }

    @Test func aPipelinesValuesAreReadAsEarlierOnesLeave() throws {
        let wire = try Wire()
        try wire.call("KeyValue/Pipeline", on: 1, pipeline(6, .get(.with { $0.key = Data([1]) })))
        #expect(try wire.sent() == ["1 200", "1 data", "1 data", "1 data", "1 data"])
        wire.channel.embeddedEventLoop.run()
        #expect(try wire.sent() == ["1 data", "1 data", "1 status 0"])
        try wire.finish()
    }

    @Test func pipelinesAreBounded() throws {
        let (wire, put) = (try Wire(), Strata_V1_PipelineOperation.OneOf_Request.put(.with { $0.key = Data([1]) }))
        try wire.call("KeyValue/Pipeline", on: 1, pipeline(0, put))
        try wire.call("KeyValue/Pipeline", on: 3, pipeline(129, put))
        #expect(try wire.sent() == ["1 200", "1 status 0", "3 status 3"])
        let full = try pipeline(128, put)
        for stream in stride(from: 5, through: 261, by: 2) { try wire.call("KeyValue/Pipeline", on: stream, full) }
        #expect(try wire.sent() == ["261 status 14"])
        wire.close(stream: 5)
        try wire.call("KeyValue/Pipeline", on: 263, full)
        #expect(try wire.sent().isEmpty)
        try wire.finish()
    }

    @Test func theServerSaysNothingBeforeTheFirstByte() throws {
        var first: [UInt8] = []
        let (talker, silent) = (EmbeddedChannel(), EmbeddedChannel())
        for channel in [talker, silent] {
            try channel.pipeline.syncOperations.addHandler(FirstByte { byte, _ in first.append(byte) })
            try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        }
        for text in ["PR", "I"] { try talker.writeInbound(ByteBuffer(string: text)) }
        #expect(first == [UInt8(ascii: "P")])
        #expect(try [talker.readInbound(), talker.readInbound()] == ["PR", "I"].map { ByteBuffer(string: $0) })
        for channel in [talker, silent] { channel.embeddedEventLoop.advanceTime(by: ConnectionLimits.requestTimeMax) }
        #expect(talker.isActive && !silent.isActive)
        _ = try talker.finish()
    }

    @Test func aClientsDeadlineEndsAWrite() throws {
        let wire = try Wire()
        try wire.call("KeyValue/Put", on: 1, fields: [("grpc-timeout", "1n")])
        wire.wait(seconds: 1)
        #expect(try wire.sent() == ["1 status 4"])
        try wire.finish()
    }

    @Test func aWindowIsRefilledForALargeMessageButNotForMessagesThatNobodyReads() throws {
        let (wire, half) = (try Wire(), GRPCServerSettings.windowBytes / 2)
        var large = ByteBuffer(message: [UInt8](repeating: 0, count: 2 * half))
        large.moveWriterIndex(to: half)
        try wire.call("KeyValue/Put", on: 1, large, isLast: false)
        try wire.call(
            "LogBroker/ProduceStream", on: 3, ByteBuffer(message: [UInt8](repeating: 0, count: half)), isLast: false)
        wire.channel.embeddedEventLoop.run()
        #expect(try wire.sent() == ["1 window \(half)"])
        try wire.finish()
    }

    @Test func aMessageThatNeverEndsIsReset() throws {
        let wire = try Wire()
        try wire.call("KeyValue/Put", on: 1, ByteBuffer(bytes: [0, 0, 0, 1, 0]), isLast: false)
        for _ in 0..<25 {
            #expect(try wire.sent().isEmpty)
            try wire.send(.data(.init(data: .byteBuffer(ByteBuffer(bytes: [0])))), on: 1)
            wire.wait(seconds: 5)
        }
        #expect(try wire.sent() == ["1 reset 8"])
        try wire.finish()
    }

    @Test func aSilentClientIsPingedThenSentAwayThenClosed() throws {
        let wire = try Wire()
        wire.wait(seconds: 15)
        #expect(try wire.sent() == ["0 ping 1"])
        try wire.send(.ping(HTTP2PingData(withInteger: 1), ack: true))
        wire.wait(seconds: 20)
        #expect(try wire.sent() == ["0 ping 1", "0 goaway -1 0", "0 ping 2"] && wire.channel.isActive)
        wire.wait(seconds: 105)
        #expect(!wire.channel.isActive)
        try wire.finish()
    }

    @Test func tooManyPingsEndTheConnection() throws {
        let wire = try Wire()
        for _ in 0..<10 {
            wire.wait(seconds: 1)
            try wire.send(.ping(HTTP2PingData(), ack: false))
        }
        for _ in 0..<ConnectionControl.pingStrikesMax { try wire.send(.ping(HTTP2PingData(), ack: false)) }
        #expect(try wire.sent().isEmpty)
        try wire.send(.ping(HTTP2PingData(), ack: false))
        #expect(try wire.sent() == ["0 goaway 0 11"] && !wire.channel.isActive)
        try wire.finish()
    }

    /// Go's client measures the bandwidth with a ping for each round trip.
    @Test func aClientMayPingWhileALongAnswerLeaves() throws {
        let wire = try Wire()
        for _ in 0..<10 {
            for window in [0, 65_535] {
                wire.channel.pipeline.fireUserInboundEventTriggered(
                    NIOHTTP2WindowUpdatedEvent(
                        streamID: .rootStream, inboundWindowSize: nil, outboundWindowSize: window))
            }
            try wire.send(.ping(HTTP2PingData(), ack: false))
        }
        #expect(try wire.sent().isEmpty && wire.channel.isActive)
        try wire.finish()
    }

    @Test func framesForUnknownStreamsEndTheConnection() throws {
        let wire = try Wire()
        for _ in 0...GRPCConnection.strayFramesMax {
            #expect(wire.channel.isActive)
            wire.channel.pipeline.fireErrorCaught(NIOHTTP2Errors.noSuchStream(streamID: 99))
        }
        #expect(!wire.channel.isActive)
        try wire.finish()
    }

    @Test func aStoppingNodeServesCallsThatWereOnTheirWay() throws {
        let wire = try Wire()
        wire.channel.pipeline.fireUserInboundEventTriggered(ConnectionDrain())
        try wire.call("KeyValue/Get", on: 1)
        try wire.send(.ping(HTTP2PingData(withInteger: 2), ack: true))
        #expect(try wire.sent() == ["0 goaway -1 0", "0 ping 2", "1 200", "1 data", "1 status 0", "0 goaway 1 0"])
        #expect(wire.channel.isActive)
        wire.close(stream: 1)
        #expect(!wire.channel.isActive)
        try wire.finish()
    }

    @Test func aStatusMessageIsAValidField() {
        let headers = HPACKHeaders().adding(Status(code: .aborted, message: " 100% ü\r\n "))
        #expect(headers.first(name: "grpc-message") == "%20100%25 %C3%BC%0D%0A%20")
    }
}

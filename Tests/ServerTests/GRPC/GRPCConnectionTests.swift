// The gRPC transport frame by frame, on an event loop and a clock that the test runs by hand.
import Base
import Cluster
import Foundation
import GRPCCore
import KeyValue
import NIOCore
import NIOEmbedded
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
    private func connect(window: Int = 1 << 30, acceptsSettings: Bool = true, isStranger: Bool = false) throws
        -> GRPCWire
    {
        try GRPCWire(
            RequestLayer { .success(LargeValues()) }, window: window, acceptsSettings: acceptsSettings,
            isStranger: isStranger)
    }

    @Test func aLargeReadWaitsUntilAnUnreadAnswerIsDropped() throws {
        let gate = ConnectionGate(memory: MemoryBudget(totalBytes: 800_000))
        let layer = RequestLayer(output: gate.output) { .success(LargeValues()) }
        let (deaf, reader) = try (GRPCWire(layer, window: 0, gate: gate), GRPCWire(layer, window: 1 << 30, gate: gate))
        for wire in [deaf, reader] { try wire.call("KeyValue/Get", on: 1) }
        reader.wait(seconds: 1)
        #expect(try reader.sent().isEmpty)
        deaf.wait(seconds: 10)
        // The freed memory is granted to the waiting read at once.
        #expect(try deaf.sent().contains("1 reset 2") && gate.output.usedBytes == LargeValues.value.count)
        reader.wait(seconds: 1)
        #expect(try reader.sent() == ["1 200", "1 data", "1 status 0"] && gate.output.usedBytes == 0)
        for wire in [deaf, reader] { try wire.finish() }
    }

    @Test func whatIsNoCallIsRefusedAndTheConnectionLivesOn() throws {
        let wire = try connect()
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
        let wire = try connect(window: 0)
        for stream in stride(from: 1, to: 200, by: 2) { try wire.call("KeyValue/Get", on: stream) }
        #expect(try wire.sent() == ["1 200", "3 200", "5 200", "7 200"])
        // The client cancels a call that waits; then one answer leaves.
        try wire.cancel(9)
        try wire.grant(2 << 20, to: 1)
        #expect(try wire.sent() == ["1 data", "1 status 0", "11 200"])
        try wire.finish()
    }

    @Test func nothingIsWrittenWhileTheSocketIsFull() throws {
        let wire = try connect()
        wire.channel.isWritable = false
        for stream in stride(from: 1, to: 20, by: 2) { try wire.call("KeyValue/Get", on: stream) }
        #expect(try wire.sent().isEmpty)
        wire.channel.isWritable = true
        wire.channel.pipeline.fireChannelWritabilityChanged()
        #expect(try wire.sent().count { $0.hasSuffix("status 0") } == 10)
        let answer: [UInt8] = try Strata_V1_GetResponse.with { ($0.found, $0.value) = (true, Data(LargeValues.value)) }
            .serializedBytes()
        #expect(wire.messages.count == 10 && wire.messages.values.allSatisfy { $0 == [answer] })
        #expect(wire.longestFrame == GRPCServerSettings.frameBytesMax)
        try wire.finish()
    }

    private func pipeline(_ count: Int, _ request: Strata_V1_PipelineOperation.OneOf_Request) throws -> ByteBuffer {
        let operations = Array(repeating: Strata_V1_PipelineOperation.with { $0.request = request }, count: count)
        return ByteBuffer(message: try Strata_V1_PipelineRequest.with { $0.operations = operations }.serializedBytes())
    }

    @Test func aPipelinesValuesAreReadAsEarlierOnesLeave() throws {
        let wire = try connect(window: 0)
        try wire.call("KeyValue/Pipeline", on: 1, pipeline(6, .get(.with { $0.key = Data([1]) })))
        #expect(try wire.sent() == ["1 200"])
        #expect(wire.connection.session.streams[1].map { $0.unsentBytes >> 20 } == 4)
        try wire.grant(7 << 20, to: 1)
        #expect(try wire.sent() == Array(repeating: "1 data", count: 6) + ["1 status 0"])
        try wire.finish()
    }

    @Test func anUnreadPipelineBlocksNoOtherCall() throws {
        let wire = try connect(window: 0)
        try wire.call("KeyValue/Pipeline", on: 1, pipeline(6, .get(.with { $0.key = Data([1]) })))
        try wire.call("KeyValue/Get", on: 3)
        try wire.grant(2 << 20, to: 3)
        #expect(try wire.sent().last == "3 status 0")
        try wire.finish()
    }

    @Test func aPipelineThatIsUnreadBeyondTheBudgetIsResetForAnotherCall() throws {
        let gate = ConnectionGate(memory: MemoryBudget(totalBytes: 256 << 20))
        let wire = try GRPCWire(RequestLayer { .success(LargeValues()) }, window: 0, gate: gate)
        try wire.call("KeyValue/Pipeline", on: 1, pipeline(6, .get(.with { $0.key = Data([1]) })))
        #expect(try wire.resets(in: 60) == [])
        try wire.call("KeyValue/Get", on: 3)
        #expect(try wire.resets(in: 10) == ["1 reset 2"])
        try wire.grant(2 << 20, to: 3)
        #expect(try wire.sent().last == "3 status 0")
        try wire.finish()
    }

    @Test func pipelinesAreBounded() throws {
        let (wire, put) = (try connect(), Strata_V1_PipelineOperation.OneOf_Request.put(.with { $0.key = Data([1]) }))
        try wire.call("KeyValue/Pipeline", on: 1, pipeline(0, put))
        try wire.call("KeyValue/Pipeline", on: 3, pipeline(129, put))
        #expect(try wire.sent() == ["1 200", "1 status 0", "3 status 3"])
        let full = try pipeline(128, put)
        for stream in stride(from: 5, through: 261, by: 2) { try wire.call("KeyValue/Pipeline", on: stream, full) }
        #expect(try wire.sent() == ["261 status 14"])
        try wire.cancel(5)
        try wire.call("KeyValue/Pipeline", on: 263, full)
        #expect(try wire.sent().isEmpty)
        try wire.finish()
    }

    @Test func theServerSaysNothingBeforeTheFirstByte() throws {
        var first: [UInt8?] = []
        let (talker, silent) = (EmbeddedChannel(), EmbeddedChannel())
        for channel in [talker, silent] {
            try channel.pipeline.syncOperations.addHandler(FirstByte { byte, _ in first.append(byte) })
            try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        }
        for text in ["P", "R", "I"] { try talker.writeInbound(ByteBuffer(string: text)) }
        #expect(first == [nil])
        #expect(try [talker.readInbound(), talker.readInbound()] == ["PR", "I"].map { ByteBuffer(string: $0) })
        for channel in [talker, silent] { channel.embeddedEventLoop.advanceTime(by: ConnectionLimits.requestTimeMax) }
        #expect(talker.isActive && !silent.isActive)
        _ = try talker.finish()
    }

    @Test func aClientsDeadlineEndsAWrite() throws {
        let wire = try connect()
        try wire.call("KeyValue/Put", on: 1, fields: [("grpc-timeout", "1n")])
        wire.wait(seconds: 1)
        #expect(try wire.sent() == ["1 status 4"])
        try wire.finish()
    }

    @Test func aWindowIsRefilledForALargeMessageButNotForMessagesThatNobodyReads() throws {
        let (wire, half) = (try connect(), GRPCServerSettings.windowBytes / 2)
        var large = ByteBuffer(message: [UInt8](repeating: 0, count: 2 * half))
        large.moveWriterIndex(to: half)
        try wire.call("KeyValue/Put", on: 1, large, isLast: false)
        try wire.call(
            "LogBroker/ProduceStream", on: 3, ByteBuffer(message: [UInt8](repeating: 0, count: half)), isLast: false)
        #expect(try wire.sent().filter { !$0.hasPrefix("0 window") } == ["1 window \(half)"])
        try wire.finish()
    }

    @Test func aMessageThatNeverEndsIsReset() throws {
        let wire = try connect()
        try wire.call("KeyValue/Put", on: 1, ByteBuffer(bytes: [0, 0, 0, 1, 0]), isLast: false)
        for _ in 0..<25 {
            #expect(try wire.sent().isEmpty)
            try wire.send(.data, on: 1, [0])
            wire.wait(seconds: 5)
        }
        #expect(try wire.sent() == ["1 reset 8"])
        try wire.finish()
    }

    @Test func aSilentClientIsPingedThenSentAwayThenClosed() throws {
        let wire = try connect()
        wire.wait(seconds: 15)
        #expect(try wire.sent() == ["0 ping 1"])
        try wire.answerPing(1)
        wire.wait(seconds: 20)
        #expect(try wire.sent() == ["0 ping 1", "0 goaway -1 0", "0 ping 2"] && wire.channel.isActive)
        wire.wait(seconds: 105)
        #expect(!wire.channel.isActive)
        try wire.finish()
    }

    @Test func tooManyPingsEndTheConnection() throws {
        let wire = try connect()
        for _ in 0..<10 {
            wire.wait(seconds: 1)
            try wire.ping()
        }
        for _ in 0..<ConnectionControl.pingStrikesMax { try wire.ping() }
        #expect(try wire.sent().isEmpty)
        try wire.ping()
        #expect(try wire.sent() == ["0 goaway 0 11"] && !wire.channel.isActive)
        try wire.finish()
    }

    /// Go's client measures the bandwidth with a ping for each round trip.
    @Test func aClientMayPingWhileALongAnswerLeaves() throws {
        let wire = try connect(window: 0)
        try wire.call("KeyValue/Get", on: 1)
        for _ in 0..<10 {
            try wire.grant(65_535, to: 1)
            try wire.ping()
        }
        #expect(try wire.sent() == ["1 200"] && wire.channel.isActive)
        try wire.finish()
    }

    @Test func dataForAStreamThatWasNeverOpenedEndsTheConnection() throws {
        let wire = try connect()
        try wire.send(.data, on: 99, [0])
        #expect(try wire.sent() == ["0 goaway 0 1"] && !wire.channel.isActive)
        try wire.finish()
    }

    @Test func aMalformedFieldEndsOnlyItsCall() throws {
        let wire = try connect()
        try wire.call("KeyValue/Get", on: 1, fields: [("x-request-id", "a\r\nb")])
        // Some of etcd's clients send such an authority.
        try wire.call("KeyValue/Get", on: 3, fields: [(":authority", "#initially=[127.0.0.1:2379]")])
        #expect(try wire.sent() == ["1 reset 1", "3 200", "3 data", "3 status 0"])
        try wire.finish()
    }

    @Test func aClientThatSendsTooLongAMessageIsAskedToStop() throws {
        let wire = try connect()
        try wire.call("KeyValue/Put", on: 1, ByteBuffer(bytes: [0, 127, 0, 0, 0]), isLast: false)
        #expect(try wire.sent() == ["1 status 8", "1 reset 0"])
        try wire.finish()
    }

    @Test func streamingCallsLeaveRoomForOtherCalls() throws {
        let wire = try connect()
        for call in 1...GRPCServerSettings.streamingCallsMax {
            try wire.call("LogBroker/Consume", on: 2 * call - 1, ByteBuffer(), isLast: false)
        }
        try wire.call("LogBroker/Consume", on: 100_001, ByteBuffer(), isLast: false)
        #expect(try wire.sent() == ["100001 status 8", "100001 reset 0"])
        try wire.cancel(1)
        try wire.call("LogBroker/Consume", on: 100_003)
        try wire.call("KeyValue/Get", on: 100_005)
        #expect(try wire.sent() == ["100005 200", "100005 data", "100005 status 0"])
        try wire.finish()
    }

    enum Flood: CaseIterable {
        case cancels, provokedResets, continuations, emptyData, settings, priorities, longHeaders, unreadResets
    }

    @Test(arguments: Flood.allCases) func aFloodEndsTheConnection(_ flood: Flood) throws {
        // A client that has not accepted the limit on streams gets a reset for each one beyond it.
        let wire = try connect(acceptsSettings: flood != .unreadResets, isStranger: true)
        try wire.call("KeyValue/Put", on: 1, ByteBuffer(), isLast: false)
        if flood == .continuations { try wire.send(.headers, on: 3) }
        wire.channel.isWritable = flood != .unreadResets
        var count = 0
        while wire.channel.isActive, count < 10_000 {
            count += 1
            let stream = 1 + 2 * count
            switch flood {
            case .cancels, .provokedResets:
                try wire.call("KeyValue/Put", on: stream)
                // A window can't grow beyond 2 GiB.
                if flood == .cancels { try wire.cancel(stream) } else { try wire.grant(Int(Int32.max), to: stream) }
            case .continuations: try wire.send(.continuation, on: 3)
            case .emptyData: try wire.send(.data, on: 1)
            case .settings: try wire.send(.settings)
            case .priorities: try wire.send(.priority, on: stream, [0, 0, 0, 0, 1])
            case .longHeaders: try wire.call("KeyValue/Put", on: stream, fields: (0..<500).map { ("n\($0)", "v") })
            case .unreadResets: try wire.call("KeyValue/Put", on: stream, fields: [("a", "\n")])
            }
        }
        let allowed =
            switch flood {
            case .cancels, .provokedResets: FloodGuard.cancelsMax
            case .continuations: FloodGuard.continuationsMax
            // The two SETTINGS of the handshake count.
            case .emptyData, .settings, .priorities: FloodGuard.emptyFramesMax - 2
            case .longHeaders: 0
            case .unreadResets: HTTP2Session.waitingFramesMax
            }
        #expect(count <= allowed + 1 && count >= allowed - 1)
        #expect(try wire.sent().last.map { $0.hasPrefix("0 goaway") && $0.hasSuffix(" 11") } == true)
        try wire.finish()
    }

    /// No service runs here, so its calls are never under way.
    @Test(arguments: [("KeyValue/Put", 0, false), ("KeyValue/Put", 20, true), ("LogBroker/Produce", 20, false)])
    func onlyEarlyCancelsOfAKnownClientCount(method: String, milliseconds: Int, survives: Bool) throws {
        let wire = try connect()
        for first in stride(from: 0, through: FloodGuard.cheapCancelsMax, by: 500) {
            #expect(wire.channel.isActive)
            let streams = (first..<first + 500).map { 1 + 2 * $0 }
            for stream in streams { try wire.call(method, on: stream, ByteBuffer(), isLast: false) }
            wire.channel.embeddedEventLoop.advanceTime(by: .milliseconds(Int64(milliseconds)))
            for stream in streams { try wire.cancel(stream) }
        }
        #expect(wire.channel.isActive == survives)
        try wire.finish()
    }

    @Test func cancelsAreForgottenAfterAWhile() throws {
        let wire = try connect(isStranger: true)
        for call in 0..<3 * FloodGuard.cancelsMax {
            try wire.call("KeyValue/Put", on: 1 + 2 * call)
            try wire.cancel(1 + 2 * call)
            if (call + 1).isMultiple(of: FloodGuard.cancelsMax) { wire.wait(seconds: Int64(FloodGuard.periodSeconds)) }
        }
        #expect(wire.channel.isActive)
        try wire.finish()
    }

    @Test func aStoppingNodeServesCallsThatWereOnTheirWay() throws {
        let wire = try connect(window: 0)
        wire.channel.pipeline.fireUserInboundEventTriggered(ConnectionDrain())
        try wire.call("KeyValue/Get", on: 1)
        try wire.answerPing(2)
        try wire.call("KeyValue/Get", on: 3)
        #expect(try wire.sent() == ["0 goaway -1 0", "0 ping 2", "1 200", "0 goaway 1 0"])
        #expect(wire.channel.isActive)
        try wire.grant(2 << 20, to: 1)
        #expect(try wire.sent() == ["1 data", "1 status 0"] && !wire.channel.isActive)
        try wire.finish()
    }

    @Test func anOutboxIsReadInAnySteps() {
        let messages: [([UInt8], [UInt8])] = [([1, 2], [3]), ([], []), ([], [4, 5]), ([6], [])]
        let expected = messages.flatMap { ByteBuffer(message: $0 + $1).readableBytesView }
        for step in 1...expected.count {
            var (outbox, output) = (Outbox(), ByteBuffer())
            for (head, body) in messages { _ = outbox.append(head, body) }
            var cut = outbox
            while outbox.byteCount > 0 { outbox.move(min(step, outbox.byteCount), to: &output) }
            #expect(Array(output.readableBytesView) == expected)
            // What is kept ends with a message.
            cut.move(step, to: &output)
            let dropped = cut.dropWholeMessages()
            #expect(step + cut.byteCount == [8, 13, 20, 26].first { $0 >= step })
            #expect(step + cut.byteCount + dropped == expected.count)
        }
    }

    @Test func aStatusMessageIsAValidField() {
        let headers = ResponseFields().adding(Status(code: .aborted, message: " 100% ü\r\n "))
        #expect(headers.fields.first { $0.name == "grpc-message" }?.value == "%20100%25 %C3%BC%0D%0A%20")
    }
}

// Consumers and producers that don't read, against the node's budget for unsent bytes. The tests play the service.
import Foundation
import GRPCCore
import NIOCore
import NIOEmbedded
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import FrontEndKit
@testable import GRPCFrontEnd

@Suite(.shared) struct UnreadAnswersTests {
    enum Ending: CaseIterable { case read, failure, cancel, silence, badRequest, protocolError, disconnect }

    private let gate = ConnectionGate()
    private let broker = FakeBroker()
    /// It takes 1 MiB with its prefix.
    private let batch = [UInt8](repeating: 2, count: (1 << 20) - MessageReader.prefixBytes)

    private func connect() throws -> GRPCWire {
        try GRPCWire(RequestLayer { .success(FakeStore()) }, broker: broker, window: 0, gate: gate)
    }

    /// Opens a call whose window is empty, and answers with one batch.
    @discardableResult
    private func open(_ id: Int, on wire: GRPCWire, _ method: String = "LogBroker/ConsumeBatches") throws -> ServiceCall
    {
        try wire.call(method, on: id, isLast: false)
        let call = try #require(wire.connection.session.streams[Int32(id)]?.call.service)
        #expect(try call.enqueue(.message(batch)))
        wire.wait(seconds: 0)
        return call
    }

    @Test func consumersThatDoNotReadAreResetOnceTheySpendTheBudget() throws {
        let (wire, count) = (try connect(), gate.output.bytesMax >> 20)
        for place in 1..<count { try open(1 + 2 * place, on: wire) }
        #expect(try wire.resets(in: 600) == [] && gate.output.availableBytes == 1 << 20)
        let last = try open(1 + 2 * count, on: wire)
        #expect(try wire.resets(in: 5) == [])
        #expect(try wire.resets(in: 5).count == count && gate.output.usedBytes == 0)
        #expect(throws: RPCError.self) { try last.enqueue(.message([1])) }
        try wire.finish()
    }

    @Test func consumersThatDoNotReadAreResetOnlyForAStreamThatWaitsForThem() throws {
        let wire = try connect()
        var slots: [ReadSlot] = []
        for id in [1, 3] { slots.append(try #require(open(id, on: wire).slot)) }
        for slot in slots { slot.end() }
        #expect(try wire.resets(in: 100) == [])
        let limits = StallLimits(isShortOfMemory: false, isRead: true, hasBlockedReader: true, hasBlockedKeyCall: false)
        let stream = try #require(wire.connection.session.streams[1])
        #expect(limits.secondsMax(of: stream, in: wire.connection.session) == ReadSlots.blockSecondsMax)
        // The sent half of a message stays in memory.
        try wire.grant(1 << 19, to: 1)
        #expect(gate.output.usedBytes == 2 << 20)
        try wire.finish()
        #expect(gate.output.usedBytes == 0)
    }

    @Test func slowReadersAndPeersOutlastASpentBudget() throws {
        let wire = try connect()
        try open(1, on: wire, GRPCServerSettings.peerPath)
        #expect(gate.output.usedBytes == 0)
        try open(3, on: wire)
        gate.output.change(by: gate.output.bytesMax)
        for _ in 0..<30 {
            try wire.grant(CallState.progressBytesMin, to: 3)
            #expect(try wire.resets(in: 5) == [])
        }
        #expect(try wire.resets(in: 10) == ["3 reset 2"])
        try wire.finish()
        #expect(gate.output.usedBytes == gate.output.bytesMax)
    }

    @Test func theBytesComeBackThoughTheSocketTakesNoReset() throws {
        let wire = try connect()
        try open(1, on: wire)
        gate.output.change(by: gate.output.bytesMax)
        wire.channel.isWritable = false
        #expect(try wire.resets(in: 10) == [] && gate.output.usedBytes == gate.output.bytesMax)
        try wire.finish()
    }

    @Test(arguments: Ending.allCases) func theBytesComeBack(after ending: Ending) throws {
        let wire = try connect()
        let call = try open(1, on: wire)
        try wire.grant(1 << 19, to: 1)
        #expect(gate.output.usedBytes == 1 << 19)
        switch ending {
        case .read: _ = try call.enqueue(.status(Status(code: .ok, message: ""), [:]))
        case .failure: _ = try call.enqueue(.status(Status(code: .unavailable, message: ""), [:]))
        case .badRequest: try wire.write(ByteBuffer(bytes: [0, 0]), on: 1, isLast: true)
        case .cancel: try wire.cancel(1)
        case .protocolError: try wire.send(.data, on: 0, [1])
        case .disconnect: wire.channel.close(promise: nil)
        case .silence: wire.wait(seconds: 130)
        }
        wire.wait(seconds: 0)
        if [.read, .failure, .badRequest].contains(ending) {
            // A status follows the messages, so they count until they are read.
            #expect(gate.output.usedBytes == 1 << 19)
            try wire.grant(1 << 19, to: 1)
        }
        #expect(gate.output.usedBytes == 0)
        try wire.finish()
    }

    @Test func aProducerThatReadsNoAnswersIsResetOnlyWhileTheBudgetIsSpent() throws {
        broker.holdAnswers(untilInFlight: .max)
        let wire = try connect()
        let request = Strata_V1_ProduceRequest.with {
            ($0.topic, $0.requestID, $0.recordBatch, $0.timeoutMs) = ("events", .max, Data(count: 100), .max)
        }
        try wire.call("LogBroker/ProduceStream", on: 1, ByteBuffer(), isLast: false)
        for _ in 0..<ProduceCall.requestsMax { try wire.write(ByteBuffer(message: request.serializedBytes()), on: 1) }
        broker.releaseAnswers(ProduceCall.requestsMax)
        #expect(try wire.resets(in: 200) == [] && gate.output.usedBytes >= UnsentBytes.stepBytes)
        gate.output.change(by: gate.output.bytesMax)
        #expect(try wire.resets(in: 10) == ["1 reset 2"] && gate.output.usedBytes == gate.output.bytesMax)
        try wire.finish()
    }
}

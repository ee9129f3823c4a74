// Produce calls on an event loop that the test runs, with a broker that answers when the test says so.
import Base
import Broker
import Cluster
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

@Suite(.shared) struct ProduceCallTests {
    private let broker = FakeBroker()

    init() { broker.holdAnswers(untilInFlight: .max) }

    private func message(_ id: Int, bytes: Int = 100) throws -> ByteBuffer {
        let request = Strata_V1_ProduceRequest.with {
            ($0.topic, $0.requestID, $0.recordBatch) = ("events", UInt64(id), Data(count: bytes))
            $0.timeoutMs = .max
        }
        return ByteBuffer(message: try request.serializedBytes())
    }

    private func stream(of count: Int, bytes: Int = 100, fields: [(String, String)] = []) throws -> GRPCWire {
        let wire = try GRPCWire(RequestLayer { .success(FakeStore()) }, broker: broker, window: 1 << 30)
        try wire.call("LogBroker/ProduceStream", on: 1, ByteBuffer(), fields: fields, isLast: false)
        for id in 0..<count { try wire.write(message(id, bytes: bytes), on: 1) }
        return wire
    }

    private func answers(_ wire: GRPCWire) throws -> [String] {
        try wire.sent().filter { $0.contains("data") || $0.contains("status") || $0.contains("reset") }
    }

    @Test(arguments: [(ProduceCall.requestsMax, 100), (64, ProduceCall.bytesMax / 64)])
    func aFullStreamStartsABatchForEachAnswer(count: Int, bytes: Int) throws {
        let wire = try stream(of: count, bytes: bytes)
        try wire.write(message(count), on: 1, isLast: true)
        #expect(broker.heldAnswerCount == count)
        broker.releaseAnswers(1)
        #expect(try answers(wire) == ["1 data"])
        try #require(broker.heldAnswerCount == count)
        broker.releaseAnswers(count)
        #expect(try answers(wire).last == "1 status 0")
        let ids = try wire.messages[1]?.map { try Strata_V1_ProduceResponse(serializedBytes: $0).requestID }
        #expect(ids == Array(0...UInt64(count)))
        try wire.finish()
    }

    @Test func aCancelledStreamStartsNothingMoreAndIsFreed() throws {
        let wire = try stream(of: ProduceCall.requestsMax + 5)
        weak let call = wire.connection.session.streams.values.first?.call.produce
        try wire.cancel(1)
        #expect(call != nil)
        broker.releaseAnswers(ProduceCall.requestsMax)
        #expect(try answers(wire).isEmpty)
        #expect(broker.heldAnswerCount == 0 && call == nil)
        try wire.finish()
    }

    @Test func batchesBeforeAMalformedMessageAreAnsweredFirst() throws {
        let wire = try stream(of: 2)
        try wire.write(ByteBuffer(message: [0x0a, 9, 97]), on: 1)
        try wire.write(message(3), on: 1, isLast: true)
        #expect(try answers(wire).isEmpty && broker.heldAnswerCount == 2)
        broker.releaseAnswers(2)
        #expect(try answers(wire) == ["1 data", "1 data", "1 status 3"])
        try wire.finish()
    }

    @Test func theBatchesOfCancelledCallsAreBounded() throws {
        let wire = try stream(of: 0)
        for call in 1...ProduceRequests.sentMax {
            try wire.call("LogBroker/Produce", on: 1 + 2 * call, message(call))
            let stream = try #require(wire.connection.session.streams[.init(1 + 2 * call)])
            wire.connection.finish(stream, with: RPCError(code: .cancelled, message: ""))
            wire.connection.flush()
        }
        try wire.call("LogBroker/Produce", on: 99_999, message(0))
        #expect(try answers(wire).last == "99999 status 0" && broker.heldAnswerCount == ProduceRequests.sentMax)
        let refusal = try Strata_V1_ProduceResponse(serializedBytes: try #require(wire.messages[99_999]?.first))
        #expect(refusal.error == .errorNotEnoughReplicas)
        broker.releaseAnswers(ProduceRequests.sentMax)
        try wire.finish()
    }

    @Test func anUnknownGroupIsSkipped() throws {
        let message = try ProduceMessage([0x0a, 1, 97, 0x7b, 0x08, 1, 0x7c, 0x38, 9])
        #expect(message.topic == "a" && message.requestID == 9)
    }

    @Test func aStreamEndsAtItsDeadline() throws {
        let wire = try stream(of: 0, fields: [("grpc-timeout", "2S")])
        wire.wait(seconds: 1)
        #expect(try answers(wire).isEmpty)
        wire.wait(seconds: 1)
        #expect(try answers(wire).first == "1 status 4")
        try wire.finish()
    }

    @Test func theLateResultOfABatchIsNotGivenToTheNextOne() {
        final class Client: ProduceClient {
            var tags: [UInt64] = []
            func accept(_ answer: BatchAnswer, to tag: UInt64) { tags.append(tag) }
        }
        let (loop, client) = (EmbeddedEventLoop(), Client())
        let requests = ProduceRequests(BrokerGRPCService(broker: .running(broker)).batches, on: loop)
        let batch = BatchRequest([], to: "events", 0, acks: .quorum, milliseconds: 1000)
        let before = MonotonicClock.now()
        requests.submit(batch, from: client, tag: 1)
        requests.sweep(now: before)
        #expect(client.tags.isEmpty)
        requests.sweep(now: MonotonicClock.now() + 1_000_000_000)
        requests.submit(batch, from: client, tag: 2)
        for expected in [[1], [1, 2]] as [[UInt64]] {
            broker.releaseAnswers(1)
            loop.run()
            #expect(client.tags == expected)
        }
        loop.advanceTime(by: .seconds(10))
    }
}

// Large requests on a node with little memory, and clients that write before they read.
import Cluster
import Foundation
import NIOCore
import NIOEmbedded
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import FrontEndKit
@testable import GRPCFrontEnd

@Suite(.shared) struct MessageIntakeTests {
    private static let window = GRPCServerSettings.smallWindowBytes

    /// Requests and answers have shares of 4 MiB.
    private let gate = ConnectionGate(memory: MemoryBudget(totalBytes: 64 << 20))
    private let broker = FakeBroker()

    init() { broker.holdAnswers(untilInFlight: .max) }

    private func connect(window: Int = 1 << 30) throws -> GRPCWire {
        try GRPCWire(RequestLayer { .success(FakeStore()) }, broker: broker, window: window, gate: gate)
    }

    private func message(bytes: Int) throws -> ByteBuffer {
        let request = Strata_V1_ProduceRequest.with {
            ($0.topic, $0.requestID, $0.recordBatch, $0.timeoutMs) = ("events", .max, Data(count: bytes), .max)
        }
        return ByteBuffer(message: try request.serializedBytes())
    }

    /// Sends as much of a large message as the first window takes, and returns the rest.
    @discardableResult
    private func announce(_ bytes: Int, on id: Int, of wire: GRPCWire, to method: String = "LogBroker/Produce") throws
        -> ByteBuffer
    {
        var rest = try message(bytes: bytes)
        let head = rest.readSlice(length: Self.window)
        try wire.call(method, on: id, try #require(head), isLast: false)
        return rest
    }

    private func events(_ wire: GRPCWire) throws -> [String] {
        try wire.sent().filter { !$0.hasPrefix("0 ") }.map { $0.contains("window") ? "\($0.prefix(8))" : $0 }
    }

    private func fillRequests() -> MemoryGrant {
        MemoryGrant(gate.memory.ceilingBytes(of: .requests), for: .requests, in: gate.memory)
    }

    private func finish(_ wires: GRPCWire...) throws {
        for wire in wires { try wire.finish() }
        for use in MemoryBudget.Use.allCases {
            #expect(gate.memory.usedBytes(of: use) == 0 && gate.memory.waitingCount(for: use) == 0, "\(use)")
        }
    }

    @Test func aLargeMessageWaitsForMemoryWhileSmallOnesGoOn() throws {
        let (wire, others) = (try connect(), fillRequests())
        let rest = try announce(1 << 20, on: 1, of: wire)
        try wire.call("LogBroker/Produce", on: 3, message(bytes: 16_000))
        #expect(try events(wire).isEmpty && broker.heldAnswerCount == 1)
        others.resize(to: 0)
        #expect(try wire.sent() == ["1 window \(rest.readableBytes + Self.window)"])
        #expect(gate.memory.usedBytes(of: .requests) >> 20 == 1)
        try finish(wire)
    }

    @Test func aMessageCountsUntilTheBrokerTakesIt() throws {
        let wire = try connect()
        var rest = try announce(1 << 20, on: 1, of: wire, to: "LogBroker/ProduceStream")
        let last = rest.readSlice(length: rest.readableBytes - 1)
        try wire.write(try #require(last), on: 1)
        #expect(broker.heldAnswerCount == 0 && gate.memory.usedBytes(of: .requests) >> 20 == 1)
        try wire.write(rest, on: 1)
        #expect(broker.heldAnswerCount == 1 && gate.memory.usedBytes(of: .requests) == 0)
        try finish(wire)
    }

    /// Four fit the intake, and one more may overdraw it.
    @Test func largeWritesOfKeysTakeTurnsWithinTheIntake() throws {
        let wires = try (0..<6).map { _ in try connect() }
        for wire in wires { try announce(1_000_000, on: 1, of: wire, to: "KeyValue/Put") }
        #expect(try wires.map(events) == Array(repeating: ["1 window"], count: 5) + [[]])
        #expect(gate.memory.usedBytes(of: .requests) / 1_000_000 == 5)
        try wires[0].cancel(1)
        #expect(try events(wires[5]) == ["1 window"])
        for wire in wires.dropLast() { try wire.finish() }
        try finish(wires[5])
    }

    @Test func aWaitEndsWithARefusal() throws {
        let (wire, others) = (try connect(), fillRequests())
        try announce(1 << 20, on: 1, of: wire)
        for _ in 0..<MessageIntake.waitSecondsMax / 5 + 1 {
            #expect(try events(wire).isEmpty)
            try wire.answerPing(1)
            wire.wait(seconds: 5)
        }
        #expect(try events(wire).contains("1 status 8"))
        others.resize(to: 0)
        try finish(wire)
    }

    @Test func lengthsThatNeverArriveBlockNobodyForLong() throws {
        let (idle, busy) = (try connect(), try connect())
        for id in [1, 3, 5] { try announce(1 << 20, on: id, of: idle) }
        try announce(1 << 20, on: 1, of: busy)
        #expect(try events(idle) == ["1 window"] && events(busy) == ["1 window"])
        try idle.cancel(3)
        idle.wait(seconds: 10)
        #expect(try Set(events(idle)).isSuperset(of: ["1 status 8", "5 window"]))
        try finish(idle, busy)
    }

    @Test func waitingMessagesAreBounded() throws {
        let (wire, others) = (try connect(), fillRequests())
        let count = 2 * gate.memory.shareBytes(of: .requests) / Self.window
        for place in 0..<count { try announce(20_000, on: 1 + 2 * place, of: wire) }
        #expect((1..<count / 4).contains(try events(wire).count { $0.hasSuffix("status 8") }))
        others.resize(to: 0)
        try finish(wire)
    }

    @Test func aPeerGetsALargeWindowWithoutAsking() throws {
        let (wire, others) = (try connect(), fillRequests())
        try announce(1 << 20, on: 1, of: wire, to: GRPCServerSettings.peerPath)
        #expect(try wire.sent() == ["1 window \(GRPCServerSettings.windowBytes)"])
        others.resize(to: 0)
        try finish(wire)
    }

    /// Writes batches as far as the server's window allows, and returns how many it has written.
    private func writeWithoutReading(_ count: Int, on wire: GRPCWire) throws -> Int {
        try wire.call("LogBroker/ProduceStream", on: 1, ByteBuffer(), isLast: false)
        let (stream, one) = (try #require(wire.connection.session.streams[1]), try message(bytes: 1))
        var rest = ByteBuffer()
        for _ in 0..<count { rest.writeImmutableBuffer(one) }
        while let part = rest.readSlice(length: min(rest.readableBytes, stream.call.input.windowBytes, 16_000)),
            part.readableBytes > 0
        {
            try wire.write(part, on: 1)
            broker.releaseAnswers(broker.heldAnswerCount)
            wire.wait(seconds: 0)
        }
        return count - rest.readableBytes / one.readableBytes
    }

    @Test func aProducerThatWritesBeforeItReadsIsServed() throws {
        let wire = try connect(window: 0)
        #expect(try writeWithoutReading(6000, on: wire) == 6000)
        let stream = try #require(wire.connection.session.streams[1])
        #expect(stream.unsentBytes > ServiceCall.unsentBytesMax && !stream.call.hasMessage)
        try wire.write(ByteBuffer(), on: 1, isLast: true)
        try wire.grant(1 << 20, to: 1)
        #expect(try events(wire).last == "1 status 0" && wire.messages[1]?.count == 6000)
        try finish(wire)
    }

    @Test func beyondTheBudgetItGetsAnError() throws {
        let wire = try connect(window: 0)
        let others = MemoryGrant(gate.memory.ceilingBytes(of: .answers) - (1 << 20), for: .answers, in: gate.memory)
        #expect(try writeWithoutReading(50_000, on: wire) < 50_000)
        wire.wait(seconds: MessageIntake.deadlockSecondsMax)
        #expect(try events(wire).last == "1 reset 11")
        others.resize(to: 0)
        try finish(wire)
    }

    @Test func openCallsAreCounted() throws {
        let wire = try connect()
        let idle = gate.memory.usedBytes(of: .connections)
        for place in 0..<64 { try wire.call("LogBroker/ConsumeBatches", on: 1 + 2 * place) }
        #expect(gate.memory.usedBytes(of: .connections) > idle + 64 * GRPCServerSettings.taskStateBytes)
        for place in 0..<64 { try wire.cancel(1 + 2 * place) }
        #expect(idle > 0 && gate.memory.usedBytes(of: .connections) == idle)
        try finish(wire)
    }
}

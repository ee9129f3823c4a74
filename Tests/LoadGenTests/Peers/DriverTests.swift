// The drivers without a server: the pipelined loop in simulated time, and the protocols against bytes.
import Foundation
import LabKit
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import LabComparison
@testable import LabScenarios
@testable import LoadCore

private func frame(_ type: UInt8, flags: UInt8 = 0, on stream: UInt8, _ payload: [UInt8]) -> [UInt8] {
    [0, UInt8(payload.count >> 8), UInt8(payload.count & 255), type, flags, 0, 0, 0, stream] + payload
}

private func message(_ value: some Message, on stream: UInt8) throws -> [UInt8] {
    let bytes: [UInt8] = try value.serializedBytes()
    return frame(0, on: stream, [0, 0, 0, 0, UInt8(bytes.count)] + bytes)
}

private func trailers(status: String, on stream: UInt8) -> [UInt8] {
    frame(1, flags: 5, on: stream, [0, 11] + Array("grpc-status".utf8) + [UInt8(status.count)] + Array(status.utf8))
}

private struct Frame {
    var type: UInt8
    var flags: UInt8
    var payload: [UInt8]
}

extension Pipeline {
    fileprivate mutating func send(_ text: String, of client: Int) throws {
        try Array(text.utf8).withUnsafeBytes { try send($0, of: client) }
    }

    /// Hands the bytes over one by one, and returns the answers as `client:payload`.
    fileprivate mutating func answers(to bytes: [UInt8]) throws -> [String] {
        var (answers, unread) = ([String](), [UInt8]())
        for byte in bytes {
            unread.append(byte)
            let count = try unread.withUnsafeBytes {
                try receive($0) { answers.append("\($0):" + String(decoding: $1.payload, as: UTF8.self)) }
            }
            unread.removeFirst(count)
        }
        return answers
    }

    fileprivate mutating func frames() throws -> [Frame] {
        var bytes: [UInt8] = []
        try drain(into: &bytes)
        if bytes.starts(with: "PRI".utf8) { bytes.removeFirst(24) }
        var frames: [Frame] = []
        while !bytes.isEmpty {
            let end = 9 + Int(bytes[1]) * 256 + Int(bytes[2])
            frames.append(Frame(type: bytes[3], flags: bytes[4], payload: Array(bytes[9..<end])))
            bytes.removeFirst(end)
        }
        return frames
    }
}

@Suite(.shared) struct DriverTests {
    private let get = "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n"

    private func run(_ servers: SimulatedServers) throws -> ClosedLoopOutcome<KeyValueWriter> {
        let writer = KeyValueWriter(codec: KeyValueCodec(seed: 3, valueBytes: 64), keys: 0..<4, clients: 0..<1, seed: 1)
        let plan = servers.closedLoop(clients: 1, warmupSeconds: 0.015, windowSeconds: 0.1)
        return try AppendDriver(topic: nil, sharesConnection: true).run(plan, writer)
    }

    /// The first answer belongs to the warm-up, two come in the window, and the fourth long after it.
    @Test func aStallAcrossTheWindowsEndIsTimed() throws {
        let outcome = try run(
            SimulatedServers(.init(answerTime: { $0.time + milliseconds($0.number == 4 ? 527 : 10) })))
        #expect(outcome.firstError == nil && outcome.counts == OperationCounts(ok: 2))
        #expect(outcome.service.count == 3 && outcome.service.maximum == milliseconds(527))
    }

    @Test func theFirstFailureEndsTheLoop() throws {
        let refused = try run(SimulatedServers { _ in .text("-ERR full\r\n") })
        #expect(refused.firstError == "ERR full" && refused.counts == OperationCounts(unknown: 1))
        #expect(try run(SimulatedServers { _ in .silence }).firstError == "no answer within 10 s")
        #expect(try run(SimulatedServers { _ in .hangUp }).firstError == "the connection to 127.0.0.1:1 failed")
    }

    @Test func repliesInOrderReachTheirClients() throws {
        var pipeline = OrderedPipeline()
        for client in [7, 2] { try pipeline.send("PUB", of: client) }
        #expect(try pipeline.answers(to: Array("PING\r\nMSG i 1 1\r\na\r\n$1\r\nb\r\n".utf8)) == ["7:a", "2:b"])
        #expect(throws: LoadGenError.cluster("the server answered twice")) {
            try pipeline.answers(to: Array("+OK\r\n".utf8))
        }
    }

    @Test func callsEndInAnyOrderAndOnlyWithTheirStatus() throws {
        var calls = KeyCalls(.etcd)
        for client in [5, 6] { try calls.send(get, of: client) }
        let sent = try calls.frames().filter { $0.type == 0 }
        #expect(sent.count == 2 && sent.allSatisfy { $0.flags == 1 && $0.payload == [0, 0, 0, 0, 3, 0x0A, 1, 0x6B] })
        let found = Etcdserverpb_RangeResponse.with { $0.kvs = [.with { $0.value = Data("v".utf8) }] }
        #expect(try calls.answers(to: message(found, on: 3) + message(found, on: 1)).isEmpty)
        #expect(try calls.answers(to: trailers(status: "0", on: 3)) == ["6:v"])
        #expect(throws: LoadGenError.cluster("gRPC status 14: no message")) {
            try calls.answers(to: trailers(status: "14", on: 1))
        }
    }

    @Test func theServersWindowIsKeptAndItsPingAnswered() throws {
        var calls = KeyCalls(.strata)
        _ = try calls.frames()
        _ = try calls.answers(to: frame(4, on: 0, [0, 4, 0, 0, 0, 6]) + frame(6, on: 0, [1, 2, 3, 4, 5, 6, 7, 8]))
        try calls.send(get, of: 0)
        let first = try calls.frames()
        #expect(first.map(\.type) == [4, 6, 1, 0] && first.map(\.flags) == [1, 1, 4, 0])
        #expect(first.last?.payload.count == 6)
        _ = try calls.answers(to: frame(8, on: 1, [0, 0, 0, 9]))
        #expect(try calls.frames().map { [$0.flags] + $0.payload } == [[1, 1, 0x6B]])
    }

    @Test(arguments: [
        frame(3, on: 1, [0, 0, 0, 7]), frame(7, on: 0, []), frame(0, flags: 8, on: 1, [9]), frame(1, on: 1, []),
        trailers(status: "0", on: 1), Array("HTTP/1.1 400".utf8),
    ]) func whatIsNoAnswerFails(bytes: [UInt8]) throws {
        var calls = KeyCalls(.etcd)
        try calls.send(get, of: 0)
        #expect(throws: LoadGenError.self) { try calls.answers(to: bytes) }
    }

    @Test func recordsThatAreDueTogetherShareARequest() throws {
        var pipeline = ProducePipeline(topic: "events")
        for client in [3, 4] { try pipeline.send("r\(client)", of: client) }
        let sent = try #require(try pipeline.frames().last)
        let request = try Strata_V1_ProduceRequest(serializedBytes: Array(sent.payload.dropFirst(5)))
        #expect(sent.flags == 0 && request.records.map(\.value) == [Data("r3".utf8), Data("r4".utf8)])
        var response = Strata_V1_ProduceResponse()
        (response.requestID, response.recordCount) = (request.requestID, 2)
        #expect(try pipeline.answers(to: message(response, on: 1)) == ["3:", "4:"])
        #expect(throws: LoadGenError.self) { try pipeline.answers(to: message(response, on: 1)) }
    }

    @Test func messagesOfEtcd() throws {
        let (key, value) = (Data("k".utf8), Data("v".utf8))
        let put: [UInt8] = try GRPCDriver.etcd.call(key: key, value: value).message
        let range: [UInt8] = try GRPCDriver.etcd.call(key: key, value: nil).message
        #expect(put == [0x0A, 1, 0x6B, 0x12, 1, 0x76])
        #expect(range == [0x0A, 1, 0x6B])
        let found = try #require(Data(base64Encoded: "ChoIspjq8ZSDhvzNARDN0pGL0riBz44BGAIgAhIMCgFrEAIYAiABKgF2IAE="))
        let missing = try #require(Data(base64Encoded: "ChoIspjq8ZSDhvzNARDN0pGL0riBz44BGAIgAg=="))
        #expect(try GRPCDriver.etcd.answer(toGet: Array(found)) == .found(value))
        #expect(try GRPCDriver.etcd.answer(toGet: Array(missing)) == .missing)
    }

    @Test func pairsNameTheirProtocol() {
        let load = PeerLoad(warmupSeconds: 0, windowSeconds: 1)
        let works = ServerPair.keyValue.map { $0.work(load, program: "", server: "") }
        #expect(
            works.map { [$0.name] + $0.sides } == [
                ["kv Redis by RESP, one node, fsync", "Redis", "Strata RESP"],
                ["kv etcd by HTTP, one node, fsync", "etcd JSON gateway", "Strata HTTP"],
                ["kv etcd by HTTP, three nodes, fsync", "etcd JSON gateway", "Strata HTTP"],
                ["kv etcd by gRPC, three nodes, fsync", "etcd gRPC", "Strata gRPC"],
            ])
    }
}

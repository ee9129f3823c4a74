// The dialects without a server: requests become the right bytes, and bytes the right replies.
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

/// A dialect on a connection that is never opened.
private struct Talk {
    let dialect: any Dialect
    let connection = Connection(.http)

    init(_ dialect: any Dialect) { self.dialect = dialect }

    func send(_ text: String, of client: Int, as request: (UnsafeRawBufferPointer) -> Request) throws {
        try Array(text.utf8).withUnsafeBytes { try dialect.send(request($0), of: client, on: connection) }
    }

    func get(of client: Int) throws { try send("k", of: client) { .get(key: $0) } }

    /// Hands the bytes over one by one, and returns the answers as `client:value`.
    func answers(to bytes: some Sequence<UInt8>) throws -> [String] {
        var (answers, unread) = ([String](), [UInt8]())
        for byte in bytes {
            unread.append(byte)
            let count = try unread.withUnsafeBytes {
                try dialect.receive($0) { client, reply in
                    guard case .value(let value) = reply else { return answers.append("\(client):\(reply)") }
                    answers.append("\(client):" + String(decoding: value, as: UTF8.self))
                }
            }
            unread.removeFirst(count)
        }
        return answers
    }

    func sent() throws -> [UInt8] {
        try dialect.drain(to: connection)
        defer { connection.close() }
        return Array(connection.unsent)
    }

    func text() throws -> String { String(decoding: try sent(), as: UTF8.self) }

    func frames() throws -> [Frame] {
        var bytes = try sent()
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
    private let stored = "\(Reply.stored())"

    private func http(_ status: Int, _ body: String) -> String.UTF8View {
        "HTTP/1.1 \(status) X\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(body)".utf8
    }

    @Test func repliesInOrderReachTheirClients() throws {
        let talk = Talk(RESPDialect(stream: "s"))
        try talk.send("k", of: 7) { .put(key: $0, value: $0, expirySeconds: 60) }
        try talk.get(of: 2)
        try talk.send("r", of: 1) { .append(record: $0) }
        let words = try talk.text().split(separator: "\r\n").filter { !$0.hasPrefix("$") }.joined(separator: " ")
        #expect(words == "*5 SET k k EX 60 *2 GET k *5 XADD s * v r")
        #expect(try talk.answers(to: "+OK\r\n$1\r\nb\r\n$3\r\n1-0\r\n".utf8) == ["7:\(stored)", "2:b", "1:1-0"])
        #expect(throws: LoadGenError.cluster("the server answered twice")) { try talk.answers(to: "+OK\r\n".utf8) }
    }

    @Test func natsIsGreetedBeforeTheFirstRecord() throws {
        let talk = Talk(NATSDialect(subject: "events"))
        try talk.send("AB", of: 0) { .append(record: $0) }
        let first = try talk.text()
        #expect(first.hasPrefix("CONNECT ") && first.contains("PUB events _INBOX.") && first.hasSuffix(" 2\r\nAB\r\n"))
        try talk.send("AB", of: 1) { .append(record: $0) }
        #expect(try talk.text().hasPrefix("PUB events _INBOX."))
        #expect(try talk.answers(to: "PING\r\nMSG i 1 1\r\na\r\n".utf8) == ["0:\(stored)"])
    }

    @Test func etcdGetsKeysAndValuesAsBase64() throws {
        let talk = Talk(HTTPDialect(isEtcd: true, authorization: nil))
        try talk.send("k", of: 0) { .put(key: $0, value: $0) }
        let put = try talk.text()
        #expect(put.hasPrefix("POST /v3/kv/put HTTP/1.1\r\n"))
        #expect(put.hasSuffix("Content-Length: 29\r\n\r\n{\"key\":\"aw==\",\"value\":\"aw==\"}"))
        for client in 1...3 { try talk.get(of: client) }
        #expect(try talk.text().hasPrefix("POST /v3/kv/range HTTP/1.1\r\n"))
        let bytes = [http(200, "{}"), http(200, "{\"kvs\":[{\"value\":\"dg==\"}]}"), http(200, "{}"), http(503, "x")]
        #expect(try talk.answers(to: bytes.joined()) == ["0:\(stored)", "1:v", "2:missing", "3:unknown(\"x\")"])
    }

    @Test func strataGetsKeysAndValuesByHTTP() throws {
        let talk = Talk(HTTPDialect(isEtcd: false, authorization: "Bearer t"))
        try talk.send("k", of: 0) { .put(key: $0, value: $0) }
        let put = try talk.text()
        #expect(put.hasPrefix("POST /set ") && put.hasSuffix("{\"keyBase64\":\"aw==\",\"valueBase64\":\"aw==\"}"))
        #expect(put.contains("\r\nAuthorization: Bearer t\r\n"))
        for client in 1...3 { try talk.get(of: client) }
        let bytes = [
            http(503, "x"), http(200, "{\"valueBase64\":\"dg==\"}"), http(200, "{\"value\":\"\\u0077\"}"),
            http(200, "{\"key\":\"a\",\"found\":false}"),
        ]
        #expect(try talk.answers(to: bytes.joined()) == ["0:tryAgain(\"x\")", "1:v", "2:w", "3:missing"])
    }

    @Test func callsEndInAnyOrderAndOnlyWithTheirStatus() throws {
        let calls = Talk(GRPCDialect(isEtcd: true))
        for client in [5, 6] { try calls.get(of: client) }
        let sent = try calls.frames().filter { $0.type == 0 }
        #expect(sent.count == 2 && sent.allSatisfy { $0.flags == 1 && $0.payload == [0, 0, 0, 0, 3, 0x0A, 1, 0x6B] })
        let found = Etcdserverpb_RangeResponse.with { $0.kvs = [.with { $0.value = Data("v".utf8) }] }
        #expect(try calls.answers(to: message(found, on: 3) + message(found, on: 1)).isEmpty)
        #expect(try calls.answers(to: trailers(status: "0", on: 3)) == ["6:v"])
        #expect(try calls.answers(to: trailers(status: "14", on: 1)) == ["5:unknown(\"gRPC status 14: no message\")"])
    }

    @Test func theServersWindowIsKeptAndItsPingAnswered() throws {
        let calls = Talk(GRPCDialect(isEtcd: false))
        _ = try calls.frames()
        _ = try calls.answers(to: frame(4, on: 0, [0, 4, 0, 0, 0, 6]) + frame(6, on: 0, [1, 2, 3, 4, 5, 6, 7, 8]))
        try calls.get(of: 0)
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
        let calls = Talk(GRPCDialect(isEtcd: true))
        try calls.get(of: 0)
        #expect(throws: LoadGenError.self) { try calls.answers(to: bytes) }
    }

    @Test func recordsThatAreDueTogetherShareARequest() throws {
        let pipeline = Talk(ProduceStreamDialect(topic: "events"))
        for client in [3, 4] { try pipeline.send("r\(client)", of: client) { .append(record: $0) } }
        let sent = try #require(try pipeline.frames().last)
        let request = try Strata_V1_ProduceRequest(serializedBytes: Array(sent.payload.dropFirst(5)))
        #expect(sent.flags == 0 && request.records.map(\.value) == [Data("r3".utf8), Data("r4".utf8)])
        var response = Strata_V1_ProduceResponse()
        (response.requestID, response.recordCount) = (request.requestID, 2)
        #expect(try pipeline.answers(to: message(response, on: 1)) == ["3:\(stored)", "4:\(stored)"])
        #expect(throws: LoadGenError.self) { try pipeline.answers(to: message(response, on: 1)) }
    }

    @Test func messagesOfEtcd() throws {
        let (put, range) = Array("kv".utf8).withUnsafeBytes { bytes in
            let (key, value) = (
                UnsafeRawBufferPointer(rebasing: bytes[..<1]), UnsafeRawBufferPointer(rebasing: bytes[1...])
            )
            return (
                GRPCDialect.call(.put(key: key, value: value), isEtcd: true)?.message,
                GRPCDialect.call(.get(key: key), isEtcd: true)?.message
            )
        }
        #expect(put == [0x0A, 1, 0x6B, 0x12, 1, 0x76])
        #expect(range == [0x0A, 1, 0x6B])
        let found = try #require(Data(base64Encoded: "ChoIspjq8ZSDhvzNARDN0pGL0riBz44BGAIgAhIMCgFrEAIYAiABKgF2IAE="))
        let missing = try #require(Data(base64Encoded: "ChoIspjq8ZSDhvzNARDN0pGL0riBz44BGAIgAg=="))
        let calls = Talk(GRPCDialect(isEtcd: true))
        for client in 0..<2 { try calls.get(of: client) }
        let bytes = zip([found, missing], [1, 3] as [UInt8]).flatMap { answer, stream in
            frame(0, on: stream, [0, 0, 0, 0, UInt8(answer.count)] + answer) + trailers(status: "0", on: stream)
        }
        #expect(try calls.answers(to: bytes) == ["0:v", "1:missing"])
    }

    @Test func pairsNameTheirProtocol() {
        let load = PeerRuns(loadgen: "", warmupSeconds: 0, windowSeconds: 1)
        let works = ServerPair.keyValue.map { $0.measurement(load, program: "", server: "") }
        #expect(
            works.map { [$0.name] + $0.sides } == [
                ["kv Redis by RESP, one node, fsync", "Redis", "Strata RESP"],
                ["kv etcd by HTTP, one node, fsync", "etcd JSON gateway", "Strata HTTP"],
                ["kv etcd by HTTP, three nodes, fsync", "etcd JSON gateway", "Strata HTTP"],
                ["kv etcd by gRPC, three nodes, fsync", "etcd gRPC", "Strata gRPC"],
            ])
    }
}

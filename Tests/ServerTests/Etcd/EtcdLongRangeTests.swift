// Ranges that are longer than the node's memory for answers, over a real store.
import Cluster
import Foundation
import GRPCCore
import HTTPTypes
import KeyValue
import NIOCore
import NIOEmbedded
import NIOHTTPTypes
import ServerConfig
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import EtcdFrontEnd
@testable import FrontEndKit

@Suite(.shared) struct EtcdLongRangeTests {
    private final class Socket: GatewayConnection {
        var isFull: Bool = false
        var fillsAtOnce: Bool = false
        var body: [UInt8] = []
        var hasEnded: Bool = false
        var isCut: Bool = false

        func write(_ part: HTTPResponsePart) {
            if case .body(let bytes) = part { body += bytes.readableBytesView }
            if case .end = part { hasEnded = true }
            isFull = fillsAtOnce
        }

        func cut() { isCut = true }
        func flush() {}
        func resumeInput() {}
    }

    /// Answers may hold 512 KiB, and a page has six records.
    private let memory: MemoryBudget = MemoryBudget(totalBytes: 2 << 20)
    private let keys: [String] = (10..<70).map { "k\($0)" }

    private func filled(_ memory: MemoryBudget) throws -> SteppedEtcd {
        let etcd = try SteppedEtcd(memory: memory)
        for key in keys { try etcd.put(key, key + String(repeating: "x", count: 10_000)) }
        return etcd
    }

    /// Begins a range whose client takes the header, and then stops reading.
    private func stalled(_ etcd: SteppedEtcd) throws -> EtcdCallID {
        let id = etcd.begin(.range)
        etcd.transport.credits[id] = 1
        try etcd.send(Etcdserverpb_RangeRequest("k", "l"), on: id)
        etcd.run(milliseconds: 100)
        try #require(etcd.transport.credits[id] == 0 && !etcd.hasEnded(id))
        return id
    }

    private func readOn(_ id: EtcdCallID, of etcd: SteppedEtcd) throws -> [Etcdserverpb_RangeResponse] {
        etcd.transport.credits[id] = nil
        etcd.calls.resume()
        return try etcd.responses(of: id)
    }

    private func post(_ range: String, to etcd: SteppedEtcd, on socket: Socket) -> GatewayCalls {
        let accepted = AcceptedConnection(
            EmbeddedChannel(loop: etcd.loop), id: 2, listener: .grpc, awaitsAuthentication: false)
        let gateway = GatewayCalls(etcd.service, connection: socket, accepted: accepted, on: etcd.loop)
        gateway.begin(HTTPRequest(method: .post, scheme: "http", authority: "localhost", path: "/v3/kv/range"))
        var body = ByteBuffer(string: range)
        gateway.receive(&body)
        gateway.endBody()
        return gateway
    }

    private func compact(_ etcd: SteppedEtcd) throws {
        let revision = try etcd.put("z").header.revision
        try #require(try etcd.failure(.compact, Etcdserverpb_CompactionRequest.with { $0.revision = revision }) == nil)
    }

    @Test func aSmallNodeGivesTheAnswersOfALargeOne() throws {
        let (small, large) = (try filled(memory), try filled(.unlimited))
        let edits: [(inout Etcdserverpb_RangeRequest) -> Void] = [
            { _ in }, { $0.limit = 31 }, { $0.limit = 30 }, { $0.limit = 60 }, { $0.keysOnly = true },
            { $0.revision = 40 }, { ($0.minModRevision, $0.maxCreateRevision) = (9, 50) },
            { ($0.minModRevision, $0.limit) = (9, 40) }, { $0.sortOrder = .descend },
            { ($0.sortOrder, $0.limit) = (.descend, 41) }, { $0.sortTarget = .mod },
            { ($0.sortOrder, $0.minModRevision, $0.limit) = (.descend, 32, 30) },
        ]
        for (place, edit) in edits.enumerated() {
            let isSame = try small.range("k", "l", edit) == large.range("k", "l", edit)
            #expect(isSame, "request \(place)")
        }
        #expect(memory.usedBytes(of: .answers) == 0)
    }

    @Test(arguments: [0, 20, 24, 25, 54, 60, 61])
    func aDescendingRangeWalksItsSpanAFewTimes(limit: Int) throws {
        let records = (0..<60).map { KeyRecord(key: [UInt8($0)], value: [1], modRevision: 1) }
        var (query, walked) = (RangeQuery(.span(from: [], to: nil)), 0)
        (query.isDescending, query.limit, query.countsAll) = (true, limit, true)
        func read(_ query: RangeQuery) -> RangePage {
            let span = records.filter { query.range.contains($0.key) }
            let ordered = query.isDescending ? span.reversed() : span
            let page = Array(ordered.prefix(query.limit > 0 ? min(query.limit, 6) : 6))
            walked += query.isDescending ? span.count : page.count
            return RangePage(records: page, count: span.count, next: ordered.dropFirst(page.count).first?.key)
        }
        let header = FakeEtcdNode().etcdState().header(revision: 1)
        let range = try LongRange(query, header: header, output: OutputBudget())
        var message: [UInt8] = []
        while let step = range.nextStep() {
            switch step {
            case .read(let query): try range.add(read(query))
            case .send(let bytes, _): message += bytes
            }
        }
        let (answer, count) = (try Etcdserverpb_RangeResponse(serializedBytes: message), limit > 0 ? limit : 60)
        #expect(answer.kvs.map { Array($0.key) } == records.reversed().prefix(count).map(\.key))
        #expect(answer.more == (count < 60) && answer.count == 60 && walked <= 3 * 60)
    }

    @Test func descendingPagesAreReadAgain() throws {
        let etcd = try SteppedEtcd(memory: memory)
        for key in keys.prefix(8) { try etcd.put(key, String(repeating: "x", count: 1_100_000)) }
        let last = try etcd.range("k", "l") { ($0.limit, $0.sortOrder) = (7, .descend) }
        #expect(last.keyTexts == Array(keys[1..<8].reversed()) && last.more && last.count == 8)
    }

    @Test func clientsThatDoNotReadHoldLittleAndGetOneRevision() throws {
        let etcd = try filled(memory)
        let expected = try etcd.range("k", "l")
        let ids = try (0..<4).map { _ in try stalled(etcd) }
        #expect((1...memory.ceilingBytes(of: .answers) / 4).contains(memory.usedBytes(of: .answers)))
        for key in ["k60", "k605"] { try etcd.put(key) }
        #expect(try etcd.range("k60", "k61").count == 2)
        etcd.calls.cancel(ids[0])
        for id in ids.dropFirst() {
            let isSame = try readOn(id, of: etcd) == [expected]
            #expect(isSame)
        }
        #expect(memory.usedBytes(of: .answers) == 0)
    }

    @Test func aCompactionFailsARangeOnlyIfItsUnsentKeysHaveChanged() throws {
        let etcd = try filled(memory)
        let expected = try etcd.range("k", "l")
        let (first, second) = (try stalled(etcd), try stalled(etcd))
        try etcd.put("k605")
        try compact(etcd)
        let isSame = try readOn(first, of: etcd) == [expected]
        #expect(isSame)
        try etcd.put("k60", "k60" + String(repeating: "y", count: 10_000))
        #expect(throws: EtcdError.rangeOutlived) { try readOn(second, of: etcd) }
        #expect(etcd.transport.messages[second] == nil && memory.usedBytes(of: .answers) == 0)
    }

    @Test func aCompactionBeforeTheFirstPartAsksForAnotherAttempt() throws {
        let etcd = try filled(memory)
        let id = etcd.begin(.range)
        try etcd.send(Etcdserverpb_RangeRequest("k", "l"), on: id)
        for _ in 0..<100 where memory.usedBytes(of: .answers) == 0 { etcd.run(milliseconds: 1) }
        etcd.transport.rooms[id] = .full
        try compact(etcd)
        etcd.transport.rooms[id] = nil
        #expect(throws: EtcdError.rangeOutlived) { try readOn(id, of: etcd) }
    }

    @Test(arguments: [false, true]) func theGatewayJoinsThePartsOrCutsItsConnection(fails: Bool) throws {
        let (etcd, socket) = (try filled(memory), Socket())
        let expected = try GatewayRoute.named("kv/range")?.json(of: etcd.range("k", "l").serializedBytes())
        socket.fillsAtOnce = true
        let gateway = post(#"{"key":"aw==","range_end":"bA=="}"#, to: etcd, on: socket)
        defer { gateway.close() }
        etcd.run(milliseconds: 100)
        #expect((1..<1000).contains(socket.body.count))
        try etcd.put("k60")
        if fails { try compact(etcd) }
        (socket.isFull, socket.fillsAtOnce) = (false, false)
        gateway.resume()
        etcd.run(milliseconds: 100)
        let isWhole = socket.body == expected
        #expect(isWhole == !fails && socket.hasEnded == !fails && socket.isCut == fails)
    }

    @Test func theGatewayRefusesAnAnswerThatCanNeverFit() throws {
        let (etcd, socket) = (try filled(memory), Socket())
        let gateway = post(#"{"key":"aw==","range_end":"bA==","sort_target":"MOD"}"#, to: etcd, on: socket)
        defer { gateway.close() }
        etcd.run(milliseconds: 100)
        #expect(socket.hasEnded && String(decoding: socket.body.prefix(500), as: UTF8.self).contains("little memory"))
    }

    @Test func waitingRequestsCountAndFollowTheBudget() throws {
        let etcd = try SteppedEtcd(memory: memory)
        let large = Etcdserverpb_TxnRequest(
            then: Array(repeating: .reading(String(repeating: "k", count: 10_000)), count: 4))
        let id = etcd.begin(.txn)
        etcd.transport.rooms[id] = .full
        try etcd.send(large, on: id)
        #expect(memory.usedBytes(of: .requests) >= 40_000)
        #expect(try etcd.failure(.txn, large)?.message == EtcdError.tooManyRequests.message)
        etcd.calls.cancel(id)
        #expect(try etcd.failure(.txn, large) == nil && memory.usedBytes(of: .requests) == 0)
    }
}

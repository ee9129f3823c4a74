// Transactions and ranges against scripted nodes: sessions, errors and paging.
import Foundation
import GRPCCore
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import TestSupport
import Testing

@testable import StrataClient

@Suite(.exclusive) struct KeyTransactionTests {
    private func with(
        _ services: [any RegistrableRPCService], _ body: @Sendable (StrataClient) async throws -> Void
    ) async throws {
        try await FakeCluster.with(nodes: 2, services: services) { _, addresses in
            let client = try StrataClient(endpoints: addresses, options: .patient)
            try await body(client)
            await client.close()
        }
    }

    @Test func selectionsAtTheEdgesOfTheKeySpace() {
        let cases: [(KeySelection, [UInt8], [UInt8])] = [
            ("a", [97], []), (.prefix("a"), [97], [98]), (.prefix(""), [0], [0]), (.all, [0], [0]),
            (.prefix([UInt8]([1, 255])), [1, 255], [2]), (.prefix([UInt8]([255])), [255], [0]),
            (.range(from: "a", to: ""), [1], [1]), (.range(from: "", to: "\0"), [1], [1]),
        ]
        for (keys, start, end) in cases { #expect(Array(keys.start) == start && Array(keys.end) == end) }
    }

    @Test func aRetriedTransactionKeepsItsSequence() async throws {
        let txn = ScriptedEtcd.txn { call, _, writer, _ in
            if call == 1 { throw RPCError(code: .unavailable, message: "the connection broke") }
            try await writer.write(ScriptedEtcd.put(revision: 7))
        }
        try await with([txn]) { client in
            let first = try await client.put("k", "v", if: [.isAbsent("k")])
            let second = try await client.put("k", "v", lease: 3)
            #expect(first == 7 && second == 7)
        }
        #expect(txn.headers("strata-session") == ["1,1,0", "1,1,0", "1,2,1"])
        #expect(txn.headers("strata-history") == ["optional", "optional", "optional"])
    }

    @Test(arguments: [
        (
            RPCError.Code.outOfRange, "etcdserver: mvcc: required revision has been compacted",
            ClientError.Reason.compacted
        ),
        (.notFound, "etcdserver: requested lease not found", .leaseEnded),
        (.failedPrecondition, "start the nodes with --history on", .historyOff), (.unimplemented, "", .unsupported),
    ])
    func aRefusalHasItsReasonAndIsNotRetried(code: RPCError.Code, text: String, reason: ClientError.Reason) async throws
    {
        let txn = ScriptedEtcd.txn { _, _, _, _ in throw RPCError(code: code, message: text) }
        try await with([txn]) { client in
            let error = await #expect(throws: ClientError.self) { try await client.put("k", "v", lease: 3) }
            #expect(error?.reason == reason && error?.code == .invalid)
        }
        #expect(txn.requests.count == 1)
    }

    @Test func anOlderNodeDoesNotSettleAWriteInDoubt() async throws {
        let txn = ScriptedEtcd.txn { call, _, _, _ in
            throw RPCError(code: call == 1 ? .unavailable : .unimplemented, message: "")
        }
        try await with([txn]) { client in
            let error = await #expect(throws: ClientError.self) { try await client.deleteKeys("k") }
            #expect(error?.code == .unknown)
        }
    }

    @Test(arguments: [true, false])
    func pagesShrinkToFitAndStayAtOneRevisionWithHistory(hasHistory: Bool) async throws {
        let range = ScriptedEtcd.range { call, _, writer, _ in
            if call == 1 { throw RPCError(code: .resourceExhausted, message: "too large") }
            let record = Mvccpb_KeyValue("p/\(call)", revision: 1, version: hasHistory ? 1 : 0)
            try await writer.write(.init([record], revision: Int64(call) * 10, more: call == 2))
        }
        try await with([range]) { client in
            var revisions: [UInt64] = []
            for try await page in client.pages(of: .prefix("p/")) { revisions.append(page.revision) }
            #expect(revisions == [20, hasHistory ? 20 : 30])
        }
        #expect(range.requests.map(\.limit) == [256, 32, 16_384])
        #expect(range.requests.map(\.revision) == [0, 0, hasHistory ? 20 : 0])
        #expect(range.requests.last?.key == Data("p/2\0".utf8) && range.requests.last?.rangeEnd == Data("p0".utf8))
    }
}

// etcd's unary calls and lease renewals against a real store: answers, error texts, waiting, and bounds.
import Cluster
import Foundation
import GRPCCore
import KeyCalls
import KeyValue
import Raft
import ServerConfig
import SteppedNodes
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Synchronization
import Telemetry
import Testing

@testable import EtcdFrontEnd
@testable import FrontEndKit

@Suite(.shared) struct EtcdCallTests {
    private typealias Put = Etcdserverpb_PutRequest
    private typealias Txn = Etcdserverpb_TxnRequest

    @Test func keysHaveEtcdsRevisionsAndVersions() throws {
        let etcd = try SteppedEtcd()
        let header = try etcd.range("a").header
        #expect(header.revision == 1 && header.clusterID == 77 && header.raftTerm == 3 && header.memberID != 0)
        #expect(try etcd.put("a", "1").header.revision == 2)
        var request = Put("a", "2")
        request.prevKv = true
        let replaced: Etcdserverpb_PutResponse = try etcd.ask(.put, request)
        #expect(replaced.header.revision == 3 && replaced.prevKv.value == Data("1".utf8))
        let record = try #require(try etcd.range("a").kvs.first)
        #expect(record.createRevision == 2 && record.modRevision == 3 && record.version == 2)
        #expect(try etcd.range("a") { $0.revision = 2 }.kvs.first?.value == Data("1".utf8))
        for count: Int64 in [1, 0] {
            let gone: Etcdserverpb_DeleteRangeResponse = try etcd.ask(
                .deleteRange, Etcdserverpb_RequestOp.deleting("a", "\0").requestDeleteRange)
            #expect(gone.deleted == count && gone.header.revision == 4)
        }
        #expect(etcd.transport.isFlushed)
        var text = PrometheusText()
        etcd.metrics.write(to: &text)
        #expect(text.text.contains(#"strata_requests_total{api="Put",protocol="etcd",outcome="ok"} 2"#))
    }

    @Test func theCountCoversTheWholeRange() throws {
        let etcd = try SteppedEtcd()
        for key in ["c", "a", "b", "d"] { try etcd.put(key) }
        let page = try etcd.range("a", "d") { $0.limit = 2 }
        #expect(page.keyTexts == ["a", "b"] && page.more && page.count == 3)
        let newest = try etcd.range("\0", "\0") {
            ($0.sortTarget, $0.sortOrder, $0.minModRevision) = (.mod, .descend, 4)
        }
        #expect(newest.keyTexts == ["d", "b"] && !newest.more && newest.count == 4)
        let none = try etcd.range("a", "z") { ($0.minCreateRevision, $0.maxCreateRevision) = (4, 3) }
        #expect(none.kvs.isEmpty && none.count == 4)
        #expect(try etcd.range("a", "z") { $0.countOnly = true }.count == 4)
        #expect(try etcd.range("a", "z") { $0.limit = -1 }.count == 4)
    }

    @Test func aRangeOfSeveralPagesIsWholeAndOfOneRevision() throws {
        let etcd = try SteppedEtcd()
        let keys = (10..<20).map { "k\($0)" }
        for key in keys { try etcd.put(key, String(repeating: "x", count: 1_100_000)) }
        let id = etcd.begin(.range)
        try etcd.send(Etcdserverpb_RangeRequest("k", "l"), on: id)
        while etcd.service.output.usedBytes == 0, !etcd.hasEnded(id) { etcd.run(milliseconds: 1) }
        etcd.node.holdsScans = true
        try etcd.put("k99")
        try #require(!etcd.hasEnded(id))
        etcd.node.holdsScans = false
        let whole: [Etcdserverpb_RangeResponse] = try etcd.responses(of: id)
        #expect(whole.map(\.keyTexts) == [keys] && whole[0].count == 10 && !whole[0].more)
        #expect(whole[0].header.revision == 11)

        let last = try etcd.range("k", "k5") { ($0.limit, $0.sortOrder) = (7, .descend) }
        #expect(last.keyTexts == Array(keys.reversed().prefix(7)) && last.more && last.count == 10)
        etcd.run(milliseconds: 1)
        #expect(etcd.service.output.usedBytes == 0, "the transport counts what it is given")

        #expect(throws: EtcdError.rangeTooLarge) { try etcd.range("k", "l") { $0.sortTarget = .mod } }
    }

    @Test func aTransactionReturnsItsWholeRangesOrChangesNothing() throws {
        let etcd = try SteppedEtcd()
        let keys = (0..<6).map { "k\($0)" }
        for key in keys { try etcd.put(key, String(repeating: "x", count: 1_000_000)) }
        let tooMany = Txn(then: Array(repeating: .reading("k", "l"), count: 5) + [.deleting("k", "l")])
        #expect(try etcd.failure(.txn, tooMany)?.code == .resourceExhausted)
        for request in [Txn(then: [.reading("k", "l")]), Txn(then: [.reading("k", "l"), .deleting("k", "l")])] {
            let answer: Etcdserverpb_TxnResponse = try etcd.ask(.txn, request)
            #expect(answer.responses[0].responseRange.keyTexts == keys && !answer.responses[0].responseRange.more)
        }
        #expect(try etcd.range("k", "l").count == 0)
    }

    @Test func duringAnUpgradeATransactionThatFallsShortIsNoSuccess() throws {
        let etcd = try SteppedEtcd(level: FeatureLevel.wholeTransactions - 1)
        for number in 0..<5 { try etcd.put("k\(number)", String(repeating: "x", count: 1_000_000)) }
        let fits: Etcdserverpb_TxnResponse = try etcd.ask(.txn, Txn(then: [.reading("k0", "k2"), .putting("y")]))
        #expect(fits.responses[0].responseRange.keyTexts == ["k0", "k1"])
        let onlyReads = Txn(then: [.reading("k", "l")], else: [.putting("z")])
        #expect(try etcd.failure(.txn, onlyReads)?.code == .resourceExhausted)
        let failure = try #require(try etcd.failure(.txn, Txn(then: [.nesting([.reading("k", "l")]), .putting("z")])))
        #expect(failure.code == .internalError && failure.message.contains("the other steps were applied"))
        #expect(try etcd.range("z").count == 1)
        let drain = try etcd.failure(.txn, Txn(then: [.reading("k", "l"), .deleting("k", "l")]))
        #expect(drain?.message.contains("finish the upgrade") == true)
        #expect(try etcd.range("k", "l") { $0.countOnly = true }.count == 5)
    }

    @Test func largeRequestsThatWaitAreBoundedAndSmallOnesPass() throws {
        let etcd = try SteppedEtcd()
        let large = Txn(then: Array(repeating: .reading(String(repeating: "k", count: 16_000)), count: 120))
        let bytes: [UInt8] = try large.serializedBytes()
        var waiting: [EtcdCallID] = []
        while waiting.count < 100 {
            let id = etcd.begin(.txn)
            etcd.transport.rooms[id] = .full
            etcd.calls.receive(bytes, on: id)
            etcd.run(milliseconds: 1)
            if etcd.hasEnded(id) { break }
            waiting.append(id)
        }
        try #require(waiting.count == EtcdLimits.submittedBytesMaxForReads / bytes.count)
        #expect(try etcd.failure(.txn, large)?.message == EtcdError.tooManyRequests.message)
        #expect(try etcd.range("a").count == 0)
        try etcd.put("a", String(repeating: "x", count: 1 << 20))
        etcd.calls.cancel(waiting[0])
        for _ in 0..<2 { #expect(try etcd.failure(.txn, large) == nil) }
    }

    @Test func eachOperationOfATransactionHasTheRevisionThatItSaw() throws {
        let etcd = try SteppedEtcd()
        var request = Txn(then: [.reading("a"), .deleting("b"), .nesting([.putting("a")]), .reading("a")])
        request.compare = [.with { ($0.key, $0.target, $0.modRevision) = (Data("a".utf8), .mod, 0) }]
        request.failure = [.reading("a")]
        let first: Etcdserverpb_TxnResponse = try etcd.ask(.txn, request)
        let parts = first.responses
        try #require(first.succeeded && first.header.revision == 2 && parts.count == 4)
        #expect(parts[0].responseRange.header.revision == 1 && parts[1].responseDeleteRange.header.revision == 1)
        #expect(parts[2].responseTxn.hasHeader && parts[2].responseTxn.header.revision == 0)
        #expect(parts[2].responseTxn.responses.map(\.responsePut.header.revision) == [2])
        #expect(parts[3].responseRange.header.revision == 2 && parts[3].responseRange.count == 1)
        let second: Etcdserverpb_TxnResponse = try etcd.ask(.txn, request)
        #expect(!second.succeeded && second.responses.map(\.responseRange.header.revision) == [2])
    }

    @Test func refusalsHaveEtcdsTexts() throws {
        let etcd = try SteppedEtcd()
        func text(_ method: EtcdMethod, _ request: some SwiftProtobuf.Message) throws -> String {
            try etcd.failure(method, request).map { "\($0.code.rawValue) \($0.message)" } ?? "ok"
        }
        func compact(_ revision: Int64) throws -> String {
            try text(.compact, Etcdserverpb_CompactionRequest.with { $0.revision = revision })
        }
        #expect(try compact(1) == "ok")
        for _ in 0..<3 { try etcd.put("a") }
        #expect(try compact(3) == "ok")
        #expect(try compact(3) == "11 etcdserver: mvcc: required revision has been compacted")
        #expect(try compact(9) == "11 etcdserver: mvcc: required revision is a future revision")
        #expect(throws: EtcdError.compacted) { try etcd.range("a") { $0.revision = 2 } }
        #expect(try text(.put, Put("")) == "3 etcdserver: key is not provided")
        #expect(try text(.put, Put("a", lease: 5)) == "5 etcdserver: requested lease not found")
        var keeping = Put("b")
        keeping.ignoreValue = true
        #expect(try text(.put, keeping) == "3 etcdserver: value is provided")
        keeping.value = Data()
        #expect(try text(.put, keeping) == "3 etcdserver: key not found")
        let large = Put("a", String(repeating: "x", count: EtcdSettings().writeBytesMax))
        #expect(try text(.put, large) == "3 etcdserver: request is too large")
        let twice = Txn(then: [.putting("a"), .putting("a")])
        #expect(try text(.txn, twice) == "3 etcdserver: duplicate key given in txn request")
        let long = Txn(then: Array(repeating: .reading("a"), count: 129))
        #expect(try text(.txn, long) == "3 etcdserver: too many operations in txn request")
        #expect(
            try text(.leaseGrant, Etcdserverpb_LeaseGrantRequest.with { $0.ttl = .max })
                == "11 etcdserver: too large lease TTL")
        etcd.node.inbox.isDiskLow.store(true, ordering: .relaxed)
        #expect(try text(.put, Put("a")) == "8 etcdserver: mvcc: database space exceeded")
        #expect(try etcd.range("a").header.revision == 4)
    }

    @Test func aCallWithoutAMessageEnds() throws {
        let etcd = try SteppedEtcd()
        let id = etcd.begin(.range)
        etcd.calls.endInput(of: id)
        #expect(etcd.transport.ends[id] == EtcdError.noMessage)
    }

    @Test func withoutHistoryOnlyOurOwnClientIsServed() throws {
        let etcd = try SteppedEtcd(history: false)
        #expect(try etcd.failure(.put, Put("a"))?.message.contains("--history on") == true)
        let own = ["strata-history": "optional"]
        let empty: Etcdserverpb_RangeResponse = try etcd.ask(.range, Etcdserverpb_RangeRequest("a"), own)
        let put: Etcdserverpb_PutResponse = try etcd.ask(.put, Put("a"), own)
        #expect(put.header.revision == empty.header.revision + 1, "a watch from the read must see the write")
        var old = Etcdserverpb_RangeRequest("a")
        old.revision = 1
        #expect(try etcd.failure(.range, old, own) == EtcdError.historyIsOff)
        let status: Etcdserverpb_StatusResponse = try etcd.ask(.status, Etcdserverpb_StatusRequest())
        #expect(status.header.revision == 1)
    }

    @Test func aWriteWithASessionAppliesOnce() throws {
        let etcd = try SteppedEtcd()
        let client: UInt64 = try etcd.node.answer { etcd.node.keys.openSession(completion: $0) }
        let session = ["strata-session": "\(client),1,0"]
        let first: Etcdserverpb_PutResponse = try etcd.ask(.put, Put("a"), session)
        let again: Etcdserverpb_PutResponse = try etcd.ask(.put, Put("a"), session)
        #expect(first == again)
        #expect(try etcd.range("a").kvs.map(\.version) == [1])
        let over = try etcd.failure(.put, Put("a"), ["strata-session": "\(client + 99),1,0"])
        #expect(over?.code == .aborted && over?.metadata[stringValues: "strata-error"].map { $0 } == ["59"])
        for header in ["1,2", "1,2,3,4", "1,x,0", ",,"] {
            #expect(try etcd.failure(.put, Put("a"), ["strata-session": header]) == EtcdError.malformedSession)
        }
    }

    @Test func callsWaitForHistoryAndForTheStore() throws {
        let etcd = try SteppedEtcd()
        etcd.source.change { ($0.history, $0.leader) = (.starting, 0) }
        etcd.outage.error.withLock { $0 = .unavailable("the node is starting") }
        // The connection learns of the change with this call.
        let renewal = Etcdserverpb_LeaseGrantRequest()
        let needsLeader = try etcd.failure(.leaseGrant, renewal, ["hasleader": "true"])
        #expect(needsLeader?.message == "etcdserver: no leader")
        let id = etcd.begin(.put)
        etcd.run(milliseconds: 200)
        #expect(!etcd.calls.wantsMessage(on: id) && !etcd.hasEnded(id))
        etcd.source.change { $0.history = .on }
        etcd.run(milliseconds: 60)
        #expect(etcd.transport.resumed == [id])
        try etcd.send(Put("a"), on: id)
        let cancelled = etcd.begin(.put)
        try etcd.send(Put("b"), on: cancelled)
        etcd.run(milliseconds: 200)
        #expect(!etcd.hasEnded(id))
        etcd.calls.cancel(cancelled)
        etcd.outage.error.withLock { $0 = nil }
        let written: [Etcdserverpb_PutResponse] = try etcd.responses(of: id)
        #expect(written.map(\.header.revision) == [2])
        #expect(try etcd.range("a", "z").keyTexts == ["a"])
    }

    @Test func aNewWatchStreamWithHasLeaderOutlastsAnElection() throws {
        let etcd = try SteppedEtcd()
        etcd.source.change { $0.leader = 0 }
        let refused = etcd.begin(.watch, ["hasleader": "true"])
        etcd.run(milliseconds: 2900)
        let resumed = etcd.begin(.watch, ["hasleader": "true"])
        #expect(!etcd.hasEnded(refused))
        etcd.run(milliseconds: 200)
        #expect(
            etcd.transport.ends[refused]??.message == EtcdError.noLeader.message
                && !etcd.calls.wantsMessage(on: resumed))
        etcd.source.change { $0.leader = 1 }
        etcd.run(milliseconds: 60)
        #expect(etcd.transport.resumed == [resumed] && etcd.calls.wantsMessage(on: resumed))
    }

    @Test func aStreamOfRenewalsOutlastsAnElectionButNotASecondWithoutALeader() throws {
        let etcd = try SteppedEtcd()
        let (strict, idle) = (etcd.begin(.leaseKeepAlive, ["hasleader": "true"]), etcd.begin(.leaseKeepAlive))
        for leader: UInt64 in [0, 1, 0] {
            etcd.source.change { $0.leader = leader }
            etcd.run(milliseconds: 750)
        }
        #expect(!etcd.hasEnded(strict))
        etcd.run(milliseconds: 250)
        #expect(etcd.transport.ends[strict]??.message == EtcdError.noLeader.message && !etcd.hasEnded(idle))
    }

    @Test func aStoppingNodeHoldsNothing() throws {
        let etcd = try SteppedEtcd()
        etcd.outage.error.withLock { $0 = .unavailable("the node is shutting down") }
        let (stream, put) = (etcd.begin(.leaseKeepAlive), etcd.begin(.put))
        try etcd.send(Put("a"), on: put)
        etcd.calls.drain()
        etcd.run(milliseconds: 60)
        #expect(etcd.transport.ends[stream] == EtcdError.stopped)
        #expect(etcd.transport.ends[put]??.code == .unavailable)
    }

    @Test func aReadWaitsForRoom() throws {
        let etcd = try SteppedEtcd()
        try etcd.put("a")
        let id = etcd.begin(.range)
        etcd.transport.rooms[id] = .full
        try etcd.send(Etcdserverpb_RangeRequest("a"), on: id)
        etcd.run(milliseconds: 20)
        #expect(etcd.transport.messages[id] == nil)
        etcd.transport.rooms[id] = nil
        etcd.calls.resume()
        #expect(etcd.hasEnded(id), "a key in memory needs no other thread")
    }

    @Test func putsOfOnePassShareAnEntry() throws {
        let etcd = try SteppedEtcd()
        let before = etcd.node.lastIndex
        let ids = (0..<50).map { _ in etcd.begin(.put) }
        for id in ids { try etcd.send(Put("k\(id)"), on: id) }
        let answers: [Etcdserverpb_PutResponse] = try ids.flatMap { try etcd.responses(of: $0) }
        #expect(answers.map(\.header.revision) == Array(2..<52))
        #expect(etcd.node.lastIndex == before + 1 && etcd.transport.flushes == 1)
    }

    @Test func leasesAreGrantedDescribedAndRevoked() throws {
        let etcd = try SteppedEtcd()
        let short: Etcdserverpb_LeaseGrantResponse = try etcd.ask(.leaseGrant, Etcdserverpb_LeaseGrantRequest())
        #expect(short.ttl == 2 && short.id > 0)
        let grant = Etcdserverpb_LeaseGrantRequest.with { ($0.id, $0.ttl) = (-7, 60) }
        #expect(try etcd.failure(.leaseGrant, grant) == nil)
        #expect(try etcd.failure(.leaseGrant, grant) == EtcdError.leaseExists)
        try etcd.put("a", lease: -7)
        etcd.run(milliseconds: 3500)
        let ask = Etcdserverpb_LeaseTimeToLiveRequest.with { ($0.id, $0.keys) = (-7, true) }
        let live: Etcdserverpb_LeaseTimeToLiveResponse = try etcd.ask(.leaseTimeToLive, ask)
        #expect(live.ttl == 56 && live.grantedTtl == 60 && live.keys == [Data("a".utf8)])
        let all: Etcdserverpb_LeaseLeasesResponse = try etcd.ask(.leaseLeases, Etcdserverpb_LeaseLeasesRequest())
        #expect(all.leases.map(\.id) == [-7])
        let revoke = Etcdserverpb_LeaseRevokeRequest.with { $0.id = -7 }
        #expect(try etcd.failure(.leaseRevoke, revoke) == nil)
        #expect(try etcd.failure(.leaseRevoke, revoke) == EtcdError.leaseNotFound)
        let over: Etcdserverpb_LeaseTimeToLiveResponse = try etcd.ask(.leaseTimeToLive, ask)
        #expect(over.ttl == -1 && over.id == -7)
        #expect(try etcd.range("a").count == 0)
    }

    /// The keeper stands still, so only the request itself can delete the keys that one entry leaves.
    @Test func aRevokeIsAnsweredWhenTheLastKeyIsGone() throws {
        let etcd = try SteppedEtcd()
        try etcd.node.perform(.grantLease(id: 7, seconds: 600))
        etcd.node.pollsKeeper = false
        for part in 0..<7 {
            let puts = (0..<10_000).map { KeyPut(key: Array("k\(part)-\($0)".utf8), value: [], lease: 7) }
            try etcd.node.perform(puts.map(TransactionStep.put))
        }
        let before = try etcd.range("k", "l") { $0.countOnly = true }
        try #require(before.count == 70_000)
        let revoke = Etcdserverpb_LeaseRevokeRequest.with { $0.id = 7 }
        let revoked: Etcdserverpb_LeaseRevokeResponse = try etcd.ask(.leaseRevoke, revoke)
        let after = try etcd.range("k", "l") { $0.countOnly = true }
        #expect(after.count == 0 && after.header.revision == revoked.header.revision)
        #expect(revoked.header.revision > before.header.revision + 1, "the end took several steps")
    }

    @Test func renewalsAreBoundedAndAnsweredInOrder() throws {
        let etcd = try SteppedEtcd()
        #expect(try etcd.failure(.leaseGrant, Etcdserverpb_LeaseGrantRequest.with { ($0.id, $0.ttl) = (5, 60) }) == nil)
        let id = etcd.begin(.leaseKeepAlive)
        var sent: [Int64] = []
        while etcd.calls.wantsMessage(on: id), sent.count < 1000 {
            sent.append(Int64(sent.count + 1))
            try etcd.send(Etcdserverpb_LeaseKeepAliveRequest.with { $0.id = Int64(sent.count) }, on: id)
        }
        #expect(sent.count == EtcdLimits.openRenewalsMax)
        etcd.transport.rooms[id] = .full
        etcd.run(milliseconds: 50)
        #expect(!etcd.calls.wantsMessage(on: id) && etcd.transport.resumed.isEmpty)
        etcd.transport.rooms[id] = nil
        etcd.calls.resume()
        #expect(etcd.transport.resumed == [id])
        try etcd.send(Etcdserverpb_LeaseKeepAliveRequest.with { $0.id = 5 }, on: id)
        etcd.calls.endInput(of: id)
        let answers: [Etcdserverpb_LeaseKeepAliveResponse] = try etcd.responses(of: id)
        #expect(answers.map(\.id) == sent + [5])
        #expect(answers.allSatisfy { $0.ttl == ($0.id == 5 ? 60 : 0) } && etcd.transport.isFlushed)
    }

    @Test func theNodeDescribesItself() throws {
        let etcd = try SteppedEtcd()
        let list: Etcdserverpb_MemberListResponse = try etcd.ask(.memberList, Etcdserverpb_MemberListRequest())
        let learner = try #require(list.members.first { $0.name == "node2" })
        #expect(list.members.count == 2 && learner.isLearner && learner.clientUrls == ["http://10.0.0.2:9092"])
        let status: Etcdserverpb_StatusResponse = try etcd.ask(.status, Etcdserverpb_StatusRequest())
        #expect(status.version == "3.5.24" && status.leader == status.header.memberID && status.errors.isEmpty)
        #expect(status.raftIndex == 17 && status.raftAppliedIndex == 16 && status.dbSize == 4096)
        let alarms: Etcdserverpb_AlarmResponse = try etcd.ask(.alarm, Etcdserverpb_AlarmRequest())
        #expect(alarms.alarms.map(\.memberID) == [9] && alarms.alarms.map(\.alarm) == [.nospace])
        #expect(
            try etcd.failure(.alarm, Etcdserverpb_AlarmRequest.with { $0.action = .activate })?.code == .unimplemented)
        etcd.source.change { $0.leader = 0 }
        let alone: Etcdserverpb_StatusResponse = try etcd.ask(.status, Etcdserverpb_StatusRequest())
        #expect(alone.errors == ["etcdserver: no leader"])
    }
}

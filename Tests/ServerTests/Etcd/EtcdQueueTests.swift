// The services Lock and Election against a real store.
import AccessControl
import Cluster
import Foundation
import GRPCCore
import ServerConfig
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Synchronization
import Testing

@testable import EtcdFrontEnd
@testable import FrontEndKit

extension SteppedEtcd {
    fileprivate convenience init(leases: ClosedRange<Int64>) throws {
        try self.init()
        for id in leases {
            let request = Etcdserverpb_LeaseGrantRequest.with { ($0.id, $0.ttl) = (id, 600) }
            try #require(try failure(.leaseGrant, request) == nil)
        }
    }

    /// Sends a request, and runs until it is answered or waits.
    fileprivate func start(
        _ method: EtcdMethod, _ request: some SwiftProtobuf.Message, _ metadata: [String: String] = [:]
    ) throws -> EtcdCallID {
        let id = begin(method, metadata)
        try send(request, on: id)
        calls.endInput(of: id)
        run(milliseconds: 100)
        return id
    }

    fileprivate func lock(_ lease: Int64, _ metadata: [String: String] = [:]) throws -> EtcdCallID {
        try start(.lock, V3lockpb_LockRequest.with { ($0.name, $0.lease) = (Data("q".utf8), lease) }, metadata)
    }

    fileprivate func key(ofLock id: EtcdCallID) throws -> String {
        let all: [V3lockpb_LockResponse] = try responses(of: id)
        return String(decoding: try #require(all.first).key, as: UTF8.self)
    }

    fileprivate func unlock(_ key: String) throws {
        try #require(try failure(.unlock, V3lockpb_UnlockRequest.with { $0.key = Data(key.utf8) }) == nil)
        run(milliseconds: 100)
    }

    fileprivate func campaign(_ lease: Int64, _ value: String) throws -> EtcdCallID {
        try start(
            .campaign,
            V3electionpb_CampaignRequest.with {
                ($0.name, $0.lease, $0.value) = (Data("q".utf8), lease, Data(value.utf8))
            })
    }

    fileprivate func leader(ofCampaign id: EtcdCallID) throws -> V3electionpb_LeaderKey {
        let all: [V3electionpb_CampaignResponse] = try responses(of: id)
        return try #require(all.first).leader
    }

    fileprivate func proclaim(_ value: String, as leader: V3electionpb_LeaderKey) throws -> RPCError? {
        try failure(.proclaim, V3electionpb_ProclaimRequest.with { ($0.leader, $0.value) = (leader, Data(value.utf8)) })
    }

    fileprivate func observed(by id: EtcdCallID) throws -> [String] {
        run(milliseconds: 100)
        return try (transport.messages[id] ?? []).map {
            String(decoding: try V3electionpb_LeaderResponse(serializedBytes: $0).kv.value, as: UTF8.self)
        }
    }

    fileprivate func queue() throws -> [String] { try range("q/", "q0").keyTexts }
}

@Suite(.shared) struct EtcdQueueTests {
    private let election = V3electionpb_LeaderRequest.with { $0.name = Data("q".utf8) }

    @Test func aLockPassesInTheOrderOfArrival() throws {
        let etcd = try SteppedEtcd(leases: 9...11)
        #expect(try etcd.key(ofLock: etcd.lock(11)) == "q/b")
        let (second, third) = (try etcd.lock(10), try etcd.lock(9))
        #expect(try etcd.key(ofLock: etcd.lock(11)) == "q/b", "its lease holds it already")
        #expect(!etcd.hasEnded(second) && !etcd.hasEnded(third))
        try etcd.unlock("q/b")
        #expect(try etcd.key(ofLock: second) == "q/a")
        #expect(!etcd.hasEnded(third))
        try etcd.unlock("q/a")
        #expect(try etcd.key(ofLock: third) == "q/9")
        #expect(etcd.transport.isFlushed)
    }

    @Test func aWaiterThatLeavesLetsNobodyPastTheHolder() throws {
        let etcd = try SteppedEtcd(leases: 1...2)
        try etcd.put("q/of-a-recipe")
        let (leaving, staying) = (try etcd.lock(1), try etcd.lock(2))
        etcd.calls.cancel(leaving)
        etcd.run(milliseconds: 100)
        #expect(try etcd.queue() == ["q/2", "q/of-a-recipe"])
        #expect(!etcd.hasEnded(staying))
        try etcd.unlock("q/of-a-recipe")
        #expect(try etcd.key(ofLock: staying) == "q/2")
    }

    @Test func aWaiterPassesAHolderWhoseKeyIsDeletedAndPutAgain() throws {
        let etcd = try SteppedEtcd(leases: 1...1)
        try etcd.put("q/holder")
        let waiter = try etcd.lock(1)
        let again = Etcdserverpb_TxnRequest(then: [.deleting("q/holder", "\0"), .putting("q/holder")])
        #expect(try etcd.failure(.txn, again) == nil)
        #expect(try etcd.key(ofLock: waiter) == "q/1")
    }

    @Test func aCallThatIsCancelledDuringItsWriteLeavesNoKey() throws {
        let etcd = try SteppedEtcd(leases: 1...1)
        let id = etcd.begin(.lock)
        try etcd.send(V3lockpb_LockRequest.with { ($0.name, $0.lease) = (Data("q".utf8), 1) }, on: id)
        etcd.calls.cancel(id)
        etcd.run(milliseconds: 100)
        let after = try etcd.range("q/", "q0")
        #expect(after.kvs.isEmpty && after.header.revision == 3, "the key was put and deleted")
    }

    @Test func theEndOfAnEarlierCallDoesNotReleaseALaterOne() throws {
        let etcd = try SteppedEtcd(leases: 1...1)
        try etcd.put("q/holder")
        let (earlier, later) = (try etcd.lock(1), try etcd.lock(1))
        etcd.calls.cancel(earlier)
        try etcd.unlock("q/holder")
        #expect(try etcd.key(ofLock: later) == "q/1")
        #expect(try etcd.queue() == ["q/1"])
    }

    @Test func aWaiterFailsWhenItsLeaseEnds() throws {
        let etcd = try SteppedEtcd(leases: 1...1)
        try etcd.put("q/holder")
        let waiter = try etcd.lock(1)
        #expect(try etcd.failure(.leaseRevoke, Etcdserverpb_LeaseRevokeRequest.with { $0.id = 1 }) == nil)
        #expect(throws: EtcdError.lockExpired) { try etcd.key(ofLock: waiter) }
        #expect(throws: EtcdError.queueLeaseNotFound) { try etcd.key(ofLock: etcd.lock(1)) }
    }

    @Test(arguments: ["read:key:other", "read:key:q/*"])
    func aWaiterThatLosesItsPermissionLeavesTheQueue(kept: String) async throws {
        let users = try await FakeUsers()
        func allow(_ texts: String...) throws {
            try users.apply(.setRole(Role(name: "app", permissions: texts.compactMap { Permission($0) })))
        }
        try allow("read:key:q/*", "write:key:q/*")
        let ada = try await users.authenticator().authenticate(
            .password(user: "ada", Array("secret".utf8)), from: RequestOrigin(listener: .grpc))
        let etcd = try SteppedEtcd(signedIn: ada)
        try etcd.put("q/holder")
        let waiter = try etcd.lock(0)
        #expect(try etcd.queue().count == 2)
        try allow("write:key:q/holder", kept)
        try etcd.unlock("q/holder")
        #expect(throws: RPCError.self) { try etcd.key(ofLock: waiter) }
        etcd.run(milliseconds: 100)
        try allow("read:key:q/*")
        #expect(try etcd.queue().isEmpty)
    }

    @Test func aLockWithoutALeaseGetsOne() throws {
        let etcd = try SteppedEtcd()
        let key = try etcd.key(ofLock: etcd.lock(0))
        let lease = try #require(try etcd.range(key).kvs.first).lease
        let left: Etcdserverpb_LeaseTimeToLiveResponse = try etcd.ask(
            .leaseTimeToLive, Etcdserverpb_LeaseTimeToLiveRequest.with { $0.id = lease })
        #expect(key == "q/" + String(lease, radix: 16) && left.grantedTtl == 60)
    }

    @Test func aWaiterEndsWithoutALeaderIfItAsksAndWhenTheNodeStops() throws {
        let etcd = try SteppedEtcd(leases: 1...2)
        try etcd.put("q/holder")
        let (asking, patient) = (try etcd.lock(1, ["hasleader": "true"]), try etcd.lock(2))
        etcd.source.change { $0.leader = 0 }
        #expect(throws: EtcdError.noLeader) { try etcd.key(ofLock: asking) }
        #expect(!etcd.hasEnded(patient))
        etcd.calls.drain()
        #expect(throws: EtcdError.stopped) { try etcd.key(ofLock: patient) }
        etcd.run(milliseconds: 100)
        #expect(try etcd.queue() == ["q/holder"])
    }

    @Test func aWaiterKeepsItsPlaceWhenTheAnswerToItsWriteIsLost() throws {
        let etcd = try SteppedEtcd(leases: 1...2)
        try etcd.put("q/holder")
        etcd.store.loseAnswers(true)
        let (first, second) = (try etcd.lock(2), try etcd.campaign(1, "ada"))
        #expect(!etcd.hasEnded(first))
        try etcd.unlock("q/holder")
        #expect(try etcd.key(ofLock: first) == "q/2")
        #expect(!etcd.hasEnded(second))
    }

    @Test func aLockWithoutALeaseOutlastsLostAnswers() throws {
        let etcd = try SteppedEtcd()
        etcd.store.loseAnswers(true, false, true)
        let key = try etcd.key(ofLock: etcd.lock(0))
        #expect(try etcd.queue() == [key])
    }

    @Test func aCancelledCallWhoseAnswerIsLostLeavesALaterOneAlone() throws {
        let etcd = try SteppedEtcd(leases: 1...1)
        try etcd.put("q/holder")
        etcd.store.loseAnswers(true)
        let id = etcd.begin(.lock)
        try etcd.send(V3lockpb_LockRequest.with { ($0.name, $0.lease) = (Data("q".utf8), 1) }, on: id)
        etcd.run(milliseconds: 10)
        etcd.calls.cancel(id)
        let later = try etcd.lock(1)
        #expect(try etcd.queue() == ["q/1", "q/holder"])
        try etcd.unlock("q/holder")
        #expect(try etcd.key(ofLock: later) == "q/1")
    }

    @Test func aLockWaitsForTheStoreToStart() throws {
        let etcd = try SteppedEtcd()
        etcd.outage.error.withLock { $0 = .unavailable("the node is starting") }
        let id = try etcd.lock(0)
        #expect(!etcd.hasEnded(id))
        etcd.outage.error.withLock { $0 = nil }
        #expect(try etcd.key(ofLock: id).hasPrefix("q/"))
    }

    @Test func anObserverSeesEachLeaderAndValue() throws {
        let etcd = try SteppedEtcd(leases: 1...2)
        #expect(try etcd.failure(.leader, election) == EtcdError.nobodyElected)
        let observer = try etcd.start(.observe, election)
        let first = try etcd.leader(ofCampaign: etcd.campaign(1, "ada"))
        #expect(first.key == Data("q/1".utf8) && first.name == election.name && first.rev == 2 && first.lease == 1)
        let waiting = try etcd.campaign(2, "grace")
        #expect(try etcd.proclaim("lovelace", as: first) == nil)
        let current: V3electionpb_LeaderResponse = try etcd.ask(.leader, election)
        #expect(current.kv.value == Data("lovelace".utf8) && current.kv.lease == 1 && !etcd.hasEnded(waiting))
        #expect(try etcd.failure(.resign, V3electionpb_ResignRequest.with { $0.leader = first }) == nil)
        #expect(try etcd.leader(ofCampaign: waiting).key == Data("q/2".utf8))
        #expect(try etcd.proclaim("late", as: first) == EtcdError.notElected)
        #expect(try etcd.observed(by: observer) == ["ada", "lovelace", "grace"])
        #expect(!etcd.hasEnded(observer) && etcd.transport.isFlushed)
    }

    @Test func anObserverThatDoesNotReadIsSentNothing() throws {
        let etcd = try SteppedEtcd(leases: 1...1)
        let leader = try etcd.leader(ofCampaign: etcd.campaign(1, "0"))
        let observer = try etcd.start(.observe, election)
        etcd.transport.credits[observer] = 1
        for value in ["1", "2", "3"] {
            #expect(try etcd.proclaim(value, as: leader) == nil)
            etcd.run(milliseconds: 50)
        }
        #expect(try etcd.observed(by: observer) == ["0", "1"])
        etcd.transport.credits[observer] = nil
        etcd.calls.resume()
        #expect(try etcd.observed(by: observer) == ["0", "1", "2", "3"])
    }
}

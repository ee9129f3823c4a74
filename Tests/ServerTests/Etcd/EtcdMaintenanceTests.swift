// What an operator of etcd uses: hashes, the move of leadership, probes, and the settings of limits.
import Cluster
import Foundation
import GRPCCore
import HTTPTypes
import NIOCore
import Raft
import ServerConfig
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import EtcdFrontEnd
@testable import FrontEndKit

@Suite(.shared) struct EtcdMaintenanceTests {
    private let node = FakeEtcdNode()

    private func service() -> EtcdService {
        EtcdService(
            node: node, layer: RequestLayer { .failure(.unavailable("no store")) }, authenticator: .off,
            metrics: RequestMetrics())
    }

    private func hash(of etcd: SteppedEtcd, at revision: Int64 = 0) throws -> UInt32 {
        let answer: Etcdserverpb_HashKVResponse = try etcd.ask(
            .hashKV, Etcdserverpb_HashKVRequest.with { $0.revision = revision })
        return answer.hash
    }

    private func probe(_ path: Substring, _ query: Substring = "") throws -> String {
        let answer = try #require(EtcdProbe(path: path, query: query)).answer(of: node, settings: EtcdSettings())
        return "\(answer.status.code) \(String(buffer: answer.body))"
    }

    @Test func aHashCoversEveryPageOfOneRevision() throws {
        var settings = EtcdSettings()
        settings.operationsMax = 2 * EtcdLimits.hashPageRecords
        let (one, other) = (try SteppedEtcd(settings: settings), try SteppedEtcd(settings: settings))
        let many = Etcdserverpb_TxnRequest(then: (0..<settings.operationsMax).map { .putting("k\($0)") })
        for etcd in [one, other] { try #require(try etcd.failure(.txn, many) == nil) }
        let same = try hash(of: one)
        #expect(try hash(of: other) == same)
        try one.put("z", "1")
        try other.put("z", "2")
        #expect(try hash(of: one) != hash(of: other))
        #expect(try hash(of: one, at: 2) == same)
        #expect(throws: EtcdError.futureRevision) { try hash(of: one, at: 9) }
        try #require(try one.failure(.compact, Etcdserverpb_CompactionRequest.with { $0.revision = 3 }) == nil)
        #expect(throws: EtcdError.compacted) { try hash(of: one, at: 2) }
    }

    @Test func theLimitsOfRequestsAreSettings() throws {
        var settings = EtcdSettings()
        (settings.operationsMax, settings.writeBytesMax) = (2, 1024)
        let etcd = try SteppedEtcd(settings: settings)
        #expect(try etcd.failure(.txn, Etcdserverpb_TxnRequest(then: [.putting("a"), .putting("b")])) == nil)
        let three = Etcdserverpb_TxnRequest(then: [.putting("a"), .putting("b"), .putting("c")])
        #expect(try etcd.failure(.txn, three)?.message == EtcdError.tooManyOperations.message)
        try etcd.put("a", String(repeating: "x", count: 1000))
        let large = Etcdserverpb_PutRequest("a", String(repeating: "x", count: 1024))
        #expect(try etcd.failure(.put, large)?.message == EtcdError.requestTooLarge.message)
    }

    @Test func leadershipMovesOnlyFromTheLeaderToAVoter() async throws {
        let service = service()
        func move(to id: UInt64, by caller: Caller = .unchecked) async throws -> RPCError? {
            let request: [UInt8] = try Etcdserverpb_MoveLeaderRequest.with { $0.targetID = id }.serializedBytes()
            guard case .failure(let failure) = await service.manage(.moveLeader, request, for: caller) else {
                return nil
            }
            return failure
        }
        let (own, learner) = (node.etcdState().memberID, FakeEtcdNode.members[1].member.id.rawValue)
        let voter = ClusterMember(Member(name: "node3", incarnation: "3", address: "10.0.0.3:9092"))
        node.changeStatus { $0.members.append(voter) }
        #expect(try await move(to: 5) == EtcdError.badTransferee)
        #expect(try await move(to: learner) == EtcdError.badTransferee)
        #expect(try await move(to: voter.member.id.rawValue, by: .unauthenticated) == EtcdError.userEmpty)
        #expect(try await move(to: own) == nil)
        #expect(node.etcdState().leader == own)
        #expect(try await move(to: voter.member.id.rawValue) == nil)
        #expect(node.etcdState().leader == voter.member.id.rawValue)
        #expect(try await move(to: own) == EtcdError.notLeader)
    }

    @Test func probesTakeEtcdsParameters() throws {
        #expect(try probe("/readyz") == "200 ok\n")
        #expect(try probe("/livez", "verbose") == "200 [+]serializable_read ok\nok\n")
        node.change { $0.leader = 0 }
        node.changeStatus { $0.problem = "node7 is gone" }
        #expect(try probe("/health") == #"503 {"health":"false","reason":"RAFT NO LEADER"}"#)
        #expect(try probe("/health", "serializable=true").hasPrefix("200"))
        #expect(
            try probe("/readyz").hasPrefix("503 [+]data_corruption ok\n[+]serializable_read ok\n[-]linearizable_read"))
        #expect(try probe("/readyz/linearizable_read").hasPrefix("503 [-]"))
        #expect(try probe("/readyz/serializable_read") == "200 ok\n")
        #expect(try probe("/readyz", "exclude=other&exclude=linearizable_read") == "200 ok\n")
        node.changeStatus { $0.isDiskLow = true }
        #expect(try probe("/health", "serializable=true").contains("ALARM NOSPACE"))
        #expect(try probe("/health", "exclude=NOSPACE&serializable=true").hasPrefix("200"))
        node.changeStatus { ($0.hasKeys, $0.hasLostKeys) = (false, true) }
        #expect(try probe("/readyz/data_corruption").hasPrefix("503"))
        #expect(try probe("/livez") == "200 ok\n")
        #expect(EtcdProbe(path: "/livez/linearizable_read", query: "") == nil)
    }

    @Test func anUnservedCallNamesACommand() {
        let failure = UnservedCall.failure(ofGRPCPath: "/etcdserverpb.Maintenance/Snapshot")
        #expect(failure?.code == .unimplemented && failure?.message.contains("`Server backup`") == true)
        #expect(UnservedCall.failure(ofGatewayPath: "maintenance/snapshot") == failure)
        #expect(EtcdMethod.allCases.allSatisfy { UnservedCall.failure(ofGRPCPath: $0.path) == nil })
    }
}

// The methods of etcd's API that Strata serves. ``UnservedCall`` answers all others.
package import GRPCCore
import StrataProtocol

/// One method of the packages `etcdserverpb`, `v3lockpb` and `v3electionpb`.
package enum EtcdMethod: CaseIterable, Sendable {
    case range, put, deleteRange, txn, compact
    case watch
    case leaseGrant, leaseRevoke, leaseKeepAlive, leaseTimeToLive, leaseLeases
    case memberList, alarm, status, authenticate
    case defragment, hashKV, moveLeader
    case lock, unlock, campaign, proclaim, leader, observe, resign

    package static let packages: Set<String> = ["etcdserverpb", "v3lockpb", "v3electionpb"]
    package static let byPath: [String: EtcdMethod] = Dictionary(uniqueKeysWithValues: allCases.map { ($0.path, $0) })

    /// The answer to a message beyond its limit. Kubernetes knows it by its code and its first words.
    package static func tooLarge(bytesMax: Int) -> RPCError {
        RPCError(code: .resourceExhausted, message: "grpc: received message larger than max (\(bytesMax))")
    }

    /// The answer to a request that was not applied because its connection holds too much.
    package static let tooManyRequests: RPCError = EtcdError.tooManyRequests.coded(.errorNotEnoughReplicas)

    package var path: String {
        switch self {
        case .range: "/etcdserverpb.KV/Range"
        case .put: "/etcdserverpb.KV/Put"
        case .deleteRange: "/etcdserverpb.KV/DeleteRange"
        case .txn: "/etcdserverpb.KV/Txn"
        case .compact: "/etcdserverpb.KV/Compact"
        case .watch: "/etcdserverpb.Watch/Watch"
        case .leaseGrant: "/etcdserverpb.Lease/LeaseGrant"
        case .leaseRevoke: "/etcdserverpb.Lease/LeaseRevoke"
        case .leaseKeepAlive: "/etcdserverpb.Lease/LeaseKeepAlive"
        case .leaseTimeToLive: "/etcdserverpb.Lease/LeaseTimeToLive"
        case .leaseLeases: "/etcdserverpb.Lease/LeaseLeases"
        case .memberList: "/etcdserverpb.Cluster/MemberList"
        case .alarm: "/etcdserverpb.Maintenance/Alarm"
        case .status: "/etcdserverpb.Maintenance/Status"
        case .authenticate: "/etcdserverpb.Auth/Authenticate"
        case .defragment: "/etcdserverpb.Maintenance/Defragment"
        case .hashKV: "/etcdserverpb.Maintenance/HashKV"
        case .moveLeader: "/etcdserverpb.Maintenance/MoveLeader"
        case .lock: "/v3lockpb.Lock/Lock"
        case .unlock: "/v3lockpb.Lock/Unlock"
        case .campaign: "/v3electionpb.Election/Campaign"
        case .proclaim: "/v3electionpb.Election/Proclaim"
        case .leader: "/v3electionpb.Election/Leader"
        case .observe: "/v3electionpb.Election/Observe"
        case .resign: "/v3electionpb.Election/Resign"
        }
    }

    /// Whether both sides send many messages.
    package var isStream: Bool { self == .watch || self == .leaseKeepAlive }

    /// Whether the node sends many messages.
    package var answersWithStream: Bool { isStream || self == .observe }

    /// Whether the call may stay open for as long as its client likes.
    package var isLasting: Bool { answersWithStream || self == .lock || self == .campaign }
}

// The paths of etcd's JSON gateway, and the translation of their messages between JSON and protobuf. As in etcd, fields
// keep the names of the `.proto` files, and a request's unknown fields are ignored.
import GRPCCore
import StrataProtocol
import SwiftProtobuf

/// One call of etcd's API, as the gateway serves it.
struct GatewayRoute: Sendable {
    let method: EtcdMethod
    private let request: any Message.Type
    private let response: any Message.Type

    private init(_ method: EtcdMethod, _ request: any Message.Type, _ response: any Message.Type) {
        self.method = method
        self.request = request
        self.response = response
    }

    /// The route of a path below `/v3/`. The calls of leases also have older paths below `kv/`.
    static func named(_ path: Substring) -> GatewayRoute? {
        routes[String(path.hasPrefix("kv/lease/") ? path.dropFirst("kv/".count) : path)]
    }

    private static let routes: [String: GatewayRoute] = [
        "kv/range": GatewayRoute(.range, Etcdserverpb_RangeRequest.self, Etcdserverpb_RangeResponse.self),
        "kv/put": GatewayRoute(.put, Etcdserverpb_PutRequest.self, Etcdserverpb_PutResponse.self),
        "kv/deleterange": GatewayRoute(
            .deleteRange, Etcdserverpb_DeleteRangeRequest.self, Etcdserverpb_DeleteRangeResponse.self),
        "kv/txn": GatewayRoute(.txn, Etcdserverpb_TxnRequest.self, Etcdserverpb_TxnResponse.self),
        "kv/compaction": GatewayRoute(
            .compact, Etcdserverpb_CompactionRequest.self, Etcdserverpb_CompactionResponse.self),
        "watch": GatewayRoute(.watch, Etcdserverpb_WatchRequest.self, Etcdserverpb_WatchResponse.self),
        "lease/grant": GatewayRoute(
            .leaseGrant, Etcdserverpb_LeaseGrantRequest.self, Etcdserverpb_LeaseGrantResponse.self),
        "lease/revoke": GatewayRoute(
            .leaseRevoke, Etcdserverpb_LeaseRevokeRequest.self, Etcdserverpb_LeaseRevokeResponse.self),
        "lease/keepalive": GatewayRoute(
            .leaseKeepAlive, Etcdserverpb_LeaseKeepAliveRequest.self, Etcdserverpb_LeaseKeepAliveResponse.self),
        "lease/timetolive": GatewayRoute(
            .leaseTimeToLive, Etcdserverpb_LeaseTimeToLiveRequest.self,
            Etcdserverpb_LeaseTimeToLiveResponse.self),
        "lease/leases": GatewayRoute(
            .leaseLeases, Etcdserverpb_LeaseLeasesRequest.self, Etcdserverpb_LeaseLeasesResponse.self),
        "cluster/member/list": GatewayRoute(
            .memberList, Etcdserverpb_MemberListRequest.self, Etcdserverpb_MemberListResponse.self),
        "maintenance/alarm": GatewayRoute(
            .alarm, Etcdserverpb_AlarmRequest.self, Etcdserverpb_AlarmResponse.self),
        "maintenance/status": GatewayRoute(
            .status, Etcdserverpb_StatusRequest.self, Etcdserverpb_StatusResponse.self),
        "auth/authenticate": GatewayRoute(
            .authenticate, Etcdserverpb_AuthenticateRequest.self, Etcdserverpb_AuthenticateResponse.self),
        "maintenance/defragment": GatewayRoute(
            .defragment, Etcdserverpb_DefragmentRequest.self, Etcdserverpb_DefragmentResponse.self),
        "maintenance/hashkv": GatewayRoute(.hashKV, Etcdserverpb_HashKVRequest.self, Etcdserverpb_HashKVResponse.self),
        "maintenance/transfer-leadership": GatewayRoute(
            .moveLeader, Etcdserverpb_MoveLeaderRequest.self, Etcdserverpb_MoveLeaderResponse.self),
        "lock/lock": GatewayRoute(.lock, V3lockpb_LockRequest.self, V3lockpb_LockResponse.self),
        "lock/unlock": GatewayRoute(.unlock, V3lockpb_UnlockRequest.self, V3lockpb_UnlockResponse.self),
        "election/campaign": GatewayRoute(
            .campaign, V3electionpb_CampaignRequest.self, V3electionpb_CampaignResponse.self),
        "election/proclaim": GatewayRoute(
            .proclaim, V3electionpb_ProclaimRequest.self, V3electionpb_ProclaimResponse.self),
        "election/leader": GatewayRoute(.leader, V3electionpb_LeaderRequest.self, V3electionpb_LeaderResponse.self),
        "election/observe": GatewayRoute(.observe, V3electionpb_LeaderRequest.self, V3electionpb_LeaderResponse.self),
        "election/resign": GatewayRoute(.resign, V3electionpb_ResignRequest.self, V3electionpb_ResignResponse.self),
    ]

    /// The longest JSON text of one request; a longer one gets 429 with code 8. Base64 and the fields' names make the
    /// text longer than its message.
    static func textBytesMax(ofMessage bytesMax: Int) -> Int { 2 * bytesMax }

    /// The request message that a JSON object describes.
    func message(fromJSON text: [UInt8], bytesMax: Int) throws(RPCError) -> [UInt8] {
        var options = JSONDecodingOptions()
        options.ignoreUnknownFields = true
        let text = try GatewayJSON.prepared(text, for: request.protoMessageName)
        let message: [UInt8]
        do {
            message = try request.init(jsonUTF8Bytes: text, options: options).serializedBytes()
        } catch {
            throw RPCError(
                code: .invalidArgument,
                message: "the body is not the JSON of \(request.protoMessageName) (\(error)); "
                    + "keys and values are in base64")
        }
        guard message.count <= bytesMax else { throw EtcdMethod.tooLarge(bytesMax: bytesMax) }
        return message
    }

    /// The JSON object of a response message.
    func json(of message: [UInt8]) throws -> [UInt8] {
        var options = JSONEncodingOptions()
        options.preserveProtoFieldNames = true
        return try response.init(serializedBytes: message).jsonUTF8Bytes(options: options)
    }
}

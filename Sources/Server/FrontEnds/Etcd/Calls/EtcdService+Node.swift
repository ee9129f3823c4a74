// The calls that a node answers from its own view: MemberList, Status and Alarm, and Authenticate. They are rare, so
// they use the generated messages.
import AccessControl
import Cluster
import FrontEndKit
import GRPCCore
import Raft
import ServerConfig
import StrataProtocol
import SwiftProtobuf

extension EtcdService {
    /// An encoded response, or a failure.
    typealias Reply = Result<[UInt8], RPCError>

    /// Answers MemberList, Status or Alarm for any caller who has signed in: Kubernetes asks for the status with
    /// permissions for keys only. `completion` runs on any thread, or inside the call.
    func describe(
        _ method: EtcdMethod, _ message: [UInt8], for caller: Caller, completion: @escaping @Sendable (Reply) -> Void
    ) {
        do throws(AccessRefusal) {
            try admission.admit(.describeMembers, from: caller, rates: .request(bytes: 0))
        } catch {
            return completion(.failure(EtcdError.status(of: error)))
        }
        switch method {
        case .memberList:
            // A node that is cut off has an old list.
            let isLinearizable = (try? Etcdserverpb_MemberListRequest(serializedBytes: message))?.linearizable == true
            completion(
                isLinearizable && node.etcdState().leader == 0 ? .failure(EtcdError.noLeader) : Self.encoded(memberList)
            )
        case .alarm: listAlarms(message, completion: completion)
        default: completion(Self.encoded(nodeStatus))
        }
    }

    /// Answers Authenticate.
    func signIn(_ message: [UInt8], on connection: AcceptedConnection) async -> Reply {
        guard let request = try? Etcdserverpb_AuthenticateRequest(serializedBytes: message) else {
            return .failure(EtcdError.malformed)
        }
        // etcd's clients go on without a token after this answer.
        if authenticator.mode == .off || (authenticator.mode == .optional && authenticator.table()?.users == []) {
            return .failure(EtcdError.authenticationIsOff)
        }
        var origin = RequestOrigin(connection, on: connection.listener)
        origin.frontEnd = .etcd
        switch await authenticator.signIn(request.name, password: Array(request.password.utf8), from: origin) {
        case .success(let token):
            var response = Etcdserverpb_AuthenticateResponse()
            (response.header, response.token) = (Self.header(node.etcdState()), token)
            return Self.encoded(response)
        case .failure(let refusal):
            return .failure(
                refusal.reason == .unauthenticated ? EtcdError.authenticationFailed : EtcdError.status(of: refusal))
        }
    }

    private var memberList: Etcdserverpb_MemberListResponse {
        let scheme = authenticator.connections.certificates == nil ? "http://" : "https://"
        var response = Etcdserverpb_MemberListResponse()
        response.header = Self.header(node.etcdState())
        for known in node.etcdStatus().members.sorted(by: { $0.member.id < $1.member.id }) {
            var member = Etcdserverpb_Member()
            (member.id, member.name) = (known.member.id.rawValue, known.member.name)
            member.isLearner = known.role == .learner
            member.clientUrls = [scheme + known.member.address]
            member.peerUrls = member.clientUrls
            response.members.append(member)
        }
        return response
    }

    private var nodeStatus: Etcdserverpb_StatusResponse {
        let (state, status): (EtcdNodeState, EtcdNodeStatus) = (node.etcdState(), node.etcdStatus())
        var response = Etcdserverpb_StatusResponse()
        (response.header, response.version) = (Self.header(state), settings.version)
        (response.leader, response.raftTerm) = (state.leader, state.term)
        (response.raftIndex, response.raftAppliedIndex) = (status.commitIndex, status.appliedIndex)
        response.dbSize = Int64(clamping: status.storeBytes)
        response.dbSizeInUse = response.dbSize
        response.isLearner = status.members.contains { $0.member.id.rawValue == state.memberID && $0.role == .learner }
        if state.leader == 0 {
            response.errors.append(EtcdError.noLeader.message)
        } else if let problem = status.problem {
            response.errors.append(problem)
        }
        if status.isDiskLow { response.errors.append("memberID:\(state.memberID) alarm:NOSPACE ") }
        return response
    }

    private func listAlarms(_ message: [UInt8], completion: @escaping @Sendable (Reply) -> Void) {
        guard let request = try? Etcdserverpb_AlarmRequest(serializedBytes: message) else {
            return completion(.failure(EtcdError.malformed))
        }
        guard request.action == .get else { return completion(.failure(EtcdError.alarmsAreAutomatic)) }
        if case .UNRECOGNIZED = request.alarm { return completion(.failure(EtcdError.unknownAlarm)) }
        let isWanted = request.alarm == Etcdserverpb_AlarmType.none || request.alarm == .nospace
        let pending: PendingRequests.Request<[UInt64]>? = PendingRequests.shared.begin(.read) { [node] result in
            switch result {
            case .success(let members):
                var response: Etcdserverpb_AlarmResponse = Etcdserverpb_AlarmResponse()
                response.header = Self.header(node.etcdState())
                for id in members where isWanted {
                    var alarm: Etcdserverpb_AlarmMember = Etcdserverpb_AlarmMember()
                    (alarm.memberID, alarm.alarm) = (id, .nospace)
                    response.alarms.append(alarm)
                }
                completion(Self.encoded(response))
            case .failure(let error): completion(.failure(EtcdError.status(of: error)))
            }
        }
        if let pending { node.membersWithLowDisk { pending.resolve($0) } }
    }

    /// A new etcd has revision 1, and its clients take 0 for a mistake.
    private static func header(_ state: EtcdNodeState) -> Etcdserverpb_ResponseHeader {
        var header = Etcdserverpb_ResponseHeader()
        (header.clusterID, header.memberID, header.raftTerm) = (state.clusterID, state.memberID, state.term)
        header.revision = Int64(clamping: max(state.revision, 1))
        return header
    }

    private static func encoded(_ response: some SwiftProtobuf.Message) -> Reply {
        do {
            let bytes: [UInt8] = try response.serializedBytes()
            return .success(bytes)
        } catch {
            return .failure(RPCError(code: .internalError, message: "the answer can't be encoded: \(error)"))
        }
    }
}

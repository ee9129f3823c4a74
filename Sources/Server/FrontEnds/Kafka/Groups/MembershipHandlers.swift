// FindCoordinator, JoinGroup, SyncGroup, Heartbeat and LeaveGroup. The coordinator keeps all state, so a member may
// send each request on another connection, and a rebalance goes on after the coordinator has moved.
import Cluster
import ConsumerGroups
import FrontEndKit
import GroupService
import KafkaProtocol

/// The requests of a classic group's members.
enum MembershipHandlers {
    // MARK: FindCoordinator

    static func findCoordinator(
        _ request: FindCoordinatorRequest, _ context: KafkaContext
    ) async -> FindCoordinatorResponse {
        let calls = KafkaCalls(context, request.keyType == 1 ? .transactionCoordinators : .coordinators)
        let keys = context.version >= 4 ? request.keys : [request.key]
        var response = FindCoordinatorResponse()
        response.coordinators = await calls.each(keys) { await coordinator(of: $0, type: request.keyType, calls) }
        if let only = response.coordinators.first {
            (response.errorCode, response.errorMessage) = (only.errorCode, only.errorMessage)
            (response.nodeID, response.host, response.port) = (only.nodeID, only.host, only.port)
        }
        return response
    }

    private static func coordinator(
        of key: String, type: Int8, _ calls: KafkaCalls
    ) async -> FindCoordinatorResponse.Coordinator {
        let context = calls.context
        let found: Result<MemberAddress?, KafkaFailure>
        switch type {
        case 0:
            found = await calls.read(.describeGroup(key)) {
                $0.groups.findCoordinator(of: key, completion: $1)
            }
        case 1:
            if let problem = KafkaFailure(transactionalID: key) {
                found = .failure(calls.refusal(of: .describeTransaction(key)) ?? problem)
                break
            }
            // A transactional id has the coordinator that a group of this name would have.
            found = await calls.read(.describeTransaction(key)) { $0.groups.findCoordinator(of: key, completion: $1) }
        default:
            found = .failure(KafkaFailure(.invalidRequest, "only consumer groups and transactions have coordinators"))
        }
        var answer = FindCoordinatorResponse.Coordinator()
        answer.key = key
        (answer.errorCode, answer.errorMessage) = (found.errorCode, found.refusal?.message)
        guard case .success(let other) = found else { return answer }
        if let broker = context.brokers[other?.name ?? context.services.nodeName] {
            (answer.nodeID, answer.host, answer.port) = (broker.id, broker.host, broker.port)
        } else {
            answer.errorCode = .coordinatorNotAvailable
        }
        return answer
    }

    // MARK: JoinGroup

    static func join(_ request: JoinGroupRequest, _ context: KafkaContext) async -> JoinGroupResponse {
        let join = ClassicJoin(request, clientID: context.clientID, host: context.caller.address)
        let calls = KafkaCalls(context, .groups, timeoutMs: .max)
        var response = JoinGroupResponse()
        response.memberID = request.memberID
        if let refusal = calls.refusal(of: .heartbeat(group: join.group, topics: [])) {
            response.errorCode = refusal.code
            return response
        }
        let operation: ServiceOperation = .heartbeat(group: join.group, topics: join.subscribedTopics)
        if let refusal = calls.refusal(of: operation, .topicsOfGroups) {
            response.errorCode = refusal.code
            return response
        }
        if join.isNew, join.instanceID == nil, context.version >= 4 {
            let reserved = await KafkaCalls(context, .groups).change(operation) {
                $0.groups.reserveMemberID(for: join, completion: $1)
            }
            response.errorCode = reserved.refusal?.code ?? .memberIDRequired
            if reserved.refusal == nil { response.memberID = join.memberID }
            return response
        }
        let result = await calls.read(operation, until: context.end) {
            $0.groups.join(join, completion: $1)
        }
        // After REBALANCE_IN_PROGRESS, aiokafka would raise an error instead of joining again.
        response.errorCode = result.errorCode == .rebalanceInProgress ? .notCoordinator : result.errorCode
        guard case .success(let joined) = result else { return response }
        return JoinGroupResponse(joined, protocolType: request.protocolType, version: context.version)
    }

    // MARK: SyncGroup, Heartbeat and LeaveGroup

    static func sync(_ request: SyncGroupRequest, _ context: KafkaContext) async -> SyncGroupResponse {
        var sync = ClassicSync(
            group: request.groupID, memberID: request.memberID, instanceID: request.instanceID.unlessEmpty,
            generation: request.generationID,
            assignments: request.assignments.map { ClassicAssignment(memberID: $0.memberID, assignment: $0.assignment) }
        )
        (sync.protocolType, sync.protocolName) = (request.protocolType.unlessEmpty, request.protocolName.unlessEmpty)
        let calls = KafkaCalls(context, .groups, timeoutMs: .max)
        let operation: ServiceOperation = .heartbeat(group: sync.group, topics: [])
        let result = await calls.read(operation, until: context.end) {
            $0.groups.sync(sync, completion: $1)
        }
        var response = SyncGroupResponse()
        response.errorCode = result.errorCode
        guard case .success(let assignment) = result else { return response }
        // A generation has one protocol, which the member learned together with the generation.
        (response.protocolType, response.protocolName) = (request.protocolType, request.protocolName)
        response.assignment = assignment
        return response
    }

    static func heartbeat(_ request: HeartbeatRequest, _ context: KafkaContext) async -> HeartbeatResponse {
        let name = GroupMemberName(group: request.groupID, member: request.memberID)
        let calls = KafkaCalls(context, .groups)
        let result = await calls.change(.heartbeat(group: name.group, topics: [])) {
            $0.groups.heartbeat(
                name, instanceID: request.instanceID.unlessEmpty, generation: request.generationID, completion: $1)
        }
        var response = HeartbeatResponse()
        response.errorCode = result.errorCode
        return response
    }

    static func leave(_ request: LeaveGroupRequest, _ context: KafkaContext) async -> LeaveGroupResponse {
        let calls = KafkaCalls(context, .groups)
        var response = LeaveGroupResponse()
        if let refusal = calls.refusal(of: .leaveGroup(request.groupID)) {
            response.errorCode = refusal.code
            return response
        }
        var only = LeaveGroupRequest.Member()
        only.memberID = request.memberID
        let members = context.version >= 3 ? request.members : [only]
        response.members = await calls.each(members) { (member) -> LeaveGroupResponse.Member in
            let leave = ClassicLeave(
                group: request.groupID, memberID: member.memberID, instanceID: member.instanceID.unlessEmpty)
            let result = await calls.change(.leaveGroup(leave.group)) {
                $0.groups.leave(leave, completion: $1)
            }
            return LeaveGroupResponse.Member(
                memberID: member.memberID, instanceID: member.instanceID, errorCode: result.errorCode)
        }
        // From version 3 on, what concerns only one member is told beside that member.
        let own: [KafkaErrorCode] = context.version >= 3 ? [.none, .unknownMemberID, .fencedInstanceID] : [.none]
        if let general = response.members.first(where: { !own.contains($0.errorCode) }) {
            response.errorCode = general.errorCode
            response.members = []
        }
        return response
    }
}

extension ClassicJoin {
    /// Gives a member without an id a random one.
    init(_ request: JoinGroupRequest, clientID: String, host: String) {
        let instanceID = request.instanceID.unlessEmpty
        var memberID = request.memberID
        if memberID.isEmpty {
            memberID = (instanceID ?? clientID).cut(to: 200) + "-" + String(UInt128.random(in: 0 ... .max), radix: 16)
        }
        var join = ClassicJoin(
            group: request.groupID, memberID: memberID, isNew: request.memberID.isEmpty,
            protocolType: request.protocolType,
            protocols: request.protocols.map { ClassicProtocol(name: $0.name, metadata: $0.metadata) })
        join.instanceID = instanceID
        join.clientID = clientID.cut(to: GroupLimits().nameBytesMax)
        join.clientHost = host
        join.sessionTimeoutMs = UInt32(clamping: request.sessionTimeoutMs)
        // Version 0 has one timeout for the session and the rebalance.
        join.rebalanceTimeoutMs = UInt32(exactly: request.rebalanceTimeoutMs) ?? join.sessionTimeoutMs
        self = join
    }
}

extension JoinGroupResponse {
    init(_ joined: ClassicJoined, protocolType: String, version: Int16) {
        var response = JoinGroupResponse()
        (response.generationID, response.memberID) = (joined.generation, joined.memberID)
        (response.protocolType, response.protocolName) = (protocolType, joined.protocolName)
        let keepsOwn = joined.keepsAssignments && joined.leader == joined.memberID
        if keepsOwn, version < 9 {
            // An older client would compute assignments that nobody gets, so it is told that it does not lead.
            response.leader = joined.leader + "-before"
        } else {
            (response.leader, response.skipAssignment) = (joined.leader, keepsOwn)
            response.members = joined.members.map {
                Member(memberID: $0.id, instanceID: $0.instanceID, metadata: $0.metadata)
            }
        }
        self = response
    }
}

extension String? {
    /// Some clients send an empty instance id for none.
    var unlessEmpty: String? { self?.isEmpty == true ? nil : self }
}

extension String {
    /// The longest prefix with at most this many bytes.
    func cut(to bytesMax: Int) -> String {
        var bytes = 0
        let start: Substring.UnicodeScalarView = unicodeScalars.prefix { scalar in
            bytes += UTF8.width(scalar)
            return bytes <= bytesMax
        }
        return String(start)
    }
}

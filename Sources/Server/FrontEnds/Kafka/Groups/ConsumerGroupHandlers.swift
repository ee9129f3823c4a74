// ConsumerGroupHeartbeat and ConsumerGroupDescribe (KIP-848): groups whose coordinator assigns the partitions, step by
// step. Every answer has the member's whole assignment, so an answer that is lost needs no repair.
import AccessControl
import Cluster
import ConsumerGroups
import FrontEndKit
import GroupService
import KafkaProtocol
import ServerConfig

enum ConsumerGroupHandlers {
    /// Kafka's default. A member learns only by a heartbeat that it must give a partition up.
    static let intervalMsMax: UInt32 = 5_000

    // MARK: ConsumerGroupHeartbeat

    static func heartbeat(
        _ request: ConsumerGroupHeartbeatRequest, _ context: KafkaContext
    ) async -> ConsumerGroupHeartbeatResponse {
        let calls = KafkaCalls(context, .consumers)
        let (group, topics) = (request.groupID, request.subscribedTopics ?? [])
        var response = ConsumerGroupHeartbeatResponse()
        // From version 1 on, the client chooses its id.
        let needsID = request.memberID.isEmpty && request.memberEpoch == 0 && context.version == 0
        let memberID = needsID ? String(UInt128.random(in: 0 ... .max), radix: 16) : request.memberID
        let result: Result<HeartbeatAnswer?, KafkaFailure>
        if let refusal = calls.refusal(of: .heartbeat(group: group, topics: [])) {
            result = .failure(refusal)
        } else if request.memberEpoch < 0 {
            result = await leave(request, calls).map { nil }
        } else if let refusal = calls.refusal(of: .heartbeat(group: group, topics: topics), .topicsOfGroups) {
            result = .failure(refusal)
        } else {
            result = await calls.change(.heartbeat(group: group, topics: [])) { engine, completion in
                engine.groups.heartbeat(KafkaHeartbeat(request, memberID: memberID, context)) {
                    completion($0.map { $0 })
                }
            }
        }
        guard case .success(let answer) = result else {
            (response.errorCode, response.errorMessage) = (result.errorCode.forConsumers, result.refusal?.message)
            return response
        }
        (response.memberID, response.memberEpoch) = (memberID, answer?.memberEpoch ?? request.memberEpoch)
        guard let answer else { return response }
        response.heartbeatIntervalMs = Int32(min(answer.heartbeatIntervalMs, intervalMsMax))
        response.assignment = ConsumerGroupHeartbeatResponse.Assignment()
        response.assignment?.topics = byTopic(answer.assignment).map { id, partitions in
            var topic = ConsumerGroupHeartbeatRequest.Topic()
            (topic.id, topic.partitions) = (KafkaUUID(topic: id, cluster: context.services.clusterID), partitions)
            return topic
        }
        return response
    }

    private static func leave(
        _ request: ConsumerGroupHeartbeatRequest, _ calls: KafkaCalls
    ) async -> Result<Void, KafkaFailure> {
        let problem =
            request.memberEpoch < -2 ? KafkaFailure(.invalidRequest, "a member must leave with epoch -1 or -2") : nil
        return await calls.change(.leaveGroup(request.groupID), unless: problem) {
            $0.groups.leave(
                GroupMemberName(group: request.groupID, member: request.memberID),
                instanceID: request.instanceID.unlessEmpty, comesBack: request.memberEpoch == -2, completion: $1)
        }
    }

    private static func byTopic(_ partitions: [TopicPartition]) -> [(id: UInt64, partitions: [Int32])] {
        Dictionary(grouping: partitions, by: \.topic).sorted { $0.key < $1.key }
            .map { ($0.key, $0.value.map { Int32(clamping: $0.partition) }) }
    }

    /// Without this answer, librdkafka's share consumer would search for a coordinator forever, and report nothing.
    static func declineShareGroup(
        _ request: ShareGroupHeartbeatRequest, _ context: KafkaContext
    ) async -> ShareGroupHeartbeatResponse {
        let failure =
            KafkaCalls(context, .groups).refusal(of: .heartbeat(group: request.groupID, topics: []))
            ?? KafkaFailure(.unsupportedVersion, "Strata has no share groups; use a consumer group")
        context.note(RequestOutcome.rejected)
        var response = ShareGroupHeartbeatResponse()
        (response.errorCode, response.errorMessage) = (failure.code, failure.message)
        return response
    }

    // MARK: ConsumerGroupDescribe

    static func describe(
        _ request: ConsumerGroupDescribeRequest, _ context: KafkaContext
    ) async -> ConsumerGroupDescribeResponse {
        let calls = KafkaCalls(context, .groups)
        var response = ConsumerGroupDescribeResponse()
        response.groups = await calls.each(request.groups.withoutRepeats { $0 }) {
            await describe(group: $0, withOperations: request.includeAuthorizedOperations, calls)
        }
        return response
    }

    private static func describe(
        group name: String, withOperations: Bool, _ calls: KafkaCalls
    ) async -> ConsumerGroupDescribeResponse.Group {
        // Clients ask DescribeGroups after this code, and after no other.
        let isClassic = KafkaFailure(.groupIDNotFound, "group \(name.excerpt) does not use the consumer protocol")
        let result = await calls.read(.describeGroup(name)) { $0.groups.describe(name, completion: $1) }
            .flatMap { $0.type == .consumer ? .success($0) : .failure(isClassic) }
        var answer = ConsumerGroupDescribeResponse.Group()
        (answer.groupID, answer.errorCode, answer.errorMessage) = (name, result.errorCode, result.refusal?.message)
        guard case .success(let group) = result else { return answer }
        (answer.state, answer.assignor) = (group.state.rawValue, group.assignor)
        (answer.groupEpoch, answer.assignmentEpoch) = (group.epoch, group.epoch)
        answer.members = group.members.map { describe($0, calls.context) }
        if withOperations { answer.authorizedOperations = calls.context.authorizedOperations(on: .group(name)) }
        return answer
    }

    /// Leaves out the topics that the caller may not see.
    private static func describe(
        _ member: GroupMemberDescription, _ context: KafkaContext
    ) -> ConsumerGroupDescribeResponse.Member {
        let grants = context.caller.grants
        func assignment(_ partitions: [TopicPartition]) -> ConsumerGroupDescribeResponse.Assignment {
            var assignment = ConsumerGroupDescribeResponse.Assignment()
            for (id, numbers) in byTopic(partitions) {
                guard let name = context.services.topicName(id), grants.allowsAnyAction(on: .topic(name)) else {
                    continue
                }
                var topic = ConsumerGroupDescribeResponse.Topic()
                topic.id = KafkaUUID(topic: id, cluster: context.services.clusterID)
                (topic.name, topic.partitions) = (name, numbers)
                assignment.topics.append(topic)
            }
            return assignment
        }
        var answer = ConsumerGroupDescribeResponse.Member()
        (answer.memberID, answer.instanceID, answer.memberEpoch) = (member.id, member.instanceID, member.epoch)
        answer.clientID = member.clientID
        answer.clientHost = DescribeGroupsResponse.Member.host(of: member.clientHost)
        (answer.rackID, answer.subscribedPattern) = (member.kafka?.rack, member.kafka?.pattern)
        let named = answer.subscribedPattern == nil ? member.subscribedTopics : member.kafka?.namedTopics ?? []
        answer.subscribedTopics = named.filter { grants.allowsAnyAction(on: .topic($0)) }
        (answer.assignment, answer.target) = (assignment(member.assignment), assignment(member.target))
        return answer
    }
}

extension KafkaHeartbeat {
    fileprivate init(
        _ request: ConsumerGroupHeartbeatRequest, memberID: String, _ context: KafkaContext
    ) {
        let (settings, cluster) = (context.services.settings, context.services.clusterID)
        // A partition that can't exist becomes one that no member has, which fences the member.
        let owned = request.ownedTopics?.flatMap { topic in
            let id = topic.id == KafkaUUID(topic: topic.id.low, cluster: cluster) ? topic.id.low : 0
            return topic.partitions.map { TopicPartition(topic: id, partition: UInt32(exactly: $0) ?? .max) }
        }
        self.init(
            GroupHeartbeat(
                group: request.groupID, memberID: memberID, memberEpoch: request.memberEpoch, time: 0,
                instanceID: request.instanceID.unlessEmpty,
                clientID: context.clientID.cut(to: GroupLimits().nameBytesMax), clientHost: context.caller.address,
                sessionTimeoutMs: settings.consumerSessionMs, subscribedTopics: request.subscribedTopics,
                assignor: request.assignor.unlessEmpty, ownedPartitions: owned),
            rebalanceTimeoutMs: UInt32(exactly: request.rebalanceTimeoutMs), rack: request.rackID.unlessEmpty,
            pattern: request.subscribedPattern, readable: ReadableTopics(context.caller.grants))
    }
}

extension ReadableTopics {
    fileprivate init(_ grants: Grants) {
        guard !grants.isAdministrator else {
            self = .all
            return
        }
        var (names, prefixes): ([String], [String]) = ([], [])
        for permission in grants.permissions where permission.action == .read && permission.kind == .topic {
            // The names of topics are ASCII, so other bytes allow nothing.
            guard permission.pattern.allSatisfy({ $0 < 0x80 }) else { continue }
            let text = String(decoding: permission.pattern, as: UTF8.self)
            if permission.isPrefix { prefixes.append(text) } else { names.append(text) }
        }
        self.init(names: names, prefixes: prefixes)
    }
}

extension KafkaErrorCode {
    /// The code for ConsumerGroupHeartbeat. librdkafka ignores those that it does not expect there, and goes on.
    var forConsumers: KafkaErrorCode {
        switch self {
        // The group has classic members.
        case .inconsistentGroupProtocol: .groupIDNotFound
        // After this code the member gives its partitions up, and is refused when it joins again.
        case .fencedInstanceID: .unknownMemberID
        // Kafka has 128 for a bad pattern, but librdkafka would wait forever after it.
        case .invalidGroupID, .invalidSessionTimeout, .policyViolation, .invalidRegularExpression: .invalidRequest
        default: self
        }
    }
}

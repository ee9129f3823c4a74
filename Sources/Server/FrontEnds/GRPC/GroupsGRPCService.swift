// Consumer groups over gRPC: it only translates. Refusals are data with Kafka's numbers; a request that reaches a node
// that does not coordinate the group is answered with the one that does. Lists show only the groups and topics for
// which the caller has a permission.
import AccessControl
import Broker
import Cluster
import ConsumerGroups
package import FrontEndKit
import GRPCCore
package import GroupService
import StrataProtocol
import SwiftProtobuf

/// `strata.v1.ConsumerGroups` over a node's coordinators.
package struct GroupsGRPCService: Strata_V1_ConsumerGroups.SimpleServiceProtocol {
    let groups: ServiceHandle<any ConsumerGroupService>
    let operations: GRPCOperations

    package init(groups: ServiceHandle<any ConsumerGroupService>, operations: GRPCOperations = GRPCOperations()) {
        self.operations = operations
        self.groups = groups
    }

    // MARK: members

    func heartbeat(
        request: Strata_V1_GroupHeartbeatRequest, context: ServerContext
    ) async throws -> Strata_V1_GroupHeartbeatResponse {
        let heartbeat = GroupHeartbeat(request, from: context.remotePeer)
        let observation = RequestObservation(request.memberEpoch == 0 ? operations.joinGroup : operations.heartbeat)
        let result = await groups.call(.write) { $0.heartbeat(heartbeat, completion: $1) }
        observation.end(RequestOutcome(result))
        return .with { response in
            switch result {
            case .success(let answer):
                response.memberEpoch = answer.memberEpoch
                response.heartbeatIntervalMs = answer.heartbeatIntervalMs
                response.assignment = named(answer.assignment)
            case .failure(let error): response.error = Strata_V1_GroupError(error)
            }
        }
    }

    func leaveGroup(
        request: Strata_V1_LeaveGroupRequest, context: ServerContext
    ) async throws -> Strata_V1_LeaveGroupResponse {
        let member = GroupMemberName(group: request.group, member: request.memberID)
        let instance = request.hasInstanceID ? request.instanceID : nil
        let result = await groups.call(.write) {
            $0.leave(member, instanceID: instance, comesBack: request.comesBack, completion: $1)
        }
        return .with { response in result.failure.map { response.error = Strata_V1_GroupError($0) } }
    }

    /// Groups sorted partitions by topic and adds the topics' names. Omits deleted topics.
    private func named(_ partitions: [TopicPartition]) -> [Strata_V1_TopicPartitions] {
        var topics: [Strata_V1_TopicPartitions] = []
        for partition in partitions {
            if topics.last?.topicID != partition.topic {
                guard let name = groups.current?.topicName(partition.topic) else { continue }
                var topic = Strata_V1_TopicPartitions()
                topic.topic = name
                topic.topicID = partition.topic
                topics.append(topic)
            }
            topics[topics.count - 1].partitions.append(partition.partition)
        }
        return topics
    }

    // MARK: offsets

    func commitOffsets(
        request: Strata_V1_CommitOffsetsRequest, context: ServerContext
    ) async throws -> Strata_V1_CommitOffsetsResponse {
        await commit([request])[0]
    }

    /// The most commits of one CommitMany; more get INVALID_ARGUMENT. Each commit gets its own answer, and may wait for
    /// its own coordinator.
    static let commitsMax: Int = 16_384

    func commitMany(
        request: Strata_V1_CommitManyRequest, context: ServerContext
    ) async throws -> Strata_V1_CommitManyResponse {
        guard request.commits.count <= Self.commitsMax else {
            throw RequestError.invalid(
                .batchTooLarge,
                "a call takes at most \(Self.commitsMax) commits, not \(request.commits.count); send several"
            ).status
        }
        let answers = await commit(request.commits)
        return .with { $0.commits = answers }
    }

    /// One answer for each request.
    private func commit(_ requests: [Strata_V1_CommitOffsetsRequest]) async -> [Strata_V1_CommitOffsetsResponse] {
        guard !requests.isEmpty else { return [] }
        let result = await groups.call(.write) { groups, completion in
            groups.commit(requests.map { NamedCommit($0) }) { completion(.success($0)) }
        }
        let answers: [Result<Void, RequestError>] =
            switch result {
            case .success(let answers): answers
            case .failure(let error): requests.map { _ in .failure(error) }
            }
        return answers.map { answer in
            .with { response in answer.failure.map { response.error = Strata_V1_GroupError($0) } }
        }
    }

    func fetchOffsets(
        request: Strata_V1_FetchOffsetsRequest, context: ServerContext
    ) async throws -> Strata_V1_FetchOffsetsResponse {
        let grants = try Caller.ofCall.currentGrants()
        let result: Result<StableOffsets, RequestError> = await groups.call(.read) { groups, done in
            if request.requireStable { return groups.stableOffsets(of: request.group, completion: done) }
            groups.offsets(of: request.group) { done($0.map { StableOffsets(offsets: $0, unstable: []) }) }
        }
        return .with { response in
            switch result {
            case .success(let found):
                let unstable = Set(found.unstable)
                response.offsets = found.offsets.map { Strata_V1_GroupOffset($0) }.filter {
                    grants.allowsAnyAction(on: .topic($0.topic))
                        && !unstable.contains(NamedPartition(topic: $0.topic, partition: $0.partition))
                }
                response.unstable = Strata_V1_TopicPartitions.grouping(found.unstable).filter {
                    grants.allowsAnyAction(on: .topic($0.topic))
                }
            case .failure(let error): response.error = Strata_V1_GroupError(error)
            }
        }
    }

    func resetOffsets(
        request: Strata_V1_ResetOffsetsRequest, context: ServerContext
    ) async throws -> Strata_V1_ResetOffsetsResponse {
        let result = await groups.call(.write) {
            $0.setOffsets(request.offsets.map { NamedOffset($0) }, of: request.group, completion: $1)
        }
        return .with { response in result.failure.map { response.error = Strata_V1_GroupError($0) } }
    }

    // MARK: groups

    func listGroups(
        request: Strata_V1_ListGroupsRequest, context: ServerContext
    ) async throws -> Strata_V1_ListGroupsResponse {
        let grants = try Caller.ofCall.currentGrants()
        let result = await groups.call(.read) { $0.list(completion: $1) }
        return .with { response in
            switch result {
            case .success(let listing):
                response.groups = listing.groups.filter { grants.allowsAnyAction(on: .group($0.name)) }.map {
                    Strata_V1_GroupSummary($0)
                }
                response.coordinators = listing.coordinators
                response.coordinatorCount = listing.coordinatorCount
            case .failure(let error): response.error = Strata_V1_GroupError(error)
            }
        }
    }

    func describeGroup(
        request: Strata_V1_DescribeGroupRequest, context: ServerContext
    ) async throws -> Strata_V1_DescribeGroupResponse {
        let grants = try Caller.ofCall.currentGrants()
        let described = await groups.call(.read) { $0.describe(request.group, completion: $1) }
        let offsets = await groups.call(.read) { $0.offsets(of: request.group, completion: $1) }
        return .with { response in
            switch (described, offsets) {
            case (.success(let group), .success(let offsets)):
                response.group = Strata_V1_GroupSummary(group)
                response.epoch = group.epoch
                response.assignor = group.assignor
                response.members = group.members.map { member in
                    var message = Strata_V1_GroupMember(member)
                    message.assignment = named(member.assignment).filter {
                        grants.allowsAnyAction(on: .topic($0.topic))
                    }
                    message.subscribedTopics.removeAll { !grants.allowsAnyAction(on: .topic($0)) }
                    return message
                }
                response.offsets = offsets.map { Strata_V1_GroupOffset($0) }.filter {
                    grants.allowsAnyAction(on: .topic($0.topic))
                }
            case (.failure(let error), _), (_, .failure(let error)): response.error = Strata_V1_GroupError(error)
            }
        }
    }

    func deleteGroup(
        request: Strata_V1_DeleteGroupRequest, context: ServerContext
    ) async throws -> Strata_V1_DeleteGroupResponse {
        let result = await groups.call(.write) { $0.delete(request.group, completion: $1) }
        return .with { response in result.failure.map { response.error = Strata_V1_GroupError($0) } }
    }
}

extension Result {
    fileprivate var failure: Failure? {
        if case .failure(let error) = self { error } else { nil }
    }
}

extension GroupHeartbeat {
    fileprivate init(_ request: Strata_V1_GroupHeartbeatRequest, from host: String) {
        let owned = request.owned.topics.flatMap { topic in
            topic.partitions.map { TopicPartition(topic: topic.topicID, partition: $0) }
        }
        self.init(
            group: request.group, memberID: request.memberID, memberEpoch: request.memberEpoch, time: 0,
            instanceID: request.hasInstanceID ? request.instanceID : nil, clientID: request.clientID,
            // gRPC names the kind of address first: ipv4:10.0.0.7:51334.
            clientHost: host.hasPrefix("ipv") ? String(host.drop { $0 != ":" }.dropFirst()) : host,
            rebalanceTimeoutMs: request.rebalanceTimeoutMs > 0 ? request.rebalanceTimeoutMs : nil,
            sessionTimeoutMs: request.sessionTimeoutMs > 0 ? request.sessionTimeoutMs : nil,
            subscribedTopics: request.hasSubscribedTopics ? request.subscribedTopics.names : nil,
            assignor: request.assignor.isEmpty ? nil : request.assignor,
            ownedPartitions: request.hasOwned ? owned : nil)
    }
}

extension NamedCommit {
    init(_ request: Strata_V1_CommitOffsetsRequest) {
        let member = request.memberID.isEmpty ? nil : request.memberID
        self.init(
            group: request.group, member: member, epoch: member == nil ? -1 : request.memberEpoch,
            offsets: request.offsets.map { NamedOffset($0) })
    }
}

extension NamedOffset {
    fileprivate init(_ offset: Strata_V1_GroupOffset) {
        self.init(
            topic: offset.topic, topicID: offset.topicID, partition: offset.partition, offset: offset.offset,
            metadata: offset.metadata)
    }
}

extension Strata_V1_GroupOffset {
    fileprivate init(_ offset: CommittedOffset) {
        self.init()
        topic = offset.value.topicName
        topicID = offset.value.partition.topic
        partition = offset.value.partition.partition
        self.offset = offset.value.offset
        metadata = offset.value.metadata
    }
}

extension Strata_V1_GroupSummary {
    fileprivate init(_ group: GroupDescription) {
        self.init()
        name = group.name
        state = group.state.rawValue
        type =
            switch group.type {
            case .simple: "simple"
            case .consumer: "consumer"
            case .classic: "classic"
            }
        members = UInt32(group.members.count)
    }
}

extension Strata_V1_GroupMember {
    /// Converts a member, except for its assignment.
    fileprivate init(_ member: GroupMemberDescription) {
        self.init()
        id = member.id
        if let instance = member.instanceID { instanceID = instance }
        clientID = member.clientID
        clientHost = member.clientHost
        epoch = member.epoch
        subscribedTopics = member.subscribedTopics
    }
}

extension Strata_V1_GroupError {
    /// Converts a failure to Kafka's error code.
    init(_ error: RequestError) {
        self.init()
        message = "\(error)"
        switch error {
        case .notLeader(let leader):
            code = leader == nil ? .groupErrorCoordinatorNotAvailable : .groupErrorNotCoordinator
            if let leader { coordinator = Strata_V1_NodeEndpoint(leader) }
        case .unavailable: code = .groupErrorCoordinatorNotAvailable
        case .unknown: code = .groupErrorRequestTimedOut
        case .storage: code = .groupErrorStorage
        case .invalid(.unknownTopic, _): code = .groupErrorUnknownTopicOrPartition
        case .invalid(.lateEnd, _):
            (code, transactionCode) = (.groupErrorInvalidRequest, .transactionErrorInvalidState)
        case .invalid(.tooManyTransactions, _): code = .groupErrorPolicyViolation
        case .invalid(let kind, _):
            let number = kind.groupErrorCode.map { Int($0) }
            // The fallback also covers reasons that only a newer version knows.
            code = Strata_V1_GroupErrorCode.allCases.first { $0.rawValue == number } ?? .groupErrorInvalidRequest
            transactionCode =
                Strata_V1_TransactionErrorCode.allCases.first { $0.rawValue == number }
                ?? .transactionErrorNone
            if kind.transactionRefusal == .concurrent { code = .groupErrorCoordinatorNotAvailable }
        }
    }
}

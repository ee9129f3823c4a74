// Lists, describes and deletes consumer groups, and reads and resets their offsets. A call about one group goes to its
// coordinator, whose address any node can give.
internal import GRPCCore
internal import GRPCNIOTransportHTTP2
internal import StrataProtocol
internal import SwiftProtobuf

/// A consumer group.
public struct GroupInfo: Hashable, Sendable {
    /// The name with which consumers join the group.
    public var name: String
    /// Empty, Stable, Reconciling, PreparingRebalance or CompletingRebalance, as Kafka calls them.
    public var state: String
    /// `consumer`, `classic`, or `simple` for one whose consumers assign partitions to themselves.
    public var type: String
    /// The current number of members; 0 for a `simple` group.
    public var memberCount: Int
}

/// The offset at which a group resumes reading a partition.
public struct GroupOffset: Hashable, Sendable {
    /// Name of the topic.
    public var topic: String
    /// Number of the partition in its topic, from 0 on.
    public var partition: UInt32
    /// The offset of the next record to read.
    public var offset: UInt64

    /// Creates an offset for one partition.
    public init(topic: String, partition: UInt32, offset: UInt64) {
        self.topic = topic
        self.partition = partition
        self.offset = offset
    }
}

/// A partition that is assigned to a member.
public struct AssignedPartition: Hashable, Comparable, Sendable {
    /// Name of the topic.
    public var topic: String
    /// Number of the partition in its topic, from 0 on.
    public var partition: UInt32

    /// A partition of a topic.
    public init(topic: String, partition: UInt32) {
        self.topic = topic
        self.partition = partition
    }

    /// Orders by topic, then by partition number.
    public static func < (left: Self, right: Self) -> Bool {
        (left.topic, left.partition) < (right.topic, right.partition)
    }
}

/// A member of a group.
public struct GroupMemberInfo: Hashable, Sendable {
    /// The member's id at the coordinator.
    public var id: String
    /// The name of a static member, the same after a restart.
    public var instanceID: String?
    /// The name that the client gave itself.
    public var clientID: String
    /// The host from which the member connects.
    public var host: String
    /// The partitions that the member may read now.
    public var assignment: [AssignedPartition]
    /// The topics that the member asked for. Some may not exist.
    public var subscribedTopics: [String]
}

/// A group with its members and offsets.
public struct GroupDetails: Hashable, Sendable {
    /// The group itself.
    public var info: GroupInfo
    /// The name of the assignor that divides the partitions.
    public var assignor: String
    /// The current members.
    public var members: [GroupMemberInfo]
    /// The committed offsets.
    public var offsets: [GroupOffset]
}

extension StrataClient {
    /// Lists the consumer groups that the user may see, sorted by name. Asks one server after another until every
    /// coordinator has answered.
    /// - Throws: ``ClientError/Code/unavailable`` if a coordinator can't be reached in time.
    public func groups() async throws(ClientError) -> [GroupInfo] {
        let listings: [Strata_V1_ListGroupsResponse] = try await askAllCoordinators(
            Strata_V1_ListGroupsRequest(), Strata_V1_ConsumerGroups.Method.ListGroups.descriptor)
        let found = listings.flatMap(\.groups).map { (Array($0.name.utf8), GroupInfo($0)) }
        return Dictionary(found) { $1 }.values.sorted { $0.name < $1.name }
    }

    /// Describes a group, its members and its offsets.
    /// - Throws: ``ClientError/Code/unknownGroup`` when there is none.
    public func describeGroup(_ name: String) async throws(ClientError) -> GroupDetails {
        var request = Strata_V1_DescribeGroupRequest()
        request.group = name
        let message = request
        let response = try await askCoordinator(of: name) {
            try await $0.describeGroup(message, options: $1)
        } error: {
            $0.hasError ? $0.error : nil
        }
        return GroupDetails(
            info: GroupInfo(response.group), assignor: response.assignor,
            members: response.members.map { GroupMemberInfo($0) }, offsets: response.offsets.map { GroupOffset($0) })
    }

    /// Returns a group's committed offsets in the topics that the user may see; empty if it has committed nothing.
    public func committedOffsets(of group: String) async throws(ClientError) -> [GroupOffset] {
        try await storedOffsets(of: group, until: newDeadline).map { GroupOffset($0) }
    }

    /// Returns the same offsets as ``committedOffsets(of:)``, once no unfinished transaction holds a newer one.
    /// - Throws: ``ClientError/Code/unavailable`` if such a transaction does not end in time.
    public func stableOffsets(of group: String) async throws(ClientError) -> [GroupOffset] {
        let deadline = newDeadline
        while true {
            let response = try await fetchOffsets(of: group, requiresStable: true, until: deadline)
            if response.unstable.isEmpty { return response.offsets.map { GroupOffset($0) } }
            let pause = options.retryPause * 4
            guard clock.now + pause * 2 < deadline, (try? await clock.sleep(for: pause)) != nil else {
                throw ClientError(.unavailable, "an open transaction holds offsets of group \(group); try again")
            }
        }
    }

    func storedOffsets(
        of group: String, until deadline: ClientClock.Instant
    ) async throws(ClientError) -> [Strata_V1_GroupOffset] {
        try await fetchOffsets(of: group, requiresStable: false, until: deadline).offsets
    }

    func fetchOffsets(
        of group: String, requiresStable: Bool, until deadline: ClientClock.Instant
    ) async throws(ClientError) -> Strata_V1_FetchOffsetsResponse {
        var request = Strata_V1_FetchOffsetsRequest()
        (request.group, request.requireStable) = (group, requiresStable)
        let message = request
        return try await askCoordinator(of: group, until: deadline) {
            try await $0.fetchOffsets(message, options: $1)
        } error: {
            $0.hasError ? $0.error : nil
        }
    }

    /// Deletes a group and its offsets.
    /// - Throws: ``ClientError/Code/groupInUse`` while it has members.
    public func deleteGroup(_ name: String) async throws(ClientError) {
        var request = Strata_V1_DeleteGroupRequest()
        request.group = name
        let _: Strata_V1_DeleteGroupResponse = try await send(
            request, Strata_V1_ConsumerGroups.Method.DeleteGroup.descriptor, toCoordinatorOf: name, isRepeatable: false
        ) { $0.hasError ? $0.error : nil }
    }

    /// Sets a group's committed offsets. Partitions that are not listed keep theirs.
    /// - Throws: ``ClientError/Code/groupInUse`` while it has members.
    public func resetOffsets(of group: String, to offsets: [GroupOffset]) async throws(ClientError) {
        var request = Strata_V1_ResetOffsetsRequest()
        request.group = group
        request.offsets = offsets.map { offset in
            .with {
                $0.topic = offset.topic
                $0.partition = offset.partition
                $0.offset = offset.offset
            }
        }
        let _: Strata_V1_ResetOffsetsResponse = try await send(
            request, Strata_V1_ConsumerGroups.Method.ResetOffsets.descriptor, toCoordinatorOf: group, isRepeatable: true
        ) { $0.hasError ? $0.error : nil }
    }

    // MARK: calls

    typealias GroupsClient = Strata_V1_ConsumerGroups.Client<CallTransport>

    /// Asks the coordinator of a group. The call must be safe to repeat.
    /// - Parameter error: extracts the error from a response.
    /// - Throws: the coordinator's error.
    func askCoordinator<Response: Sendable>(
        of group: String, until deadline: ClientClock.Instant? = nil,
        _ call: @escaping @Sendable (GroupsClient, CallOptions) async throws -> Response,
        error: @escaping @Sendable (Response) -> Strata_V1_GroupError?
    ) async throws(ClientError) -> Response {
        try await atCoordinator(of: group, until: deadline, effect: .none, error: error) {
            (address, options) async -> Attempt<Response> in
            await self.attempt(at: address) {
                try await call($0, options)
            } error: {
                error($0)
            }
        }
    }

    /// Asks one server after another until every coordinator has answered. The newest answer is the last.
    /// - Parameter takesPart: accepts a refusal that comes with a part of the list.
    func askAllCoordinators<Listing: CoordinatorListing>(
        _ request: some Message, _ method: MethodDescriptor, takesPart: Bool = false
    ) async throws(ClientError) -> [Listing] {
        let deadline = newDeadline
        var listings: [Listing] = []
        var answered: Set<UInt32> = []
        var next: [String] = []
        while true {
            let listing = try await retrying(first: next.popLast(), until: deadline) {
                (address, options) async -> Attempt<Listing> in
                await self.attempt(at: address) { _ -> Listing in
                    try await self.pool.connection(to: address).once(
                        request, method, options: options, sent: SentFlag())
                } error: {
                    $0.hasError ? $0.error : nil
                }
            }
            if listing.hasError, !takesPart || listing.coordinatorCount == 0 { throw ClientError(listing.error) }
            listings.removeAll { $0.coordinators == listing.coordinators }
            listings.append(listing)
            answered.formUnion(listing.coordinators)
            if answered.count >= Int(listing.coordinatorCount) { return listings }
            if next.isEmpty {
                // A coordinator may have no leader yet. Without a pause, the rounds would flood the nodes.
                try? await clock.sleep(for: options.retryPause)
                next = try await members(until: deadline)
            }
        }
    }

    /// Sends a request to the coordinator of a group or of a transactional id.
    func send<Request: Message, Response: Message>(
        _ request: Request, _ method: MethodDescriptor, toCoordinatorOf group: String,
        until deadline: ClientClock.Instant? = nil, isRepeatable: Bool = true, effect: RequestEffect = .write,
        error: @escaping @Sendable (Response) -> Strata_V1_GroupError?
    ) async throws(ClientError) -> Response {
        try await atCoordinator(of: group, until: deadline, isRepeatable: isRepeatable, effect: effect, error: error) {
            (address, options) async -> Attempt<Response> in
            let sent = SentFlag()
            return await self.attempt(at: address, isRepeatable: isRepeatable, sent: sent) { _ -> Response in
                try await self.pool.connection(to: address).once(request, method, options: options, sent: sent)
            } error: {
                error($0)
            }
        }
    }

    /// Commits offsets of a member, together with those of other consumers of this client.
    func commit(
        _ request: Strata_V1_CommitOffsetsRequest, until deadline: ClientClock.Instant
    ) async throws(ClientError) {
        typealias Response = Strata_V1_CommitOffsetsResponse
        let error: @Sendable (Response) -> Strata_V1_GroupError? = { $0.hasError ? $0.error : nil }
        _ = try await atCoordinator(of: request.group, until: deadline, effect: .write, error: error) {
            (address, options) async -> Attempt<Response> in
            let sent = SentFlag()
            return await self.attempt(at: address, sent: sent) { _ in
                try await self.commits.commit(
                    request, over: self.pool.connection(to: address), to: address,
                    within: self.attemptTime(until: deadline, isRepeatable: true), options, sent: sent)
            } error: {
                error($0)
            }
        }
    }

    /// Runs attempts until one reaches the coordinator of a group.
    /// - Throws: also the error in the coordinator's response.
    func atCoordinator<Response: Sendable>(
        of group: String, until deadline: ClientClock.Instant?, isRepeatable: Bool = true, effect: RequestEffect,
        error: @escaping @Sendable (Response) -> Strata_V1_GroupError?,
        _ attempt: @escaping @Sendable (_ address: String, _ options: CallOptions) async -> Attempt<Response>
    ) async throws(ClientError) -> Response {
        try await retrying(
            first: coordinators.leader(group, 0), until: deadline ?? newDeadline, isRepeatable: isRepeatable,
            effect: effect
        ) { (address, options) async -> Attempt<Response> in
            let result = await attempt(address, options)
            switch result {
            case .done(let response):
                self.coordinators.learn(group, 0, address)
                if let refusal = error(response) { return .failed(ClientError(refusal)) }
            case .retry(_, let coordinator): self.coordinators.learn(group, 0, coordinator)
            case .failed: self.coordinators.learn(group, 0, nil)
            }
            return result
        }
    }

    /// Makes one attempt. A response with an error that no retry can help counts as `.done`.
    /// - Parameter sent: set by `call`. Without it, a request that fails counts as sent.
    func attempt<Response: Sendable>(
        at address: String, isRepeatable: Bool = true, sent: SentFlag? = nil,
        _ call: (GroupsClient) async throws -> Response,
        error: (Response) -> Strata_V1_GroupError?
    ) async -> Attempt<Response> {
        do {
            let response = try await call(GroupsClient(wrapping: try pool.connection(to: address)))
            guard let refusal = error(response) else { return .done(response) }
            switch refusal.code {
            case .groupErrorNotCoordinator, .groupErrorCoordinatorNotAvailable:
                let coordinator = refusal.hasCoordinator ? Self.address(of: refusal.coordinator, from: address) : nil
                return .retry(ClientError(refusal), leader: coordinator)
            case .groupErrorRequestTimedOut where isRepeatable: return .retry(ClientError(refusal), leader: nil)
            default: return .done(response)
            }
        } catch {
            let verdict: Attempt<Response> = judge(
                error, from: address, wasSent: sent?.isSet ?? true, isIdempotent: isRepeatable)
            guard (error as? RPCError)?.code == .unimplemented, case .failed(let failure) = verdict else {
                return verdict
            }
            return .failed(ClientError(failure.code, failure.description, reason: .unsupported))
        }
    }
}

/// One node's part of a list.
protocol CoordinatorListing: Message {
    var hasError: Bool { get }
    var error: Strata_V1_GroupError { get }
    var coordinators: [UInt32] { get }
    var coordinatorCount: UInt32 { get }
}

extension Strata_V1_ListGroupsResponse: CoordinatorListing {}

extension ClientError {
    /// Converts a coordinator's error.
    init(_ error: Strata_V1_GroupError) {
        let code: Code =
            switch error.code {
            case .groupErrorNotCoordinator, .groupErrorCoordinatorNotAvailable: .unavailable
            case .groupErrorRequestTimedOut: .unknown
            case .groupErrorUnknownTopicOrPartition: .unknownTopic
            case .groupErrorGroupIDNotFound: .unknownGroup
            case .groupErrorNonEmptyGroup: .groupInUse
            case .groupErrorStorage: .storage
            case .groupErrorUnknownMemberID, .groupErrorFencedMemberEpoch, .groupErrorStaleMemberEpoch,
                .groupErrorFencedInstanceID:
                .sessionExpired
            default: .invalid
            }
        switch error.transactionCode {
        case .transactionErrorFenced, .transactionErrorUnknownProducer:
            self.init(.sessionExpired, error.message, reason: .fenced)
        case .transactionErrorIDNotFound: self.init(.invalid, error.message, reason: .unknownTransaction)
        default: self.init(code, error.message)
        }
    }
}

extension GroupInfo {
    fileprivate init(_ group: Strata_V1_GroupSummary) {
        self.init(name: group.name, state: group.state, type: group.type, memberCount: Int(group.members))
    }
}

extension GroupOffset {
    fileprivate init(_ offset: Strata_V1_GroupOffset) {
        self.init(topic: offset.topic, partition: offset.partition, offset: offset.offset)
    }
}

extension GroupMemberInfo {
    fileprivate init(_ member: Strata_V1_GroupMember) {
        self.init(
            id: member.id, instanceID: member.hasInstanceID ? member.instanceID : nil, clientID: member.clientID,
            host: member.clientHost,
            assignment: member.assignment.flatMap { topic in
                topic.partitions.map { AssignedPartition(topic: topic.topic, partition: $0) }
            }, subscribedTopics: member.subscribedTopics)
    }
}

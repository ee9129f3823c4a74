// The consumer group service of one node. It finds a group's coordinator and turns requests into proposals. A heartbeat
// that needs no log entry succeeds only after a majority confirms this leader. A deposed leader must never tell a
// member that it is alive, because the new leader times sessions from its own election.
package import Cluster
package import ConsumerGroups
import Raft
import Storage
import Synchronization

/// ``ConsumerGroupService`` over the coordinators that this node has replicas of.
package final class ReplicatedGroups: ConsumerGroupService {
    let inbox: HostInbox
    let statuses: StatusTable
    let directory: any TopicDirectory
    let blocking: any BlockingExecutor
    /// Nil for a service without transactions.
    let participants: (any TransactionParticipants)?
    /// The decisions that closed coordinators have counted.
    let retiredStatistics: Mutex<TransactionStatistics> = Mutex(TransactionStatistics())
    private let coordinators = Mutex<[GroupID: Coordinator]>([:])
    /// Requests that came before their coordinator could answer; ``poll()`` tries them again.
    let early = Mutex(EarlyRequests())
    /// One ``poll()`` at a time.
    let isPolling = Atomic<Bool>(false)
    let lagging = Mutex<(groups: [GroupLag], nextCheck: UInt64)>(([], 0))
    /// Since when each coordinator on this node knows no leader; ``poll()`` keeps it.
    let leaderless: Mutex<[GroupID: UInt64]> = Mutex([:])
    let clock: @Sendable () -> UInt64
    private let ownSettings: CoordinatorSettings

    /// Creates the service. It accesses coordinators on `blocking`; `clock` returns monotonic nanoseconds.
    package init(
        inbox: HostInbox, statuses: StatusTable, directory: any TopicDirectory,
        participants: (any TransactionParticipants)?, settings: CoordinatorSettings = CoordinatorSettings(),
        blocking: any BlockingExecutor, clock: @escaping @Sendable () -> UInt64
    ) {
        ownSettings = settings
        self.participants = participants
        self.clock = clock
        self.inbox = inbox
        self.statuses = statuses
        self.directory = directory
        self.blocking = blocking
    }

    /// Registers a coordinator whose Raft group runs on this node.
    package func insert(_ coordinator: Coordinator) { coordinators.withLock { $0[coordinator.group] = coordinator } }

    /// Closes a stopped coordinator, so that its files can be reopened or deleted. Ignores other groups.
    package func close(_ group: GroupID) {
        guard let coordinator = coordinators.withLock({ $0.removeValue(forKey: group) }) else { return }
        coordinator.failWaiters(Self.opening)
        retiredStatistics.withLock { $0.add(coordinator.desk.withLock { $0.statistics }) }
        coordinator.store.close()
    }

    /// Closes all coordinators when the node stops.
    package func close() {
        failWaiting()
        for coordinator in all { close(coordinator.group) }
    }

    /// Fails all requests that wait for a coordinator or for other members.
    package func failWaiting() {
        for request in early.withLock({ $0.take() }) { request(true) }
        for coordinator in all { coordinator.failWaiters(Self.opening) }
    }

    func coordinator(_ group: GroupID) -> Coordinator? { coordinators.withLock { $0[group] } }

    /// This node's coordinators, sorted by number.
    var all: [Coordinator] { coordinators.withLock { $0.values.sorted { $0.number < $1.number } } }

    /// The term in which this node leads a group; nil when it does not.
    func ledTerm(of group: GroupID) -> UInt64? {
        guard let status = statuses.status(of: group), status.role == .leader else { return nil }
        return status.term
    }

    /// The settings that this node puts in front of its commands.
    var settings: CoordinatorSettings {
        var settings = ownSettings
        settings.archivesIDs = true
        settings.archivesGroups = inbox.allows(FeatureLevel.archivedGroups)
        return settings
    }

    // MARK: requests to the leader

    /// Runs `body` if this node leads the coordinator of a group or a transactional id. Waits for a coordinator that is
    /// opening or electing a leader, because client retries would only delay it. `body` may postpone the request too.
    /// - Parameter end: the deadline of that wait, in nanoseconds; nil for a new request.
    func whenLeading<Value: Sendable>(
        _ name: String, until end: UInt64? = nil,
        _ completion: @escaping @Sendable (Result<Value, RequestError>) -> Void,
        _ body: @escaping @Sendable (Coordinator, _ term: UInt64, _ postpone: @escaping @Sendable () -> Void) -> Void
    ) {
        let end = end ?? clock() + EarlyRequests.timeout
        let postpone: @Sendable (RequestError) -> Void = { [self] error in
            retry(until: end, orFail: completion, with: error) { [self] in
                whenLeading(name, until: end, completion, body)
            }
        }
        locate(name, makes: true, completion) { [self] id in
            guard let id else { return postpone(Self.opening) }
            guard let term = ledTerm(of: id) else {
                if let outage = statuses.outage(of: id) { return completion(.failure(outage.error)) }
                if let leader = directory.leader(of: id) { return completion(.failure(.notLeader(leader: leader))) }
                return postpone(.notLeader(leader: nil))
            }
            guard let coordinator = coordinator(id) else { return postpone(Self.opening) }
            body(coordinator, term) { postpone(Self.opening) }
        }
    }

    /// Runs `body` at the next poll, unless the time is over.
    func retry<Value: Sendable>(
        until end: UInt64, orFail completion: @escaping @Sendable (Result<Value, RequestError>) -> Void,
        with error: RequestError, _ body: @escaping @Sendable () -> Void
    ) {
        let isTaken = clock() < end && early.withLock { $0.insert { $0 ? completion(.failure(error)) : body() } }
        if !isTaken { completion(.failure(error)) }
    }

    /// Runs `decide` on a blocking thread if this node leads the group's coordinator.
    func lead<Value: Sendable, Decision: Sendable>(
        _ group: String, _ completion: @escaping @Sendable (Result<Value, RequestError>) -> Void,
        decide: @escaping @Sendable (GroupCoordinator, inout Leadership) -> Result<Decision, RequestError>,
        then carryOut: @escaping @Sendable (Decision, Coordinator, _ term: UInt64) -> Void
    ) {
        whenLeading(group, completion) { [self] coordinator, term, postpone in
            let isTaken = blocking.offer { [self] in
                do throws(StorageError) {
                    let decision = try coordinator.lead(term: term, under: settings) { groups, leadership in
                        leadership.refusal(ofName: group, in: groups).map { .failure($0) }
                            ?? refusal(ofAdding: [], to: group, in: groups).map { .failure($0) }
                            ?? decide(groups, &leadership)
                    }
                    switch decision {
                    case .success(let decision)?: carryOut(decision, coordinator, term)
                    case .failure(let error)?: completion(.failure(error))
                    case nil: postpone()
                    }
                } catch {
                    completion(.failure(.storage("\(error)")))
                }
            }
            if !isTaken { completion(.failure(.tooManyReads)) }
        }
    }

    /// Proposes the command that the leader makes of a request.
    func order(
        _ group: String, _ completion: @escaping @Sendable (Result<Void, RequestError>) -> Void,
        _ command: @escaping @Sendable (GroupCoordinator, inout Leadership) -> Result<GroupCommand, RequestError>
    ) {
        lead(group, completion, decide: command) { [self] command, coordinator, _ in
            propose(command, to: coordinator) { completion($0.map { _ in }) }
        }
    }

    func propose(
        _ command: GroupCommand, to coordinator: Coordinator,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        inbox.post(.propose(coordinator.group, proposal(command, completion: completion)))
    }

    func proposal(
        _ command: GroupCommand, completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) -> Proposal {
        // Never forward: the command depends on this leader's time and sessions.
        var proposal = Proposal(
            payload: settings.encoded(before: command.encoded), mayForward: false, requiredLevel: FeatureLevel.oldest,
            completion: completion)
        proposal.isChecked = true
        return proposal
    }

    /// Tells whether this node still leads, and led when it was asked.
    func confirm(
        _ coordinator: Coordinator, term: UInt64, _ completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        let read = ReadRequest { [self] result in
            // A node that was deposed meanwhile had the read confirmed by its successor.
            let isLeader = ledTerm(of: coordinator.group) == term
            completion(
                isLeader ? result : .failure(.notLeader(leader: directory.leader(of: coordinator.group))))
        }
        inbox.post(.read(coordinator.group, read))
    }

    /// Reads an answer on a blocking thread.
    private func answer<Value: Sendable>(
        _ completion: @escaping @Sendable (Result<Value, RequestError>) -> Void,
        _ body: @escaping @Sendable () throws(StorageError) -> Result<Value, GroupError>
    ) {
        blocking.run {
            do throws(StorageError) {
                completion(try body().mapError { RequestError($0) })
            } catch {
                completion(.failure(.storage("\(error)")))
            }
        }
    }

    static let electing: RequestError = .unavailable("a coordinator has no leader yet; try again in a moment")
    private static let opening = RequestError.unavailable(
        "the coordinator of this consumer group is just being opened; try again in a moment")

    // MARK: finding coordinators

    /// Finds the Raft group of a consumer group's coordinator. nil: there is none, because no group was ever made.
    func locate<Value>(
        _ group: String, makes: Bool, _ completion: @escaping @Sendable (Result<Value, RequestError>) -> Void,
        _ found: @escaping @Sendable (GroupID?) -> Void
    ) {
        let directory = directory
        let find: @Sendable () -> GroupID? = {
            let all = directory.coordinators
            return all.isEmpty ? nil : all[Coordinator.number(for: group, among: all.count)]
        }
        if let id = find() { return found(id) }
        let next: @Sendable (Result<Void, RequestError>) -> Void = { result in
            result.proceed(orFail: completion) {
                directory.catchUp { $0.proceed(orFail: completion) { found(find()) } }
            }
        }
        makes ? directory.createCoordinators(completion: next) : next(.success(()))
    }

    /// Reads the state of any replica, once it covers everything that was acknowledged before.
    func readState<Value: Sendable>(
        at group: String, _ completion: @escaping @Sendable (Result<Value, RequestError>) -> Void,
        _ body: @escaping @Sendable (GroupCoordinator) -> Result<Value, GroupError>
    ) {
        locate(group, makes: false, completion) { [self] id in
            guard let id else {
                return completion(body(GroupCoordinator(limits: GroupLimits())).mapError { RequestError($0) })
            }
            guard let coordinator = coordinator(id) else {
                return completion(.failure(.notLeader(leader: directory.leader(of: id))))
            }
            readState(at: coordinator, completion) { () throws(StorageError) in try coordinator.read(about: group, body)
            }
        }
    }

    private func readState<Value: Sendable>(
        at coordinator: Coordinator, _ completion: @escaping @Sendable (Result<Value, RequestError>) -> Void,
        _ body: @escaping @Sendable () throws(StorageError) -> Result<Value, GroupError>
    ) {
        let read = ReadRequest { [self] in
            $0.proceed(orFail: completion) { answer(completion, body) }
        }
        inbox.post(.read(coordinator.group, read))
    }

    // MARK: members

    /// Handles a member's heartbeat; epoch 0 joins the group. A pure keep-alive writes no log entry.
    package func heartbeat(
        _ heartbeat: GroupHeartbeat, completion: @escaping @Sendable (Result<HeartbeatAnswer, RequestError>) -> Void
    ) {
        self.heartbeat(heartbeat, completion) { _, _ in .success(heartbeat) }
    }

    /// Handles a heartbeat of Kafka's consumer protocol, with an epoch of 0 or more.
    package func heartbeat(
        _ changes: KafkaHeartbeat, completion: @escaping @Sendable (Result<HeartbeatAnswer, RequestError>) -> Void
    ) {
        heartbeat(changes.heartbeat, completion) { [directory] groups, leadership in
            Result { () throws(GroupError) in
                try groups.completing(changes) { (pattern) throws(GroupError) in
                    try leadership.patterns.topics(matching: pattern, in: directory)
                }
            }.mapError { RequestError($0) }
        }
    }

    /// - Parameter complete: returns the heartbeat with all that the leader knows of its member.
    private func heartbeat(
        _ heartbeat: GroupHeartbeat, _ completion: @escaping @Sendable (Result<HeartbeatAnswer, RequestError>) -> Void,
        complete: @escaping @Sendable (GroupCoordinator, inout Leadership) -> Result<GroupHeartbeat, RequestError>
    ) {
        let name = GroupMemberName(group: heartbeat.group, member: heartbeat.memberID)
        guard heartbeat.memberEpoch >= 0 else {
            let why = "a heartbeat's epoch must be 0 or more; to leave the group, send a leave request"
            return completion(.failure(RequestError(.invalidRequest(why))))
        }
        lead(heartbeat.group, completion) { [directory] groups, leadership -> Result<GroupCommand?, RequestError> in
            guard !leadership.isEnding(name) else { return .failure(Self.ending(name)) }
            if groups.hasLookalike(of: name, instance: heartbeat.instanceID) { return .failure(.lookalikeMember) }
            let completed = complete(groups, &leadership)
            guard case .success(var heartbeat) = completed else { return completed.map { _ in nil } }
            heartbeat.time = leadership.time
            let topics = heartbeat.subscribedTopics ?? groups.subscribedTopics(group: name.group, member: name.member)
            heartbeat.topics = topics.compactMap { directory.layout(of: $0) }
            if let refusal = RequestError.refusal({ () throws(GroupError) in
                try leadership.addMatches(to: &heartbeat, in: groups, directory)
            }) {
                return .failure(refusal)
            }
            if heartbeat.memberEpoch == 0 || groups.sessionTimeoutMs(of: name) != nil {
                let most = groups.limits.sessionTimeoutMs.upperBound
                leadership.noteContact(name, sessionTimeoutMs: min(heartbeat.sessionTimeoutMs, most))
            }
            return .success(groups.isKeepAlive(heartbeat) ? nil : GroupCommand.heartbeat(heartbeat))
        } then: { [self] command, coordinator, term in
            let finish: @Sendable (Result<Void, RequestError>) -> Void = { [self] result in
                result.proceed(orFail: completion) {
                    answer(completion) { () throws(StorageError) -> Result<HeartbeatAnswer, GroupError> in
                        try coordinator.read { groups in
                            Result { () throws(GroupError) in
                                try groups.heartbeatAnswer(group: name.group, member: name.member)
                            }
                        }
                    }
                }
            }
            if let command {
                propose(command, to: coordinator) { finish($0.map { _ in }) }
            } else {
                // The heartbeat only keeps the member alive, so it needs no log entry.
                confirm(coordinator, term: term, finish)
            }
        }
    }

    static func ending(_ name: GroupMemberName) -> RequestError {
        .unavailable(
            "the session of member \(name.member) in group \(name.group) is being ended; ask again in a moment")
    }

    /// Removes a member. With `comesBack`, a static member's partitions stay reserved until its session ends.
    package func leave(
        _ member: GroupMemberName, instanceID: String?, comesBack: Bool,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        order(member.group, completion) { groups, leadership in
            if groups.hasLookalike(of: member, instance: instanceID) { return .failure(.lookalikeMember) }
            var heartbeat = GroupHeartbeat(
                group: member.group, memberID: member.member, memberEpoch: comesBack ? -2 : -1, time: leadership.time)
            heartbeat.instanceID = instanceID
            if comesBack, let timeout = groups.sessionTimeoutMs(of: member) {
                guard !leadership.isEnding(member) else { return .failure(Self.ending(member)) }
                leadership.noteContact(member, sessionTimeoutMs: timeout)
            }
            return .success(.heartbeat(heartbeat))
        }
    }

    // MARK: groups

    /// Reads a group's committed offsets, including every commit acknowledged before the call.
    package func offsets(
        of group: String, completion: @escaping @Sendable (Result<[CommittedOffset], RequestError>) -> Void
    ) {
        readState(at: group, completion) { [self] in .success(currentOffsets(of: group, in: $0)) }
    }

    func currentOffsets(of group: String, in groups: GroupCoordinator) -> [CommittedOffset] {
        let offsets = groups.committedOffsets(of: group)
        if Set(offsets.map(\.value.partition.topic)).allSatisfy({ directory.name(of: $0) != nil }) { return offsets }
        // Offsets outlive their topic by a moment. A client that goes by names would apply them to its successor.
        let (known, newest) = directory.topicIDs
        return offsets.filter { $0.value.partition.topic > newest || known.contains($0.value.partition.topic) }
    }

    /// Describes a group, or fails with `groupNotFound`.
    package func describe(
        _ group: String, completion: @escaping @Sendable (Result<GroupDescription, RequestError>) -> Void
    ) {
        readState(at: group, completion) { [directory] groups in
            guard let found = groups.group(group) else { return .failure(.groupNotFound(group)) }
            return .success(found.resolvingAssignments(by: directory.layout(of:)))
        }
    }

    /// Deletes a group without members, and its offsets.
    package func delete(_ group: String, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
        order(group, completion) { _, _ in .success(.deleteGroup(group)) }
    }

    /// Lists the groups of this node's coordinators. A coordinator that can't answer is left out.
    package func list(completion: @escaping @Sendable (Result<GroupListing, RequestError>) -> Void) {
        directory.catchUp { [self] in
            $0.proceed(orFail: completion) { list(all.filter { !isLedOutOfReach($0) }, completion) }
        }
    }

    /// The groups that this node coordinates, sorted by name, so that the lists of all nodes hold each group once.
    /// Fails while one of this node's coordinators has no leader.
    package func listCoordinated(completion: @escaping @Sendable (Result<[GroupDescription], RequestError>) -> Void) {
        let serving = all.filter { statuses.outage(of: $0.group) == nil }
        guard !serving.contains(where: isElecting) else { return completion(.failure(Self.electing)) }
        let led = serving.filter { ledTerm(of: $0.group) != nil }
        list(led) { result in
            completion(
                result.flatMap { $0.coordinators.count == led.count ? .success($0.groups) : .failure(Self.electing) })
        }
    }

    private func list(
        _ local: [Coordinator], _ completion: @escaping @Sendable (Result<GroupListing, RequestError>) -> Void
    ) {
        let count = UInt32(directory.coordinators.count)
        guard !local.isEmpty else {
            return completion(.success(GroupListing(groups: [], coordinators: [], coordinatorCount: count)))
        }
        let collected = ListingInProgress(of: local.count, coordinatorCount: count, completion)
        for coordinator in local {
            readState(at: coordinator, { collected.add($0, from: coordinator.number) }) {
                [directory] () throws(StorageError) -> Result<[GroupDescription], GroupError> in
                .success(try coordinator.describeAll().map { $0.resolvingAssignments(by: directory.layout(of:)) })
            }
        }
    }

    /// Returns a topic's name; nil if this node knows no topic with this id.
    package func topicName(_ id: UInt64) -> String? { directory.name(of: id) }
}

/// Waits for the answers of several coordinators; one that can't answer is left out.
private final class ListingInProgress: Sendable {
    private let state: Mutex<(listing: GroupListing, missing: Int)>
    private let completion: @Sendable (Result<GroupListing, RequestError>) -> Void

    init(
        of count: Int, coordinatorCount: UInt32,
        _ completion: @escaping @Sendable (Result<GroupListing, RequestError>) -> Void
    ) {
        state = Mutex((GroupListing(groups: [], coordinators: [], coordinatorCount: coordinatorCount), count))
        self.completion = completion
    }

    func add(_ result: Result<[GroupDescription], RequestError>, from coordinator: UInt32) {
        let finished = state.withLock { state -> GroupListing? in
            state.missing -= 1
            if case .success(let groups) = result {
                state.listing.groups += groups
                state.listing.coordinators.append(coordinator)
            }
            return state.missing == 0 ? state.listing : nil
        }
        guard var finished else { return }
        finished.groups.sort { $0.name < $1.name }
        finished.coordinators.sort()
        completion(.success(finished))
    }
}

extension Result where Failure == RequestError {
    /// Continues after a success, and passes a failure to `completion`.
    func proceed<Value>(orFail completion: (Result<Value, RequestError>) -> Void, _ body: (Success) -> Void) {
        switch self {
        case .success(let value): body(value)
        case .failure(let error): completion(.failure(error))
        }
    }
}

// Kafka's classic protocol as a front end sees it: JoinGroup, SyncGroup, Heartbeat and LeaveGroup of one member each. A
// join and a sync wait for the other members; meanwhile the member counts as alive, because clients send no heartbeats
// then. Refusals carry Kafka's numbers.
package import Cluster
package import ConsumerGroups
import Storage

extension ReplicatedGroups {
    /// Attempts per join request. A join is retried when another rebalance starts before it is answered.
    private static let joinsMax = 3

    /// Finds the node that coordinates a group; nil stands for this node. The first call creates the internal topic.
    package func findCoordinator(
        of group: String, completion: @escaping @Sendable (Result<MemberAddress?, RequestError>) -> Void
    ) {
        let refuse: @Sendable (Result<MemberAddress?, RequestError>) -> Void = { result in
            guard case .failure(.notLeader(let leader?)) = result else { return completion(result) }
            completion(.success(leader))
        }
        // The name may be a transactional id, which must find its coordinator on a full disk too.
        whenLeading(group, refuse) { coordinator, term, postpone in
            coordinator.isCurrent(in: term) ? completion(.success(nil)) : postpone()
        }
    }

    /// Lets the next join with this member id enter the group as a new member.
    ///
    /// A client that learns its id before it waits for a rebalance can repeat its join after a broken connection, and
    /// leaves no second member behind (KIP-394).
    package func reserveMemberID(
        for join: ClassicJoin, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        lead(join.group, completion) { groups, leadership -> Result<Void, RequestError> in
            if let refusal = RequestError.refusal({ () throws(GroupError) in try groups.limits.check(join) }) {
                return .failure(refusal)
            }
            let name = GroupMemberName(group: join.group, member: join.memberID)
            leadership.reserve(name, sessionTimeoutMs: join.sessionTimeoutMs)
            return .success(())
        } then: { _, _, _ in
            completion(.success(()))
        }
    }

    /// Joins or rejoins a classic group. The service fills in the request's time.
    ///
    /// A join during a rebalance, or one that starts it, completes when the next generation begins. Any other join
    /// completes with the current generation.
    package func join(
        _ join: ClassicJoin, completion: @escaping @Sendable (Result<ClassicJoined, RequestError>) -> Void
    ) {
        self.join(join, attempts: Self.joinsMax, completion)
    }

    private func join(
        _ join: ClassicJoin, attempts: Int,
        _ completion: @escaping @Sendable (Result<ClassicJoined, RequestError>) -> Void
    ) {
        let name = GroupMemberName(group: join.group, member: join.memberID)
        lead(join.group, completion) { groups, leadership -> Result<GroupCommand, RequestError> in
            guard !leadership.isEnding(name) else { return .failure(Self.ending(name)) }
            if groups.hasLookalike(of: name, instance: join.instanceID) { return .failure(.lookalikeMember) }
            if let refusal = RequestError.refusal({ () throws(GroupError) in try groups.limits.check(join) }) {
                return .failure(refusal)
            }
            leadership.noteContact(name, sessionTimeoutMs: join.sessionTimeoutMs)
            var join = join
            if leadership.claim(name) { join.isNew = true }
            join.time = leadership.time
            return .success(.classicJoin(join))
        } then: { [self] command, coordinator, _ in
            carryOut(command, of: name, at: coordinator) { groups throws(GroupError) -> ClassicAnswer<ClassicJoined> in
                try groups.checkInstance(join.instanceID, of: name)
                return try groups.joinAnswer(group: name.group, member: name.member)
            } completion: { [self] (result: Result<ClassicJoined, RequestError>) in
                // The next rebalance began before this join was answered.
                guard case .failure(let error) = result, error.isRebalance, attempts > 1 else {
                    return completion(result)
                }
                self.join(join, attempts: attempts - 1, completion)
            }
        }
    }

    /// Returns a member's assignment once the group's leader has supplied all assignments.
    package func sync(_ sync: ClassicSync, completion: @escaping @Sendable (Result<[UInt8], RequestError>) -> Void) {
        let name = GroupMemberName(group: sync.group, member: sync.memberID)
        lead(sync.group, completion) { groups, leadership -> Result<GroupCommand, RequestError> in
            guard !leadership.isEnding(name) else { return .failure(Self.ending(name)) }
            if let refusal = RequestError.refusal({ () throws(GroupError) in try groups.checkProtocol(of: sync) }) {
                return .failure(refusal)
            }
            leadership.noteClassicContact(name, generation: sync.generation, in: groups)
            return .success(.classicSync(sync))
        } then: { [self] command, coordinator, _ in
            carryOut(command, of: name, at: coordinator) { groups throws(GroupError) in
                try groups.syncAnswer(
                    group: name.group, member: name.member, instanceID: sync.instanceID, generation: sync.generation)
            } completion: {
                completion($0)
            }
        }
    }

    /// Proposes a command of a member, and waits until there is an answer to it.
    private func carryOut<Value: Hashable & Sendable>(
        _ command: GroupCommand, of name: GroupMemberName, at coordinator: Coordinator,
        _ findAnswer: @escaping @Sendable (GroupCoordinator) throws(GroupError) -> ClassicAnswer<Value>,
        completion: @escaping @Sendable (Result<Value, RequestError>) -> Void
    ) {
        let waiter = ClassicWaiter { groups in
            do throws(GroupError) {
                guard case .ready(let value) = try findAnswer(groups) else { return nil }
                return { completion(.success(value)) }
            } catch {
                let refusal = RequestError(error)
                return { completion(.failure(refusal)) }
            }
        } fail: {
            completion(.failure($0))
        }
        propose(command, to: coordinator) { [self] result in
            if case .failure(let error) = result { return completion(.failure(error)) }
            blocking.run {
                do throws(StorageError) {
                    try coordinator.wait(waiter, for: name)
                } catch {
                    completion(.failure(.storage("\(error)")))
                }
            }
        }
    }

    /// Keeps a classic member's session alive.
    ///
    /// `generation` comes from the join response. The error `rebalanceInProgress` (27) asks the member to rejoin.
    package func heartbeat(
        _ name: GroupMemberName, instanceID: String?, generation: Int32,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        lead(name.group, completion) { groups, leadership -> Result<Void, RequestError> in
            guard !leadership.isEnding(name) else { return .failure(Self.ending(name)) }
            leadership.noteClassicContact(name, generation: generation, in: groups)
            return Result { () throws(GroupError) in
                try groups.checkClassicHeartbeat(
                    group: name.group, member: name.member, instanceID: instanceID, generation: generation)
            }.mapError { RequestError($0) }
        } then: { [self] _, coordinator, term in
            confirm(coordinator, term: term, completion)
        }
    }

    /// Removes a member of either protocol. The service fills in the request's time.
    package func leave(_ leave: ClassicLeave, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
        order(leave.group, completion) { groups, leadership in
            let name = GroupMemberName(group: leave.group, member: leave.memberID)
            if groups.hasLookalike(of: name, instance: leave.instanceID) { return .failure(.lookalikeMember) }
            var leave = leave
            leave.time = leadership.time
            return .success(groups.command(for: leave))
        }
    }
}

extension Leadership {
    /// Extends a classic member's session if `generation` is current. Commits count as contact too.
    mutating func noteClassicContact(_ name: GroupMemberName, generation: Int32, in groups: GroupCoordinator) {
        guard let timeout = groups.classicSessionTimeoutMs(of: name, generation: generation) else { return }
        noteContact(name, sessionTimeoutMs: timeout)
    }
}

extension RequestError {
    /// The refusal that a check throws; nil if it passes.
    static func refusal(_ check: () throws(GroupError) -> Void) -> RequestError? {
        do throws(GroupError) {
            try check()
            return nil
        } catch {
            return RequestError(error)
        }
    }

    fileprivate var isRebalance: Bool {
        guard case .invalid(let kind, _) = self else { return false }
        return kind.groupErrorCode == GroupError.rebalanceInProgress(group: "").code
    }
}

// The users of the cluster as one node sees them. A node that starts replays old entries, and its commit index is not
// durable: its table could bring a revoked credential back. So it shows no table until a majority has confirmed that it
// has caught up. From then on it keeps its table, also while it is cut off.
package import AccessControl
import Broker
import Cluster
import Raft
import Synchronization

/// Reads the access table from this node's replica of the controller, and changes it through the controller's log.
package final class ReplicatedAccess: AccessService {
    private let inbox: HostInbox
    private let controller: ControllerView
    private let isConfirmed = Atomic(false)

    init(inbox: HostInbox, controller: ControllerView) {
        self.inbox = inbox
        self.controller = controller
    }

    /// This node has applied everything that the controller had committed when the node started.
    func confirm() { isConfirmed.store(true, ordering: .releasing) }

    /// The table; nil until this node has caught up with the controller once.
    package func accessTable() -> AccessTable? { isConfirmed.load(ordering: .acquiring) ? controller.access : nil }

    /// Commits a change through the controller's leader, and waits until this node has applied it.
    package func change(_ change: AccessChange, completion: @escaping @Sendable (Result<Void, AccessError>) -> Void) {
        do throws(AccessError) {
            try change.validate()
        } catch {
            return completion(.failure(error))
        }
        let proposal = self.proposal(of: change, behind: nil) { [self] result in
            switch result {
            case .success(let index): answer(onceApplied: index, completion)
            case .failure(let error): completion(.failure(AccessError(error)))
            }
        }
        inbox.post(.propose(.controller, proposal))
    }

    /// - Parameter previous: the entry that must be the leader's last; nil for no condition.
    private func proposal(
        of change: AccessChange, behind previous: LogIndex?,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) -> Proposal {
        let command = ControllerCommand.access(change)
        let payload = previous.map { ConditionalCommand(command.encoded, behind: $0).encoded } ?? command.encoded
        return Proposal(payload: payload, requiredLevel: command.requiredLevel, completion: completion)
    }

    /// The leader answers a forwarded change before the follower has applied it.
    private func answer(
        onceApplied index: LogIndex, _ completion: @escaping @Sendable (Result<Void, AccessError>) -> Void
    ) {
        let finish: @Sendable (Result<LogIndex, RequestError>) -> Void = { [self] result in
            guard case .success = result else {
                let why = "the change is committed, but this node has not applied it yet; ask another node to see it"
                return completion(.failure(AccessError(.unknown, why)))
            }
            confirm()
            completion(.success(()))
        }
        if controller.access.version >= index { return finish(.success(index)) }
        inbox.post(.ask(orFail: finish) { host in host.atApplied(index, of: .controller, finish) }, lane: .control)
    }
}

extension ReplicatedAccess {
    /// How often a change is checked and proposed while other entries of the controller keep coming first. Then it
    /// fails as unavailable.
    private static var judgementsMax: Int { 40 }
    /// Nanoseconds between two attempts, in which the other entry can commit.
    private static var judgementPause: UInt64 { 20_000_000 }

    package func change(
        _ change: AccessChange, unless objection: @escaping @Sendable (AccessTable) -> AccessError?,
        completion: @escaping @Sendable (Result<Void, AccessError>) -> Void
    ) {
        judge(change, objection, attempts: Self.judgementsMax, completion)
    }

    /// Catches up, judges the change, and proposes it on the condition that nothing comes in between.
    private func judge(
        _ change: AccessChange, _ objection: @escaping @Sendable (AccessTable) -> AccessError?, attempts: Int,
        _ completion: @escaping @Sendable (Result<Void, AccessError>) -> Void
    ) {
        let finish: @Sendable (Result<UInt64, RequestError>) -> Void = { [self] result in
            switch result {
            case .success(let index): answer(onceApplied: index, completion)
            case .failure(ConditionalCommand.overtaken) where attempts > 1:
                let again: @Sendable () -> Void = { self.judge(change, objection, attempts: attempts - 1, completion) }
                inbox.post(
                    .request(
                        refused: { completion(.failure(AccessError($0))) },
                        body: { $0.after(Self.judgementPause, again) }), lane: .control)
            case .failure(let error): completion(.failure(AccessError(error)))
            }
        }
        let read = ReadRequest { [self] result in
            if case .failure(let error) = result { return completion(.failure(AccessError(error))) }
            let seen = controller.snapshot
            if let error = objection(seen.state.access) { return completion(.failure(error)) }
            inbox.post(.propose(.controller, proposal(of: change, behind: seen.point.index, completion: finish)))
        }
        inbox.post(.read(.controller, read))
    }
}

extension AccessError {
    fileprivate init(_ error: RequestError) {
        switch error {
        case .invalid(.accessNotFound, let why): self.init(.notFound, why)
        case .invalid(.accessConflict, let why): self.init(.conflict, why)
        case .invalid(_, let why): self.init(.invalid, why)
        case .unavailable(let why): self.init(.unavailable, why)
        case .notLeader: self.init(.unavailable, "the controller's leader has changed; try again")
        case .unknown(let why), .storage(let why): self.init(.unknown, why)
        }
    }
}

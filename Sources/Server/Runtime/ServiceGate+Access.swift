// The users of the cluster behind the gate. A node that is forming or opening has no table, so no user can sign in.
import AccessControl

extension ServiceGate: GuardedAccessService {
    func accessTable() -> AccessTable? { access?.accessTable() }

    func change(_ change: AccessChange, completion: @escaping @Sendable (Result<Void, AccessError>) -> Void) {
        guard let access else { return completion(.failure(Self.starting)) }
        access.change(change, completion: completion)
    }

    func change(
        _ change: AccessChange, unless objection: @escaping @Sendable (AccessTable) -> AccessError?,
        completion: @escaping @Sendable (Result<Void, AccessError>) -> Void
    ) {
        guard let access else { return completion(.failure(Self.starting)) }
        access.change(change, unless: objection, completion: completion)
    }

    private static var starting: AccessError { AccessError(.unavailable, "the node is starting; try again") }
}

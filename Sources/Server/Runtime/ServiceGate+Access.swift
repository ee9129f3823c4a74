// The users of the cluster behind the gate. A node that is forming or opening has no table, so no user can sign in.
import AccessControl

extension ServiceGate: AccessService {
    func accessTable() -> AccessTable? { access?.accessTable() }

    func change(_ change: AccessChange, completion: @escaping @Sendable (Result<Void, AccessError>) -> Void) {
        guard let access else {
            return completion(.failure(AccessError(.unavailable, "the node is starting; try again")))
        }
        access.change(change, completion: completion)
    }
}

// Forwards backup requests to the node, or refuses them until it has started.
import Cluster
import StrataNode

extension ServiceGate: CutBackupService {
    func backup(_ group: GroupID, completion: @escaping @Sendable (Result<GroupBackup, RequestError>) -> Void) {
        backup(group, before: 0, completion: completion)
    }

    func backup(
        _ group: GroupID, before cut: UInt64,
        completion: @escaping @Sendable (Result<GroupBackup, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.backups.backup(group, before: cut, completion: completion)
    }
}

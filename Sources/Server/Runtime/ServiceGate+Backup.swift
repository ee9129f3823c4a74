// Forwards backup requests to the node, or refuses them until it has started.
import Cluster
import StrataNode

extension ServiceGate: BackupService {
    func backup(_ group: GroupID, completion: @escaping @Sendable (Result<GroupBackup, RequestError>) -> Void) {
        guard let current else { return completion(.failure(notYet)) }
        current.backups.backup(group, completion: completion)
    }
}

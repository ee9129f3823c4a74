// Tells from a data folder's files whether its cluster has users, before the node opens a listener. Blocks; never
// writes.
import AccessControl
import Broker
package import FileIO

/// The users in the controller's files of a node that is not running.
package enum StoredUsers {
    /// Whether the cluster has users. False if the files that would tell are missing or can't be read.
    package static func exist(in directory: String, fileSystem: any FileSystem) -> Bool {
        let state = try? ReplicaNames.controllerState(in: directory, founders: [], fileSystem: fileSystem) { command in
            // Placing topics takes long, and users don't depend on it.
            switch command {
            case .featureLevel, .access: true
            case .createTopic, .membership, .topics: false
            }
        }
        return state?.access.wasBootstrapped ?? false
    }
}

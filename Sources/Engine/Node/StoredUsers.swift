// Tells from a data folder's files whether its cluster has users, before the node opens a listener. Blocks; never
// writes.
import AccessControl
import Broker
import Cluster
package import FileIO
import Raft

/// The users in the controller's files of a node that is not running.
package enum StoredUsers {
    /// Whether the cluster has users. False if the files that would tell are missing or can't be read.
    package static func exist(in directory: String, fileSystem: any FileSystem) -> Bool {
        let remains = try? ReplicaRemains(of: ReplicaNames("controller"), in: directory, fileSystem: fileSystem)
        // Any sign of users counts, also one behind damage, or in a copy that was set aside.
        return (remains?.logs ?? []).contains { log in
            let saved = remains?.states.first { $0.folder == log.folder }?.snapshot
            var state = saved?.state ?? ControllerState(founders: [])
            try? state.replay(log.readable, after: saved?.point.index ?? 0, through: .max) { command in
                // Placing topics takes long, and users don't depend on it.
                switch command {
                case .featureLevel, .access: true
                case .createTopic, .membership, .topics: false
                }
            }
            return state.access.wasBootstrapped
        }
    }
}

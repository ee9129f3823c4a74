// A cluster that has nothing but imported keys. Their store is written where the node expects it, and `ClusterRestore`
// makes the rest of the data folder around it. So revisions jump as after a restore. Blocks.
package import Broker
package import Cluster
package import FileIO
import Raft
package import Storage

/// What `ClusterRestore` needs to make a cluster of one store.
package enum ImportedCluster {
    /// Only this engine keeps history.
    private static let engine: StorageEngineKind = .lsm

    /// Opens the store of the keys in a data folder; creates it if it is missing.
    package static func openKeys(in directory: String, fileSystem: any FileSystem) throws -> any StorageEngine {
        let folder = "\(directory)/node/keyvalue/\(engine.rawValue)"
        try fileSystem.createDirectory(folder)
        return try openStore(kind: engine, directory: folder, fileSystem: fileSystem)
    }

    /// The state of a controller without topics and users, at the oldest level that this version writes.
    package static func controller(of member: Member) -> ControllerSnapshot {
        var state = ControllerState(founders: [member])
        _ = state.apply(.featureLevel(FeatureLevel.oldest), at: 1)
        return ControllerSnapshot(state, at: SnapshotPoint(index: 1, term: 1))
    }

    /// The groups to restore. They have no files to copy.
    /// - Parameter position: the last entry of the store, which must be closed.
    package static func groups(keysAt position: LogPosition) -> [ClusterRestore.Group] {
        [
            ClusterRestore.Group(
                id: .controller, format: "controller", point: SnapshotPoint(index: 1, term: 1), nextOffset: 0,
                folder: "", files: []),
            ClusterRestore.Group(
                id: .keyValue, format: engine.rawValue,
                point: SnapshotPoint(index: position.index, term: position.term), nextOffset: 0, folder: "", files: []),
        ]
    }
}

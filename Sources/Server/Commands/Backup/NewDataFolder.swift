// The data folder of a new cluster's first node, while a command makes it. The files are written to a subfolder and
// then moved up. The data folder itself can't be renamed into place, because it may be a mount point.
import Broker
import Cluster
import FileIO
import ServerConfig
import Storage
import StrataNode

/// No node starts on this folder before ``publish()``. The methods block on disk I/O.
struct NewDataFolder: Sendable {
    /// The node that will own the folder.
    let member: Member
    private let path: String
    private let isNew: Bool
    private let unfinished: DataFolder
    private let fileSystem: any FileSystem

    /// Creates the folder, and removes the files of an interrupted attempt.
    /// - Throws: `CommandError` if the folder holds anything else.
    init(path: String, name: String, address: ListenAddress, fileSystem: any FileSystem) throws {
        let isNew = try TargetFolder.prepare(path, ignoring: DataFolder.restoringName, fileSystem)
        let subfolder = "\(path)/\(DataFolder.restoringName)"
        if try fileSystem.exists(subfolder) {
            // The lock is held while another restore runs. Locking also fails if no restore has made `node`.
            if try !fileSystem.list(subfolder).isEmpty { try fileSystem.lock(subfolder + "/node").release() }
            try fileSystem.removeTree(subfolder)
        }
        do {
            unfinished = try DataFolder(path: subfolder, name: name, fileSystem: fileSystem)
        } catch {
            try? fileSystem.removeTree(isNew ? path : subfolder)
            throw error
        }
        member = unfinished.member(address: "\(address)", isJoining: false)
        self.path = path
        self.isNew = isNew
        self.fileSystem = fileSystem
    }

    /// Opens the store of the keys, for an import that writes it in place.
    func openKeys() throws -> any StorageEngine {
        try ImportedCluster.openKeys(in: unfinished.path, fileSystem: fileSystem)
    }

    /// Writes the groups, as those of a cluster with a new id.
    func restore(_ groups: [ClusterRestore.Group], controller: ControllerSnapshot) throws {
        guard let fresh = Formation(member: member, expected: 1).outcome else {
            preconditionFailure("a single node forms its cluster at once")
        }
        let restore = ClusterRestore(
            directory: unfinished.path, member: member, clusterID: fresh.id, controller: controller,
            fileSystem: fileSystem)
        try restore.run(groups)
        try unfinished.adopt(FormedCluster(id: fresh.id, founders: [member], membership: restore.membership))
        try unfinished.noteRegistry()
    }

    /// Moves the files up, so that a node can start.
    func publish() throws {
        unfinished.release()
        for name in try fileSystem.list(unfinished.path) where name != "node" {
            try fileSystem.rename("\(unfinished.path)/\(name)", to: "\(path)/\(name)")
        }
        try fileSystem.syncDirectory(path)
        // This comes last: no node starts while `node` is in the subfolder.
        try fileSystem.rename(unfinished.path + "/node", to: path + "/node")
        try fileSystem.removeTree(unfinished.path)
        try fileSystem.syncDirectory(path)
    }

    /// Removes all that was written. If that fails, the next attempt removes the rest.
    func discard() {
        unfinished.release()
        try? fileSystem.removeTree(isNew ? path : unfinished.path)
    }
}

// `Server restore`: makes the data folder of a new cluster's first node out of a backup. The folder appears whole or
// not at all, and only after every file of the backup was read.
package import ArgumentParser
import Broker
import Cluster
import FileIO
import PosixIO
import ServerConfig
import StrataNode

package struct RestoreCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Makes a new cluster out of a backup.",
        discussion: """
            Writes the data folder of one node. Start it, then add the others as to any cluster, with empty folders; \
            topics get their replicas back as members are added.
            """)

    @Argument(help: "The folder that Server backup has written.")
    var backup: String

    @Option(help: "The data folder to make; it must be empty or not exist.")
    package var data = "data"

    @Option(help: "The node's name.")
    package var id = "node1"

    @Option(help: "Where the node will listen for gRPC: host:port, or :port for loopback.")
    package var address = "127.0.0.1:9092"

    package func run() throws {
        let fileSystem = PosixFileSystem()
        let source = BackupFolder(path: backup, fileSystem: fileSystem)
        let address = try ListenAddress(parsing: address)
        do {
            let manifest = try source.checked()
            try Self.restore(manifest, from: source, to: data, name: id, address: address)
            StandardOutput.write(
                "\(data) holds the cluster as of \(manifest.finished); start it with: "
                    + "Server --id \(id) --address \(address) --data \(data)")
        } catch let error as CommandError {
            throw error
        } catch {
            throw CommandError.failed("the backup could not be restored, and \(data) was not made: \(error)")
        }
    }

    package init() {}

    /// Creates the data folder `folder` from a verified backup.
    private static func restore(
        _ manifest: BackupManifest, from source: BackupFolder, to folder: String, name: String, address: ListenAddress
    ) throws {
        let fileSystem = source.fileSystem
        if try fileSystem.exists(folder), try !fileSystem.list(folder).isEmpty {
            throw CommandError.failed("\(folder) is not empty; give a folder that does not exist yet")
        }
        guard let controller = manifest.groups.first(where: { $0.group == "\(GroupID.controller)" }),
            let file = controller.files.first
        else { throw CommandError.failed("the backup \(source.path) has no controller; take another backup") }
        let path = "\(source.folder(of: controller.name))/\(file.name)"
        let snapshot = try ControllerSnapshot(encoded: try fileSystem.readFile(path) ?? [], from: path)
        guard snapshot.state.featureLevel <= FeatureLevel.supported else {
            throw CommandError.failed(
                "the cluster had feature level \(snapshot.state.featureLevel), and this version "
                    + "reads \(FeatureLevel.supported); restore it with version "
                    + "\(manifest.version), which made the backup")
        }
        // Build under a temporary name, so that an interrupted restore is never mistaken for a data folder.
        let unfinished = folder.hasSuffix("/") ? "\(folder.dropLast()).restoring" : "\(folder).restoring"
        try fileSystem.removeTree(unfinished)
        let data = try DataFolder(path: unfinished, name: name, fileSystem: fileSystem)
        defer { data.release() }
        let member = data.member(address: "\(address)", isJoining: false)
        guard let fresh = Formation(member: member, expected: 1).outcome else { return }
        let restore = ClusterRestore(
            directory: unfinished, member: member, clusterID: fresh.id, controller: snapshot, fileSystem: fileSystem)
        try restore.run(manifest.groups.compactMap { ClusterRestore.Group($0, in: source) })
        try data.adopt(FormedCluster(id: fresh.id, founders: [member], membership: restore.membership))
        try data.noteRegistry()
        try fileSystem.rename(unfinished, to: folder)
        try fileSystem.syncDirectory(fileSystem.directory(of: folder))
    }
}

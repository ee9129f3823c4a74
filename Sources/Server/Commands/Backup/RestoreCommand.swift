import AccessControl
// `Server restore`: makes the data folder of a new cluster's first node out of a backup. It writes only after every
// file of the backup was read, and a node must never start on an unfinished folder.
package import ArgumentParser
import Base
import Broker
import Cluster
import FileIO
import PosixIO
import ServerConfig
import Storage
import StrataNode
import UserInput

package struct RestoreCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Makes a new cluster out of a backup.",
        discussion: """
            Writes the data folder of one node. Start that node, then add the other nodes with empty data folders, as \
            in any cluster. Topics get their replicas back as you add members. A topic's retention.ms counts from the \
            restore, until you reset its setting restore.time.ms.
            """)

    @Argument(help: "The folder that \(ProgramName.server) backup has written.")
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
            let controller = try Self.controller(of: manifest, in: source)
            let folder = try NewDataFolder(path: data, name: id, address: address, fileSystem: fileSystem)
            do {
                let groups = manifest.groups.compactMap { ClusterRestore.Group($0, in: source) }
                try folder.restore(groups, controller: controller)
            } catch {
                folder.discard()
                throw error
            }
            try folder.publish()
            if manifest.isFromTheFuture {
                StandardOutput.write(
                    "WARNING: this machine's clock is behind the backup, so revisions may be lower than those of an "
                        + "earlier restore; set the clock and restore again")
            }
            StandardOutput.write(advice(manifest, hasUsers: controller.state.access.wasBootstrapped, address: address))
        } catch let error as CommandError {
            throw error
        } catch {
            throw CommandError.failed("the backup could not be restored, and \(data) was not made: \(error)")
        }
    }

    package init() {}

    /// Says how to start the node.
    private func advice(_ manifest: BackupManifest, hasUsers: Bool, address: ListenAddress) -> String {
        var line =
            "\(ProgramName.server) --id \(id.shellWord) --address "
            + "\(address.description.shellWord) --data \(data.shellWord)"
        if manifest.groups.contains(where: { $0.format == StorageEngineKind.hashlog.rawValue }) {
            line += " --engine hashlog"
        }
        if hasUsers {
            line += " --tls-certificate \((id + ".pem").shellWord) --tls-key \((id + ".key").shellWord)"
            line += " --tls-authority ca.pem"
        }
        let users = hasUsers ? "it has users, so the node needs its certificate files; " : ""
        return "\(data) holds the cluster as of \(manifest.finished); \(users)start it with: \(line)"
    }

    private static func controller(of manifest: BackupManifest, in source: BackupFolder) throws -> ControllerSnapshot {
        guard let controller = manifest.groups.first(where: { $0.group == "\(GroupID.controller)" }),
            let file = controller.files.first
        else { throw CommandError.failed("the backup \(source.path) has no controller; take another backup") }
        let path = "\(source.folder(of: controller.name))/\(file.name)"
        let bytes = try source.fileSystem.readFile(path, bytesMax: ControllerSnapshot.bytesMax)
        let snapshot = try ControllerSnapshot(encoded: bytes ?? [], from: path)
        guard snapshot.state.featureLevel <= FeatureLevel.supported else {
            throw CommandError.failed(
                "the cluster had feature level \(snapshot.state.featureLevel), and this version "
                    + "reads \(FeatureLevel.supported); restore it with version "
                    + "\(manifest.version), which made the backup")
        }
        return snapshot
    }
}

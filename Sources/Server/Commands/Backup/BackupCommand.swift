// `Server backup`: copies a whole cluster into a folder while it serves.
package import ArgumentParser
import PosixIO
import ServerConfig
import UserInput

package struct BackupCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Copies a whole cluster into a folder, while it serves.",
        discussion: """
            The copy has everything that was acknowledged before the command was started: topics with their settings, \
            records and producers, consumer groups with their offsets, keys and sessions. \
            \(ProgramName.server) restore makes a new \
            cluster of it.
            """)

    @OptionGroup var broker: BrokerOptions

    @Argument(help: "The folder to write to; it must be empty or not exist.")
    var folder: String

    package init() {}

    package func run() async throws {
        let path = folder
        let manifest = try await broker.withClient { client in
            let folder = try BackupFolder.create(path, PosixFileSystem())
            let progress = BackupProgress(report: { StandardError.write(line: $0) })
            return try await ClusterCopy(client: client, folder: folder, progress: progress).run()
        }
        let records = manifest.groups.count { $0.format == "partition" }
        StandardOutput.write(
            "\(path) holds the cluster: \(records) partition\(records == 1 ? "" : "s") with records, "
                + "\(manifest.groups.count) groups in all, \(manifest.byteCount) bytes")
    }
}

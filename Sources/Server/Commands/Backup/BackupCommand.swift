// `Server backup`: copies a whole cluster into a folder while it serves.
package import ArgumentParser
import PosixIO
import ServerConfig
import UnixSignals
import UserInput

package struct BackupCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Copies a whole cluster into a folder, while it serves.",
        discussion: """
            The backup has everything that was acknowledged before the command started: topics with their settings, \
            records and producers, consumer groups with their offsets, keys, sessions, users and roles. It holds each \
            transaction whole or not at all. To ensure that, commits of transactions wait briefly while the copy \
            begins. \(ProgramName.server) restore makes a new cluster from the backup.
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
            return try await Self.untilInterrupted {
                try await ClusterCopy(client: client, folder: folder, progress: progress).run()
            }
        }
        let records = manifest.groups.count { $0.format == "partition" }
        StandardOutput.write(
            "\(path) holds the cluster: \(records) partition\(records == 1 ? "" : "s") with records, "
                + "\(manifest.groups.count) groups in all, \(manifest.byteCount) bytes")
    }

    /// Cancels the copy on SIGINT and SIGTERM, so that it releases its cut and removes its files.
    private static func untilInterrupted(
        _ copy: @escaping @Sendable () async throws -> BackupManifest
    ) async throws -> BackupManifest {
        let signals = await UnixSignalsSequence(trapping: .sigint, .sigterm)
        let copying = Task { try await copy() }
        async let _: Void = { for await _ in signals { copying.cancel() } }()
        do {
            return try await copying.value
        } catch _ where copying.isCancelled {
            throw CommandError.failed("the command was interrupted, so there is no backup")
        }
    }
}

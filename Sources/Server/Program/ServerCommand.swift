// The command `Server`: runs a node when no subcommand is named, and is the broker's command line otherwise.
// Failures go to standard error. The exit status is 64 for usage errors, 3 for a torn log, and otherwise 1.
import ArgumentParser
import BuildInfo
import CommandOptions
import Foundation
import ServerCommands
import ServerConfig
import UserInput

package struct ServerCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: ProgramName.server,
        abstract: "A replicated log broker and key-value store.",
        discussion: "Without a subcommand it runs a node. Every long option is accepted with one dash too.",
        version: StrataVersion.message,
        subcommands: [
            ServeCommand.self, ProduceCommand.self, ConsumeCommand.self, TopicsCommand.self, GroupsCommand.self,
            TransactionsCommand.self, ClusterCommand.self, StorageCommand.self, ConfigCommand.self, BackupCommand.self,
            RestoreCommand.self, EtcdCommand.self,
            RecoverCommand.self, DoctorCommand.self, UsersCommand.self, GetCommand.self, SetCommand.self,
            DeleteCommand.self, ScanCommand.self, WatchCommand.self, LockCommand.self,
        ],
        defaultSubcommand: ServeCommand.self)

    /// Starts on the main thread. A hop to another thread would open descriptors, and they could get the numbers of
    /// closed standard streams.
    @MainActor package static func main() async {
        EarlySignals.endProcessOne()
        EarlySignals.holdHangup()
        StandardStreams.prepare()
        ProgramName.adopt(as: .server)
        do {
            if let job = JobGuard(arguments: CommandLine.arguments) { Foundation.exit(try job.run()) }
            try await run(CommandLine.arguments.dropFirst())
            try StandardOutput.check()
        } catch let error as CommandError {
            StandardError.write(line: "\(ProgramName.server): \(error.description)")
            Foundation.exit(error.kind.exitStatus)
        } catch let error as ServerError {
            StandardError.write(line: "\(ProgramName.server): \(error.description)")
            Foundation.exit(1)
        } catch {
            // ArgumentParser quotes the arguments that it refuses.
            for line in fullMessage(for: error).split(separator: "\n", omittingEmptySubsequences: false) {
                StandardError.write(line: String(line))
            }
            Foundation.exit(exitCode(for: error).rawValue)
        }
    }

    private static func run(_ typed: ArraySlice<String>) async throws {
        if let problem = RawArguments.problem { throw CommandError.usage(problem) }
        let arguments = SingleDash.normalise(Array(typed), for: Self.self)
        if ["--help", "-h", "help"].contains(where: { [$0] == arguments }) {
            StandardOutput.write(page: help)
            return
        }
        do {
            var command = try parseAsRoot(arguments)
            if command is ServeCommand { EarlySignals.stopAtOnce() } else { EarlySignals.releaseHangup() }
            if var asynchronous = command as? any AsyncParsableCommand {
                try await asynchronous.run()
            } else {
                try command.run()
            }
        } catch let error where exitCode(for: error) == .success {
            // ArgumentParser throws the help and the version as errors.
            StandardOutput.write(page: fullMessage(for: error))
        }
    }

    /// Lists the subcommands and also a node's options, because `Server` without a subcommand runs a node.
    static var help: String {
        let options = helpMessage(for: ServeCommand.self).split(separator: "\n\n").dropFirst(2)
        return ([helpMessage()] + options.map(String.init)).joined(separator: "\n\n")
    }

    package init() {}
}

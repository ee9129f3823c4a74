// Where LoadGen begins: reads the command line, runs the command on the main thread, and turns what happened into an
// exit status.
import ArgumentParser
import CommandOptions
import Glibc
import LabKit
import LoadCore
import StorageLab
import UserInput

/// The program `LoadGen`.
package enum LoadGenProgram {
    package static func main() {
        ProgramName.adopt(as: .loadGen)
        if let problem = RawArguments.problem {
            StandardError.write("\(ProgramName.loadGen): \(problem)\n")
            exit(ExitStatus.usage.rawValue)
        }
        let arguments = SingleDash.normalise(Array(CommandLine.arguments.dropFirst()), for: LoadGenCommand.self)
        exit(run(arguments).rawValue)
    }

    private static func run(_ arguments: [String]) -> ExitStatus {
        let command: any ParsableCommand
        do {
            command = try LoadGenCommand.parseAsRoot(StorageCommand.normalise(arguments))
        } catch {
            let text = LoadGenCommand.fullMessage(for: error) + "\n"
            guard LoadGenCommand.exitCode(for: error) == .success else {
                StandardError.write(text)
                return .usage
            }
            StandardOutput.write(text)
            return .success
        }
        if let direct = command as? any DirectCommand {
            return attempt { () throws(LoadGenError) in try direct.execute(arguments) }
        }
        guard let lab = command as? any LabCommand else {
            StandardOutput.write(help(command) + "\n")
            return .success
        }
        return attempt { () throws(LoadGenError) in try LabRun.run(lab, arguments: arguments) }
    }

    /// Runs `work`. Prints a thrown error and returns its exit status.
    private static func attempt(_ work: () throws(LoadGenError) -> ExitStatus) -> ExitStatus {
        do throws(LoadGenError) {
            return try work()
        } catch {
            StandardError.write("\(ProgramName.loadGen): \(error)\n")
            return error.exitCode
        }
    }

    /// Returns the help text. ArgumentParser parses `--help` as a command whose `run()` throws that text.
    static func help(_ command: any ParsableCommand) -> String {
        var command = command
        do {
            try command.run()
            return LoadGenCommand.helpMessage()
        } catch {
            return LoadGenCommand.fullMessage(for: error)
        }
    }
}

// LoadGen's entry point. It reads the command line, runs the command on the main thread, and sets the exit status.
import ArgumentParser
import Base
import CommandOptions
import Glibc
import LabKit
import LoadCore
import StorageLab
import UserInput

/// The program `LoadGen`.
package enum LoadGenProgram {
    package static func main() {
        EarlySignals.endProcessOne()
        ProgramName.adopt(as: .loadGen)
        if let problem = RawArguments.problem {
            StandardError.write("\(ProgramName.loadGen): \(problem)\n")
            exit(ExitStatus.usage.rawValue)
        }
        let arguments = RunCommand.normalise(Array(CommandLine.arguments.dropFirst()))
        exit(run(SingleDash.normalise(arguments, for: LoadGenCommand.self)).rawValue)
    }

    private static func run(_ arguments: [String]) -> ExitStatus {
        var line: ExpandedLine?
        do throws(LoadGenError) {
            let expanded = try ExpandedLine(arguments)
            line = expanded
            for note in expanded.notes { StandardError.write("note: \(note.printable)\n") }
            return try run(expanded)
        } catch {
            let located = error.exitCode == .usage ? line?.located(error.description) : nil
            StandardError.write("\(ProgramName.loadGen): \(Secrets.hidden(inMessage: located ?? error.description))\n")
            return error.exitCode
        }
    }

    private static func run(_ line: ExpandedLine) throws(LoadGenError) -> ExitStatus {
        let command: any ParsableCommand
        let words = try line.withFirstLoad()
        do {
            command = try LoadGenCommand.parseAsRoot(StorageCommand.normalise(words))
        } catch {
            let text = LoadGenCommand.fullMessage(for: error) + "\n"
            guard LoadGenCommand.exitCode(for: error) != .success else {
                StandardOutput.write(HelpPage.text(text, for: line.words))
                return .success
            }
            let message = LoadGenCommand.message(for: error)
            if line.located(message) != nil { throw .usage(message) }
            if let slip = TypingSlip.explain(line.words, refusedWith: message) { throw .usage(slip) }
            StandardError.write(Secrets.hidden(inMessage: text))
            return .usage
        }
        if let direct = command as? any DirectCommand { return try direct.execute(line.words) }
        guard let lab = command as? any LabCommand else {
            StandardOutput.write(HelpPage.text(help(command), for: line.words) + "\n")
            return .success
        }
        return try LabRun.run(lab, arguments: line.words)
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

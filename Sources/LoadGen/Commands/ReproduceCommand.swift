// `LoadGen report reproduce`: prints or runs a stored run's command line with its seed, and lists changes in the
// environment.
import ArgumentParser
import CommandOptions
import Foundation
import Glibc
import LabComparison
import LabKit
import LabScenarios
import LoadCore
import UserInput

struct ReproduceCommand: ParsableCommand, DirectCommand {
    static let configuration = CommandConfiguration(
        commandName: "reproduce",
        abstract:
            "Prints or runs the command that repeats a stored run or comparison, and lists how this setup differs.",
        discussion: "Afterwards `\(ProgramName.loadGen) compare runs OLD NEW` compares the two runs.")

    @Argument(help: "A run or a comparison: its id, its folder, or its JSON file.")
    var stored: String

    @Flag(help: "Run the command instead of printing it.")
    var run = false

    @Option(help: "Folder for results.", typed: TypedOption.path)
    var results: String = "Results"

    func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        let (then, line, changes) = try repetition(in: ProcessInfo.processInfo.environment)
        let executable = try ComparisonStage.executable()
        for difference in Self.differences(then, .ofProgram(executable)) {
            StandardError.write("differs from that run: \(difference)\n")
        }
        let prefix = changes.isEmpty ? [] : ["env"] + changes
        guard run else {
            let typed = prefix + [ProgramName.loadGen] + line.dropFirst()
            StandardOutput.write(typed.map(Self.quoted).joined(separator: " ") + "\n")
            return .success
        }
        guard !line.contains(where: { $0.contains(Secrets.mark) }) else {
            throw .usage(
                "the command had credentials, which are not stored; leave --run out, and put them in place of "
                    + Secrets.mark)
        }
        let words = prefix + [executable] + line.dropFirst()
        let argv = words.map { strdup($0) } + [nil]
        execvp(words[0], argv)
        throw .failed("can't start \(executable): \(String(cString: strerror(errno)))")
    }

    /// Returns the stored machine, the command line, and the arguments of `env`.
    private func repetition(
        in environment: [String: String]
    ) throws(LoadGenError) -> (then: RunEnvironment, line: [String], changes: [String]) {
        guard let comparison = ComparisonReport.stored(stored, results: results) else {
            let report = try StoredRun.read(StoredRun.path(stored, results: results))
            return (report.environment, Self.command(report), Self.changes(to: environment, for: report))
        }
        guard let arguments = comparison.repeatingArguments else {
            throw .usage("that comparison has no command line; an earlier version made it, or it compares stored runs")
        }
        return (
            comparison.environment, [ProgramName.loadGen] + Self.withCurrentWorkload(Secrets.hidden(in: arguments)),
            comparison.changes(to: environment)
        )
    }

    /// Returns the run's command line. Adds `--seed` if the run chose its seed at random.
    static func command(_ report: RunReport) -> [String] {
        let hasSeed = report.command.contains { $0 == "--seed" || $0.hasPrefix("--seed=") }
        var line = Array(report.command.prefix(1)) + withCurrentWorkload(Array(report.command.dropFirst()))
        if report.serverSettings != nil {
            for index in line.indices.dropFirst() {
                if line[index - 1] == "--server-options" {
                    line[index] = withoutFile(line[index])
                } else if line[index].hasPrefix("--server-options=") {
                    line[index] = "--server-options=" + withoutFile(String(line[index].drop { $0 != "=" }.dropFirst()))
                }
            }
        }
        return line + (hasSeed ? [] : ["--seed", "\(report.seed)"])
    }

    /// Replaces the name of a workload that only stored commands have.
    private static func withCurrentWorkload(_ arguments: [String]) -> [String] {
        let renamed: [String: Workload] = ["e2e": .deliver, "put": .keyWrite, "get": .keyRead]
        guard let index = ExpandedLine.indexOfWorkload(in: arguments),
            let workload = renamed[TypedValue.word(arguments[index])]
        else { return arguments }
        var arguments = arguments
        arguments[index] = workload.row
        return arguments
    }

    /// Takes `--config FILE` out of the servers' flags. The file may have changed, and the run has stored its settings.
    private static func withoutFile(_ flags: String) -> String {
        guard var words = try? ShellWords.split(flags, of: "--server-options"),
            let place = words.firstIndex(where: { $0.wholeMatch(of: /--?config(=.*)?/) != nil })
        else { return flags }
        words.removeSubrange(place..<min(words.count, place + (words[place].contains("=") ? 1 : 2)))
        return words.map(quoted).joined(separator: " ")
    }

    /// Returns the arguments of `env` that give the servers the run's settings, and no others.
    static func changes(to environment: [String: String], for report: RunReport) -> [String] {
        guard report.serverSettings != nil else { return [] }
        let inherited = report.inheritedSettings
        let others = environment.keys.filter { name in
            name.hasPrefix("STRATA_") && !inherited.contains { $0.hasPrefix(name + "=") }
        }
        return others.sorted().flatMap { ["-u", $0] } + inherited
    }

    /// Describes the differences between two environments that may change the results.
    static func differences(_ then: RunEnvironment, _ now: RunEnvironment) -> [String] {
        func text(_ environment: RunEnvironment) -> [(String, String)] {
            [
                ("commit", environment.shortCommit + (environment.dirty ? " with changes" : "")),
                ("host", environment.host), ("processor", "\(environment.processors) × \(environment.cpu)"),
                ("memory", "\(environment.memoryBytes >> 20) MiB"), ("kernel", environment.kernel),
                ("file system", "\(environment.fileSystem) \(environment.mountOptions)"), ("Swift", environment.swift),
                ("build", environment.build),
            ]
        }
        return zip(text(then), text(now)).filter { $0.1 != $1.1 }.map { "\($0.0) was \($0.1), is \($1.1)" }
    }

    /// Quotes a word for a shell, if necessary.
    static func quoted(_ word: String) -> String {
        let isPlain = !word.isEmpty && word.allSatisfy { $0.isLetter || $0.isNumber || "-_=./,:+%@".contains($0) }
        return isPlain ? word : "'" + word.replacing("'", with: "'\\''") + "'"
    }
}

// The parser takes a misspelled command for the name of a suite, and the value of a misspelled option for an argument.
// Its error then blames the wrong word. This file finds the right one.
import ArgumentParser
import CommandOptions
import DocumentInput
import LabScenarios
import UserInput

enum TypingSlip {
    /// Returns a better message than the parser's, or nil if there is none.
    static func explain(_ line: [String], refusedWith message: String) -> String? {
        if let refusal = refusalOfPreset(line) { return refusal }
        guard let first = line.first, message.contains("is invalid for '<") else { return nil }
        let root = DeclaredCommand(LoadGenCommand.self)
        if let command = root.subcommand(named: first) {
            return unknownOption(in: line, of: line.dropFirst().first.flatMap(command.subcommand) ?? command)
        }
        guard !first.hasPrefix("-"), SuiteCommand.Name(argument: first) == nil else {
            return unknownOption(in: line, of: root)
        }
        return "\(TypedValue.quoted(first)) is not a command; \(hint(forCommand: first))"
    }

    /// Explains why a command with loads of its own lacks an option of scenarios.
    private static func refusalOfPreset(_ line: [String]) -> String? {
        guard let name = line.first, name == "suite" || SuitePlan.Kind(rawValue: name) != nil,
            let known = DeclaredCommand(LoadGenCommand.self).subcommand(named: name)?.optionNames
        else { return nil }
        let given = line.filter { $0.hasPrefix("--") }.map { String($0.dropFirst(2).prefix { $0 != "=" }) }
        let option = ["workers", "meet", "threshold", "load", "at"].first { given.contains($0) && !known.contains($0) }
        return option.map { "\(name) has fixed loads and checks, from one generator; for --\($0), give run a scenario" }
    }

    private static func hint(forCommand word: String) -> String {
        if Workload(argument: word) != nil || word.contains(".") {
            return "did you mean \(TypedValue.quoted("run " + word))?"
        }
        if DeclaredCommand(ReportCommands.self).subcommand(named: word) != nil {
            return "did you mean 'report \(word)'?"
        }
        let names =
            LoadGenCommand.configuration.subcommands.map { $0._commandName } + SuiteCommand.Name.allValueStrings
        return NearestName.of(word, in: names).map { "did you mean '\($0)'?" }
            ?? "'\(ProgramName.loadGen) --help' lists them"
    }

    private static func unknownOption(in line: [String], of command: DeclaredCommand) -> String? {
        let known = command.optionNames.union(command.flagNames).sorted()
        for word in line where word.hasPrefix("--") {
            let name = String(word.dropFirst(2).prefix { $0 != "=" })
            // A word with a space is the value of an option such as --side.
            guard !name.isEmpty, !name.contains(" "), !known.contains(name) else { continue }
            let hint = NearestName.of(name, in: known).map { "did you mean '--\($0)'?" } ?? "--help lists the options"
            return "unknown option \(TypedValue.quoted("--" + name)); \(hint)"
        }
        return nil
    }
}

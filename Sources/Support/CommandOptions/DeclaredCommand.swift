// The options and subcommands that a command declares, as ArgumentParser describes them. No list of names is kept by
// hand.
package import ArgumentParser
import Foundation

/// A command with its subcommands.
package struct DeclaredCommand: Decodable, Sendable {
    private struct Argument: Decodable {
        struct Name: Decodable {
            let kind: String
            let name: String
        }

        let kind: String
        let names: [Name]?
    }

    private struct Tool: Decodable {
        let command: DeclaredCommand
    }

    private let commandName: String
    private var defaultSubcommand: String?
    private let arguments: [Argument]?
    private var subcommands: [DeclaredCommand]?

    /// Reads the declarations, which takes some milliseconds.
    package init(_ command: any ParsableCommand.Type) {
        do {
            self = try JSONDecoder().decode(Tool.self, from: Data(command._dumpHelp().utf8)).command
        } catch {
            // The text depends on the program alone, not on its input, and its format has a version that stays.
            preconditionFailure("ArgumentParser describes \(command) in an unknown form: \(error)")
        }
        nameDefaults(as: command)
    }

    /// The description names a default subcommand only if that one states its name.
    private mutating func nameDefaults(as command: any ParsableCommand.Type) {
        defaultSubcommand = command.configuration.defaultSubcommand?._commandName
        for subcommand in command.configuration.subcommands {
            guard let index = subcommands?.firstIndex(where: { $0.commandName == subcommand._commandName }) else {
                continue
            }
            subcommands?[index].nameDefaults(as: subcommand)
        }
    }

    /// The long names that take a value, without dashes. Those of the default subcommand count too.
    package var optionNames: Set<String> { longNames(of: "option") }

    /// The long names that take no value, without dashes. Those of the default subcommand count too.
    package var flagNames: Set<String> { longNames(of: "flag") }

    /// The subcommand that a word names, directly or below the default subcommand.
    package func subcommand(named word: String) -> DeclaredCommand? {
        subcommands?.first { $0.commandName == word } ?? implied?.subcommand(named: word)
    }

    private var implied: DeclaredCommand? { subcommands?.first { $0.commandName == defaultSubcommand } }

    private func longNames(of kind: String) -> Set<String> {
        let names: [Argument.Name] = (arguments ?? []).filter { $0.kind == kind }.flatMap { $0.names ?? [] }
        return Set(names.filter { $0.kind == "long" }.map(\.name)).union(implied?.longNames(of: kind) ?? [])
    }
}

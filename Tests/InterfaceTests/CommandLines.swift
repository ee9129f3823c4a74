// The subcommands and arguments of a program, hidden ones included, as its ArgumentParser describes them.
import Foundation
import TestSupport

enum CommandLines {
    private struct Dump: Decodable {
        var command: Command
    }

    private struct Command: Decodable {
        var commandName: String
        var aliases: [String]?
        var defaultSubcommand: String?
        var subcommands: [Command]?
        var arguments: [Argument]?
    }

    private struct Argument: Decodable {
        struct Name: Decodable {
            var kind: String
            var name: String
        }

        var kind: String
        var names: [Name]?
        var isOptional: Bool
        var isRepeating: Bool
        var defaultValue: String?
        var allValues: [String]?
        var abstract: String?

        /// An option with its own parser has its default at the end of its help.
        var knownDefault: String? {
            defaultValue ?? abstract?.firstMatch(of: /\. \(default: (\S+)\)$/).map { String($0.1) }
        }
    }

    /// Lines such as `Server produce --acks VALUE`, `Server produce --acks accepts none` and `Server backup <1>`.
    static func lines(of program: String) throws -> Set<String> {
        let json = try Program.output(
            of: "\(Program.productsFolder)/\(program)", ["--experimental-dump-help"], in: TemporaryFolder())
        return Set(lines(of: try JSONDecoder().decode(Dump.self, from: Data(json.utf8)).command, below: ""))
    }

    private static func lines(of command: Command, below parent: String) -> [String] {
        let path = parent + command.commandName
        var found = [path] + (command.aliases ?? []).map { parent + $0 }
        if let standard = command.defaultSubcommand { found.append("\(path) default \(standard)") }
        var position = 0
        for argument in command.arguments ?? [] {
            var names = (argument.names ?? []).map { ($0.kind == "long" ? "--" : "-") + $0.name }
            if argument.kind == "positional" {
                position += 1
                names = ["<\(position)>"]
            }
            found += names.flatMap { facts(of: argument, named: $0) }.map { "\(path) \($0)" }
        }
        // ArgumentParser adds `help`, whose arguments depend on its version.
        let subcommands = (command.subcommands ?? []).filter { $0.commandName != "help" }
        return found + subcommands.flatMap { lines(of: $0, below: path + " ") }
    }

    private static func facts(of argument: Argument, named name: String) -> [String] {
        let form = argument.kind == "option" ? "\(name) VALUE" : name
        var facts = [argument.isOptional ? form : "\(form) required"]
        if argument.isRepeating { facts.append("\(name) repeats") }
        if let value = argument.knownDefault, !value.isEmpty { facts.append("\(name) default \(value)") }
        return facts + (argument.allValues ?? []).map { "\(name) accepts \($0)" }
    }
}

// Asks a server's executable for its version and for the settings that it would run with. It starts no node. Only the
// server knows its settings, so LoadGen keeps no list of them.
import Foundation
package import LabKit
package import LoadCore

/// A build of the server.
package struct ServerProgram: Hashable, Sendable {
    package let path: String

    /// The settings that LoadGen chooses for each node, or that would break its cluster.
    package static let ownSettings: Set<String> = [
        "id", "address", "port", "advertise", "http", "resp", "peers", "peer.port", "join", "data",
    ]
    /// What `config show` prints in place of a secret.
    private static let hidden: String = "(hidden)"

    package init(path: String) {
        self.path = path
    }

    /// Returns the settings of a node that gets these arguments and LoadGen's environment.
    /// - Returns: nil for a build that has no `config show`.
    /// - Throws: `usage` with the server's own words if it refuses them.
    package func settings(_ arguments: [String]) throws(LoadGenError) -> [ServerSetting]? {
        guard let shown = ask(["config", "show"] + arguments) else { throw .cluster("\(path) does not answer") }
        if shown.status == 0 { return Self.settings(in: shown.text, environment: ProcessInfo.processInfo.environment) }
        // The shell and the dynamic loader end with these statuses when they can't run a program.
        if [126, 127].contains(shown.status) { throw .cluster("\(path) can't be started: \(shown.text)") }
        guard ask(["config", "show", "--help"])?.text.contains("config show") == true else { return nil }
        let line = shown.text.split(separator: "\n").first ?? "it ended with status \(shown.status)"
        let reason = line.trimmingPrefix(#/\S+: /#)
        throw .usage("the server refuses its settings: \(reason)")
    }

    /// The version and commit from `--version`; nil if the output has another form.
    package var build: ServerBuild? {
        ask(["--version"])?.text.firstMatch(of: /^\S+ (\S+)(?: \(commit (\S+)\))?/).map {
            ServerBuild(version: String($0.1), commit: String($0.2 ?? ""))
        }
    }

    private func ask(_ arguments: [String]) -> CommandCapture.Output? {
        CommandCapture.run(["sh", "-c", "exec \"$0\" \"$@\" 2>&1", path] + arguments, deadlineSeconds: 30)
    }

    /// Parses the table of `config show`. It cuts long values, so those of the environment are taken from there.
    static func settings(in table: String, environment: [String: String]) -> [ServerSetting]? {
        let lines = table.split(separator: "\n").drop { !$0.hasPrefix("SETTING ") }
        guard let head = lines.first, let value = head.firstRange(of: "VALUE"), let from = head.firstRange(of: "FROM")
        else { return nil }
        let (second, third) = (head[..<value.lowerBound].count, head[..<from.lowerBound].count)
        return lines.dropFirst().compactMap { line in
            let cells = [line.prefix(second), line.prefix(third).dropFirst(second), line.dropFirst(third)]
                .map { $0.trimmingCharacters(in: .whitespaces) }
            guard !ownSettings.contains(cells[0]) else { return nil }
            let source: ServerSetting.Source =
                switch cells[2] {
                case "default": .standard
                case "the command line": .flag
                case "the environment": .environment
                default: .file
                }
            var setting = ServerSetting(name: cells[0], value: cells[1] == hidden ? nil : cells[1], source: source)
            if source == .environment, setting.value?.hasSuffix("…") == true {
                setting.value = environment[setting.variable]
            }
            return setting
        }
    }
}

// The settings that the sides of a comparison ran with, and how to repeat them. A result never holds a secret.
import Foundation
import LabKit
import LoadCore

extension ComparisonReport.Side {
    /// The prefix of the servers' environment variables.
    fileprivate static let prefix: String = "STRATA_"
    private static let fileVariable: String = "STRATA_CONFIG"

    /// Separates the values that a setting has along a curve.
    static let settingSeparator: String = " / "

    static func setting(_ known: String, adding value: String) -> String {
        Set(known.components(separatedBy: settingSeparator) + [value]).sorted().joined(separator: settingSeparator)
    }

    /// Every setting of the run's servers. One that came from the environment also stands under its variable.
    static func settings(of report: RunReport, options: [RunOption]) -> [String: String] {
        let words = Secrets.hidden(in: options.map(\.word))
        var settings = ["options": words.isEmpty ? "none" : ComparisonText.shellLine(words)]
        settings["nodes"] = String(report.nodes)
        settings["build"] = report.servers.map { $0.version + ($0.commit.isEmpty ? "" : " (\($0.commit))") }
        let own = RunEnvironment.version.replacing("strata-loadgen", with: "strata")
        settings["version"] = report.foreignSystem ?? settings["build"].map { "strata " + $0 } ?? own
        settings["protocol"] = report.scenarios.first?.frontEnd
        for setting in report.serverSettings ?? [] {
            settings[setting.name] = setting.value
            if setting.source == .environment { settings[setting.variable] = setting.value }
        }
        if report.serverSettings != nil { settings[fileVariable] = ProcessInfo.processInfo.environment[fileVariable] }
        // Prefer the values that the servers report, because they name the backend that `auto` chose.
        settings["durability"] = report.identity.durability
        for option in ComparedOption.allCases where report.foreignSystem == nil || option == .security {
            settings[option.rawValue] = option.value(in: report.identity)
        }
        return settings
    }
}

extension ComparisonReport {
    /// The settings that the report always shows for each side.
    private static let basicSettings: [String] = ["version", "protocol", "durability"]

    /// A warning if the sides of `compare run` differ in durability, nodes or protocol; otherwise nil.
    var inequality: String? {
        guard kind == .run, let sides else { return nil }
        let differences = ["durability", "nodes", "protocol"].compactMap { name -> String? in
            let values = sides.compactMap { side in side.settings[name].map { (side: side.name, value: $0) } }
            // Systems have different names for a sync before each acknowledgement.
            let kinds = values.map {
                $0.value.hasSuffix("fsync") && !$0.value.hasPrefix("unreplicated") ? "fsync" : $0.value
            }
            guard Set(kinds).count > 1 else { return nil }
            return "\(name) (\(values.map { "\($0.side): \($0.value)" }.joined(separator: ", ")))"
        }
        return differences.isEmpty ? nil : "The sides are unequal in \(differences.joined(separator: " and "))."
    }

    /// The basic settings, those in which the sides differ, and those that the command line does not show.
    var notableSettings: [String] {
        let all = (sides ?? []).map(\.settings)
        let names = Set(all.flatMap(\.keys))
        let others = names.subtracting(Self.basicSettings).sorted().filter { name in
            name.hasPrefix(Side.prefix) || Set(all.compactMap { $0[name] }).count > 1
        }
        return Self.basicSettings.filter(names.contains) + others
    }

    /// LoadGen's arguments that repeat this comparison with its seed; nil if they were not recorded.
    package var repeatingArguments: [String]? {
        guard let command else { return nil }
        return command.contains { $0 == "--seed" || $0.hasPrefix("--seed=") }
            ? command : command + ["--seed", "\(seed)"]
    }

    /// The arguments of `env` that give the servers the variables that they had, and no others.
    package func changes(to environment: [String: String]) -> [String] {
        let settings = (sides ?? []).reduce(into: [String: String]()) { $0.merge($1.settings) { first, _ in first } }
        guard !settings.isEmpty else { return [] }
        let inherited = settings.filter { $0.key.hasPrefix(Side.prefix) }
        // Other variables may be credentials for running servers.
        let variables = (settings.keys + ["config"]).map { ServerSetting(name: $0, value: nil, source: .flag).variable }
        let others = Set(variables).filter { environment[$0] != nil && inherited[$0] == nil }
        return others.sorted().flatMap { ["-u", $0] } + inherited.map { "\($0)=\($1)" }.sorted()
    }

    /// Finds a stored comparison by its id, its folder or its JSON file; nil if the word names none.
    package static func stored(_ word: String, results: String) -> ComparisonReport? {
        let folders = [word, "\(results)/compare/\(word)", "\(results)/peers/\(word)"]
        let files = [word] + folders.flatMap { [$0 + "/result.json", $0 + "/peers.json"] }
        return files.lazy.compactMap { (try? StoredRun.text(of: $0)).flatMap { decoded(Data($0.utf8)) } }.first
    }
}

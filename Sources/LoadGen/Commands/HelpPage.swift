// The help of a command that runs the lab. The commands share their options, so the parser's text lists options that a
// command or a workload has no use for. This file removes those options, using the same tables that reject them.
import ArgumentParser
import LabScenarios
import UserInput

struct HelpPage {
    /// An option with its explanation, or a line of anything else.
    private struct Entry {
        /// The option's name; nil for any other line.
        var name: String?
        /// The heading of the entry's section.
        var section: String
        var text: String
    }

    /// The commands that take a workload.
    private static let loading: [SuitePlan.Kind] = [.run, .search, .sweep]
    /// Without a workload, such a command explains only these options, and names the others.
    private static let basics: Set<String> = [
        "rate", "rates", "slo", "from", "vary", "threshold", "clients", "duration", "warmup", "protocol", "endpoints",
        "nodes", "server-options", "quick", "results", "json", "dry-run", "help",
    ]
    private static let width: Int = 80

    private var entries: [Entry] = []

    /// - Parameter text: the parser's help.
    private init(_ text: String) {
        var section = ""
        for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
            if line.wholeMatch(of: /[A-Z][A-Z ]+:/) != nil { section = String(line) }
            if !section.isEmpty, line.hasPrefix("   "), !entries.isEmpty {
                entries[entries.count - 1].text += "\n" + line
            } else {
                let name = section.isEmpty ? nil : line.prefixMatch(of: #/  (?:-\w, )?--([\w-]+)/#).map { String($0.1) }
                entries.append(Entry(name: name, section: section, text: String(line)))
            }
        }
    }

    /// Returns the help that a command line asks for. The help of commands that don't run the lab is unchanged.
    /// - Parameter text: the parser's help for that line.
    static func text(_ text: String, for line: [String]) -> String {
        let words = Array(line.drop { $0 == "help" })
        guard let name = words.first, !words.contains("--help-hidden"), text.contains("\nUSAGE: "),
            let kind = name == "suite" ? .main : SuitePlan.Kind(rawValue: name),
            let options = try? LabOptions.parse([]), let load = try? WorkloadOptions.parse(["kv_a"])
        else { return text }
        var page = HelpPage(text)
        let unused = options.unusedOptions(of: kind)
        page.entries.removeAll { unused.contains($0.name ?? "") }
        guard loading.contains(kind) else { return page.text }
        // The discussion already lists the workloads.
        page.entries.removeAll { $0.text.hasPrefix("  <workload>") }
        let named = words.dropFirst().lazy.compactMap(Workload.init(argument:)).first
        let workloads = named.map { [$0] } ?? Workload.allCases.filter { kind == .run || $0.takesRate }
        let useless = workloads.map { load.unusedOptions(options, of: $0, variesRate: kind != .run) }
            .map { $0.contains("endpoints") ? $0.union(LabOptions.endpointNames) : $0 }
        page.entries.removeAll { entry in useless.allSatisfy { $0.contains(entry.name ?? "") } }
        guard let named else { return page.overview(of: name) }
        let usage = page.entries.firstIndex { $0.text.hasPrefix("USAGE: ") } ?? 0
        page.entries.removeFirst(usage)
        return Self.wrapped("OVERVIEW: \(named.row): \(named.summary)") + "\n\n" + page.text
    }

    /// The text of all entries, without the headings of empty sections.
    private var text: String {
        let used = Set(entries.filter { $0.text.hasPrefix("  ") }.map(\.section))
        return entries.filter { $0.section.isEmpty || used.contains($0.section) }.map(\.text).joined(separator: "\n")
    }

    /// The basic options in one list, and the names of the others.
    private func overview(of command: String) -> String {
        let options = entries.filter { $0.name != nil }
        let others = options.compactMap(\.name).filter { !Self.basics.contains($0) && $0 != "version" }
        let lines =
            entries.filter(\.section.isEmpty).map(\.text) + ["OPTIONS:"]
            + options.filter { Self.basics.contains($0.name ?? "") }.map(\.text)
        return lines.joined(separator: "\n") + "\n\n"
            + Self.wrapped(
                "MORE OPTIONS: '\(ProgramName.loadGen) \(command) kv_a --help' explains them for a workload, "
                    + "here kv_a: " + others.map { "--" + $0 }.joined(separator: " ")) + "\n"
    }

    private static func wrapped(_ text: String) -> String {
        var lines: [String] = []
        for word in text.split(separator: " ") {
            if let last = lines.last, last.count + 1 + word.count < width {
                lines[lines.count - 1] += " " + word
            } else {
                lines.append(String(word))
            }
        }
        return lines.joined(separator: "\n")
    }
}

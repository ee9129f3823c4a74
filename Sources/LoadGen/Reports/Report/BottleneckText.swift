// What limited each scenario, for the terminal and the pages.

enum BottleneckText {
    /// Two lines for each finding. Scripts look for a scenario's row, so no line begins with its name.
    static func text(of scenarios: [ScenarioResult]) -> String {
        let parts = scenarios.compactMap { result in
            result.bottleneck.map { "  in \(result.scenario): \($0.finding)\n    Busy: \($0.usesText).\n" }
        }
        return parts.isEmpty ? "" : "\nWhat limits the rate\n" + parts.joined()
    }

    /// The same as paragraphs of a page. A single scenario needs no name.
    static func paragraphs(of scenarios: [ScenarioResult]) -> String {
        let limited = scenarios.compactMap { result in result.bottleneck.map { (result.scenario, $0) } }
        return Page.paragraphs(
            limited.map { (limited.count > 1 ? "\($0): " : "") + "\($1.finding) Busy: \($1.usesText)." })
    }
}

// A comparison's result, as stored in result.json. All other outputs derive from it. It keeps every sample, so that
// readers can apply their own statistics.
package import Foundation
package import LabKit
package import LoadCore

package struct ComparisonReport: Codable, Sendable {
    static let schemaName = "strata.compare/2"
    static let ruleName = "trimmed-t/1"

    struct Side: Codable, Hashable, Sendable {
        var name: String
        /// The settings that the side ran with.
        var settings: [String: String]
        /// The names of the checks that one of its runs could not make; nil if there are none.
        var unchecked: [String]?

        mutating func add(_ skipped: [SkippedCheck]) {
            for name in skipped.map(\.check) where unchecked?.contains(name) != true {
                unchecked = (unchecked ?? []) + [name]
            }
        }
    }

    /// A row that was not measured, because the sides can't differ in it or a run had too few latencies.
    struct UntouchedRow: Codable, Hashable, Sendable {
        var row: String
        var reason: String
    }

    var schema = ComparisonReport.schemaName
    var id: String
    package var kind: ComparisonKind
    package var state = RunReport.State.complete
    package var started: String
    package var seconds = 0.0
    package var environment: RunEnvironment
    /// False for stored runs, where changes in the machine's state also show up as differences.
    var isInterleaved = true
    /// The highest number of complete blocks of any measurement. A row may have fewer samples.
    var blocks: Int
    package var seed: UInt64
    package var quick: Bool
    /// The least confidence of an interval.
    var confidence = 0.95
    var leastEffect = PairedComparison.leastEffect
    var notes: [String] = []
    var failures: [String] = []
    package var rows: [ComparisonRow] = []

    // Results of earlier versions lack the fields below.
    /// The rule that gave the verdicts.
    var rule: String?
    /// LoadGen's arguments.
    var command: [String]?
    /// Nil if the number of blocks was given.
    var budgetSeconds: Double?
    var sides: [Side]?
    var untouched: [UntouchedRow]?
    var loads: [AdvisedLoad]?
    var checks: [Check]?
    /// `--fail-if-slower`, as a fraction.
    var slowdownLimit: Double?
    /// Nil without `--profile`.
    var profileDifferences: [ProfileDifference]?
    /// The name of the user's workload or scenario; nil for a curve, and for the loads of a preset.
    var workload: String?
    /// Nil without `--vary`.
    var curve: Curve?

    /// Notes a row without figures.
    mutating func leaveOut(_ row: String, because reason: String) {
        untouched = (untouched ?? []) + [UntouchedRow(row: row, reason: reason)]
    }

    /// Gives the rows their intervals and verdicts, from their samples alone.
    mutating func judge() {
        let found = rows.enumerated().compactMap { index, row in row.comparison.map { (index: index, pair: $0) } }
        for index in rows.indices { (rows[index].low, rows[index].high, rows[index].verdict) = (nil, nil, .none) }
        for (row, judged) in zip(found, VerdictRule.judge(found.map(\.pair))) {
            rows[row.index].accept(judged, noise: row.pair.noise)
        }
        (rule, confidence, leastEffect) = (Self.ruleName, 1 - VerdictRule.significance, PairedComparison.leastEffect)
    }

    /// Judges the samples of a stored result by today's rule, and replaces `file` and the other forms beside it.
    package mutating func judgeAgain(file: URL) throws(LoadGenError) {
        guard isInterleaved else { throw .usage("stored runs get no verdict; leave --judge-again out") }
        notes.removeAll { $0.hasPrefix("No difference can be proven with") }
        judge()
        let folder = file.deletingLastPathComponent().path
        var forms = try files()
        forms[0].name = file.lastPathComponent
        try ResultFolder.write(
            forms.filter { FileManager.default.fileExists(atPath: folder + "/" + $0.name) }, to: folder)
    }

    var failedChecks: [Check] { (checks ?? []).filter { !$0.passed } }
    private var voidingChecks: [Check] {
        failedChecks.filter(\.isAboutData) + failedChecks.filter { $0.voidsRun && !$0.isAboutData }
    }

    /// Whether the figures may be quoted.
    var isValid: Bool { voidingChecks.isEmpty }

    /// Says whether the comparison is valid, and why not; nil if there are no checks.
    var validity: String? {
        guard let checks, !checks.isEmpty else { return nil }
        if let first = voidingChecks.first {
            let more = voidingChecks.count > 1 ? ", and \(voidingChecks.count - 1) more" : ""
            return "Not valid, so don't act on it: \(first.detail) (check \(first.check)\(more))."
        }
        let passed = uncheckedText == nil ? "Valid: every check passed." : "Valid: the checks that were made passed."
        return [warningText ?? passed, uncheckedText].compactMap(\.self).joined(separator: " ")
    }

    /// The warnings of a valid comparison.
    var warningText: String? { Check.caveats(of: failedChecks).map { "Valid, but \($0)." } }

    /// `Not checked for A and B: writes_synced.` Sides that lack the same checks are named together.
    var uncheckedText: String? {
        let lacking = (sides ?? []).filter { $0.unchecked != nil }
        let parts = lacking.compactMap { side -> String? in
            let alike = lacking.filter { $0.unchecked == side.unchecked }.map(\.name)
            guard alike.first == side.name, let names = side.unchecked else { return nil }
            return "for \(alike.joined(separator: " and ")): \(names.joined(separator: ", "))"
        }
        return parts.isEmpty ? nil : "Not checked \(parts.joined(separator: "; "))."
    }

    /// Decodes the output of `encoded()`; nil for any other data.
    package static func decoded(_ json: Data) -> ComparisonReport? {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        let report = try? decoder.decode(ComparisonReport.self, from: json)
        return report?.schema == schemaName ? report : nil
    }

    /// The report plus the fields that are derived from it.
    private struct Envelope: Encodable {
        var report: ComparisonReport

        private enum Key: String, CodingKey {
            case conclusion, advice, valid
        }

        func encode(to encoder: any Encoder) throws {
            try report.encode(to: encoder)
            var fields = encoder.container(keyedBy: Key.self)
            try fields.encode(report.conclusion, forKey: .conclusion)
            if report.loads != nil { try fields.encode(report.loadAdvice.map(\.text), forKey: .advice) }
            if report.checks != nil { try fields.encode(report.isValid, forKey: .valid) }
        }
    }

    func encoded() throws(LoadGenError) -> String {
        var report = self
        for index in rows.indices { report.rows[index].finding = rows[index].findingText }
        return try LoadGenError.wrapping(JSONReport.text(of: Envelope(report: report))) {
            .failed("the result could not be written as JSON: \($0)")
        }
    }

    /// Writes all forms of the result, each whole or not at all.
    /// - Returns: the folder.
    package func write(results: String) throws(LoadGenError) -> String {
        let folder = "\(results)/\(kind == .peers ? "peers" : "compare")/\(id)"
        try ResultFolder.write(files(), to: folder)
        return folder
    }

    /// The name and text of each result file. The JSON file comes first.
    private func files() throws(LoadGenError) -> [(name: String, text: String)] {
        let names =
            kind == .peers
            ? ["peers.json", "peers.md", "peers.prom", "peers.html"]
            : ["result.json", "report.md", "metrics.prom", "index.html"]
        let texts = [try encoded(), ComparisonPage(self).markdown, prometheus, ComparisonPage.render(self)]
        var files: [(name: String, text: String)] = zip(names, texts).map { ($0, $1) }
        if let chart { files.append(("chart.svg", chart.file)) }
        if let gate = RegressionGate(self) { files += [("gate.md", gate.markdown), ("junit.xml", gate.junit)] }
        return files
    }
}

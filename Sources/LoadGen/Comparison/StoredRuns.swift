// Compares stored runs. They were not interleaved, so a difference may come from the machine. No row gets a verdict.
import Base
import Foundation
import LabKit
import LoadCore
import UserInput

/// Two groups of stored runs.
struct StoredRuns {
    /// The number of runs that each side needs for a confidence interval.
    static let intervalRunsMin = 10

    let baseline: [RunReport]
    let other: [RunReport]

    /// - Parameters:
    ///   - sides: for each side the runs, separated by commas: an id, a folder, or the path of a run.json.
    ///   - results: the results folder; ids are looked up in its `runs` folder.
    init(_ sides: [String], results: String) throws(LoadGenError) {
        func read(_ side: String) throws(LoadGenError) -> [RunReport] {
            var reports: [RunReport] = []
            for word in TypedValue.list(side) {
                reports.append(try StoredRun.read(StoredRun.path(word, results: results)))
            }
            guard !reports.isEmpty else { throw .usage("name at least one run on each side") }
            return reports
        }
        baseline = try read(sides[0])
        other = try read(sides[1])
    }

    /// Notes for the reader on everything that makes the runs less comparable.
    var notes: [String] {
        var notes = [("A", baseline), ("B", other)].map { name, runs in
            "\(name): \(runs.map(\.run).joined(separator: ", "))."
        }
        notes.append("Not interleaved: the ratios include any change in the machine's state between these runs.")
        func differ(_ what: String, _ value: (RunReport) -> String) {
            let sides = [baseline, other].map { Set($0.map(value)).sorted().joined(separator: ", ") }
            if sides[0] != sides[1] { notes.append("\(what): \(sides[0]) against \(sides[1]).") }
        }
        differ("Commit") { $0.environment.shortCommit + ($0.environment.dirty ? " with changes" : "") }
        differ("Host") { "\($0.environment.host), \($0.environment.cpu)" }
        differ("Suite") { $0.suite }
        // Some labels are optional.
        var seen: Set = ["host"]
        for label in (baseline + other).flatMap(\.identity.labels) where seen.insert(label.name).inserted {
            differ(label.name.capitalized) {
                $0.identity.labels.first { $0.name == label.name }?.value ?? "none"
            }
        }
        let invalid = (baseline + other).filter { !$0.valid }.map(\.run)
        let all = baseline + other
        let missing = Set(all.flatMap { $0.scenarios.map(\.scenario) }).sorted().filter { name in
            Self.samples(all, name) { $0.operationsPerSecond } == nil
        }
        if !missing.isEmpty {
            notes.append("Left out, because a run has no figure for it: \(missing.joined(separator: ", ")).")
        }
        let disturbed = Set(all.filter(\.valid).flatMap(\.figureVerdicts).filter { !$0.quotable }.map(\.figure))
        if !disturbed.isEmpty {
            notes.append("Disturbed by the machine's noise in a run: \(disturbed.sorted().joined(separator: ", ")).")
        }
        for (name, runs) in [("A", baseline), ("B", other)] {
            notes += Set(runs.flatMap(\.notes)).sorted().map { "Note on \(name): \($0)" }
        }
        if !invalid.isEmpty { notes.append("Not valid, so not to be quoted: \(invalid.joined(separator: ", ")).") }
        return notes
    }

    /// The rate, p50 and p99 of each scenario, as far as every run has a value above zero.
    /// - Parameter seed: seeds the bootstrap, which gives intervals if each side has ``intervalRunsMin`` runs.
    func rows(seed: UInt64) -> [ComparisonRow] {
        let figures: [(name: String, quantity: Quantity, value: (ScenarioResult) -> Double?)] = [
            ("", .rate, { $0.operationsPerSecond }), (" p50", .latency, { Self.latency($0, 0.5) }),
            (" p99", .latency, { Self.latency($0, 0.99) }),
        ]
        var rows: [ComparisonRow] = []
        for scenario in (baseline.first?.scenarios ?? []).map(\.scenario) {
            for figure in figures {
                guard let before = Self.samples(baseline, scenario, figure.value),
                    let after = Self.samples(other, scenario, figure.value)
                else { continue }
                rows.append(row(scenario + figure.name, figure.quantity, before, after, seed: seed))
            }
        }
        return rows
    }

    /// One value of each run; nil unless all have one above zero.
    private static func samples(
        _ runs: [RunReport], _ scenario: String, _ value: (ScenarioResult) -> Double?
    ) -> [Double]? {
        let values = runs.compactMap { run in run.scenarios.first { $0.scenario == scenario }.flatMap(value) }
        return values.count == runs.count && values.allSatisfy { $0 > 0 } ? values : nil
    }

    private func row(
        _ name: String, _ quantity: Quantity, _ before: [Double], _ after: [Double], seed: UInt64
    ) -> ComparisonRow {
        let (above, below) = quantity.isLessBetter ? (before, after) : (after, before)
        // With fewer runs the interval would be far too narrow.
        let hasInterval = min(before.count, after.count) >= Self.intervalRunsMin
        let ratio = hasInterval ? BootstrapRatio(above, by: below, isPaired: false)?.estimate(seed: seed) : nil
        let middles = [above, below, before, after].map { Sample($0).median ?? 0 }
        return ComparisonRow(
            row: name, quantity: quantity, baselineSide: "A", otherSide: "B",
            baseline: middles[2], other: middles[3], ratio: ratio?.value ?? middles[0] / middles[1], low: ratio?.low,
            high: ratio?.high, verdict: .none, samples: ComparisonRow.Samples(baseline: before, side: after))
    }

    /// Returns a latency quantile in milliseconds. An open loop measures from the intended start.
    private static func latency(_ scenario: ScenarioResult, _ quantile: Double) -> Double? {
        let quantiles = (scenario.response ?? scenario.service)?.quantiles
        return quantiles?.first { $0.quantile == quantile }.map { $0.seconds * 1000 }
    }
}

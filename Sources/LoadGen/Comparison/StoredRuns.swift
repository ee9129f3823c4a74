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
        let runs = try sides.map { side throws(LoadGenError) in
            try TypedValue.list(side).map { word throws(LoadGenError) in
                try StoredRun.read(StoredRun.path(word, results: results))
            }
        }
        guard !runs.contains(where: \.isEmpty) else { throw .usage("name at least one run on each side") }
        (baseline, other) = (runs[0], runs[1])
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
        let missing = Set(all.flatMap { $0.scenarios.map(\.scenario) }).sorted()
            .filter { Self.samples(.rate, of: $0, in: all) == nil }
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
        let figures: KeyValuePairs<String, RunFigure> = ["": .rate, " p50": .p50, " p99": .p99]
        return (baseline.first?.scenarios ?? []).map(\.scenario).flatMap { scenario in
            figures.compactMap { suffix, figure -> ComparisonRow? in
                guard let before = Self.samples(figure, of: scenario, in: baseline),
                    let after = Self.samples(figure, of: scenario, in: other),
                    var row = ComparisonRow(
                        ComparedRow(scenario + suffix, of: figure, isPrimary: figure == .rate), baseline: "A",
                        other: "B", samples: ComparisonRow.Samples(baseline: before, side: after))
                else { return nil }
                let (above, below) = figure.quantity.isLessBetter ? (before, after) : (after, before)
                // With fewer runs the interval would be far too narrow.
                if min(before.count, after.count) >= Self.intervalRunsMin,
                    let ratio = BootstrapRatio(above, by: below)?.estimate(seed: seed)
                {
                    (row.ratio, row.low, row.high) = (ratio.value, ratio.low, ratio.high)
                }
                return row
            }
        }
    }

    /// One value of each run; nil unless all have one above zero.
    private static func samples(_ figure: RunFigure, of scenario: String, in runs: [RunReport]) -> [Double]? {
        let values = runs.compactMap { figure.value(in: $0, load: scenario) }.filter { $0 > 0 }
        return values.count == runs.count ? values : nil
    }
}

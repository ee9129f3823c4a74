// The options shared by `compare` and `peers`, which interleave their measurements in blocks.
package import ArgumentParser
import CommandOptions
import Foundation
import LabCluster
import LabKit
package import LoadCore
import UserInput

package struct BlockOptions: ParsableArguments {
    @Option(
        name: [.customLong("blocks"), .customLong("rounds")],
        help: "Run each side exactly this often, however long it takes.")
    var blocks: Int?

    @Option(
        help: """
            Stop after this time, such as 90s or 5m (default: 5m for each measurement and at most 30m; with --quick \
            80s and at most 280s).
            """, transform: TypedOption.seconds)
    var budget: Double?

    @Option(
        help: """
            Stop early when the confidence intervals of the main rows are within ± this, such as 2% (default: 5%, or \
            a quarter of the measured difference if that is more).
            """, transform: BlockOptions.fraction)
    var precision: Double?

    @Flag(help: "Short measurements and a short budget.")
    package var quick = false

    @Option(
        help:
            "Only measurements whose name contains one of these words, separated by semicolons; =NAME is a whole name."
    )
    package var rows: String?

    @Option(help: "Seed of the sides' order, of keys and of disk offsets (default: random, printed).")
    package var seed: UInt64?

    @Option(help: "A release build of LoadGen with Server beside it (default: this one).", transform: TypedOption.path)
    var loadgen: String?

    @Option(help: "Where the data goes.", typed: TypedOption.path)
    package var folder: String = ".bench-data"

    @Option(help: "Folder for results.", typed: TypedOption.path)
    package var results: String = "Results"

    @Option(
        help: """
            Exit with 99 if a side is slower than the first by more than this, such as 5%, and with 5 if the \
            comparison can't tell. Also writes junit.xml and gate.md.
            """, transform: BlockOptions.fraction)
    var failIfSlower: Double?

    @Flag(help: "Exit with 4 if the comparison is not valid.")
    var strict = false

    @Flag(help: "Run a debug build as it is; the result is then not valid.")
    var debugOk = false

    /// The allowed values of `--budget`, in seconds.
    private static let budgetRange = 1.0...86_400
    /// The allowed values of `--precision` and `--fail-if-slower`, as fractions.
    private static let precisionRange = 0.005...0.5
    /// Default budgets in seconds. The quick total leaves time to start and to report within five minutes.
    private static let quickBudget = (each: 80.0, total: 280.0)
    private static let fullBudget = (each: 300.0, total: 1800.0)

    package init() {}

    /// The value of `--seed`. Without that option, each access returns a new random seed.
    var anySeed: UInt64 { seed ?? UInt64.random(in: 0..<1_000_000_000) }

    var size: MeasurementSize { quick ? .quick : .full }

    /// Whether an option is given that only makes sense if something is measured.
    var isAboutMeasuring: Bool {
        blocks != nil || budget != nil || precision != nil || quick || rows != nil || loadgen != nil
            || failIfSlower != nil
    }

    func length(measurements: Int) -> ComparisonLength {
        if let blocks { return .blocks(blocks) }
        let usual = quick ? Self.quickBudget : Self.fullBudget
        // A gate needs narrow intervals, so even one measurement may take the five minutes of a quick comparison.
        let each = failIfSlower == nil ? usual.each : Self.quickBudget.total
        let needed = failIfSlower.flatMap { $0 < VerdictRule.sameMax ? $0 : nil }
        return .budget(seconds: budget ?? min(each * Double(measurements), usual.total), precision: precision ?? needed)
    }

    /// Parses `5%` or `5` as 0.05.
    private static func fraction(_ text: String) throws -> Double {
        let word = TypedValue.trimmed(text)
        guard let percent = Double(TypedValue.trimmed(word.hasSuffix("%") ? String(word.dropLast()) : word)) else {
            throw InputError("\(TypedValue.quoted(text)) is not a percentage; write 5% or 2.5%")
        }
        return percent / 100
    }

    /// Returns the measurements that `--rows` selects. Throws if it selects none.
    package func choose<Work>(among all: [Work], name: (Work) -> String) throws(LoadGenError) -> [Work] {
        guard let rows else { return all }
        let words = rows.split(separator: ";").map { $0.trimmingCharacters(in: .whitespaces) }.filter { !$0.isEmpty }
        let chosen = all.filter { work in words.contains { name(work).contains($0) || $0 == "=" + name(work) } }
        guard !chosen.isEmpty else {
            throw .usage(
                "no measurement has a name with '\(rows)'; there are:\n  \(all.map(name).joined(separator: "\n  "))")
        }
        return chosen
    }

    /// Validates the length and `--loadgen`.
    package func check() throws(LoadGenError) {
        try OptionValue.check("blocks", blocks, 2...ComparisonLength.blocksMax)
        if blocks != nil, budget != nil || precision != nil {
            throw .usage("--blocks fixes the number of runs; leave it out, or leave --budget and --precision out")
        }
        if let budget, !Self.budgetRange.contains(budget) { throw .usage("--budget must be between 1s and 24h") }
        if let precision, !Self.precisionRange.contains(precision) {
            throw .usage("--precision must be between 0.5% and 50%")
        }
        if let failIfSlower, !Self.precisionRange.contains(failIfSlower) {
            throw .usage("--fail-if-slower must be between 0.5% and 50%")
        }
        if let loadgen { try Self.check(loadgen: loadgen) }
    }

    /// Refuses a build that is not there or has no Server beside it.
    package static func check(loadgen: String) throws(LoadGenError) {
        let server = EmbeddedCluster.serverPath(beside: loadgen)
        for path in [loadgen, server] where !FileManager.default.isExecutableFile(atPath: path) {
            throw .usage("there is no program at \(path); --loadgen needs LoadGen with Server in the same folder")
        }
    }
}

// The plan of `LoadGen search` and `LoadGen sweep`, after every option was checked.
import ArgumentParser
import LabKit
package import LoadCore
import UserInput

package struct RatePlan: Hashable, Sendable {
    /// The objective that a sustained rate must meet.
    var objective: Objective
    /// The rates of a sweep, per second; empty to choose them automatically.
    package var rates: [Double] = []
    /// Whether the highest sustained rate is looked for, and not the whole curve.
    var isSearch: Bool
    /// The first rate to try, per second.
    var firstRate: Double

    /// The trial that confirms an answer is this much longer.
    static let confirmationFactor = 3.0
    package static let ratesMax = 24

    /// A search usually needs about a dozen.
    var expectedTrials: Double { Double(rates.isEmpty ? 14 : rates.count) }
}

/// The options that `search` and `sweep` have beside those of a workload.
package struct RateOptions: ParsableArguments {
    @Option(help: "The objective that a sustained rate must meet: any percentile or max < time, errors < percent.")
    var slo = "p99<10ms,errors<0.1%"

    @Option(help: "The first rate to try, per second (default: --rate; else 1k, or 10k for records).")
    var from: String?

    package init() {}

    /// Makes `suite` a search or a sweep of the workload.
    package func adjust(
        _ suite: inout SuitePlan, _ workload: WorkloadOptions, _ options: LabOptions, rates: String? = nil
    ) throws(LoadGenError) {
        let name = workload.workload.row
        guard workload.workload != .replay else {
            throw .usage("a trace has its own rate; try faster ones with \(ProgramName.loadGen) run replay --speed")
        }
        guard workload.workload.takesRate else {
            throw .usage(
                "\(name) runs as fast as it can and has no rate to vary; measure it with "
                    + "\(ProgramName.loadGen) run \(name), or choose deliver")
        }
        let conditions = workload.threshold.filter { !$0.contains(":") }.flatMap { $0.split(separator: ",") }
        let p99 = conditions.map { $0.lowercased().filter { !$0.isWhitespace } }.first {
            $0.hasPrefix("p99<") || $0.hasPrefix("p(99)<")
        }
        let isGiven = suite.command.contains { $0 == "--slo" || $0.hasPrefix("--slo=") }
        let objective = try Self.objective(isGiven ? slo : slo.replacing("p99<10ms", with: p99 ?? "p99<10ms"))
        if options.duration == nil { suite.writeSeconds = 2 }
        suite.warmupSeconds = min(0.5, suite.writeSeconds)
        if options.clients == nil, workload.workload.mix?.needsKeys == false { suite.clients = 128 }
        try workload.adjust(&suite, options, variesRate: true)
        let usual: Double = workload.workload.mix == nil ? 10_000 : 1000
        var plan = RatePlan(
            objective: objective, isSearch: suite.kind == .search, firstRate: suite.workload?.rate ?? usual)
        if let from { plan.firstRate = try Self.rate(from, of: "from") }
        for text in TypedValue.list(rates ?? "") { plan.rates.append(try Self.rate(text, of: "rates")) }
        guard plan.rates.count <= RatePlan.ratesMax else {
            throw .usage("--rates takes up to \(RatePlan.ratesMax) rates")
        }
        // Give an operation up after twice the latency limit. By then the rate has failed, and a backlog would delay
        // the next trial.
        if var load = suite.workload, suite.faults.isEmpty {
            let limits = [objective] + load.thresholds.map(\.objective)
            load.giveUpSeconds = max(1, 2 * (limits.compactMap(\.responseSecondsMax).max() ?? 0))
            suite.workload = load
        }
        suite.rates = plan
    }

    static func objective(_ text: String) throws(LoadGenError) -> Objective {
        try LoadGenError.wrapping(Objective(parsing: text)) { .usage("\($0)") }
    }

    package static func rate(_ text: String, of option: String) throws(LoadGenError) -> Double {
        guard let rate = Objective.rate(text), (RateSearch.rateMin...RateSearch.rateMax).contains(rate) else {
            throw .usage("--\(option): '\(text)' is not a rate; write 5000, 20k or 1.5m, from 10 to 50m per second")
        }
        return rate
    }
}

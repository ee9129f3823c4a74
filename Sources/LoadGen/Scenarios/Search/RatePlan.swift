// What `LoadGen search` and `LoadGen sweep` do, after every option was checked.
package import ArgumentParser
import CommandOptions
package import LabKit
package import LoadCore
import UserInput

/// The kind of load that offers a ``Workload`` at a given rate.
package enum RateWorkload: String, Sendable {
    /// SET over RESP; each key is written once.
    case keyValueWrite = "kv_write"
    /// Batches of records to a topic; `search` and `sweep` wait for a quorum.
    case produce
    /// As produce, but a batch is done when a reader that follows its partition has it.
    case deliver
    /// Reads and writes of keys that were written first.
    case keyMix = "kv_mix"

    /// Nil for the workloads that read as fast as they can.
    init?(_ workload: Workload) {
        switch workload {
        case .consume, .backlog: return nil
        case .produce: self = .produce
        case .e2e, .deliver, .fanout: self = .deliver
        case .put, .keyWrite: self = .keyValueWrite
        case .get, .keyRead, .keysA, .keysB, .keysC, .keysD, .keysF: self = .keyMix
        }
    }

    var isAboutKeys: Bool { self == .keyValueWrite || self == .keyMix }
}

package struct RatePlan: Hashable, Sendable {
    package var workload: RateWorkload
    /// The objective that a sustained rate must meet.
    var objective: Objective
    /// Objectives for the result. Missing one gives exit status 99.
    var thresholds: [Objective]
    /// The rates of a sweep, per second; empty to choose them automatically.
    package var rates: [Double]
    /// Whether the highest sustained rate is looked for, and not the whole curve.
    var isSearch: Bool
    /// The first rate to try, per second.
    var firstRate: Double
    /// For produce and deliver.
    var recordsPerBatch: Int
    /// For deliver: readers of each partition that must receive a batch, at most 64.
    var readers: Int
    package var warmupSeconds: Double
    var windowSeconds: Double
    /// The workload as the user named it; nil for a trial that is part of another scenario.
    var named: Workload?

    /// The workload's name in results.
    var name: String { named?.row ?? workload.rawValue }
    /// A search usually needs about a dozen trials.
    var expectedSeconds: Double { Double(rates.isEmpty ? 14 : rates.count) * (warmupSeconds + windowSeconds) }

    package init(
        workload: RateWorkload, objective: Objective, thresholds: [Objective] = [], rates: [Double] = [],
        isSearch: Bool, firstRate: Double, recordsPerBatch: Int = 100, readers: Int = 1, warmupSeconds: Double = 0.5,
        windowSeconds: Double = 2.0
    ) {
        self.workload = workload
        self.objective = objective
        self.thresholds = thresholds
        self.rates = rates
        self.isSearch = isSearch
        self.firstRate = firstRate
        self.recordsPerBatch = recordsPerBatch
        self.readers = readers
        self.warmupSeconds = warmupSeconds
        self.windowSeconds = windowSeconds
    }

    /// The trial that confirms an answer is this much longer.
    static let confirmationFactor = 3.0
    package static let ratesMax = 24
    static let recordsPerBatchMax = 10_000

    /// The limit per partition.
    static let batchesInFlight = 16

    /// For one trial of batches.
    /// - Parameter rate: records per second.
    static func single(
        _ workload: RateWorkload, _ rate: Double, of ingest: IngestPlan
    ) throws(LoadGenError) -> RatePlan {
        var plan = RatePlan(
            workload: workload, objective: try RateOptions.objective("max<2s"), isSearch: false, firstRate: rate)
        plan.recordsPerBatch = ingest.recordsPerBatch
        plan.warmupSeconds = ingest.warmupSeconds
        plan.windowSeconds = ingest.windowSeconds
        return plan
    }

    /// An operation's timeout. By then the rate has failed, and a backlog would delay the next trial.
    var giveUpSeconds: Double { max(1, 2 * (objective.responseSecondsMax ?? 0)) }
}

/// The options that both commands share.
package struct RateOptions: ParsableArguments {
    @Argument(help: "What to load; consume and backlog have no rate.")
    package var workload: Workload

    @Option(help: "What a rate must keep to count as sustained: p50, p90, p99, p99.9 or max < time, errors < percent.")
    var slo = "p99<10ms,errors<0.1%"

    @Option(
        help: "What the answer must keep, else the exit code is 99: as --slo, and rate>20k; may be given several times."
    )
    package var threshold: [String] = []

    @Option(help: "The first rate to try, per second (default: 1k, of records 10k).")
    var from: String?

    @Option(help: "Records of a batch (produce, deliver, fanout).", typed: TypedOption.count)
    var batch: Int = 100

    package init() {}

    package func plan(isSearch: Bool, rates: String?, _ plan: SuitePlan) throws(LoadGenError) -> RatePlan {
        guard let load = RateWorkload(workload) else {
            throw .usage(
                "\(workload.row) reads as fast as it can and has no rate to vary; measure it with "
                    + "\(ProgramName.loadGen) run \(workload.row), or choose deliver")
        }
        var rate = RatePlan(
            workload: load, objective: try Self.objective(slo), isSearch: isSearch,
            firstRate: load.isAboutKeys ? 1000 : 10_000)
        rate.named = workload
        if workload == .fanout { rate.readers = WorkloadPlan.readersUsual }
        for text in threshold { rate.thresholds.append(try Self.objective(text)) }
        if let from { rate.firstRate = try Self.rate(from, of: "from") }
        for text in TypedValue.list(rates ?? "") { rate.rates.append(try Self.rate(text, of: "rates")) }
        guard rate.rates.count <= RatePlan.ratesMax else { throw .usage("--rates takes up to \(RatePlan.ratesMax)") }
        guard (1...RatePlan.recordsPerBatchMax).contains(batch) else {
            throw .usage("--batch must be between 1 and \(RatePlan.recordsPerBatchMax)")
        }
        rate.recordsPerBatch = load.isAboutKeys ? 1 : batch
        rate.windowSeconds = plan.writeSeconds
        rate.warmupSeconds = min(rate.warmupSeconds, plan.writeSeconds)
        return rate
    }

    static func objective(_ text: String) throws(LoadGenError) -> Objective {
        do throws(LabError) {
            return try Objective(parsing: text)
        } catch {
            throw .usage(error.description)
        }
    }

    package static func rate(_ text: String, of option: String) throws(LoadGenError) -> Double {
        guard let rate = Objective.rate(text), (RateSearch.rateMin...RateSearch.rateMax).contains(rate) else {
            throw .usage("--\(option): '\(text)' is not a rate; write 5000, 20k or 1.5m, from 10 to 50m per second")
        }
        return rate
    }
}

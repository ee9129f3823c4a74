// Measures the servers while the load of one row runs: their costs, their limit, their writes and their profile.
import LabCluster
import LabKit
import LoadCore

final class RowMeter {
    private let target: Target
    private let record: RunRecord
    private var costs: CostMeter
    /// This and the profiler run from the beginning of a load until its row is added.
    private var window: WindowMeter?
    private var profiler: Profiler?
    private var written: WrittenKind?

    /// A time without any answer is a warning if it is longer than this share of the window, and than this.
    private static let stallShareMax: Double = 0.1
    private static let stallSecondsMin: Double = 0.2
    /// More misses than this share of the reads are a warning.
    private static let missedShareMax: Double = 0.1
    /// Random arrivals stray from their rate by a few per cent in a short window.
    private static let keptRateShare: Double = 0.95

    init(_ target: Target, record: RunRecord) {
        (self.target, self.record) = (target, record)
        costs = CostMeter { target.counters(processes: record.servers()) }
    }

    /// Starts the meters. Call it just before the load whose operations `live` counts.
    /// - Parameter kind: nil for a load whose writes are not timed by stage.
    func begin(_ live: LiveCounters, writing kind: WrittenKind? = nil, warmupSeconds: Double = 0) {
        costs.begin(live)
        written = kind
        beginWindow(warmupSeconds: warmupSeconds)
    }

    /// Starts the next window of a load that has several.
    func beginWindow(warmupSeconds: Double) {
        _ = window.take()?.finish()
        window = WindowMeter(probes: target.foreign == nil ? target.probes : [], warmupSeconds: warmupSeconds)
    }

    /// Ends such a window, and returns what would limit a higher rate.
    func endWindow(clients: Int) -> Bottleneck? {
        window.take()?.finish()?.bottleneck(clients: clients, keptRate: false)
    }

    /// Samples the servers until the next row is added. Without perf or the permission, the run goes on and warns.
    func profile(afterSeconds delay: Double, windowSeconds: Double) {
        assert(profiler == nil, "the last profile has ended with its row")
        let busy = windowSeconds * Double(record.report.environment.processors)
        profiler = profiled(try Profiler(processes: record.servers(), delaySeconds: delay, busySeconds: busy))
    }

    /// Returns the cost of an operation since the last lap, for a load that has several windows.
    func lap() -> OperationCost? { costs.lap() }

    /// Adds a finished row with its cost, and checks whether its outcomes allow a valid run.
    /// - Parameter writeSeconds: the mean time of one write for its client, if that is known.
    func add(_ result: ScenarioResult, firstError: String? = nil, writeSeconds: Double? = nil) {
        var result = result
        result.generatorSecondsPerOperation = costs.generatorSecondsPerOperation
        let reading = window.take()?.finish()
        result.cost = costs.lap()
        result.stages = written.flatMap { reading?.stages(of: $0, clientSeconds: writeSeconds) }
        let keptRate = result.offeredPerSecond.map { result.operationsPerSecond >= Self.keptRateShare * $0 }
        result.bottleneck = reading?.bottleneck(clients: result.clients, keptRate: keptRate ?? false)
        record.add(rows: [result])
        record.checkOutcomes(result, firstError)
        record.add(result.stages?.check(scenario: result.scenario))
        if let profiler = profiler.take() {
            if let calls = profiler.finishSystemCalls() { record.note(systemCalls: calls) }
            if let profile = profiled(try profiler.finish()) { record.attach(profile, as: \.profile) }
        }
        guard let reads = result.reads, reads.missedShare > Self.missedShareMax else { return }
        record.warn("\(result.scenario)_misses", detail: reads.text)
    }

    /// Adds the row of a loop, with the checks of its connections and its longest stall.
    func add(_ result: ScenarioResult, _ loop: LoopResult, writeSeconds: Double? = nil) {
        add(result, firstError: loop.firstError, writeSeconds: writeSeconds)
        record.checkConnections(result.scenario, loop)
        record.add(result.offeredPerSecond.flatMap(loop.clientCheck))
        // At a low rate, long gaps between arrivals are no stall.
        let (stall, tally) = (loop.all.stallSeconds, loop.all)
        guard stall > max(Self.stallShareMax * tally.windowSeconds, Self.stallSecondsMin),
            stall < 2 * Double(tally.latencies.maximum) / 1e9
        else { return }
        let detail = "\(result.scenario) got no answer for \(NumberText.milliseconds(stall)) ms"
        record.warn("\(result.scenario)_stall", detail: detail)
    }

    /// Ends the meters of a load that has failed before it had a row.
    func stop() {
        profiler = nil
        _ = window.take()?.finish()
    }

    private func profiled<Value>(_ step: @autoclosure () throws -> Value) -> Value? {
        do {
            return try step()
        } catch {
            record.warn("profile_taken", detail: "no profile: \(error)")
            return nil
        }
    }
}

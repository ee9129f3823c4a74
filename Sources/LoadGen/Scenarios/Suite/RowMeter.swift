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

    init(_ target: Target, record: RunRecord) {
        (self.target, self.record) = (target, record)
        costs = CostMeter { target.counters(processes: record.servers()) }
    }

    /// Starts the meters. Call it just before the load whose operations `live` counts.
    /// - Parameter kind: nil for a load whose writes are not timed by stage.
    func begin(_ live: LiveCounters, writing kind: WrittenKind? = nil, warmupSeconds: Double = 0) {
        record.beginWindow(warmupSeconds: warmupSeconds)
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
    func endWindow(clients: Int, lacksClients: Bool) -> Bottleneck? {
        window.take()?.finish()?.bottleneck(clients: clients, pace: lacksClients ? .clients : .missed)
    }

    /// Samples the servers until the next row is added. Without perf or the permission, the run goes on and warns.
    func profile(afterSeconds delay: Double, windowSeconds: Double) {
        assert(profiler == nil, "the last profile has ended with its row")
        let busy = windowSeconds * Double(record.report.environment.processors)
        profiler = profiled(try Profiler(processes: record.servers(), delaySeconds: delay, busySeconds: busy))
    }

    /// Returns the cost of an operation since the last lap, for a load that has several windows.
    func lap() -> OperationCost? { costs.lap() }

    /// Adds a finished row with its cost.
    /// - Parameters:
    ///   - tally: the tally of the row's operations, if a loop ran them.
    ///   - writeSeconds: the mean time of one write for its client, if that is known.
    func add(_ result: ScenarioResult, tally: LoopTally? = nil, firstError: String? = nil, writeSeconds: Double? = nil)
    {
        var evidence = RowEvidence(result, tally)
        evidence.firstError = firstError
        add(evidence, writeSeconds: writeSeconds)
    }

    /// Adds the row of a loop.
    func add(_ result: ScenarioResult, _ loop: LoopResult, writeSeconds: Double? = nil) {
        var evidence = RowEvidence(result, loop.all)
        (evidence.firstError, evidence.unconnected) = (loop.firstError, loop.unconnected)
        evidence.clients = result.offeredPerSecond.flatMap(loop.clientCheck)
        add(evidence, writeSeconds: writeSeconds)
    }

    private func add(_ given: RowEvidence, writeSeconds: Double?) {
        var evidence = given
        let (row, reading) = (given.row, window.take()?.finish())
        evidence.row.generatorSecondsPerOperation = costs.generatorSecondsPerOperation
        evidence.row.cost = costs.lap()
        evidence.row.stages = written.flatMap { reading?.stages(of: $0, clientSeconds: writeSeconds) }
        evidence.row.bottleneck = reading?.bottleneck(
            clients: row.clients, pace: Self.pace(of: given), loadChanged: row.course != nil)
        record.add(load: evidence)
        guard let profiler = profiler.take() else { return }
        if let calls = profiler.finishSystemCalls() { record.note(systemCalls: calls) }
        if let profile = profiled(try profiler.finish()) { record.attach(profile, as: \.profile) }
    }

    private static func pace(of evidence: RowEvidence) -> Bottleneck.Pace {
        guard evidence.row.loop == .open else { return .clients }
        if evidence.clients != nil { return .clients }
        if evidence.row.course?.hadQueue == true { return .missed }
        return evidence.pace?.misses.isEmpty ?? true ? .kept : .missed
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

// Measures the workload `replay`. One thread sends the whole trace, so that its order holds.
import LabKit
import LoadCore

extension Suite {
    /// Waiting for the file is a warning above this share of the window.
    private static let starvedShareMax: Double = 0.02

    func replay(_ trace: ReplayPlan, of workload: WorkloadPlan) throws(LoadGenError) {
        var keys = try leaderPlan(plan.writeSeconds, by: workload.wireProtocol)
        if target.foreignEndpoints.count > 1 { try keys.requireOneStore(codec) }
        keys.route.connections = workload.connections
        let replay = TraceReplay(trace, codec: codec)
        try written.add(replay)
        if trace.preloadedKeys > 0 {
            let live = begin("load", "\(NumberText.grouped(trace.preloadedKeys)) keys", seconds: 5)
            try replay.preload(by: keys.route, live: live)
        }
        var loop = LoopPlan(clients: plan.clients, warmupSeconds: plan.warmupSeconds)
        (loop.giveUpSeconds, loop.onInterruption) = (workload.giveUpSeconds, .endWindow)
        // Without a window, nothing else would end a load that gets no answers.
        if trace.speed == nil { loop.silenceSeconds = 2 * loop.giveUpSeconds }
        let live = begin(workload, "the trace", loop: trace.speed == nil ? .closed : .open)
        let outcome = try replay.run(loop, by: keys.route, live: live)
        var rows = rows(outcome, of: trace, workload, keys)
        rows[0].course = outcome.loop.all.course?.course(of: [])
        rows[0].replay = trace.summary(adding: Self.notes(outcome, of: trace, by: keys.route))
        meter.add(rows[0], outcome.loop, writeSeconds: outcome.loop.writeSeconds(of: workload.mix))
        record.add(rows: rows.dropFirst())
        if !Interruption.isRequested { record.checkThresholds(workload.thresholds, of: rows) }
        record.checkValues(workload.workload.row, [outcome.findings])
        let waited = NumberText.milliseconds(outcome.starvedSeconds)
        record.warn(
            "trace_read_in_time", unless: outcome.starvedSeconds <= Self.starvedShareMax * rows[0].windowSeconds,
            detail: "the load waited \(waited) ms for the lines of its trace")
    }

    /// The row of all operations, then one for each kind.
    private func rows(
        _ outcome: TraceReplay.Outcome, of trace: ReplayPlan, _ workload: WorkloadPlan, _ keys: KeyValuePlan
    ) -> [ScenarioResult] {
        func row(_ tally: LoopTally, _ name: String, operation: String, title: String, bytes: Int) -> ScenarioResult {
            let due = Double(tally.latencies.count) / tally.windowSeconds
            var row = ScenarioResult(
                tally, scenario: name, operation: operation, title: title, clients: plan.clients,
                offered: tally.isPaced ? due : nil, operationBytes: bytes)
            row.frontEnd = keys.route.language.name
            if tally.reads != ReadCounts() { row.reads = tally.reads }
            return row
        }
        let name = workload.workload.row
        let title = "\(trace.text); \(workload.mix.text) over \(keys.route.language.name) to \(keys.target)"
        return [row(outcome.loop.all, name, operation: "mixed", title: title, bytes: outcome.bytes.all)]
            + workload.mix.separateKinds.map { kind, percent in
                row(
                    outcome.loop.kinds[kind.rawValue], "\(name)_\(kind)", operation: "\(kind)",
                    title: "the \(KeyValueMix.text(percent: percent)) % of \(name) that \(kind)",
                    bytes: outcome.bytes.kinds[kind.rawValue])
            }
    }

    private static func notes(_ outcome: TraceReplay.Outcome, of trace: ReplayPlan, by route: Route) -> [String] {
        var notes: [String] = []
        if trace.survey.hasExpiry, route.language != .resp {
            notes.append("The keys don't expire, because only RESP carries the trace's TTLs.")
        }
        if outcome.delayed > 0, trace.speed != nil {
            notes.append(
                "Operations that waited for an earlier one of their key: \(NumberText.grouped(outcome.delayed)). The "
                    + "wait counts in their latency; --key-order off sends them at once.")
        }
        return notes
    }
}

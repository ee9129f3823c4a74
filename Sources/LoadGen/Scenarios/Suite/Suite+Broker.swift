// The broker's rows: write throughput for batches and single records, read throughput, and delivery latency.
import Base
package import LabKit
package import LoadCore

extension Suite {
    /// Senders that wait for one record each.
    private static let recordsInFlight = [64, 1024]

    /// The partition limit for the topics created after ingest. Ingest's topic, which two rows read, may have more.
    private static let partitionsMax = 6

    /// The number of rows after ingest.
    static let brokerSteps = 4 + 2 * recordsInFlight.count

    /// Everything about the broker, one row after another. Reading needs the topic that ingest wrote.
    func measureBroker() throws(LoadGenError) {
        try ingestRecords()
        guard !plan.isHeadlineOnly, let ingest, let written = report.scenarios.last else { return }
        try read(.records, of: ingest.plan)
        try read(.batches, of: ingest.plan)
        try deliver(atMost: written.operationsPerSecond / 2)
        for inFlight in Self.recordsInFlight { try produceRecords(inFlight) }
        for inFlight in Self.recordsInFlight { try produceRequests(inFlight) }
        try ingestUnreplicated()
    }

    /// Names the rows of ``measureBroker()`` whose topics the verification does not read; nil if none ran.
    var unverifiedRowsNote: String? {
        guard plan.runsScenarios || plan.kind == .broker else { return nil }
        let prefixes = ["delivery", "produce_record_", "produce_request_", "ingest_unreplicated"]
        let rows = report.scenarios.map(\.scenario).filter { row in prefixes.contains { row.hasPrefix($0) } }
        return rows.isEmpty ? nil : "not read back: the topics of \(rows.joined(separator: ", "))"
    }

    /// Adds a finished row with its cost, and checks whether its outcomes allow a valid run.
    package func add(_ result: ScenarioResult, _ firstError: String?) {
        var result = result
        result.cost = costs.lap()
        report.scenarios.append(result)
        checkOutcomes(result, firstError)
    }

    private var partitions: UInt32 { UInt32(min(plan.partitions, Self.partitionsMax)) }

    private func topic(_ row: String) -> String { "\(row)-\(codec.tagText)" }

    private func rowPlan(_ row: String) -> IngestPlan {
        var plan = IngestPlan(
            endpoints: target.grpcEndpoints, topic: topic(row), partitions: partitions,
            warmupSeconds: self.plan.rowWarmupSeconds, windowSeconds: self.plan.rowSeconds, seed: codec.seed,
            timestamp: started.milliseconds)
        plan.scenario = row
        return plan
    }

    private func begin(_ row: String, _ note: String, loop: ScenarioResult.Loop = .closed) -> LiveCounters {
        let live = LiveCounters()
        progress.begin(row, note, seconds: plan.rowWarmupSeconds + plan.rowSeconds, live: live, loop: loop)
        costs.begin(live)
        return live
    }

    private func read(_ form: ReadScenarioPlan.Form, of ingest: IngestPlan) throws(LoadGenError) {
        let live = begin("consume_\(form.rawValue)", "what ingest wrote, from its beginning")
        let plan = ReadScenarioPlan(
            endpoints: target.grpcEndpoints, topic: ingest.topic, partitions: ingest.partitions,
            recordBytes: ingest.recordBytes, form: form, secondsMax: plan.rowSeconds)
        let result = try Blocking.run { try await ReadScenario.run(plan, live: live) }
        add(result, nil)
    }

    /// Measures delivery latency. `rate` is half of ingest's, because saturation would only show queueing time.
    private func deliver(atMost rate: Double) throws(LoadGenError) {
        guard rate > 0 else { return }
        let live = begin("delivery", "produce to consume at \(NumberText.rate(rate)) records/s", loop: .open)
        var ingest = rowPlan("delivery")
        ingest.batchesInFlight = RatePlan.batchesInFlight
        let plan = try RatePlan.single(.deliver, rate, of: ingest)
        let load = BatchRateLoad(ingest, plan: plan)
        let point = try offer(rate, load, plan, live: live)
        let title =
            "batches of \(ingest.recordsPerBatch) records of \(ingest.recordBytes) B, \(ingest.partitions) "
            + "partitions, Poisson arrivals at half of ingest's rate; latency is from when a batch is due until a "
            + "reader has it"
        let result = ScenarioResult(
            point, scenario: "delivery", operation: "produce to consume", title: title,
            clients: Int(ingest.partitions), operationBytes: ingest.recordBytes)
        add(result, load.firstError)
    }

    /// One trial on a new topic.
    package func offer(
        _ rate: Double, _ load: BatchRateLoad, _ plan: RatePlan, live: LiveCounters
    ) throws(LoadGenError) -> RatePoint {
        let trial = try Blocking.run {
            try await load.createTopic()
            return try await load.offer(rate, windowSeconds: plan.windowSeconds, live: live)
        }
        return trial.point(plan.objective)
    }

    private func produceRecords(_ inFlight: Int) throws(LoadGenError) {
        let live = begin("produce_record_\(inFlight)", "\(inFlight) senders, each waits for its record")
        let plan = RecordPlan(
            endpoints: target.grpcEndpoints, topic: topic("records-\(inFlight)"), partitions: partitions,
            inFlight: inFlight, warmupSeconds: plan.rowWarmupSeconds, windowSeconds: plan.rowSeconds)
        let (result, error) = try Blocking.run { try await RecordScenario.run(plan, live: live) }
        add(result, error)
    }

    /// Measures without batching: each record has its own message, batch and log entry.
    private func produceRequests(_ inFlight: Int) throws(LoadGenError) {
        let row = "produce_request_\(inFlight)"
        let live = begin(row, "\(inFlight) requests of one record under way")
        var plan = rowPlan(row)
        plan.recordsPerBatch = 1
        plan.batchesInFlight = max(inFlight / Int(partitions), 1)
        let request = plan
        let outcome = try Blocking.run { try await IngestScenario.run(request, live: live) }
        add(outcome.result, outcome.firstError)
    }

    private func ingestUnreplicated() throws(LoadGenError) {
        let live = begin("ingest_unreplicated", "batches of 1000, one replica of each partition, no syncs")
        var plan = rowPlan("ingest_unreplicated")
        plan.replicas = 1
        plan.settings = ["flush": "os"]
        let request = plan
        let outcome = try Blocking.run { try await IngestScenario.run(request, live: live) }
        add(outcome.result, outcome.firstError)
    }
}

// The broker's rows: write throughput for batches and single records, read throughput, and delivery latency.
import Base
import LabCluster
import LabKit
import LoadCore

extension Suite {
    /// Senders that wait for one record each.
    private static let recordsInFlight = [64, 1024]

    /// The partition limit for the topics created after ingest. Ingest's topic, which two rows read, may have more.
    private static let partitionsMax = 6

    /// The target rate of ingest, in records per second. Ingest's latency is measured at this rate.
    private static let pacedRate: Double = 100_000
    /// Enough batches for a 99th percentile.
    private static let pacedSecondsMin: Double = 1.3

    /// The number of rows after ingest.
    static let brokerSteps = 5 + 2 * recordsInFlight.count

    /// The broker's rows after ingest. Reading needs the topic that ingest wrote.
    func measureBroker() throws(LoadGenError) {
        guard let ingest = written.topics, let row = report.scenarios.last else { return }
        try ingestAtTargetRate(capacity: row.operationsPerSecond)
        try read(.records, of: ingest.plan)
        try read(.batches, of: ingest.plan)
        try deliver(atMost: row.operationsPerSecond / 2)
        for inFlight in Self.recordsInFlight { try produceRecords(inFlight) }
        for inFlight in Self.recordsInFlight { try produceRequests(inFlight) }
        try ingestUnreplicated()
    }

    /// Names the rows of ``measureBroker()`` whose topics the verification does not read; nil if none ran.
    var unverifiedRowsNote: String? {
        guard scenarios.contains(.brokerRows) else { return nil }
        let prefixes = ["ingest_100k", "delivery", "produce_record_", "produce_request_", "ingest_unreplicated"]
        let rows = report.scenarios.map(\.scenario).filter { row in prefixes.contains { row.hasPrefix($0) } }
        return rows.isEmpty ? nil : "not read back: the topics of \(rows.joined(separator: ", "))"
    }

    private var partitions: UInt32 { UInt32(min(plan.partitions, Self.partitionsMax)) }

    private func rowPlan(_ row: String) -> IngestPlan {
        topicPlan(row, partitions: Int(partitions), warmupSeconds: plan.rowWarmupSeconds, seconds: plan.rowSeconds)
    }

    /// Measures one row on a new topic.
    private func produce(_ row: String, _ note: String, _ plan: IngestPlan, rate: Double? = nil) throws(LoadGenError) {
        try written.cover(topicsOf: plan)
        var load = try TopicLoad(plan)
        let asked = AskedDurability(acks: plan.acks, settings: plan.settings, replicas: plan.replicas.map(Int.init))
        let durability = asked.label(promised: report.identity.durability, nodes: report.nodes)
        try measureUndisturbed { () throws(LoadGenError) in
            let loop = try load.run(rate: rate, live: beginRow(row, note, loop: rate == nil ? .closed : .open))
            var result = load.row(loop.all, scenario: row, rate: rate)
            if durability != report.identity.durability { result.durability = durability }
            meter.add(result, loop, writeSeconds: plan.readers == 0 ? loop.writeSeconds() : nil)
        }
    }

    private func ingestAtTargetRate(capacity: Double) throws(LoadGenError) {
        guard capacity >= 2 * Self.pacedRate else {
            return progress.say("ingest_100k is left out: its rate is more than half of what ingest reached")
        }
        var plan = rowPlan("ingest_100k")
        plan.windowSeconds = max(plan.windowSeconds, Self.pacedSecondsMin)
        (plan.shape.records, plan.batchesInFlight) = (100, IngestPlan.batchesInFlightPaced)
        try produce("ingest_100k", "100 000 records/s in batches of 100", plan, rate: Self.pacedRate)
    }

    private func beginRow(
        _ row: String, _ note: String, loop: ScenarioResult.Loop = .closed, writes: Bool = true
    ) -> LiveCounters {
        let live = begin(row, note, seconds: plan.rowWarmupSeconds + plan.rowSeconds, loop: loop)
        meter.begin(live, writing: writes ? .records : nil, warmupSeconds: plan.rowWarmupSeconds)
        return live
    }

    private func read(_ form: ReadScenarioPlan.Form, of ingest: IngestPlan) throws(LoadGenError) {
        let plan = ReadScenarioPlan(ingest: ingest, form: form, secondsMax: plan.rowSeconds)
        try measureUndisturbed { () throws(LoadGenError) in
            let live = beginRow("consume_\(form.rawValue)", "what ingest wrote, from its beginning", writes: false)
            meter.add(try Blocking.run { try await ReadScenario.run(plan, live: live) })
        }
    }

    /// Measures delivery latency. `rate` is half of ingest's, because saturation would only show queueing time.
    private func deliver(atMost rate: Double) throws(LoadGenError) {
        guard rate > 0 else { return }
        var plan = rowPlan("delivery")
        (plan.readers, plan.batchesInFlight) = (1, IngestPlan.batchesInFlightPaced)
        try produce("delivery", "produce to consume at \(NumberText.rate(rate)) records/s", plan, rate: rate)
    }

    private func produceRecords(_ inFlight: Int) throws(LoadGenError) {
        let records = RecordScenario(
            endpoints: target.grpcEndpoints, topic: "records-\(inFlight)-\(codec.tagText)", partitions: partitions,
            loop: LoopPlan(clients: inFlight, warmupSeconds: plan.rowWarmupSeconds, windowSeconds: plan.rowSeconds))
        try written.cover { $0.topics[records.topic] = 1 }
        try records.createTopic()
        try measureUndisturbed { () throws(LoadGenError) in
            let result = try records.run(
                live: beginRow("produce_record_\(inFlight)", "\(inFlight) senders, each waits for its record"))
            meter.add(records.row(result), result)
        }
    }

    /// Measures without batching: each record has its own message, batch and log entry.
    private func produceRequests(_ inFlight: Int) throws(LoadGenError) {
        let row = "produce_request_\(inFlight)"
        var plan = rowPlan(row)
        (plan.shape.records, plan.batchesInFlight) = (1, max(inFlight / Int(partitions), 1))
        try produce(row, "\(inFlight) requests of one record under way", plan)
    }

    private func ingestUnreplicated() throws(LoadGenError) {
        var plan = rowPlan("ingest_unreplicated")
        (plan.replicas, plan.settings) = (1, ["flush": "os"])
        try produce("ingest_unreplicated", "batches of 1000, one replica of each partition, no syncs", plan)
    }
}

// Ingest, raw reads and the verification on one new topic, by gRPC or by Kafka's protocol. Both get the same batches,
// the same number of them in flight, and the same ledger.
import Base
package import LabKit
package import LoadCore
import StrataClient

/// One measurement of `LoadGen kafka`.
package struct ProtocolTrial: Sendable {
    package struct Outcome: Sendable {
        package let ingest: ScenarioResult
        /// Why a batch was not acknowledged; nil if all were.
        package let firstError: String?
        package let recordsReadPerSecond: Double
        package let verification: VerificationResult
    }

    private let plan: IngestPlan

    /// - Parameter settings: of the topic.
    package init(partitions: UInt32, settings: [String: String], seconds: Double, seed: UInt64) {
        let now: Int64 = WallTime.now().milliseconds
        plan = IngestPlan(
            endpoints: [], topic: "loadgen-\(now)-\(UInt32.random(in: 0...UInt32.max))", partitions: partitions,
            settings: settings, warmupSeconds: 0.5, windowSeconds: seconds, seed: seed, timestamp: now)
    }

    /// Leaves the topic in the cluster.
    package func run(grpc endpoints: [String]) async throws -> Outcome {
        try await withStrataClient(endpoints) { (client: StrataClient) in
            try await IngestScenario.createTopic(
                plan.topic, partitions: plan.partitions, settings: plan.settings, client)
            return try await measure(client) { plan.batchProducer(client, $0, completion: $1) }
        }
    }

    /// Removes the topic afterwards.
    /// - Parameter brokers: the size of a cluster that has just started, and may not list all its brokers yet.
    package func run(kafka driver: KafkaDriver, brokers: Int? = nil) async throws -> Outcome {
        try await driver.withTopic(plan.topic, partitions: plan.partitions, brokers: brokers, settings: plan.settings) {
            try await measure(driver) {
                KafkaProducer(
                    driver, topic: plan.topic, partition: $0, batchesMax: plan.batchesInFlight, completion: $1)
            }
        }
    }

    private func measure(
        _ source: some BatchSource, _ producer: (UInt32, @escaping BatchCompletion) -> any BatchProducer
    ) async throws -> Outcome {
        let live: LiveCounters = LiveCounters()
        let written: IngestOutcome = try await IngestScenario.load(plan, live, producer)
        let reads: ReadScenarioPlan = ReadScenarioPlan(
            endpoints: [], topic: plan.topic, partitions: plan.partitions, recordBytes: plan.recordBytes,
            form: .batches, secondsMax: plan.windowSeconds)
        let begun: UInt64 = MonotonicClock.now()
        let count: UInt64 = try await ReadScenario.readBatches(
            reads, source, until: begun + UInt64(reads.secondsMax * 1e9), live)
        let seconds: Double = MonotonicClock.seconds(from: begun, to: MonotonicClock.now())
        var verification: VerificationResult = VerificationResult(afterRestart: false)
        try await IngestVerification.check(plan, ledgers: written.ledgers, in: source, live, into: &verification)
        return Outcome(
            ingest: written.result, firstError: written.firstError, recordsReadPerSecond: Double(count) / seconds,
            verification: verification)
    }
}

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
        var plan = IngestPlan(
            endpoints: [], topic: "loadgen-\(now)-\(UInt32.random(in: 0...UInt32.max))", partitions: partitions,
            warmupSeconds: 0.5, windowSeconds: seconds, seed: seed, timestamp: now)
        plan.settings = settings
        self.plan = plan
    }

    /// Leaves the topic in the cluster.
    package func run(grpc endpoints: [String]) async throws -> Outcome { try await measure(endpoints, .grpc) }

    /// Removes the topic afterwards.
    /// - Parameter brokers: the size of a cluster of Strata that has just started.
    package func run(kafka driver: KafkaDriver, brokers: Int? = nil) async throws -> Outcome {
        ClusterAccess.current = driver.access
        let outcome = try await measure(driver.bootstrap.map(\.description), brokers == nil ? .foreignKafka : .kafka)
        try await driver.remove(plan.topic)
        return outcome
    }

    private func measure(_ endpoints: [String], _ client: IngestPlan.Client) async throws -> Outcome {
        var plan = plan
        (plan.endpoints, plan.client) = (endpoints, client)
        return try await withCheckedThrowingContinuation { [plan] continuation in
            WorkerThread(name: "load") { continuation.resume(with: Result { try Self.measure(plan) }) }
        }
    }

    private static func measure(_ plan: IngestPlan) throws -> Outcome {
        let live = LiveCounters()
        var load = try TopicLoad(plan)
        let written = try load.run(live: live)
        let reads = ReadScenarioPlan(ingest: plan, form: .batches, secondsMax: plan.windowSeconds)
        let read = try Blocking.run { try await ReadScenario.run(reads, live: live) }
        var verification = VerificationResult(afterRestart: false)
        try IngestVerification.run(plan, ledgers: load.ledgers, live: live, into: &verification)
        return Outcome(
            ingest: load.row(written.all, scenario: "ingest"), firstError: written.firstError,
            recordsReadPerSecond: read.operationsPerSecond, verification: verification)
    }
}

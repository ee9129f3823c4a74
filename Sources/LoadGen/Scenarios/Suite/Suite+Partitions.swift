// Runs the scenario with many partitions and checks its targets.
import LabCluster
import LabKit
import LoadCore

extension Suite {
    private static let startSecondsMax = 5.0
    private static let idleShareMax = 0.02
    private static let replacedSecondsMax = 0.5
    private static let metricsSecondsMax = 0.05
    /// This limit does not depend on the number of partitions.
    private static let metricsSeriesMax = 2000

    /// Measures nodes that hold many partitions; kills and restarts them.
    func manyPartitions(_ cluster: EmbeddedCluster) throws(LoadGenError) {
        let count = plan.partitions
        progress.begin("partitions", "\(count) on \(plan.nodes) nodes", seconds: 60, live: nil)
        let scenario = ManyPartitionsScenario(
            ManyPartitionsPlan(
                endpoints: target.grpcEndpoints, topic: "many-\(codec.tagText)",
                partitions: UInt32(count), idleSeconds: plan.writeSeconds), cluster: cluster)
        let found = try scenario.run(progress: progress)
        watchNodes()
        func aim(_ name: String, _ value: Double, _ limit: Double, _ detail: String) {
            record.warn(name, unless: value < limit, detail: detail)
        }
        aim(
            "partitions_start", found.startSeconds, Self.startSecondsMax,
            "\(count) partitions each had a record \(NumberText.fixed(found.startSeconds, 2)) s after the start")
        aim(
            "partitions_idle", found.idleShare, Self.idleShareMax,
            "a quiet node uses \(NumberText.fixed(found.idleShare * 100, 2)) % of a core")
        aim(
            "partitions_failover", found.replacedSeconds, Self.replacedSecondsMax,
            "\(found.orphans) leaders replaced after \(NumberText.milliseconds(found.replacedSeconds)) ms")
        aim(
            "partitions_metrics", found.metricsSeconds, Self.metricsSecondsMax,
            "/metrics answers after \(NumberText.milliseconds(found.metricsSeconds)) ms")
        aim(
            "partitions_series", Double(found.metricsSeries), Double(Self.metricsSeriesMax),
            "/metrics has \(found.metricsSeries) series")
        for check in report.checks.suffix(5) {
            progress.say("\(check.check): \(check.detail) (\(check.passed ? "as it should be" : "MISSED"))")
        }
    }
}

// The verdict on a long steady load: after the warm-up, a node's memory, open files and disk use must not keep growing.
import LabCluster
import LabKit
import LoadCore
import StrataClient

extension Suite {
    /// The initial fraction of samples that is ignored, while caches fill and retention begins.
    private static let warmupShare = 0.4
    private static let memoryBytesMax = 16.0 * 1024 * 1024
    private static let openFilesMax = 16.0
    private static let growthShareMax = 0.1

    func soak(_ workload: WorkloadPlan, on cluster: EmbeddedCluster) throws(LoadGenError) {
        var samples: [[NodeHoldings]] = cluster.nodes.map { _ in [] }
        var next = 0.0
        try measure(workload) { seconds throws(LoadGenError) in
            guard seconds >= next else { return }
            next += min(10, plan.writeSeconds / 40)
            try cluster.checkAlive()
            for (index, node) in cluster.nodes.enumerated() {
                guard let pid = node.process?.pid else { continue }
                samples[index] += [NodeHoldings.of(pid, folder: node.dataFolder)].compactMap(\.self)
            }
        }
        try Interruption.check()
        let (endpoints, topics) = (target.grpcEndpoints, written.topics?.plan.topics ?? [])
        let starts = try Blocking.run {
            try await withStrataClient(endpoints) {
                try await $0.topics(topics).flatMap(\.partitions).map(\.logStartOffset)
            }
        }
        record.check(
            "soak_retention", passed: !starts.isEmpty && starts.allSatisfy { $0 > 0 },
            detail: "the partitions begin at offsets \(starts)")
        // Retention lags by some seconds, and removes whole segments.
        let capacity = 1.75 * Double(plan.soakRetentionBytes * plan.partitions) + 10 * SuitePlan.soakBytesPerSecond
        check("memory", samples, in: "MiB", of: 1024 * 1024, amount: Self.memoryBytesMax) { Double($0.memoryBytes) }
        check("open_files", samples, in: "files", of: 1, amount: Self.openFilesMax) { Double($0.openFiles) }
        check("disk", samples, in: "MiB", of: 1024 * 1024, amount: capacity / 4) { Double($0.diskBytes) }
        for check in report.checks.suffix(4) {
            progress.say("\(check.check): \(check.detail) (\(check.passed ? "as it should be" : "FAILED"))")
        }
    }

    private func check(
        _ name: String, _ nodes: [[NodeHoldings]], in unit: String, of size: Double, amount: Double,
        _ value: (NodeHoldings) -> Double
    ) {
        let drifts = nodes.map { samples in
            Drift(samples.dropFirst(Int(Double(samples.count) * Self.warmupShare)).map(value))
        }
        let words = drifts.map { drift in
            drift.map {
                "\(NumberText.fixed($0.level / size, 1)) \(unit), growth \(NumberText.fixed($0.growth / size, 1))"
            }
                ?? "too few samples"
        }
        record.check(
            "soak_\(name)_flat",
            passed: drifts.allSatisfy { $0?.isFlat(share: Self.growthShareMax, amount: amount) == true },
            detail: words.joined(separator: "; "))
    }
}

// The verdict on a long steady load: after the warm-up, a node's memory, open files and disk use must not keep growing.
import LabCluster
import LabKit
import LoadCore

extension Suite {
    /// The initial fraction of samples that is ignored, while caches fill and retention begins.
    private static let warmupShare = 0.4
    private static let memoryBytesMax = 16.0 * 1024 * 1024
    private static let openFilesMax = 16.0
    private static let growthShareMax = 0.1

    func soak(_ cluster: EmbeddedCluster) throws(LoadGenError) {
        let soak = SoakPlan(
            endpoints: target.grpcEndpoints, topic: "soak-\(codec.tagText)", seconds: plan.chaosSeconds)
        let live = begin(
            "soak", "\(NumberText.rate(Double(soak.bytesPerSecond))) B/s, short retention", seconds: soak.seconds,
            loop: .open)
        let outcome = try SoakScenario.run(soak, on: cluster, live: live, progress: progress)
        let expected = Double(soak.bytesPerSecond / soak.recordBytes) * soak.seconds
        record.check(
            "soak_load", passed: Double(outcome.records) > expected / 2,
            detail: "\(outcome.records) records written and read")
        record.check(
            "soak_retention", passed: !outcome.starts.isEmpty && outcome.starts.allSatisfy { $0 > 0 },
            detail: "the partitions begin at offsets \(outcome.starts)")
        let capacity = Double(soak.spaceBytes) * Double(soak.partitions)
        check("memory", outcome, in: "MiB", of: 1024 * 1024, amount: Self.memoryBytesMax) { Double($0.memoryBytes) }
        check("open_files", outcome, in: "files", of: 1, amount: Self.openFilesMax) { Double($0.openFiles) }
        check("disk", outcome, in: "MiB", of: 1024 * 1024, amount: capacity / 4) { Double($0.diskBytes) }
        for check in report.checks.suffix(5) {
            progress.say("\(check.check): \(check.detail) (\(check.passed ? "as it should be" : "FAILED"))")
        }
    }

    private func check(
        _ name: String, _ outcome: SoakOutcome, in unit: String, of size: Double, amount: Double,
        _ value: (NodeHoldings) -> Double
    ) {
        let drifts = outcome.samples.map { samples in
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

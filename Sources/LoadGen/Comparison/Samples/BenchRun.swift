// What a run of `LoadGen storage` or `LoadGen disk` measured, from its result files.
import Foundation
import LabCluster
import LabKit
import LoadCore
import StorageLab

/// A finished run of `LoadGen storage --results`.
struct StorageResult {
    let report: RunReport
    /// The run's run.prom. No other file has the memory, and every release writes it there.
    private let metrics: MetricsPage

    init(below folder: String) throws(LoadGenError) {
        let run = try Measurement.run(below: folder)
        report = try StoredRun.read(run)
        metrics = MetricsPage(Array(try StoredRun.text(of: run + "/run.prom").utf8))
    }

    /// The last run of a verb.
    func row(_ verb: String) -> ScenarioResult? { report.scenarios.last { $0.scenario == "storage_" + verb } }

    /// The rate of one thread, as db_bench's time for one operation gives it.
    func rate(_ verb: String) -> Double? { row(verb).map { $0.operationsPerSecond / Double(max(1, $0.clients)) } }

    /// The greatest of all verbs.
    /// - Parameter kind: `peak` or `steady`.
    func mebibytes(_ kind: String) -> Double? {
        metrics.samples("loadgen_storage_\(kind)_resident_bytes").map(\.value).max().map { $0 / 1_048_576 }
    }
}

extension DiskSample {
    /// Runs `LoadGen disk`.
    /// - Parameter folder: for its file.
    static func measure(by loadgen: String, _ arguments: [String], folder: String) throws(LoadGenError) -> DiskSample {
        guard ChildRun.ask(loadgen, ["disk", "append", "--check-only"])?.status == 0 else {
            // A build up to 0.17.0 writes no file. Its line has db_bench's format.
            let output = try ChildRun.run(loadgen, arguments, log: folder + ".log")
            return DiskSample(
                backend: output.firstMatch(of: /io=(\w+)/).map { String($0.1) } ?? "unknown",
                operationsPerSecond: DBBench.rates(in: output).first?.rate ?? 0)
        }
        let file = folder + "/disk.json"
        _ = try ChildRun.run(loadgen, arguments + ["--sample=\(file)"], log: folder + ".log")
        guard let data = FileManager.default.contents(atPath: file),
            let sample = try? JSONDecoder().decode(DiskSample.self, from: data)
        else { throw .failed("no result was written") }
        return sample
    }
}

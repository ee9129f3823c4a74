// `LoadGen run --workers`: the same workload from several processes, for clusters that one generator can't keep busy.
// Each generator is a separate run with its own keys and topics, and reads back what it wrote. This process merges
// their results.
import Base
import Foundation
import Glibc
import LabCluster
import LabKit
import LoadCore

extension Suite {
    /// Time allowed outside the measured window, for preloading and verification.
    private static let generatorSecondsMax = 900.0

    /// Waits for the other generators, if there are any.
    func meetOthers() throws(LoadGenError) {
        guard let point = plan.workload?.meeting else { return }
        progress.say("waiting for the other generators (\(point.name))")
        let meeting = try point.meet(target.grpcEndpoints) { () throws(LoadGenError) in
            try written.cover { $0.meeting = point.name }
        }
        record.attach(meeting, as: \.meeting)
    }

    /// Starts the generators and adds what they measured to the report.
    func measure(_ workload: WorkloadPlan, by generators: Int) throws(LoadGenError) {
        let folder = "\(FileManager.default.currentDirectoryPath)/.bench-data/generators-\(getpid())"
        let claim = try DataClaim(folder)
        defer {
            try? FileManager.default.removeItem(atPath: folder)
            claim.release()
        }
        let executable: String
        do {
            try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
            executable = try PackageCheckout.runningExecutable()
        } catch {
            throw .failed("can't start generators in \(folder): \(error)")
        }
        progress.begin(
            workload.workload.row, "\(generators) generators", seconds: plan.warmupSeconds + plan.writeSeconds + 10,
            live: nil)
        record.beginWindow(warmupSeconds: plan.warmupSeconds)
        let results = (0..<generators).map { "\(folder)/\($0)" }
        do throws(LoadGenError) {
            _ = try ChildRun.together(
                executable,
                results.enumerated().map { number, results in
                    (arguments(workload, number, of: generators, results: results), results + ".log")
                },
                secondsMax: Self.generatorSecondsMax + plan.warmupSeconds + plan.writeSeconds,
                accepting: [ExitStatus.success.rawValue, ExitStatus.dataLost.rawValue])
        } catch .failed(let words) {
            // Take the reason from the report: the output's last line is only a table row or a file name.
            let failures = results.compactMap { results in
                (try? Self.part(in: results)).flatMap { $0.state == .failed ? $0.failure : nil }
            }
            throw .failed("a generator failed: \(failures.first ?? words)")
        }
        try record.merge(results.map(Self.part))
        record.checkThresholds(workload.thresholds, of: report.scenarios)
    }

    /// Reads a generator's report.
    private static func part(in results: String) throws(LoadGenError) -> RunReport {
        guard let run = try? StoredRun.only(in: results) else { throw .failed("a generator ended without a result") }
        return try StoredRun.read(run)
    }

    /// Returns the run's time series. With several generators, their merged scenarios replace this process's own.
    func course(_ own: RunSeries) -> RunSeries {
        guard let merged = report.series else { return own }
        let later = Double(merged.startedMilliseconds - own.startedMilliseconds) / 1000
        var course = own
        course.scenarios = merged.scenarios.map { scenario in
            var moved = ScenarioSeries(
                scenario: scenario.scenario, loop: scenario.loop, stepSeconds: scenario.stepSeconds)
            for var point in scenario.points {
                point.fromSeconds += later
                moved.append(point)
            }
            return moved
        }
        return course
    }

    private func arguments(
        _ workload: WorkloadPlan, _ number: Int, of generators: Int, results: String
    ) -> [String] {
        var line = ["run", workload.workload.rawValue] + WorkloadOptions.shared(in: plan.command)
        line += ["--endpoints", target.grpcEndpoints.joined(separator: ","), "--results", results]
        line += ["--seed", "\(plan.seed &+ UInt64(number))", "--meet", "\(codec.tagText)/\(generators)"]
        line += ClusterAccess.current.arguments
        let share = workload.rateProfile?.scaled(by: 1 / Double(generators)).argument
        if let rate = workload.rate { line += ["--rate", share ?? "\(rate / Double(generators))"] }
        return RunEnvironment.isDebugBuild ? line + ["--debug-ok"] : line
    }
}

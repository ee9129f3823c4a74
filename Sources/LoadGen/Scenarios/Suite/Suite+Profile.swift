// `--profile`: samples the servers during a workload. Without perf or the permission, the run goes on and warns.
import LabCluster
import LabKit
import LoadCore

extension Suite {
    func startProfile(afterSeconds delay: Double) {
        do throws(LoadGenError) {
            profiler = try Profiler(
                processes: target.cluster?.processes.map(\.pid) ?? plan.serverProcesses, delaySeconds: delay,
                busySeconds: plan.writeSeconds * Double(report.environment.processors))
        } catch {
            warnOfNoProfile(error)
        }
    }

    func finishProfile() {
        guard let profiler = profiler.take() else { return }
        if let calls = profiler.finishSystemCalls(), let row = report.scenarios.indices.last {
            let operations = report.scenarios[row].counts.ok
            if operations > 0 { report.scenarios[row].cost?.kernel?.systemCalls = calls / Double(operations) }
        }
        do throws(LoadGenError) {
            report.profile = try profiler.finish()
        } catch {
            warnOfNoProfile(error)
        }
    }

    private func warnOfNoProfile(_ error: LoadGenError) {
        report.checks.append(Check("profile_taken", passed: false, detail: "no profile: \(error)", voidsRun: false))
    }
}

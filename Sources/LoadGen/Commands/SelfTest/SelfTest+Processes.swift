// The checks of LoadGen as a process: its exit code, and what it leaves behind when it is killed. They start this very
// program again.
import Base
import Foundation
import Glibc
import LabCluster
import LabComparison
import LabKit
import LabScenarios
import LoadCore

extension SelfTest {
    private static let endSeconds = 60.0
    private static let data = ".bench-data"
    private static let results = "Results"

    /// Checks that a run exits with 3 if the server loses an acknowledged write, and with 0 otherwise.
    static func lostRecord() throws(LoadGenError) -> SelfTestVerdict {
        var statuses: [ChildProcess.Status] = []
        for lostWrite in [nil, 40] {
            let server = try ScriptedServer(ServerScript(lostWrite: lostWrite))
            defer { server.stop() }
            let child = try start([
                "sweep", "kv_write", "--rates", "100", "--duration", "0.5", "--slo", "max<10s", "--scripted-server",
                server.address.description, "--no-write",
            ])
            try wait("it ended", for: child) { child.status != .running }
            statuses.append(child.status)
        }
        return SelfTestVerdict(
            passed: statuses == [.exited(ExitStatus.success.rawValue), .exited(ExitStatus.dataLost.rawValue)],
            detail: "nothing lost: \(statuses[0]), one acknowledged write lost: \(statuses[1])")
    }

    /// Kills LoadGen while it prepares, while its servers start, and while it measures. The next run must leave none of
    /// its servers or data.
    static func killedRuns() throws(LoadGenError) -> SelfTestVerdict {
        let here = FileManager.default.currentDirectoryPath + "/" + data
        let rates = [String](repeating: "200", count: RatePlan.ratesMax).joined(separator: ",")
        let line = ["sweep", "kv_write", "--rates", rates, "--duration", "0.3", "--results", results]
        let moments: [(name: String, hasCome: () -> Bool)] = [
            ("its folder was there", { !files(data).isEmpty }),
            ("its servers ran", { !DataClaim.processes(usingDataBelow: here).isEmpty }),
            ("it had measured", { partialRun != nil }),
        ]
        var survivors = 0
        for moment in moments {
            let child = try start(line)
            try wait(moment.name, for: child, moment.hasCome)
            child.killNow()
            // The kernel ends them with their parent.
            let deadline = MonotonicClock.now() + 1_000_000_000
            while !DataClaim.processes(usingDataBelow: here).isEmpty, MonotonicClock.now() < deadline {
                MonotonicClock.sleep(seconds: 0.01)
            }
            survivors += DataClaim.processes(usingDataBelow: here).count
        }
        let left = files(data).count
        let next = try start(["storage", "fillseq", "--num", "100", "--no-write"])
        try wait("it ended", for: next) { next.status != .running }
        let remaining = files(data) + DataClaim.processes(usingDataBelow: here).map { "process \($0)" }
        let partial = partialRun
        let isHonest = partial.map { $0.state == .aborted && $0.failure != nil && !$0.valid } ?? false
        return SelfTestVerdict(
            passed: left > 0 && remaining.isEmpty && isHonest && next.status == .exited(0),
            detail: "killed \(moments.count) times: \(survivors) servers outlived it by a second; after the next run's "
                + "start \(remaining.isEmpty ? "nothing is left" : remaining.joined(separator: ", ") + " left"); "
                + "measurements kept: \(partial?.measurements ?? 0), state \(partial?.state.rawValue ?? "missing")")
    }

    /// The first run with a measurement among the results.
    private static var partialRun: RunReport? {
        files(results + "/runs").lazy.compactMap { name in
            FileManager.default.contents(atPath: "\(results)/runs/\(name)/run.json")
        }.compactMap { try? JSONReport.decode(String(decoding: $0, as: UTF8.self)) }.first { $0.measurements > 0 }
    }

    private static func files(_ folder: String) -> [String] {
        (try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []
    }

    private static func start(_ arguments: [String]) throws(LoadGenError) -> ChildProcess {
        try ChildProcess(
            executable: ComparisonStage.executable(), arguments: arguments + ["--debug-ok"], logPath: "child.log")
    }

    private static func wait(
        _ what: String, for child: ChildProcess, _ hasCome: () -> Bool
    ) throws(LoadGenError) {
        let deadline = MonotonicClock.now() + UInt64(endSeconds * 1e9)
        while !hasCome() {
            if Interruption.isRequested || MonotonicClock.now() > deadline || child.status != .running && !hasCome() {
                child.killNow()
                try Interruption.check()
                let log = SystemFiles.text("child.log")
                throw .failed("LoadGen ended or hung before \(what): \(child.status)\n\(log.suffix(2000))")
            }
            MonotonicClock.sleep(seconds: 0.005)
        }
    }
}

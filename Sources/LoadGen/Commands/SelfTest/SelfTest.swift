// `LoadGen doctor --selftest`: checks that LoadGen measures correctly. It needs only a Server in LoadGen's folder, and
// prints one line for each check.
import Base
import Foundation
import LabCluster
import LabKit
import LoadCore

/// The result of one check.
struct SelfTestVerdict: Hashable {
    var passed: Bool
    /// The finding, as a message.
    var detail: String
}

enum SelfTest {
    private static let checks: [(name: String, run: @Sendable () throws(LoadGenError) -> SelfTestVerdict)] = [
        ("histograms_merge", mergedHistograms), ("response_times_are_true", responseTimes),
        ("naive_method_lies", naiveMethod), ("rate_is_reached_or_refused", rates), ("lost_record_is_found", lostRecord),
        ("killed_run_leaves_nothing", killedRuns),
    ]

    /// Must be called on the main thread, which starts processes. A debug build tests itself as it is.
    static func run() throws(LoadGenError) -> ExitStatus {
        _ = try EmbeddedCluster.serverExecutable()
        SignalThread.start()
        let start = FileManager.default.currentDirectoryPath
        let folder = "\(start)/.bench-data/selftest-\(ProcessInfo.processInfo.processIdentifier)"
        let claim = try DataClaim(folder)
        defer {
            _ = FileManager.default.changeCurrentDirectoryPath(start)
            try? FileManager.default.removeItem(atPath: folder)
            claim.release()
        }
        // Runs that are started here keep their data below their working folder.
        guard (try? FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)) != nil,
            FileManager.default.changeCurrentDirectoryPath(folder)
        else { throw .failed("can't create or enter \(folder)") }
        var failures = 0
        for check in checks {
            let begun = MonotonicClock.now()
            var verdict: SelfTestVerdict
            do throws(LoadGenError) {
                verdict = try check.run()
            } catch {
                if error == .interrupted { throw error }
                verdict = SelfTestVerdict(passed: false, detail: error.description)
            }
            if !verdict.passed { failures += 1 }
            let seconds = NumberText.fixed(MonotonicClock.seconds(from: begun, to: MonotonicClock.now()), 1)
            StandardOutput.write(
                "\(verdict.passed ? "ok  " : "FAIL") \(check.name) (\(seconds) s): \(verdict.detail)\n")
        }
        guard failures == 0 else {
            throw .failed("\(failures) of \(checks.count) checks failed: don't trust LoadGen's results on this machine")
        }
        return .success
    }
}

// Samples the call stacks of the servers with Linux's `perf`, which runs as a child of LoadGen.
import Base
import Foundation
package import Glibc
package import LabKit
package import LoadCore

package final class Profiler {
    /// The rate is lowered to keep about this many samples, so that a report stays small.
    private static let samplesMax: Double = 20_000
    /// A prime, so that sampling does not fall into step with periodic work of the servers.
    private static let hertzMax: Double = 997
    private static let remedy: String =
        "install perf (on Debian: apt install linux-perf), and run as root or after sysctl kernel.perf_event_paranoid=1"

    private let folder: String
    private let recording: ChildProcess
    /// Counts system calls. It ends at once without access to the kernel's tracepoints.
    private let counting: ChildProcess

    /// Starts sampling. Must be called on the main thread.
    /// - Parameters:
    ///   - delaySeconds: the warm-up, which is not sampled.
    ///   - busySeconds: the most processor time that the servers can use afterwards.
    package init(processes: [pid_t], delaySeconds: Double, busySeconds: Double) throws(LoadGenError) {
        guard !processes.isEmpty else { throw .failed("the servers' processes are not known on this machine") }
        let made = NSTemporaryDirectory() + "/loadgen-profile-\(UUID())"
        guard mkdir(made, 0o700) == 0 else { throw .failed("can't create a folder in \(NSTemporaryDirectory())") }
        folder = made
        let hertz = Int(max(1, min(Self.hertzMax, Self.samplesMax / busySeconds)))
        let span = "-D \(Int(delaySeconds * 1000) + 1) -p \(processes.map(String.init).joined(separator: ","))"
        func perf(_ line: String, output: String, log: String) throws(LoadGenError) -> ChildProcess {
            let words = "perf \(line) \(span)".split(separator: " ").map(String.init)
            return try ChildProcess(
                executable: "/usr/bin/env", arguments: words + ["-o", made + output], logPath: made + log)
        }
        recording = try perf(
            "record --no-buildid --no-bpf-event -e cpu-clock -g -F \(hertz)", output: "/data", log: "/log")
        counting = try perf("stat -x , -e raw_syscalls:sys_enter", output: "/calls", log: "/calls.log")
        // perf reads the servers' mappings first, and then says that its delay has begun.
        let deadline = MonotonicClock.now() + 5_000_000_000
        while recording.status == .running, MonotonicClock.now() < deadline, !Interruption.isRequested,
            FileManager.default.contents(atPath: made + "/log")?.range(of: Data("Events disabled".utf8)) == nil
        {
            MonotonicClock.sleep(seconds: 0.01)
        }
    }

    deinit {
        recording.killNow()
        counting.killNow()
        try? FileManager.default.removeItem(atPath: folder)
    }

    /// Ends the counting, and returns the system calls of all servers since the warm-up; nil if they are unknown.
    package func finishSystemCalls() -> Double? {
        counting.send(SIGINT)
        guard counting.waitForExit(seconds: 5) else { return nil }
        let text = SystemFiles.text(folder + "/calls")
        let line = text.split(separator: "\n").first { $0.contains("raw_syscalls") }
        return line.flatMap { UInt64($0.prefix { $0 != "," }) }.map { Double($0) }
    }

    /// Ends the sampling. The servers must still run, because perf finds their symbols through /proc.
    /// - Throws: perf's own message, with advice on installing perf and getting the permission.
    package func finish() throws(LoadGenError) -> Profile {
        guard recording.status == .running else {
            let log = SystemFiles.text(folder + "/log")
            let said = log.split(whereSeparator: \.isNewline).prefix(2).joined(separator: " ")
            throw .failed("\(said.printable); \(Self.remedy)")
        }
        _ = recording.stop(graceSeconds: 20)
        let script = "exec perf script -i \"$0\" -F ip,sym --no-inline 2>/dev/null"
        let text = try ChildRun.run("/bin/sh", ["-c", script, folder + "/data"], log: folder + "/stacks")
        let profile = Profile(perfScript: Array(text.utf8), name: SwiftSymbol.name)
        guard !profile.isEmpty else { throw .failed("perf took no sample; use a longer --duration") }
        return profile
    }
}

// Samples the call stacks of the servers with Linux's `perf`, which runs as a child of LoadGen.
import Base
import Foundation
package import Glibc
package import LabKit
package import LoadCore

package final class Profiler {
    /// The rate is lowered to keep about this many samples, so that a report stays small.
    private static let samplesMax: Double = 20_000
    /// A prime, so that the samples fall into no rhythm of the servers.
    private static let hertzMax: Double = 997
    private static let remedy: String =
        "install perf (on Debian: apt install linux-perf), and run as root or after sysctl kernel.perf_event_paranoid=1"

    private let folder: String
    private let recording: ChildProcess

    /// Starts sampling. Must be called on the main thread.
    /// - Parameters:
    ///   - delaySeconds: the warm-up, which is not sampled.
    ///   - busySeconds: the most processor time that the servers can use afterwards.
    package init(processes: [pid_t], delaySeconds: Double, busySeconds: Double) throws(LoadGenError) {
        guard !processes.isEmpty else { throw .failed("the servers' processes are not known on this machine") }
        var template = Array((NSTemporaryDirectory() + "/loadgen-profile-XXXXXX").utf8CString)
        // Unsafe: mkdtemp returns a pointer into `template`, which is copied at once.
        let made: String? = template.withUnsafeMutableBufferPointer { bytes in
            guard let start = bytes.baseAddress, mkdtemp(start) != nil else { return nil }
            return String(cString: start)
        }
        guard let made else { throw .failed("can't create a folder in \(NSTemporaryDirectory())") }
        folder = made
        let hertz = Int(max(1, min(Self.hertzMax, Self.samplesMax / busySeconds)))
        let line =
            "perf record --no-buildid --no-bpf-event -e cpu-clock -g -F \(hertz) -D \(Int(delaySeconds * 1000) + 1) "
            + "-p \(processes.map(String.init).joined(separator: ","))"
        recording = try ChildProcess(
            executable: "/usr/bin/env",
            arguments: line.split(separator: " ").map(String.init) + ["-o", made + "/data"],
            logPath: made + "/log")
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
        try? FileManager.default.removeItem(atPath: folder)
    }

    /// Ends the sampling. The servers must still run, because perf finds their symbols through /proc.
    /// - Throws: what perf said, and how to get it or the permission.
    package func finish() throws(LoadGenError) -> Profile {
        guard recording.status == .running else {
            let log = String(decoding: FileManager.default.contents(atPath: folder + "/log") ?? Data(), as: UTF8.self)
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

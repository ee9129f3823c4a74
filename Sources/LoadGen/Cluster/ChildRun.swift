// Runs LoadGen or another benchmark program as a `ChildProcess`, for its output and result files. The child is stopped
// when the user interrupts or its deadline passes.
import Base
package import Foundation
import Glibc
package import LabKit
package import LoadCore

package enum ChildRun {
    package static let secondsMax = 300.0
    /// Time for an interrupted child to stop its servers and remove their data, or its keys in an external cluster.
    private static let graceSeconds = Footprint.removeSeconds + 20

    /// - Parameters:
    ///   - log: a file for all that the child prints; replaced.
    ///   - watch: called with the child's process id while it runs, and once after it exits.
    /// - Returns: the child's output.
    /// - Throws: `interrupted`; `cluster` if the child can't start; `failed` if it fails or exceeds the time limit.
    package static func run(
        _ executable: String, _ arguments: [String], log: String, secondsMax: Double = secondsMax,
        watch: (pid_t) -> Void = { _ in }
    ) throws(LoadGenError) -> String {
        try together(executable, [(arguments, log)], secondsMax: secondsMax, watch: watch)[0]
    }

    /// As ``run(_:_:log:secondsMax:watch:)``, for several command lines at the same time.
    /// The first that fails ends them all.
    /// - Parameters:
    ///   - secondsMax: the time limit for all children together.
    ///   - accepted: exit codes that count as success.
    package static func together(
        _ executable: String, _ lines: [(arguments: [String], log: String)], secondsMax: Double,
        accepting accepted: Set<Int32> = [0], watch: (pid_t) -> Void = { _ in }
    ) throws(LoadGenError) -> [String] {
        var children: [ChildProcess] = []
        defer { stop(children) }
        for line in lines {
            unlink(line.log)
            children.append(try ChildProcess(executable: executable, arguments: line.arguments, logPath: line.log))
        }
        let deadline = MonotonicClock.now() + UInt64(secondsMax * 1e9)
        var running = Array(children.indices)
        while !running.isEmpty {
            let ended = running.filter { children[$0].hasEnded }
            for index in running { watch(children[index].pid) }
            try Interruption.check()
            for index in ended {
                let status = children[index].status
                if case .exited(let code) = status, accepted.contains(code) { continue }
                let words = SystemFiles.text(lines[index].log).split(whereSeparator: \.isNewline).last ?? "no output"
                throw .failed("\(status): \(words)")
            }
            running.removeAll { ended.contains($0) }
            if running.isEmpty { break }
            if MonotonicClock.now() >= deadline {
                throw .failed("still running after \(NumberText.fixed(secondsMax, 0)) s")
            }
            MonotonicClock.sleep(seconds: 0.01)
        }
        return lines.map { SystemFiles.text($0.log) }
    }

    /// Runs a program that answers at once, with its errors in its output; nil if it does not answer.
    package static func ask(_ executable: String, _ arguments: [String]) -> CommandCapture.Output? {
        CommandCapture.run(["sh", "-c", "exec \"$0\" \"$@\" 2>&1", executable] + arguments, deadlineSeconds: 60)
    }

    /// Signals all running children at once, so that each has the whole grace period to clean up.
    static func stop(_ children: [ChildProcess], signalling: Bool = true) {
        for child in children where signalling { child.send(SIGTERM, toGroup: true) }
        let deadline = MonotonicClock.now() + UInt64(graceSeconds * 1e9)
        for child in children {
            let left = MonotonicClock.seconds(from: MonotonicClock.now(), to: max(deadline, MonotonicClock.now()))
            // A second SIGTERM would end it without clearing up.
            if !child.waitForExit(seconds: left) { child.killNow() }
        }
    }
}

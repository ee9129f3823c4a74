// `LoadGen doctor`: checks whether this machine is fit for measurements right now. Runs only short probes.
import ArgumentParser
import Base
import CommandOptions
import Foundation
import Glibc
import LabKit
import LoadCore
import UserInput

struct DoctorCommand: ParsableCommand, DirectCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract: "Checks whether this machine is fit for benchmarks, and suggests fixes; --selftest tests LoadGen.")

    @Option(
        help: "The folder whose disk is checked. Use the one that runs keep their data in.", typed: TypedOption.path)
    var folder: String = "."

    @Flag(help: "Exit with 4 when a check fails; warnings do not count.")
    var strict = false

    @Flag(help: "Test LoadGen itself instead, against mock servers that stall, fall behind and lose data.")
    var selftest = false

    enum Verdict: String { case ok = "ok  ", warning = "WARN", failure = "FAIL" }

    struct Finding: Hashable {
        var verdict: Verdict
        var check: String
        var detail: String
        /// How to fix the problem; nil if there is no advice.
        var remedy: String?
    }

    private static let watchedSeconds = 3
    private static let spaceBytesMin: UInt64 = 4 << 30
    private static let timerSeconds = (flagged: 0.001, voiding: 0.01)
    private static let syncSecondsMax = 0.01
    /// A faster sync is taken as a sign that nothing reached a disk.
    private static let syncSecondsMin = 5e-6

    func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        if selftest { return try SelfTest.run() }
        // Measure noise first, so that the other probes don't count as foreign load.
        let found = try noise() + floors() + [disk(), capacity(), Self.governor()] + machine()
        for finding in found {
            StandardOutput.write("\(finding.verdict.rawValue) \(finding.check): \(finding.detail)\n")
            if finding.verdict != .ok, let remedy = finding.remedy { StandardOutput.write("       \(remedy)\n") }
        }
        return strict && found.contains { $0.verdict == .failure } ? .invalid : .success
    }

    /// Applies the noise checks of a run to the idle machine.
    private func noise() -> [Finding] {
        var log = NoiseLog()
        for second in 1...Self.watchedSeconds {
            MonotonicClock.sleep(seconds: 1)
            log.mark("second \(second)", processes: [])
        }
        let remedies = [
            "no_other_load": "find the busy process: top", "no_steal": "the host is busy: measure at another time",
            "no_memory_pressure": "stop the programs that use the most memory",
            "steady_processor": "the processor's speed varies: \(ProgramName.loadGen) compare allows for that",
        ]
        return log.checks(knowsServers: true).map { check in
            Finding(
                verdict: check.passed ? .ok : check.voidsRun ? .failure : .warning, check: check.check,
                detail: check.detail, remedy: remedies[check.check])
        }
    }

    /// Probes the machine's floors. Only the timer is judged; the other floors are just shown.
    private func floors() -> [Finding] {
        let floors = MachineFloors.probe(sleeps: 1000)
        let others = floors.facts.filter { $0.name != "timer" }
        return [timer(floors.timer)] + others.map { Finding(verdict: .ok, check: $0.name, detail: $0.text) }
    }

    private func timer(_ floor: TimeFloor) -> Finding {
        let limits = Self.timerSeconds
        return Finding(
            verdict: floor.p99Seconds > limits.voiding
                ? .failure : floor.p99Seconds > limits.flagged ? .warning : .ok,
            check: "timer",
            detail: "a sleeping thread wakes \(NumberText.milliseconds(floor.p50Seconds)) ms late, p99 "
                + "\(NumberText.milliseconds(floor.p99Seconds)) ms",
            remedy: "shorter latencies can't be told apart from this machine's own delay")
    }

    private func disk() throws(LoadGenError) -> Finding {
        let floor = try LoadGenError.wrapping(DiskFloor.probe(folder: folder)) { .usage("\($0)") }
        let detail =
            "4 KiB are durable after \(NumberText.milliseconds(floor.p50Seconds)) ms, p99 "
            + "\(NumberText.milliseconds(floor.p99Seconds)) ms"
        guard floor.minimumSeconds >= Self.syncSecondsMin else {
            return Finding(
                verdict: .failure, check: "disk", detail: detail + ": too fast to have reached a disk",
                remedy: "choose a folder on a disk: \(ProgramName.loadGen) doctor --folder DIR")
        }
        return Finding(
            verdict: floor.p99Seconds > Self.syncSecondsMax ? .warning : .ok, check: "disk", detail: detail,
            remedy: "something else writes to this disk, or it is slow: iostat -x 1")
    }

    private func capacity() -> Finding {
        var disk = statvfs()
        let free = statvfs(folder, &disk) == 0 ? UInt64(disk.f_bavail) * UInt64(disk.f_frsize) : 0
        return Finding(
            verdict: free < Self.spaceBytesMin ? .warning : .ok, check: "room",
            detail: "\(free >> 20) MiB are free in \(folder)", remedy: "a run of one minute needs several GiB")
    }

    /// - Parameter path: the file with the first processor's governor. It is missing without frequency scaling.
    static func governor(
        _ path: String = "/sys/devices/system/cpu/cpu0/cpufreq/scaling_governor"
    ) -> Finding {
        let word = SystemFiles.text(path).split(whereSeparator: \.isWhitespace).first.map(String.init)
        return Finding(
            verdict: word == nil || word == "performance" ? .ok : .warning, check: "governor",
            detail: word ?? "this machine has no such setting", remedy: "cpupower frequency-set -g performance")
    }

    private func machine() -> [Finding] {
        let environment = RunEnvironment.capture(
            dataFolder: URL(fileURLWithPath: folder).standardizedFileURL.path, checkout: nil)
        let isShared = environment.processors < 8
        let isInMemory = ["tmpfs", "ramfs"].contains(environment.fileSystem)
        return [
            Finding(
                verdict: isShared ? .warning : .ok, check: "processors",
                detail: "\(environment.processors) × \(environment.cpu)",
                remedy: "three servers and LoadGen share these processors: compare only with runs on this machine"),
            Finding(
                verdict: isInMemory ? .failure : .ok, check: "file_system",
                detail: "\(environment.fileSystem) (\(environment.mountOptions))",
                remedy: "this file system is in memory: start LoadGen in a folder on a disk"),
            Finding(
                verdict: environment.build == "release" ? .ok : .warning, check: "build",
                detail: "LoadGen was built for \(environment.build)",
                remedy: "before a run, LoadGen rebuilds itself for release, unless --debug-ok is given"),
        ]
    }
}

// The machine that a comparison runs on: its clock, the folder of each run, and its noise. Tests simulate it.
import Base
import Foundation
import Glibc
import LabCluster
import LabKit
import LoadCore

protocol ComparisonMachine: AnyObject {
    /// The time since the comparison began.
    var seconds: Double { get }

    /// Gets ready for one run of one side, and returns an empty folder for it.
    func prepareRun(block: Int) throws(LoadGenError) -> String
    /// The checks of the machine's noise since checks were last returned. Empty if that time is too short to judge.
    func noiseChecks(after measurement: Measurement) -> [Check]
    func say(_ line: @autoclosure () -> String)
}

/// The machine that this process runs on.
final class LocalMachine: ComparisonMachine {
    private let folder: String
    private let claim: DataClaim
    private let begun: UInt64 = MonotonicClock.now()
    private var noise: NoiseLog = NoiseLog()
    private var times: ProcessorTimes = .now()
    /// The greatest share of a block's processor time that the hypervisor gave to others.
    private(set) var steal: Double = 0

    /// - Parameter data: holds one folder for each running comparison.
    init(data: String) throws(LoadGenError) {
        let folder = "\(data)/compare-\(getpid())"
        self.folder = folder
        claim = try DataClaim(folder)
    }

    /// Removes the data.
    func close() {
        try? FileManager.default.removeItem(atPath: folder)
        unlink(folder + ".log")
        claim.release()
    }

    var seconds: Double { MonotonicClock.seconds(from: begun, to: MonotonicClock.now()) }

    func prepareRun(block: Int) throws(LoadGenError) -> String {
        ChildProcess.pad(with: ComparisonRun.padding(ofBlock: block))
        do {
            if access(folder, F_OK) == 0 { try FileManager.default.removeItem(atPath: folder) }
            try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        } catch {
            throw .failed("can't empty \(folder): \(error)")
        }
        sync()
        return folder
    }

    func noiseChecks(after measurement: Measurement) -> [Check] {
        noise.mark(measurement.name, processes: [])
        let checks = noise.checks(knowsServers: measurement.knowsServers)
        guard !checks.isEmpty else { return [] }
        let now = ProcessorTimes.now()
        steal = max(steal, now.steal(since: times))
        (noise, times) = (NoiseLog(), now)
        return checks
    }

    func say(_ line: @autoclosure () -> String) { StandardError.write(line() + "\n") }
}

/// Processor time of the whole machine since its start, in clock ticks.
struct ProcessorTimes {
    var all: UInt64
    /// The time that the hypervisor gave to other virtual machines.
    var stolen: UInt64

    /// Reads /proc/stat; returns zeros if the file is missing.
    static func now() -> ProcessorTimes {
        let text = SystemFiles.text("/proc/stat")
        let times = text.prefix { $0 != "\n" }.split(separator: " ").dropFirst().prefix(8).map { UInt64($0) ?? 0 }
        return ProcessorTimes(all: times.reduce(0, &+), stolen: times.count == 8 ? times[7] : 0)
    }

    func steal(since before: ProcessorTimes) -> Double {
        guard all > before.all, stolen >= before.stolen else { return 0 }
        return Double(stolen - before.stolen) / Double(all - before.all)
    }
}

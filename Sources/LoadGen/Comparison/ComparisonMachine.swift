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
        if !checks.isEmpty { noise = NoiseLog() }
        return checks
    }

    func say(_ line: @autoclosure () -> String) { StandardError.write(TerminalLines.paragraph(line())) }
}

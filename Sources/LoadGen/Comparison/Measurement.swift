// A measurement is one run of LoadGen in its own process and gives one or more figures. Server measurements start three
// fresh servers. A run fails if it did not use the requested options, so a fallback to POSIX is never reported as
// io_uring.
import Foundation
import LabCluster
import LabKit
import LoadCore
import StorageLab

/// What a figure counts.
package enum Quantity: String, CaseIterable, Codable, Sendable {
    case rate = "ops/s"
    case latency = "ms"
    case memory = "MiB"
    /// Processor time of a whole measurement.
    case processor = "CPU s"
    /// Processor time of one operation.
    case cost = "CPU µs/op"
    /// Sent to storage for each byte that was put.
    case written = "B/B"
    /// Events and bytes of one operation.
    case count = "/op"
    case bytes = "B/op"

    var isLessBetter: Bool { self != .rate }
    /// Whether people say faster and slower, not less and more.
    var isSpeed: Bool { self == .rate || self == .latency }
}

/// The duration and size of each measurement.
package struct MeasurementSize: Hashable, Sendable {
    var diskSeconds = 2.0
    var serverSeconds = 3.0
    var warmupSeconds = 1.0
    var skipListSeconds = 1.0
    /// The faults of one sample of failover.
    var trials = 3
    var fileBytes = 512 << 20
    /// Scales the number of keys in each store.
    var keyShare = 1.0
    var isQuick = false

    package static let full = MeasurementSize()
    package static let quick = MeasurementSize(
        diskSeconds: 0.5, serverSeconds: 1, warmupSeconds: 0.3, skipListSeconds: 0.2, trials: 1, fileBytes: 128 << 20,
        keyShare: 0.25, isQuick: true)
}

package struct Measurement: Sendable {
    enum Work: Sendable {
        case workload(SampledWorkload)
        /// Nothing is run, for this reason.
        case untouched(String)
        /// `LoadGen disk`.
        case disk([String])
        /// `LoadGen storage`: verbs in their order, and which of them are counted.
        case storage(verbs: [String], counted: Set<String>, options: [String], keys: Int)
        /// `LoadGen suite quick`; ends by reading back its keys and the ingest topic after kill -9.
        case server(options: [String], scenarios: [String])
    }

    /// The scenario whose figure is the longest time without an acknowledged write when the leader is killed.
    package static let failover = "failover"

    package let name: String
    let work: Work
    /// Its own sides, as options on top of the preset's one side; empty if it takes the preset's sides.
    var variants: [(name: String, options: [String])] = []

    /// The options that can affect the figures.
    var depends: Set<ComparedOption> {
        switch work {
        case .disk: [.io]
        case .storage: [.io, .allocator, .engine]
        case .server, .workload, .untouched: Set(ComparedOption.allCases)
        }
    }

    /// The result rows, in the order of `figures`.
    package var rows: [(name: String, quantity: Quantity)] {
        switch work {
        case .workload(let workload): workload.rows.map { ($0.name, $0.figure.quantity) }
        case .untouched: []
        case .disk: [(name, .rate)]
        case .storage(let verbs, let counted, _, _):
            verbs.filter(counted.contains).map { ("\(name) \($0)", .rate) } + [("\(name) peak memory", .memory)]
        case .server(_, let scenarios): scenarios.map { ("\(name) \($0)", $0 == Self.failover ? .latency : .rate) }
        }
    }

    func sides(of preset: [ComparisonSide]) -> [ComparisonSide] {
        guard !variants.isEmpty, let only = preset.first else { return preset }
        return variants.map { ComparisonSide(name: $0.name, executable: only.executable, options: $0.options) }
    }

    /// The measurement on each of these sides.
    /// - Throws: `usage` if a side refuses its options.
    func work(_ preset: [ComparisonSide], _ size: MeasurementSize) throws(LoadGenError) -> ComparedWork {
        let sides = sides(of: preset)
        switch work {
        case .untouched(let reason):
            return .untouched(name, reason: reason)
        case .workload(let workload):
            for side in sides { try workload.check(side, size) }
            return workload.work(name, sides, size)
        case .disk, .storage, .server:
            return ComparedWork(name: name, sides: sides.map(\.name), rows: ComparedRow.marked(rows)) {
                index, folder, seed throws(LoadGenError) in
                try measure(sides[index], size, folder: folder, seed: seed)
            }
        }
    }

    private func measure(
        _ side: ComparisonSide, _ size: MeasurementSize, folder: String, seed: UInt64
    ) throws(LoadGenError) -> SideOutcome {
        let line = arguments(side, size, folder: folder, seed: seed)
        var outcome = SideOutcome(figures: [])
        switch work {
        case .workload, .untouched: break
        case .disk:
            outcome.figures = try figures(of: DiskSample.measure(by: side.executable, line, folder: folder), on: side)
        case .storage(let verbs, let counted, _, _):
            _ = try ChildRun.run(side.executable, line, log: folder + ".log")
            let result = try StorageResult(below: folder)
            try check(result.report.identity, on: side)
            outcome.figures = verbs.filter(counted.contains).map(result.rate) + [result.mebibytes("peak")]
        case .server(_, let scenarios):
            _ = try ChildRun.run(side.executable, line, log: folder + ".log")
            let report = try Self.report(below: folder)
            try check(report.identity, on: side)
            outcome.figures = scenarios.map { name in
                if name == Self.failover {
                    return report.failover?.trials.first { !$0.censored }.map { $0.gapSeconds * 1000 }
                }
                return report.scenarios.first { $0.scenario == name }?.operationsPerSecond
            }
            outcome.checks = report.checks
            outcome.settings = ComparisonReport.Side.settings(of: report, options: side.options)
        }
        let missing = zip(rows, outcome.figures).filter { ($0.1 ?? 0) <= 0 }.map(\.0.name)
        guard missing.isEmpty else { throw .failed("no figure of " + missing.joined(separator: ", ")) }
        return outcome
    }

    /// LoadGen's command line.
    /// - Parameters:
    ///   - folder: empty, for data and results.
    ///   - seed: seeds keys and file offsets; the same for all sides of a block.
    package func arguments(_ side: ComparisonSide, _ size: MeasurementSize, folder: String, seed: UInt64) -> [String] {
        func positions(_ runtimeOptions: [ComparedOption]) -> [String] {
            runtimeOptions.map { "--\($0.rawValue)=\(side.position($0))" }
        }
        switch work {
        case .workload(let workload): return workload.arguments(side, size)
        case .untouched: return []
        case .disk(let options):
            return ["disk"] + options + positions([.io]) + [
                "--seconds=\(size.diskSeconds)", "--seed=\(seed)", "--file-size=\(size.fileBytes)",
                "--folder=\(folder)",
            ]
        case .storage(let verbs, _, let options, let keys):
            return ["storage"] + verbs + options + positions([.io, .allocator, .engine]) + [
                "--num=\(Int(Double(keys) * size.keyShare))", "--seed=\(seed)", "--db=\(folder)/store",
                "--results=\(folder)",
            ]
        case .server(let options, let scenarios):
            // Older commits don't know --security.
            let runtimeOptions = ComparedOption.allCases.filter { $0 != .security || side.changed[$0] != nil }
            let faults = scenarios.contains(Self.failover) ? "--trials=1" : "--no-failover"
            return ["suite", "quick", faults] + options + positions(runtimeOptions) + [
                "--duration=\(size.serverSeconds)", "--seed=\(seed)", "--results=\(folder)",
            ]
        }
    }

    private func figures(of sample: DiskSample, on side: ComparisonSide) throws(LoadGenError) -> [Double?] {
        guard sample.backend == side.position(.io) else {
            throw .failed("ran on '\(sample.backend)', not on \(side.position(.io))")
        }
        return [sample.operationsPerSecond]
    }

    /// - Throws: `failed` when a run used something else than it was asked to.
    private func check(_ identity: RunIdentity, on side: ComparisonSide) throws(LoadGenError) {
        let options = ComparedOption.allCases.filter(depends.contains)
        let (ran, wanted) = (options.map { $0.value(in: identity) }, options.map(side.position))
        guard ran != wanted else { return }
        throw .failed("ran on '\(ran.joined(separator: " "))', not on \(wanted.joined(separator: " "))")
    }

    static func report(below folder: String) throws(LoadGenError) -> RunReport {
        try StoredRun.read(run(below: folder))
    }

    /// The folder of the one run in a folder of results.
    static func run(below folder: String) throws(LoadGenError) -> String {
        let runs = (try? FileManager.default.contentsOfDirectory(atPath: folder + "/runs")) ?? []
        guard runs.count == 1 else { throw .failed("no result was written") }
        return folder + "/runs/" + runs[0]
    }
}

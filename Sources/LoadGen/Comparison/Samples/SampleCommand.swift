// A run of LoadGen in a process of its own, which gives one sample of one side. Its figures come from result files.
import Foundation
import LabCluster
import LabKit
import LabScenarios
import LoadCore
import StorageLab
import UserInput

struct SampleCommand {
    enum Subject: Hashable {
        case run(Workload)
        /// `run` with a name that this build does not know. The side's LoadGen may know it.
        case runUnknown(String)
        /// `run` with its loads in options.
        case scenario
        case failover
        case storage([StorageVerb])
        case disk(DiskPattern)

        fileprivate var words: [String] {
            switch self {
            case .run(let workload): ["run", workload.row]
            case .runUnknown(let name): ["run", name]
            case .scenario: ["run"]
            case .failover: ["failover"]
            case .storage(let verbs): ["storage"] + verbs.map(\.rawValue)
            case .disk(let pattern): ["disk", pattern.rawValue]
            }
        }

        /// The name of a workload in results.
        var name: String { words[words.count - 1] }
        /// Whether it runs servers, and writes its report with `--sample`.
        var isWorkload: Bool { self == .failover || words[0] == "run" }
    }

    let side: ComparisonSide
    let subject: Subject
    let options: [RunOption]
    /// Whether a workload also restarts its servers and reads everything back, which takes some seconds.
    var readsBack: Bool = false

    /// The time that a workload gets to start its servers and to write the keys that it reads.
    private static let preparationSecondsMax: Double = 900
    /// The exit statuses with which a run has written its report.
    private static let reportingStatuses: [ExitStatus] = [.success, .failed, .dataLost, .thresholdMissed]

    /// The command line without what differs from sample to sample.
    var arguments: [String] { subject.words + options.map(\.word) }

    /// The command line of one sample, whose data and results go to `folder`.
    func arguments(folder: String, seed: UInt64) -> [String] {
        let places =
            switch subject {
            case .disk: ["--folder=\(folder)"]
            case .storage: ["--db=\(folder)/store", "--results=\(folder)"]
            case .run, .runUnknown, .scenario, .failover:
                [readsBack ? "--results=\(folder)" : "--sample=\(folder)/run.json"]
            }
        return arguments + ["--seed=\(seed)"] + places
    }

    /// Lets the side's LoadGen and its server judge a workload's command line. It starts no node.
    func check() throws(LoadGenError) {
        guard subject.isWorkload else { return }
        guard let answer = ChildRun.ask(side.executable, arguments + ["--check-only"]) else {
            throw .cluster("side \(TypedValue.quoted(side.name)): \(side.executable) does not answer")
        }
        guard answer.status != 0 else { return }
        let said = answer.text.split(separator: "\n").first { !$0.hasPrefix("debug build") } ?? "no reason is known"
        var text = "side \(TypedValue.quoted(side.name)): \(said.trimmingPrefix(#/\S+: /#))"
        if options.value(of: "compression") != nil, said.contains("compression") {
            text += ". The servers' own flag is --server-options '--compression …'"
        }
        throw answer.status == ExitStatus.usage.rawValue ? .usage(text) : .cluster(text)
    }

    /// Runs the command, and returns what it has printed.
    @discardableResult
    func run(folder: String, seed: UInt64, adding more: [String] = []) throws(LoadGenError) -> String {
        try ChildRun.run(side.executable, arguments(folder: folder, seed: seed) + more, log: folder + ".log")
    }

    /// Runs a workload. It returns the report of a failed run too, because that report may show lost data.
    func runWorkload(folder: String, seed: UInt64) throws(LoadGenError) -> RunReport {
        let loadSeconds = ["duration", "warmup"].compactMap(options.value).compactMap { try? TypedOption.seconds($0) }
        // Phases and traces bring their own duration.
        let ownSeconds = options.value(of: "duration") == nil ? RateProfile.secondsMax : 0
        let output = try ChildRun.together(
            side.executable, [(arguments(folder: folder, seed: seed), folder + ".log")],
            secondsMax: Self.preparationSecondsMax + 2 * loadSeconds.reduce(ownSeconds, +),
            accepting: Set(Self.reportingStatuses.map(\.rawValue)))[0]
        guard let report = try? StoredRun.read(readsBack ? StoredRun.only(in: folder) : folder + "/run.json") else {
            throw .failed("\(side.name) gave no result: \(output.split(separator: "\n").last ?? "no output")")
        }
        return report
    }

    func runDisk(folder: String, seed: UInt64) throws(LoadGenError) -> DiskSample {
        let file = folder + "/disk.json"
        try run(folder: folder, seed: seed, adding: ["--sample=\(file)"])
        guard let data = FileManager.default.contents(atPath: file),
            let sample = try? JSONDecoder().decode(DiskSample.self, from: data)
        else { throw .failed("no result was written") }
        try requireAskedValues(settings: []) { _ in sample.backend }
        return sample
    }

    /// Takes the figures of `rows` from a workload's report.
    /// - Throws: `failed` if the run failed, or if its servers fell back to another value of a compared option.
    func outcome(of report: RunReport, rows: [ComparedRow]) throws(LoadGenError) -> SideOutcome {
        // Lost data must reach the comparison's checks, even from a run that failed.
        guard report.state == .complete || report.dataCheckFailed else {
            throw .failed("\(side.name): \(report.failure?.split(separator: "\n").first ?? "the run was stopped")")
        }
        var outcome = SideOutcome(
            figures: rows.map { $0.figure?.value(in: report, load: $0.load) }, checks: report.checks,
            unchecked: report.unchecked)
        outcome.entry = HistoryEntry(report)
        guard subject != .run(.skiplist) else { return outcome }
        try requireAskedValues(in: report)
        outcome.settings = ComparisonReport.Side.settings(of: report, options: side.options)
        outcome.functionTimes = ProfileDifference.times(in: report)
        return outcome
    }

    func requireAskedValues(in report: RunReport) throws(LoadGenError) {
        try requireAskedValues(settings: report.serverSettings ?? []) { $0.value(in: report.identity) }
    }

    /// Throws `failed` if the run fell back to another value of a compared option, however that was asked for.
    /// - Parameter settings: what the servers made of their flags, variables and file.
    private func requireAskedValues(settings: [ServerSetting], used: (ComparedOption) -> String) throws(LoadGenError) {
        // An old server can't show its settings.
        let flags = options.filter { $0.name == "server-options" }.compactMap(\.value).joined(separator: " ")
            .split { " ='\"".contains($0) }.map(String.init)
        for option in ComparedOption.allCases {
            let name = option.rawValue
            let shown = settings.first { $0.name == name && $0.source != .standard }?.value
            let flag = Array(zip(flags, flags.dropFirst())).last { $0.0 == "--" + name }?.1
            guard let typed = shown ?? flag ?? options.value(of: name) else { continue }
            let asked = OptionValue.ioName(TypedValue.word(typed))
            guard asked != "auto", asked != used(option) else { continue }
            throw .failed(
                "side \(TypedValue.quoted(side.name)) asked for \(name) \(asked), but ran with \(used(option))"
                    + (option == .io ? "; `\(ProgramName.server) doctor` says why" : ""))
        }
    }
}

/// A finished run of `LoadGen storage --results`.
struct StorageResult {
    let report: RunReport
    /// The run's run.prom. No other file has the memory, and every release writes it there.
    private let metrics: MetricsPage

    init(below folder: String) throws(LoadGenError) {
        let run = try StoredRun.only(in: folder)
        report = try StoredRun.read(run)
        metrics = MetricsPage(Array(try StoredRun.text(of: run + "/run.prom").utf8))
    }

    /// The last run of a verb.
    func row(_ verb: StorageVerb) -> ScenarioResult? { report.scenarios.last { $0.scenario == "storage_\(verb)" } }

    /// The rate of one thread, as db_bench's time for one operation gives it.
    func rate(_ verb: StorageVerb) -> Double? { row(verb).map { $0.operationsPerSecond / Double(max(1, $0.clients)) } }

    /// The process's memory in MiB: the highest value of all verbs.
    /// - Parameter kind: `peak` or `steady`.
    func mebibytes(_ kind: String) -> Double? {
        metrics.samples("loadgen_storage_\(kind)_resident_bytes").map(\.value).max().map { $0 / 1_048_576 }
    }
}

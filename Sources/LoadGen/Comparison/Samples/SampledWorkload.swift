// One workload on any sides. Each sample is a `LoadGen run` or `LoadGen failover` in a process of its own, so a
// comparison can load whatever a run can, and has the same checks.
import LabCluster
import LabKit
import LabScenarios
import LoadCore
import UserInput

struct SampledWorkload: Sendable {
    typealias Row = (name: String, figure: RunFigure)

    static let skipList: String = "skiplist"
    /// For starting servers and writing the keys that a workload reads.
    private static let preparationSecondsMax: Double = 900
    /// After these, a run has written its report.
    private static let reportingStatuses: [ExitStatus] = [.success, .failed, .dataLost, .thresholdMissed]

    /// As `LoadGen run` names it, or `failover`.
    let workload: String
    /// For all sides, in the form of ``RunWords/options``.
    let options: [String]
    /// The primary one first.
    var rows: [Row]
    /// Further rows, which explain a difference and give no advice. `cause` names a cost that can be a reason for it.
    var details: [(row: Row, cause: String?)] = []
    /// Whether each run also restarts its servers and reads everything back, which takes some seconds.
    var readsBack: Bool = false

    /// - Parameters:
    ///   - name: the beginning of the rows' names, if it is not the workload's.
    ///   - isPaced: the rate is given, so the latency tells the sides apart.
    init(_ workload: String, options: [String] = [], name: String? = nil, isPaced: Bool = false) {
        self.workload = workload
        self.options = options
        let name = name ?? workload
        switch workload {
        case Measurement.failover:
            rows = [(name, .gap)]
        case Self.skipList:
            rows = [
                ("\(name) put", .memtablePuts), ("\(name) get", .memtableGets),
                ("\(name) time to free", .memtableFree), ("\(name) resident memory", .memtableMemory),
            ]
        default:
            let speeds: [Row] = [(name, .rate), ("\(name) p99", .p99)]
            rows = (isPaced ? speeds.reversed() : speeds) + [("\(name) server CPU", .processor)]
        }
        if workload == Workload.transact.row {
            rows += [("\(name) p50", .p50), ("\(name) generator CPU", .generatorProcessor)]
            // Only reading back shows that the transactions were atomic.
            readsBack = true
        }
    }

    /// What the user asks for with `compare run`.
    init(typed words: [String], sides: [ComparisonSide]) throws(LoadGenError) {
        let sorted = try RunWords(words)
        guard sorted.operands.count == 1 else {
            let found =
                sorted.operands.isEmpty ? "" : ", not \(TypedValue.quoted(sorted.operands.joined(separator: " ")))"
            throw .usage("compare run needs one workload, such as kv_write\(found); put each --side in quotes")
        }
        let known = Workload(argument: sorted.operands[0])
        let hasRate = sides.contains { RunWords.value(of: "rate", in: sorted.options + $0.options) != nil }
        self.init(
            known?.row ?? TypedValue.word(sorted.operands[0]), options: sorted.options,
            isPaced: hasRate || ["e2e", "deliver", "fanout"].contains(known?.row))
        if workload != Measurement.failover, workload != Self.skipList { addDetails(hasKinds: known?.mix != nil) }
    }

    /// A row that a run has no figure for is left out of the result.
    private mutating func addDetails(hasKinds: Bool) {
        if !rows.contains(where: { $0.figure == .p50 }) { details.append((("\(workload) p50", .p50), nil)) }
        for kind in hasKinds ? KeyValueMix.kindNames : [] {
            for (name, quantile) in [("p50", 0.5), ("p99", 0.99)] {
                details.append((("\(workload) \(kind) \(name)", .latency(of: kind, quantile: quantile)), nil))
            }
        }
        for (stage, place) in WriteStages.names {
            details.append((("\(workload) stage \(stage)", .stage(stage)), place))
        }
        let costs: [Row] = [
            ("user time", .userTime), ("kernel time", .kernelTime), ("context switches", .contextSwitches),
            ("page faults", .pageFaults), ("system calls", .systemCalls), ("syncs", .syncs),
            ("disk flushes", .diskFlushes), ("disk bytes", .diskBytes), ("network bytes", .networkBytes),
        ]
        // Most page faults of a young server don't depend on its load, so any slower side has more for an operation.
        for cost in costs {
            details.append((("\(workload) \(cost.name)", cost.figure), cost.figure == .pageFaults ? nil : cost.name))
        }
        details.append((("\(workload) resident memory", .residentMemory), nil))
    }

    /// The command line of one side, without what differs from sample to sample.
    func arguments(_ side: ComparisonSide, _ size: MeasurementSize) -> [String] {
        let compared = ComparedOption.allCases.filter { workload != Self.skipList || $0 == .allocator }
        let given =
            options + compared.compactMap { name in side.changed[name].map { "--\(name.rawValue)=\($0)" } }
            + side.options
        let lengths: KeyValuePairs<String, String> =
            switch workload {
            case Measurement.failover: ["trials": "\(size.trials)"]
            case Self.skipList: ["duration": "\(size.skipListSeconds)"]
            default: ["duration": "\(size.serverSeconds)", "warmup": "\(size.warmupSeconds)"]
            }
        let defaults = lengths.filter { RunWords.value(of: $0.key, in: given) == nil }.map { "--\($0.key)=\($0.value)" }
        // A debug build must not rebuild itself here. Its check release_build voids the comparison.
        let flags = ["--debug-ok"] + (size.isQuick ? ["--quick"] : [])
        return (workload == Measurement.failover ? [workload] : ["run", workload]) + defaults + given + flags
    }

    /// Lets the side's LoadGen and its server judge the command line. It starts no node.
    func check(_ side: ComparisonSide, _ size: MeasurementSize) throws(LoadGenError) {
        let line = arguments(side, size) + ["--check-only"]
        guard let answer = ChildRun.ask(side.executable, line) else {
            throw .cluster("side \(TypedValue.quoted(side.name)): \(side.executable) does not answer")
        }
        guard answer.status != 0 else { return }
        let said = answer.text.split(separator: "\n").first { !$0.hasPrefix("debug build") } ?? "no reason is known"
        var text = "side \(TypedValue.quoted(side.name)): \(said.trimmingPrefix(#/\S+: /#))"
        if RunWords.value(of: "compression", in: line) != nil, said.contains("compression") {
            text += ". The servers' own flag is --server-options '--compression …'"
        }
        throw answer.status == ExitStatus.usage.rawValue ? .usage(text) : .cluster(text)
    }

    func work(_ name: String, _ sides: [ComparisonSide], _ size: MeasurementSize) -> ComparedWork {
        var marked = rows.enumerated().map { ComparedRow($1.name, $1.figure.quantity, isPrimary: $0 == 0) }
        marked += details.map { ComparedRow($0.row.name, $0.row.figure.quantity, detail: RowDetail(cause: $0.cause)) }
        let knowsServers = sides.allSatisfy { RunWords.value(of: "endpoints", in: options + $0.options) == nil }
        return ComparedWork(name: name, sides: sides.map(\.name), rows: marked, knowsServers: knowsServers) {
            index, folder, seed throws(LoadGenError) in
            try outcome(of: run(sides[index], size, folder: folder, seed: seed), on: sides[index])
        }
    }

    private func run(
        _ side: ComparisonSide, _ size: MeasurementSize, folder: String, seed: UInt64
    ) throws(LoadGenError) -> RunReport {
        let file = folder + "/run.json"
        let line = arguments(side, size) + ["--seed=\(seed)", readsBack ? "--results=\(folder)" : "--sample=\(file)"]
        let loadSeconds = ["duration", "warmup"].compactMap { name in
            RunWords.value(of: name, in: line).flatMap { try? TypedOption.seconds($0) }
        }
        let output = try ChildRun.together(
            side.executable, [(line, folder + ".log")],
            secondsMax: Self.preparationSecondsMax + 2 * loadSeconds.reduce(0, +),
            accepting: Set(Self.reportingStatuses.map(\.rawValue)))[0]
        do {
            return try readsBack ? Measurement.report(below: folder) : StoredRun.read(file)
        } catch {
            throw .failed("\(side.name) gave no result: \(output.split(separator: "\n").last ?? "no output")")
        }
    }

    /// - Throws: `failed` if the run failed, or if its servers fell back to another value of a compared option.
    func outcome(of report: RunReport, on side: ComparisonSide) throws(LoadGenError) -> SideOutcome {
        // Lost data must reach the comparison's checks, even from a run that failed.
        guard report.state == .complete || report.dataCheckFailed else {
            throw .failed("\(side.name): \(report.failure?.split(separator: "\n").first ?? "the run was stopped")")
        }
        var outcome = SideOutcome(
            figures: (rows + details.map(\.row)).map { $0.figure.value(in: report) },
            checks: report.checks + [rows[0].figure.check(in: report)].compactMap(\.self))
        guard workload != Self.skipList else { return outcome }
        for (option, wanted) in side.changed where option.value(in: report.identity) != wanted {
            throw .failed("ran on \(option.value(in: report.identity)), not on \(wanted)")
        }
        outcome.settings = ComparisonReport.Side.settings(of: report, options: side.options)
        outcome.functionTimes = ProfileDifference.times(in: report)
        return outcome
    }
}

// The checks that several scenarios add to their run. Docs/Measure/Honesty.md lists them.
import LabKit
import LoadCore

extension RunRecord {
    static let preparedCheck: String = "data_prepared"
    static let judgedCheck: String = "history_judged"
    /// Time limit of the linearizability check.
    private static let judgeSeconds = 30.0

    /// Adds a check whose failure voids the run.
    func check(_ name: String, passed: Bool, detail: String, isAboutData: Bool = false) {
        add(Check(name, passed: passed, detail: detail, isAboutData: isAboutData))
    }

    /// Adds a check whose failure leaves the run valid.
    func warn(_ name: String, unless passed: Bool = false, detail: String) {
        add(Check(name, passed: passed, detail: detail, voidsRun: false))
    }

    /// Prints a checker's verdict and adds its check.
    func judge(_ verdict: some CheckerVerdict) {
        progress.say(verdict.line)
        for example in verdict.examples { progress.say("  \(example)") }
        add(verdict.check)
    }

    /// Checks that the history is linearizable and adds the verdict to the report.
    func judge(_ history: [KeyOperation]) {
        var checker = LinearizabilityChecker()
        checker.secondsMax = Self.judgeSeconds
        let size = "\(NumberText.grouped(UInt64(history.count))) operations on contended keys"
        let verdict = checker.check(history)
        switch verdict {
        case .linearizable: progress.say("linearizable: yes (\(size))")
        case .violated(let key, _):
            progress.say("linearizable: NO, see \(key) (\(size))")
            for position in checker.witness(of: key, in: history) {
                let operation = history[position]
                let end = operation.end.map(String.init) ?? "unknown"
                progress.say("  \(operation.action) from \(operation.start) to \(end)")
            }
        case .unknown(let key): progress.say("linearizable: unknown, \(key) takes too long to judge (\(size))")
        }
        if case .unknown = verdict {
            warn(Self.judgedCheck, detail: size)
        } else {
            let passed = verdict == .linearizable && !history.isEmpty
            check("history_linearizable", passed: passed, detail: size, isAboutData: true)
        }
    }

    /// Adds a check that every read of a scenario returned a correct value.
    func checkValues(_ scenario: String, _ findings: [ReadFindings]) {
        let wrong = findings.reduce(0) { $0 + $1.lost + $1.corrupt }
        let example = findings.lazy.compactMap(\.examples.first).first
        check(
            "\(scenario)_values", passed: wrong == 0,
            detail: example ?? "every value read was the newest acknowledged one", isAboutData: true)
    }

    /// Adds a check that the loads of a complete run meet their thresholds, if there are any.
    func checkThresholds() {
        guard report.state == .complete, !thresholds.isEmpty else { return }
        let isAlone = Set(report.scenarios.map(\.load)).count == 1
        addThresholdCheck(
            misses: thresholds.sorted { $0.key < $1.key }.flatMap { name, limits in
                Self.misses(limits, of: report.scenarios.filter { $0.load == name }).map {
                    isAlone ? $0 : "\(name): \($0)"
                }
            })
    }

    /// The same at once, for a workload that has one generator and no other load beside it.
    func checkThresholds(_ thresholds: [WorkloadPlan.Threshold], of rows: [ScenarioResult]) {
        if !thresholds.isEmpty { addThresholdCheck(misses: Self.misses(thresholds, of: rows)) }
    }

    /// - Parameter rows: a load's rows; the first is the row of all operations.
    static func misses(_ thresholds: [WorkloadPlan.Threshold], of rows: [ScenarioResult]) -> [String] {
        thresholds.flatMap { threshold -> [String] in
            let row = threshold.kind.map { kind in rows.first { $0.operation == "\(kind)" } } ?? rows.first
            let allowsErrors = thresholds.contains {
                $0.objective.limitsErrors && ($0.kind == nil || $0.kind == threshold.kind)
            }
            let misses =
                row.map { threshold.objective.misses(of: RatePoint($0), allowingErrors: allowsErrors) }
                ?? ["nothing was measured"]
            return misses.map { miss in threshold.kind.map { "\($0):\(miss)" } ?? miss }
        }
    }

    /// Adds the check of the thresholds. It also fails if the data was not prepared as the workload describes.
    func addThresholdCheck(misses: [String]) {
        let misses = misses + report.checks.filter { $0.check == Self.preparedCheck && !$0.passed }.map(\.detail)
        warn(
            Check.threshold, unless: misses.isEmpty,
            detail: misses.isEmpty ? "all thresholds are met" : misses.joined(separator: "; "))
    }

    /// Voids the run if some of the data that the workload reads was not written.
    func checkPreparation(_ result: LoopResult, of things: String) {
        let failed = result.all.counts.error + result.all.counts.unknown
        guard failed > 0 else { return }
        let detail = "\(NumberText.grouped(failed)) \(things) were not acknowledged before the measurement"
        check(Self.preparedCheck, passed: false, detail: detail + (result.firstError.map { ": \($0)" } ?? ""))
    }

    /// Adds what was read back, with its checks.
    /// - Parameter note: names what was not read back.
    func add(_ result: VerificationResult, note: String? = nil) {
        attach(result, as: \.verification)
        // If nothing was read back, the check must not pass. The table says that nothing was read back.
        guard result.keysChecked + result.recordsChecked + result.lost + result.corrupt > 0 else { return }
        check(
            "acknowledged_writes_present", passed: result.lost == 0 && result.corrupt == 0,
            detail: "\(result.lost) lost, \(result.corrupt) corrupt of "
                + "\(result.keysChecked) keys and \(result.recordsChecked) records"
                + (note.map { "; \($0)" } ?? ""), isAboutData: true)
        check(
            "no_duplicate_records", passed: result.recordsDuplicated == 0,
            detail: "\(result.recordsDuplicated) records appear twice")
    }
}

// Whether one figure may be quoted, how uncertain it is, and what helps. It is derived from a run's other fields, so
// runs of older versions have it too.

package struct FigureVerdict: Encodable, Hashable, Sendable {
    /// Ordered from the least to the most severe.
    package enum Status: String, Encodable, CaseIterable, Sendable {
        case valid
        /// The machine was too noisy during its window.
        case disturbed
        /// The figure is wrong, or the run did not end by itself.
        case notValid = "not_valid"
    }

    /// A row, or a rate of a curve.
    package let figure: String
    package private(set) var status: Status = .valid
    package private(set) var quotable: Bool = true
    /// How far the figure may be off, as a share of it: its scatter, and the noise above the first limits. The figure
    /// is the rate of a closed loop, the p99 of an open one, and the longest gap of a failover. Nil when unknown.
    package private(set) var uncertainty: Double?
    /// Why it must not be quoted, or what noise adds to its uncertainty.
    package private(set) var reason: String?
    package private(set) var remedy: String?
    /// The names of the checks that warn about it.
    package private(set) var warnings: [String] = []
    /// The number of windows that were measured. The figure is from the last one.
    package let windows: Int

    /// Tells readers what `±` means, and how to reduce it.
    static let explanation: String =
        "± is a figure's uncertainty: its variation during the measurement, plus the noise of a shared machine. "
        + "To reduce it, use a longer --duration or dedicated processors. To compare two setups, use 'compare'."

    init(_ measured: MeasuredFigure, in report: RunReport) {
        let name = measured.name
        (figure, windows) = (name, 1 + (measured.noise?.discarded?.count ?? 0))
        let noises = measured.disturbances.filter { $0.degree != .none }
        let shares = noises.map(\.share) + [measured.scatter].compactMap(\.self)
        uncertainty = shares.isEmpty ? nil : shares.reduce(0, +)
        // A check of the machine names every affected window, but not how badly. The window's own noise gives that.
        let row = report.scenarios.first { $0.scenario == name }
        let own = [name] + report.scenarios.filter { row?.isPart(of: $0) == true }.map(\.scenario)
        let failed = report.checks.filter { check in
            guard !check.passed, check.check != Check.threshold else { return false }
            guard let figures = check.figures else { return true }
            return !check.isNoise && figures.contains(where: own.contains)
        }
        warnings =
            failed.filter { !$0.isFailure }.map(\.check) + noises.filter { $0.degree == .warning }.map(\.limit.check)
        var cause = noises.max { $0.share < $1.share }.map { (check: $0.limit.check, text: $0.text) }
        if let wrong = failed.first(where: \.isAboutData) ?? failed.first(where: \.voidsRun) {
            status = .notValid
            cause = (wrong.check, wrong.detail)
        } else if report.state != .complete {
            status = .notValid
            cause = ("", "the run did not reach its end")
        } else if let severest = measured.severest {
            status = .disturbed
            cause = (severest.limit.check, severest.text)
        }
        (quotable, reason) = (status == .valid, cause?.text)
        remedy = cause.flatMap { CheckTable.rule(of: $0.check)?.remedy }
    }

    /// `± 4 %`, `valid`, `DISTURBED` or `NOT VALID`.
    var text: String {
        guard quotable else { return status == .disturbed ? "DISTURBED" : "NOT VALID" }
        let size = uncertainty.map { "± \(NumberText.fixed(max(1, ($0 * 100).rounded(.up)), 0)) %" } ?? "valid"
        return warnings.isEmpty ? size : "\(size), with care"
    }
}

extension Check {
    /// Whether the check is about noise in the windows of certain figures. Older versions judged only the whole run.
    var isNoise: Bool { figures != nil && CheckTable.isAboutMachine(check) }
}

extension RunReport {
    /// One for each row, and for each rate of a curve.
    package var figureVerdicts: [FigureVerdict] { measuredFigures.map { FigureVerdict($0, in: self) } }

    /// The verdict on a row, also if the run lacks it.
    package func verdict(on row: String) -> FigureVerdict {
        let found = scenarios.first { $0.scenario == row }.map { MeasuredFigure($0) }
        return FigureVerdict(found ?? MeasuredFigure(name: row, noise: nil), in: self)
    }

    /// Whether noise alone keeps the run from being valid.
    var isOnlyDisturbed: Bool {
        state == .complete && !valid && checks.allSatisfy { $0.passed || !$0.voidsRun || $0.isNoise }
    }
}

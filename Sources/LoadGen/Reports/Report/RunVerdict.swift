// Whether a run's numbers may be quoted, and why, in one line.

/// The verdict on a run, with its reason.
struct RunVerdict {
    /// `Valid`, `Disturbed`, `Not valid`, `Data lost or wrong`, `Aborted` or `Failed`.
    let word: String
    let reason: String

    var message: String { "\(word): \(reason)" }

    /// More figures than these are counted, not named.
    private static let namesMax: Int = 4

    init(_ report: RunReport) {
        let word = RunPage.word(report)
        self.word = word.prefix(1).uppercased() + word.dropFirst()
        let failed = report.checks.filter { !$0.passed }
        if report.dataCheckFailed {
            reason = Self.first(of: failed.filter(\.isAboutData))
        } else if report.state != .complete {
            let line: Substring? = report.failure?.split(separator: "\n").first
            reason = line.map { String($0) } ?? "the run was interrupted; these are the results so far"
        } else if !report.valid {
            let voiding = failed.filter { $0.voidsRun && !$0.isNoise } + failed.filter { $0.voidsRun && $0.isNoise }
            let remedy = voiding.first.flatMap { CheckTable.rule(of: $0.check) }.map { ". Remedy: \($0.remedy)" }
            reason = Self.first(of: voiding) + "; " + Self.prohibition(report) + (remedy ?? "")
        } else {
            reason = Self.assurance(report, warnings: failed)
        }
    }

    private static func first(of checks: [Check]) -> String {
        guard let check = checks.first else { return "" }
        let more = checks.count > 1 ? ", and \(checks.count - 1) more" : ""
        return "\(check.detail) (check \(check.check)\(more))"
    }

    private static func list(_ names: [String]) -> String {
        let more = names.count > namesMax ? " and \(names.count - namesMax) more" : ""
        return names.prefix(namesMax).joined(separator: ", ") + more
    }

    private static func prohibition(_ report: RunReport) -> String {
        let all = report.figureVerdicts
        let marked = all.filter { !$0.quotable }.map(\.figure)
        guard !marked.isEmpty, marked.count < all.count else { return "don't quote these numbers" }
        return "don't quote \(list(marked)); the other figures are valid"
    }

    private static func assurance(_ report: RunReport, warnings: [Check]) -> String {
        var parts: [String] = []
        if let missed = warnings.first(where: \.isFailure) { parts.append("a threshold was missed (\(missed.detail))") }
        let readBack = report.verification.map { $0.keysChecked &+ $0.recordsChecked } ?? 0
        if readBack > 0 { parts.append("\(NumberText.grouped(readBack)) writes were read back, and none was lost") }
        if warnings.isEmpty { parts.append("all \(report.checks.count) checks passed") }
        let (figures, verdicts) = (report.measuredFigures, report.figureVerdicts)
        let leading = Set(figures.filter(\.leads).map(\.name))
        let caveats = warnings.filter { !$0.isFailure && $0.figures?.contains(where: leading.contains) != false }
        if let text = Check.caveats(of: caveats) { parts.append(text) }
        let disturbed = verdicts.filter { !$0.quotable }.map(\.figure)
        if !disturbed.isEmpty { parts.append("don't quote \(list(disturbed)), which machine noise disturbed") }
        for check in warnings where !check.isFailure && !caveats.contains(check) {
            let others = (check.figures ?? []).filter { !disturbed.contains($0) }
            if !others.isEmpty { parts.append("the warning \(check.check) concerns only \(list(others))") }
        }
        if let skipped = report.unchecked {
            parts.append("not checked: " + skipped.map(\.check).joined(separator: ", "))
        }
        return parts.joined(separator: "; ")
    }

    /// A line for each figure that must not be quoted for a reason of its own, each window that was measured again, and
    /// each check that was not made.
    static func notes(_ report: RunReport) -> [String] {
        let isAllVoid =
            report.state != .complete || report.checks.contains { !$0.passed && $0.voidsRun && $0.figures == nil }
        // The rows of one window share its noise.
        var lines: [String] = []
        for window in report.measuredFigures.flatMap({ $0.noise?.discarded ?? [] }) {
            if !lines.contains("measured again: \(window)") { lines.append("measured again: \(window)") }
        }
        let marked = isAllVoid ? [] : report.figureVerdicts.filter { !$0.quotable }
        for verdict in marked {
            let alike = marked.filter { $0.reason == verdict.reason }.map(\.figure)
            if alike.first == verdict.figure { lines.append("don't quote \(list(alike)): \(verdict.reason ?? "")") }
        }
        return lines + (report.unchecked ?? []).map { "not checked, \($0.check): \($0.reason)" }
    }
}

extension Check {
    /// `use it with care: the rate drifted (steady_rate)`; nil without warnings.
    package static func caveats(of warnings: [Check]) -> String? {
        let clauses = warnings.map { "\(CheckTable.rule(of: $0.check)?.meaning ?? $0.detail) (\($0.check))" }
        return clauses.isEmpty ? nil : "use it with care: " + clauses.joined(separator: ", ")
    }
}

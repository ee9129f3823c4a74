// Whether a run's numbers may be quoted, and why, in one line.

/// The verdict on a run, with its reason.
struct RunVerdict {
    /// `Valid`, `Disturbed`, `Not valid`, `Data lost or wrong`, `Aborted` or `Failed`.
    let word: String
    let reason: String

    var message: String { "\(word): \(reason)" }

    /// More figures than these are counted, not named.
    private static let namesMax: Int = 4

    /// - Parameter isListed: ``findings(_:)`` follow the reason, which then does not repeat them.
    init(_ report: RunReport, isListed: Bool = false) {
        let word = RunPage.word(report)
        self.word = word.prefix(1).uppercased() + word.dropFirst()
        let failed = report.checks.filter { !$0.passed }
        if report.dataCheckFailed {
            reason = isListed ? "don't quote these numbers" : Self.first(of: failed.filter(\.isAboutData))
        } else if report.state != .complete {
            reason = report.failureLines.first ?? "the run was interrupted; these are the results so far"
        } else if !report.valid {
            let voiding = failed.filter { $0.voidsRun && !$0.isNoise } + failed.filter { $0.voidsRun && $0.isNoise }
            let remedy = voiding.first.flatMap { CheckTable.rule(of: $0.check) }.map { ". Remedy: \($0.remedy)" }
            reason = (isListed ? "" : Self.first(of: voiding) + "; ") + Self.prohibition(report) + (remedy ?? "")
        } else {
            reason = Self.assurance(report, warnings: failed, isListed: isListed)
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

    private static func assurance(_ report: RunReport, warnings: [Check], isListed: Bool) -> String {
        var parts: [String] = []
        if let missed = warnings.first(where: \.isFailure) {
            parts.append("a threshold was missed" + (isListed ? "" : " (\(missed.detail))"))
        }
        let readBack = report.verification.map { $0.keysChecked &+ $0.recordsChecked } ?? 0
        if readBack > 0 { parts.append("\(NumberText.grouped(readBack)) writes were read back, and none was lost") }
        if warnings.isEmpty { parts.append("all \(report.checks.count) checks passed") }
        let (figures, verdicts) = (report.measuredFigures, report.figureVerdicts)
        let leading = Set(figures.filter(\.leads).map(\.name))
        let caveats = warnings.filter { !$0.isFailure && $0.figures?.contains(where: leading.contains) != false }
        if let text = Check.caveats(of: caveats) { parts.append(isListed ? "use it with care" : text) }
        let disturbed = verdicts.filter { !$0.quotable }.map(\.figure)
        if !disturbed.isEmpty { parts.append("don't quote \(list(disturbed)), which machine noise disturbed") }
        if isListed { return parts.isEmpty ? "see the warnings" : parts.joined(separator: "; ") }
        for check in warnings where !check.isFailure && !caveats.contains(check) {
            let others = (check.figures ?? []).filter { !disturbed.contains($0) }
            if !others.isEmpty { parts.append("the warning \(check.check) concerns only \(list(others))") }
        }
        if let skipped = report.unchecked {
            parts.append("not checked: " + skipped.map(\.check).joined(separator: ", "))
        }
        return parts.joined(separator: "; ")
    }

    /// A line for each rule that failed, however many rows failed it; one for the windows that were measured again; and
    /// one for each check that was not made.
    static func findings(_ report: RunReport) -> [String] {
        let failed = report.checks.filter { !$0.passed }
        func rule(_ check: Check) -> String {
            "\(check.isFailure) " + (CheckTable.rule(of: check.check)?.name ?? check.check + check.detail)
        }
        var seen: Set<String> = []
        var lines = failed.filter { seen.insert(rule($0)).inserted }.map { check in
            let others = failed.filter { rule($0) == rule(check) }.dropFirst().map(\.check)
            let alike = others.isEmpty ? "" : " (likewise \(list(others)))"
            return "\(check.isFailure ? "✗" : "⚠") \(check.check): \(check.detail)\(alike)"
        }
        // The rows of one window share its noise.
        let windows = report.measuredFigures.flatMap { $0.noise?.discarded ?? [] }
        if let first = windows.first {
            lines.append(
                "measured again: \(first)" + (Set(windows).count > 1 ? ", and \(Set(windows).count - 1) more" : ""))
        }
        return lines + (report.unchecked ?? []).map { "not checked, \($0.check): \($0.reason)" }
    }
}

extension RunReport {
    /// The error message, and then the servers' logs.
    var failureLines: [String] { (failure ?? "").split(separator: "\n").map { String($0) } }
}

extension Check {
    /// `use it with care: the rate drifted (steady_rate)`; nil without warnings.
    package static func caveats(of warnings: [Check]) -> String? {
        let clauses = warnings.map { "\(CheckTable.rule(of: $0.check)?.meaning ?? $0.detail) (\($0.check))" }
        return clauses.isEmpty ? nil : "use it with care: " + clauses.joined(separator: ", ")
    }
}

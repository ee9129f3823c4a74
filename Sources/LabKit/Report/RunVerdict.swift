// Whether a run's numbers may be quoted, and why, in one line.

/// The verdict on a run, with its reason.
struct RunVerdict {
    /// `Valid`, `Not valid`, `Data lost or wrong`, `Aborted` or `Failed`.
    let word: String
    let reason: String

    var message: String { "\(word): \(reason)" }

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
            reason = Self.first(of: failed.filter(\.voidsRun)) + "; don't quote these numbers"
        } else {
            reason = Self.assurance(report, warnings: failed)
        }
    }

    private static func first(of checks: [Check]) -> String {
        guard let check = checks.first else { return "" }
        let more = checks.count > 1 ? ", and \(checks.count - 1) more" : ""
        return "\(check.detail) (check \(check.check)\(more))"
    }

    private static func assurance(_ report: RunReport, warnings: [Check]) -> String {
        var parts: [String] = []
        if let missed = warnings.first(where: \.isFailure) { parts.append("a threshold was missed (\(missed.detail))") }
        if let verification = report.verification {
            let count = NumberText.grouped(verification.keysChecked &+ verification.recordsChecked)
            parts.append("none of \(count) writes read back was lost")
        }
        let names = warnings.filter { !$0.isFailure }.map(\.check)
        if warnings.isEmpty { parts.append("all \(report.checks.count) checks passed") }
        if !names.isEmpty {
            parts.append("\(NumberText.counted(names.count, "warning")) (\(names.joined(separator: ", ")))")
        }
        return parts.joined(separator: "; ")
    }
}

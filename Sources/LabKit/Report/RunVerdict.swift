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
        if warnings.isEmpty { parts.append("all \(report.checks.count) checks passed") }
        if let caveats = Check.caveats(of: warnings.filter { !$0.isFailure }) { parts.append(caveats) }
        return parts.joined(separator: "; ")
    }
}

extension Check {
    /// What the usual warnings mean. Docs/Honesty.md explains all.
    private static let meanings: [String: String] = [
        "no_steal": "other virtual machines took processor time", "no_other_load": "other programs ran",
        "no_memory_pressure": "memory was short", "steady_processor": "the processor's speed varied",
        "steady_disk": "the disk stalled", "steady_rate": "the rate drifted",
        "generator_on_time": "LoadGen sent some operations late", "rate_reached": "the offered rate was not reached",
    ]

    /// `use it with care: the rate drifted (steady_rate)`; nil without warnings.
    package static func caveats(of warnings: [Check]) -> String? {
        let clauses = warnings.map { "\(meanings[$0.check] ?? $0.detail) (\($0.check))" }
        return clauses.isEmpty ? nil : "use it with care: " + clauses.joined(separator: ", ")
    }
}

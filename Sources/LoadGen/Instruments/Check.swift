// The result of one validity check. Docs/Measure/Honesty.md lists the checks.

/// The result of checking one validity rule on a run.
public struct Check: Codable, Hashable, Sendable {
    /// The name of the check, in snake_case, from a fixed set.
    public var check: String
    /// Whether the run met the rule.
    public var passed: Bool
    /// The finding, as a message.
    public var detail: String
    /// A failure makes the run invalid.
    public var voidsRun: Bool
    /// A failure means that acknowledged data was lost or came back wrong.
    public var isAboutData: Bool
    /// The figures that a failure concerns: rows, or rates such as `30 000/s`. Nil if it concerns the whole run.
    package var figures: [String]?

    /// The name of the check of the user's `--threshold` conditions.
    public static let threshold = "threshold"

    /// Whether the check failed and is more than a warning. A missed threshold counts, although the run stays valid.
    package var isFailure: Bool { !passed && (voidsRun || isAboutData || check == Check.threshold) }

    /// Creates the result of a check. By default, a failure makes the run invalid.
    public init(_ check: String, passed: Bool, detail: String, voidsRun: Bool = true, isAboutData: Bool = false) {
        self.check = check
        self.passed = passed
        self.detail = detail
        self.voidsRun = voidsRun
        self.isAboutData = isAboutData
    }

    /// Returns a copy of the check whose failure concerns only `figures`.
    package func concerning(_ figures: [String]) -> Check {
        var check = self
        check.figures = passed ? nil : figures
        return check
    }

    /// Combines two results of one check. It keeps the more severe result, or else the earlier, with the figures of
    /// both.
    package func joined(with later: Check) -> Check {
        guard !passed, !later.passed else { return passed && !later.passed ? later : self }
        var check = later.isFailure && !isFailure ? later : self
        check.figures = figures.flatMap { first in later.figures.map { first + $0.filter { !first.contains($0) } } }
        return check
    }
}

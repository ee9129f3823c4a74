// The verdict of one rule of honesty; Docs/Honesty.md lists them.

/// The result of checking one validity rule on a run.
public struct Check: Codable, Hashable, Sendable {
    /// The name of the check, in snake_case, from a fixed set.
    public var check: String
    /// Whether the run met the rule.
    public var passed: Bool
    /// What was found, for people.
    public var detail: String
    /// A failure makes the run invalid.
    public var voidsRun: Bool
    /// A failure means that acknowledged data was lost or came back wrong.
    public var isAboutData: Bool

    /// The name of the check that the user's own thresholds are kept.
    public static let threshold = "threshold"

    /// Whether it failed and is more than a warning. A missed threshold counts, although the run stays valid.
    package var isFailure: Bool { !passed && (voidsRun || isAboutData || check == Check.threshold) }

    /// Creates the result of a check. By default, a failure makes the run invalid.
    public init(_ check: String, passed: Bool, detail: String, voidsRun: Bool = true, isAboutData: Bool = false) {
        self.check = check
        self.passed = passed
        self.detail = detail
        self.voidsRun = voidsRun
        self.isAboutData = isAboutData
    }
}

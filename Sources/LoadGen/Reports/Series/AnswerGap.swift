// The times in which a load waited for answers and got none, whoever caused them.

/// A time in which operations were waiting, and none succeeded.
package struct AnswerGap: Codable, Hashable, Sendable {
    /// Since the start of the run.
    package var fromSeconds: Double
    package var seconds: Double
    /// True if the load ended before the next success, so that the gap was at least this long.
    package var isCensored: Bool

    /// A shorter silence is not recorded.
    package static let secondsMin: Double = 0.025
    /// A load keeps this many gaps: its longest.
    package static let countMax: Int = 1000

    package init(fromSeconds: Double, seconds: Double, isCensored: Bool = false) {
        (self.fromSeconds, self.seconds, self.isCensored) = (fromSeconds, seconds, isCensored)
    }

    package var untilSeconds: Double { fromSeconds + seconds }
}

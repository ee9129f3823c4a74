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

    /// The times in which neither of two generators got an answer. Both lists and the result are in order of time.
    package static func common(_ first: [AnswerGap], _ second: [AnswerGap]) -> [AnswerGap] {
        var (first, second, found) = (first[...], second[...], [AnswerGap]())
        while let one = first.first, let other = second.first {
            let (from, until) = (max(one.fromSeconds, other.fromSeconds), min(one.untilSeconds, other.untilSeconds))
            if until - from >= secondsMin {
                found.append(
                    AnswerGap(fromSeconds: from, seconds: until - from, isCensored: one.isCensored && other.isCensored))
            }
            if one.untilSeconds < other.untilSeconds { first.removeFirst() } else { second.removeFirst() }
        }
        return found
    }
}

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

    /// The times in which any of several generators got no answer.
    /// - Parameter parts: the gaps of each, and the seconds to add to their times.
    static func union(_ parts: [(gaps: [AnswerGap], shift: Double)]) -> [AnswerGap] {
        let all = parts.flatMap { gaps, shift in
            gaps.map { AnswerGap(fromSeconds: $0.fromSeconds + shift, seconds: $0.seconds, isCensored: $0.isCensored) }
        }
        return all.sorted { $0.fromSeconds < $1.fromSeconds }.reduce(into: []) { union, gap in
            guard let last = union.last, gap.fromSeconds <= last.untilSeconds else { return union.append(gap) }
            union[union.count - 1].seconds = max(last.untilSeconds, gap.untilSeconds) - last.fromSeconds
            union[union.count - 1].isCensored = last.isCensored || gap.isCensored
        }
    }
}

// Finds the times in which a load waited and no operation succeeded. A silence in which nothing was due is no gap.
import LabKit

struct GapFinder: Sendable {
    /// A time between two successes.
    private struct Silence {
        var span: Range<UInt64>
        /// When the oldest operation was due that is known to have waited in it.
        var waitedSince: UInt64

        var gap: Range<UInt64> { min(max(span.lowerBound, waitedSince), span.upperBound)..<span.upperBound }
    }

    private static let shortest: UInt64 = UInt64(AnswerGap.secondsMin * 1e9)

    private var lastSuccess: UInt64 = 0
    /// From when the first operation was due that has failed since the last success, until the last one failed.
    private var failures: Range<UInt64>?
    /// Operations that end later may still show that they have waited in it.
    private var newest: Silence = Silence(span: 0..<0, waitedSince: 0)
    private var found: [Range<UInt64>] = []

    /// Threads may report their times slightly out of order.
    mutating func succeed(from due: UInt64, at time: UInt64) {
        if time >= lastSuccess + Self.shortest {
            keepNewest()
            newest = Silence(span: lastSuccess..<time, waitedSince: failures?.lowerBound ?? due)
        }
        newest.waitedSince = min(newest.waitedSince, due)
        (lastSuccess, failures) = (max(lastSuccess, time), nil)
    }

    mutating func fail(from due: UInt64, at time: UInt64) {
        newest.waitedSince = min(newest.waitedSince, due)
        failures = min(due, time, failures?.lowerBound ?? due)..<max(time, failures?.upperBound ?? time)
    }

    private mutating func keepNewest() {
        guard newest.gap.count >= Self.shortest else { return }
        found.append(newest.gap)
        guard found.count > AnswerGap.countMax else { return }
        found.remove(at: found.indices.min { found[$0].count < found[$1].count } ?? 0)
    }

    /// In order of time, and in seconds since `start`.
    func gaps(since start: UInt64) -> [AnswerGap] {
        func gap(_ span: Range<UInt64>, isCensored: Bool) -> AnswerGap {
            AnswerGap(
                fromSeconds: Double(span.lowerBound - min(start, span.lowerBound)) / 1e9,
                seconds: Double(span.count) / 1e9, isCensored: isCensored)
        }
        let last = failures.map { gap($0.clamped(to: lastSuccess..<UInt64.max), isCensored: true) }
        return ((found + [newest.gap]).map { gap($0, isCensored: false) } + [last].compactMap(\.self))
            .filter { $0.seconds >= AnswerGap.secondsMin }
    }
}

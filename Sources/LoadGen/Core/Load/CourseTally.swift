// Counts and times an open loop whose rate changes, interval by interval. Its memory does not depend on the window.
package import LabKit

package struct CourseTally: Sendable {
    private struct Interval {
        var phase: Int
        /// In seconds since the beginning of the window.
        var span: Range<Double>
        var due: UInt64 = 0
        var failed: UInt64 = 0
        var done: UInt64 = 0
        /// The growth of the queue: operations that became due in the interval, minus those that ended in it.
        var growth: Int = 0
        var latencies: LatencyHistogram
    }

    /// A window has about this many intervals, each with a histogram of 26 KB.
    private static let intervalsUsual: Double = 200
    private static let secondsMin: Double = 0.01
    /// After the rate falls, intervals begin at a twentieth of the usual length, and grow with the time since the fall.
    /// So the time to recover is known to about a tenth.
    private static let afterFall: (first: Double, growth: Double) = (0.05, 0.1)

    private let start: UInt64
    private var intervals: [Interval] = []
    /// When each interval ends, in nanoseconds of the wire's clock.
    private var ends: [UInt64] = []
    private var fastest: UInt64 = .max

    /// No interval spans two phases.
    init(_ profile: RateProfile, start: UInt64) {
        self.start = start
        let empty = LatencyHistogram(.coarse)
        let usual = max(profile.seconds / Self.intervalsUsual, Self.secondsMin)
        var begin = 0.0
        for (index, phase) in profile.phases.enumerated() {
            let isFall = index > 0 && phase.isFall(after: profile.phases[index - 1])
            let shortest = isFall ? max(usual * Self.afterFall.first, Self.secondsMin) : usual
            var passed = 0.0
            while passed < phase.seconds {
                let length = min(max(passed * Self.afterFall.growth, shortest), usual)
                let next = passed + 1.5 * length > phase.seconds ? phase.seconds : passed + length
                intervals.append(Interval(phase: index, span: begin + passed..<begin + next, latencies: empty))
                ends.append(start + UInt64(((begin + next) * 1e9).rounded()))
                passed = next
            }
            begin += phase.seconds
        }
    }

    /// Notes operations that have ended.
    /// - Parameter weight: the count that each operation adds, such as the records of a batch.
    mutating func record(due: UInt64, ended: UInt64, times: Int, weight: Int, isSuccess: Bool) {
        let (latency, count) = (ended - min(due, ended), times * weight)
        if isSuccess { fastest = min(fastest, latency) }
        guard ended >= start else { return }
        let (first, last) = (index(of: due), index(of: ended))
        guard first < ends.count else { return }
        intervals[first].growth += count
        if last < ends.count {
            intervals[last].growth -= count
            if isSuccess { intervals[last].done += UInt64(count) }
        }
        guard due >= start else { return }
        intervals[first].due += UInt64(count)
        if !isSuccess { intervals[first].failed += UInt64(count) }
        intervals[first].latencies.record(latency, times: UInt64(times))
    }

    /// Returns the interval that holds `time`: 0 before the window, and the number of intervals after the window.
    private func index(of time: UInt64) -> Int {
        var (low, high) = (0, ends.count)
        while low < high {
            let middle = (low + high) / 2
            if ends[middle] <= time { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Forgets the intervals that end after `time`.
    mutating func end(at time: UInt64) {
        let count = index(of: time)
        intervals.removeLast(intervals.count - count)
        ends.removeLast(ends.count - count)
    }

    /// Adds another thread's tally of the same load.
    mutating func merge(_ other: CourseTally) {
        if other.ends.count < ends.count { end(at: ends[other.ends.count] - 1) }
        for index in intervals.indices {
            let more = other.intervals[index]
            intervals[index].due += more.due
            intervals[index].failed += more.failed
            intervals[index].done += more.done
            intervals[index].growth += more.growth
            intervals[index].latencies.merge(more.latencies)
        }
        fastest = min(fastest, other.fastest)
    }

    /// The highest rate that was due over a hundredth of the window or more.
    var peakPerSecond: Double {
        let secondsMin = (intervals.last?.span.upperBound ?? 0) / 100
        var (peak, due, seconds) = (0.0, 0.0, 0.0)
        for interval in intervals {
            (due, seconds) = (due + Double(interval.due), seconds + interval.span.upperBound - interval.span.lowerBound)
            guard seconds >= secondsMin else { continue }
            (peak, due, seconds) = (max(peak, due / seconds), 0, 0)
        }
        return peak
    }

    /// - Parameter phases: as the user has planned them; empty for a replay.
    package func course(of phases: [RatePhase]) -> LoadCourse {
        var waiting = 0
        let finished = intervals.map { interval in
            var result = LoadCourse.Interval(
                phase: interval.phase, fromSeconds: interval.span.lowerBound,
                seconds: interval.span.upperBound - interval.span.lowerBound, latencies: interval.latencies)
            waiting += interval.growth
            (result.due, result.failed, result.done) = (interval.due, interval.failed, interval.done)
            result.waiting = UInt64(clamping: waiting)
            return result
        }
        let seconds = fastest == .max ? 0 : Double(fastest) / 1e9
        return LoadCourse(phases: phases, intervals: finished, fastestSeconds: seconds)
    }
}

// The results of a load whose rate changes, interval by interval. Unlike a series, it covers only the measured window,
// and an operation's latency belongs to the interval in which it was due. So a phase has its own operations' latencies.

/// A stretch of a planned load. Its rate changes evenly from the first value to the second.
package struct RatePhase: Codable, Hashable, Sendable {
    package var seconds: Double
    package var fromPerSecond: Double
    package var toPerSecond: Double

    package init(seconds: Double, from: Double, to: Double) {
        (self.seconds, fromPerSecond, toPerSecond) = (seconds, from, to)
    }

    package var isSteady: Bool { fromPerSecond == toPerSecond }
    package var operations: Double { (fromPerSecond + toPerSecond) / 2 * seconds }

    /// Whether this is a steady rate after a burst, a step down or a ramp down.
    package func isFall(after before: RatePhase) -> Bool {
        isSteady && fromPerSecond <= before.toPerSecond && fromPerSecond < max(before.fromPerSecond, before.toPerSecond)
    }
}

/// The offered rate, the reached rate and the latency over the time of one window.
package struct LoadCourse: Codable, Hashable, Sendable {
    /// Each record of a batch counts as an operation, but a batch has one latency.
    package struct Interval: Codable, Hashable, Sendable {
        /// The index of its phase; 0 in a replay.
        package var phase: Int
        /// The start of the interval, since the beginning of the window.
        package var fromSeconds: Double
        package var seconds: Double
        /// Operations that became due in the interval, and those of them that failed.
        package var due: UInt64 = 0
        package var failed: UInt64 = 0
        /// Operations that succeeded in the interval, whenever they were due.
        package var done: UInt64 = 0
        /// Operations that were due and had not ended when the interval ended.
        package var waiting: UInt64 = 0
        package var p50Seconds: Double?
        package var p99Seconds: Double?
        package var maximumSeconds: Double?
        /// The response times in nanoseconds, as ``LatencyHistogram/encoded`` gives them.
        package var histogram: String?

        package init(phase: Int, fromSeconds: Double, seconds: Double, latencies: LatencyHistogram) {
            (self.phase, self.fromSeconds, self.seconds) = (phase, fromSeconds, seconds)
            guard latencies.count > 0 else { return }
            p50Seconds = Double(latencies.value(at: 0.5)) / 1e9
            p99Seconds = Double(latencies.value(at: 0.99)) / 1e9
            maximumSeconds = Double(latencies.maximum) / 1e9
            histogram = latencies.encoded
        }

        package var untilSeconds: Double { fromSeconds + seconds }
        package var offeredPerSecond: Double { seconds > 0 ? Double(due) / seconds : 0 }
        package var reachedPerSecond: Double { seconds > 0 ? Double(done) / seconds : 0 }

        /// Empty if the stored histogram is missing or damaged.
        var latencies: LatencyHistogram {
            let stored = histogram.flatMap { try? LatencyHistogram(encoded: $0) }
            return stored.flatMap { $0.resolution == .coarse ? $0 : nil } ?? LatencyHistogram(.coarse)
        }

        /// Consecutive intervals as one.
        /// - Parameter intervals: at least one.
        init(joining intervals: [Interval]) {
            var merged = LatencyHistogram(.coarse)
            for interval in intervals { merged.merge(interval.latencies) }
            let (first, last) = (intervals[0], intervals[intervals.count - 1])
            self.init(
                phase: first.phase, fromSeconds: first.fromSeconds, seconds: last.untilSeconds - first.fromSeconds,
                latencies: merged)
            for interval in intervals {
                (due, failed, done) = (due &+ interval.due, failed &+ interval.failed, done &+ interval.done)
            }
            (waiting, maximumSeconds) = (last.waiting, intervals.compactMap(\.maximumSeconds).max())
        }
    }

    /// Empty for a replay.
    package private(set) var phases: [RatePhase]
    package private(set) var intervals: [Interval]
    /// The rows of the tables: each steady phase, and about each tenth of the window in a ramp or a replay. They have
    /// only the percentiles with ten values beyond them, and no histograms.
    package private(set) var parts: [Interval] = []
    package private(set) var recoveries: [Recovery] = []
    /// The shortest response time, warm-up included. It is that of an operation that met no queue.
    package private(set) var fastestSeconds: Double

    private static let partsOfWindow: Double = 10
    /// A load has fallen behind if more operations wait than become due in this time.
    private static let behindSeconds: Double = 0.1
    private static let requestsInFlight: Double = 16

    package init(phases: [RatePhase], intervals: [Interval], fastestSeconds: Double) {
        (self.phases, self.intervals, self.fastestSeconds) = (phases, intervals, fastestSeconds)
        let steady = Set(phases.indices.filter { phases[$0].isSteady })
        parts = joined { steady.contains($0) ? .infinity : seconds / Self.partsOfWindow }.map { joined in
            var part = joined
            let latencies = part.latencies
            if !latencies.supports(0.5) { part.p50Seconds = nil }
            if !latencies.supports(0.99) { part.p99Seconds = nil }
            part.histogram = nil
            return part
        }
        recoveries = phases.indices.dropFirst().compactMap(recovery)
    }

    /// The course of generators that began together; nil unless they have the same phases and intervals.
    package init?(merging courses: [LoadCourse]) {
        guard let first = courses.first,
            courses.allSatisfy({
                $0.intervals.map(\.fromSeconds) == first.intervals.map(\.fromSeconds)
                    && $0.phases.count == first.phases.count
            })
        else { return nil }
        let phases = first.phases.indices.map { index in
            RatePhase(
                seconds: first.phases[index].seconds, from: courses.reduce(0) { $0 + $1.phases[index].fromPerSecond },
                to: courses.reduce(0) { $0 + $1.phases[index].toPerSecond })
        }
        let intervals = first.intervals.indices.map { index in
            var together = Interval(joining: courses.map { $0.intervals[index] })
            together.waiting = courses.reduce(0) { $0 &+ $1.intervals[index].waiting }
            return together
        }
        self.init(phases: phases, intervals: intervals, fastestSeconds: courses.map(\.fastestSeconds).min() ?? 0)
    }

    package var seconds: Double { intervals.last?.untilSeconds ?? 0 }

    /// Joins the intervals of each phase into stretches of about the same length.
    /// - Parameter length: the seconds that a stretch of a phase should have.
    func joined(length: (_ phase: Int) -> Double) -> [Interval] {
        var stretches: [Interval] = []
        var rest = intervals[...]
        while let first = rest.first {
            let own = rest.prefix { $0.phase == first.phase }
            rest = rest.dropFirst(own.count)
            let whole = (own.last?.untilSeconds ?? 0) - first.fromSeconds
            let step = whole / max(1, (whole / length(first.phase)).rounded())
            var (open, edge): ([Interval], Double) = ([], first.fromSeconds + step)
            for interval in own {
                if !open.isEmpty, interval.fromSeconds + interval.seconds / 2 > edge {
                    stretches.append(Interval(joining: open))
                    (open, edge) = ([], edge + step)
                }
                open.append(interval)
            }
            stretches.append(Interval(joining: open))
        }
        return stretches
    }

    /// Up to this many waiting operations never count as a queue. A batch counts with its records.
    var usualWaiting: Double {
        let weight = intervals.first { $0.due > 0 }.map { $0.due / max(1, $0.latencies.count) } ?? 1
        return Self.requestsInFlight * Double(weight)
    }

    private func isBehind(_ part: Interval) -> Bool {
        Double(part.waiting) > usualWaiting + part.offeredPerSecond * (Self.behindSeconds + 2 * fastestSeconds)
    }

    /// Whether the load fell behind at some time, even if it caught up.
    package var hadQueue: Bool { parts.contains(where: isBehind) }

    /// Judges whether the servers completed all operations that were due. A queue may build up in a burst, if it is
    /// gone by the end.
    package func rateReached() -> (isReached: Bool, detail: String) {
        let most = "at most \(NumberText.rate(parts.map(\.reachedPerSecond).max() ?? 0))/s were done"
        if let first = parts.first(where: { $0.failed > 0 }) {
            return (false, "operations failed from \(Self.text(seconds: first.fromSeconds)) s on; \(most)")
        }
        if let last = parts.last, let since = parts.reversed().prefix(while: isBehind).last {
            return (
                false,
                "the load fell behind after \(Self.text(seconds: since.fromSeconds)) s, at "
                    + "\(NumberText.rate(since.offeredPerSecond))/s, and \(NumberText.grouped(last.waiting)) "
                    + "operations waited at the end; \(most)"
            )
        }
        guard let worst = parts.filter(isBehind).max(by: { $0.waiting < $1.waiting }) else {
            return (true, "all scheduled operations completed, and no queue was left")
        }
        return (
            true,
            "all scheduled operations completed, but late: \(NumberText.grouped(worst.waiting)) waited after "
                + "\(Self.text(seconds: worst.untilSeconds)) s; \(most)"
        )
    }

    /// `2`, `0.25`: as many of two decimals as are needed.
    package static func text(seconds: Double) -> String { NumberText.fixed(seconds, 2).replacing(/\.?0*$/, with: "") }
}

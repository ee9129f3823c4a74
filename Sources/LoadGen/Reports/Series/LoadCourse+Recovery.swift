// The time to recover: from a fall of the offered rate until new operations are as fast as usual again. It rests on the
// p90, because the p99 of a short interval is one stray operation.

extension LoadCourse {
    package struct Recovery: Codable, Hashable, Sendable {
        /// When the rate fell, since the beginning of the window.
        package var atSeconds: Double
        package var fromPerSecond: Double
        package var toPerSecond: Double
        /// How long the lower rate lasted.
        package var observedSeconds: Double
        /// Nil if the servers did not recover in that time.
        package var seconds: Double?
        /// The p90 that counts as recovered; nil in a pause, and if the run never showed a usual one.
        package var limitSeconds: Double?
    }

    /// A latency is usual up to this multiple of the undisturbed one, and always up to a millisecond above it.
    private static let usualFactor: Double = 2
    private static let usualSlackSeconds: Double = 0.001
    /// The latency must stay usual for this long. A later stall is not blamed on the burst.
    private static let calmSeconds: Double = 1
    /// Rates that differ by less than this share have the same usual latency.
    private static let sameRateShare: Double = 0.25
    /// An interval with few operations has none as fast as the fastest of a whole run, even without a queue.
    private static let queuelessFactor: Double = 5

    /// The longest recovery. One that never ended counts as the longest.
    package var slowestRecovery: Recovery? { recoveries.max { $0.seconds ?? .infinity < $1.seconds ?? .infinity } }

    /// Nil unless the rate falls at the beginning of this phase.
    func recovery(inPhase index: Int) -> Recovery? {
        let (phase, before) = (phases[index], phases[index - 1])
        let own = intervals.filter { $0.phase == index }
        guard phase.isFall(after: before), let start = own.first?.fromSeconds, let end = own.last?.untilSeconds
        else { return nil }
        var recovery = Recovery(
            atSeconds: start, fromPerSecond: max(before.fromPerSecond, before.toPerSecond),
            toPerSecond: phase.fromPerSecond, observedSeconds: end - start)
        guard own.contains(where: { $0.due > 0 }) else {
            // A pause has no latencies. The servers have recovered when they have completed the queued operations.
            // Operations that LoadGen abandoned don't count.
            let queue = intervals.last { $0.phase < index }?.waiting ?? 0
            guard own.reduce(0, { $0 &+ $1.done }) >= queue else { return recovery }
            recovery.seconds = queue == 0 ? 0 : own.first { $0.waiting == 0 }.map { $0.untilSeconds - start }
            return recovery
        }
        guard let usual = usualSeconds(before: index) ?? settledSeconds(of: own) else { return recovery }
        let limit = Self.limit(for: usual)
        recovery.limitSeconds = limit
        func isCalm(_ interval: Interval) -> Bool { interval.failed == 0 && Self.p90(of: interval) <= limit }
        var slowUntil = start
        // New operations may pass an old queue, on another partition or from another generator.
        let waitingMax = usualWaiting + Self.usualFactor * limit * phase.fromPerSecond
        for (place, interval) in own.enumerated() {
            let hasQueue = Double(interval.waiting) > waitingMax
            guard hasQueue || interval.due > 0 else { continue }
            let following = own[place...].prefix { $0.fromSeconds < interval.fromSeconds + Self.calmSeconds }
            if !hasQueue, isCalm(interval), isCalm(Interval(joining: Array(following))) {
                recovery.seconds = slowUntil - start
                break
            }
            slowUntil = interval.untilSeconds
        }
        return recovery
    }

    /// The p90 at about this phase's rate, from before any higher rate.
    private func usualSeconds(before index: Int) -> Double? {
        let rate = phases[index].fromPerSecond
        let rates = rate * (1 - Self.sameRateShare)...rate * (1 + Self.sameRateShare)
        let early = phases[..<index].prefix { max($0.fromPerSecond, $0.toPerSecond) <= rates.upperBound }
        let same = early.indices.last { phases[$0].isSteady && rates.contains(phases[$0].fromPerSecond) }
        return same.flatMap { same in settledSeconds(of: intervals.filter { $0.phase == same }, share: 0.5) }
    }

    /// The p90 at the end of a phase. Nil if no operation there was nearly as fast as the fastest: a queue is left.
    private func settledSeconds(of phase: [Interval], share: Double = 0.25) -> Double? {
        guard let first = phase.first, let last = phase.last else { return nil }
        let since = last.untilSeconds - share * (last.untilSeconds - first.fromSeconds)
        let tail = phase.filter { $0.untilSeconds > since }
        guard !tail.isEmpty else { return nil }
        // Medians over the intervals ignore one stall.
        let timed = tail.filter { $0.due > 0 }
        let least = timed.map { Double($0.latencies.minimum) / 1e9 }
        guard let typical = Sample(least).median, typical <= Self.queuelessFactor * Self.limit(for: fastestSeconds)
        else { return nil }
        return Sample(timed.map(Self.p90)).median
    }

    private static func limit(for seconds: Double) -> Double { max(usualFactor * seconds, seconds + usualSlackSeconds) }

    private static func p90(of interval: Interval) -> Double { Double(interval.latencies.value(at: 0.9)) / 1e9 }
}

extension LoadCourse.Recovery {
    /// All the time that was observed, if the servers did not recover.
    package var secondsAtLeast: Double { seconds ?? observedSeconds }

    package var text: String {
        let fall =
            "At \(LoadCourse.text(seconds: atSeconds)) s the rate fell from \(NumberText.rate(fromPerSecond))/s to "
            + "\(toPerSecond > 0 ? NumberText.rate(toPerSecond) : "0")/s. "
        let goal = limitSeconds.map { "a p90 under \(NumberText.milliseconds($0)) ms" } ?? "an empty queue"
        guard let seconds else {
            return fall
                + "The servers did not recover to \(goal) within \(LoadCourse.text(seconds: observedSeconds)) s."
        }
        guard seconds > 0 else { return fall + "No recovery was needed: the servers had \(goal) at once." }
        return fall + "It took \(LoadCourse.text(seconds: seconds)) s to recover to \(goal)."
    }
}

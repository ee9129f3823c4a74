// Evaluates one offered rate: the operations due in a window, their response times, and whether a backlog grew. No
// operation is dropped; a failed one counts with the time that it waited.
package import LabKit
package import LoadCore

/// The operations of an open loop at one rate.
package struct RateTrial: Sendable {
    /// Operations due per second, each record of a batch counted.
    var offeredPerSecond: Double
    var tally: LoopTally

    package init(offeredPerSecond: Double, _ tally: LoopTally) {
        self.offeredPerSecond = offeredPerSecond
        self.tally = tally
    }

    /// Backlog growth is ignored up to this fraction of the due operations, or up to `growthMin` operations.
    private static let growthShareMax = 0.01
    private static let growthMin = 16.0
    /// The fraction of due operations that must complete. Arrivals are random, so the nominal rate is not the base.
    private static let achievedShareMin = 0.95

    /// Evaluates the trial.
    /// - Parameter objective: a further condition for a sustained rate, besides keeping up with arrivals.
    package func point(_ objective: Objective? = nil) -> RatePoint {
        let (seconds, weight, response) = (tally.windowSeconds, tally.weight, tally.latencies)
        let completed = Int(tally.completed) / weight
        // From a fitted trend, not from the end points.
        let growth = Drift(tally.backlog)?.growth ?? 0
        var point = RatePoint(
            offeredPerSecond: offeredPerSecond, achievedPerSecond: Double(tally.completed) / seconds,
            windowSeconds: seconds, response: LatencySummary(response), counts: tally.counts,
            backlogPerSecond: growth * Double(weight) / seconds,
            latenessP99Seconds: Double(tally.lateness.value(at: 0.99)) / 1e9)
        point.misses = objective?.misses(of: point) ?? []
        let due = Double(response.count)
        let planned = offeredPerSecond / Double(weight) * seconds
        if due < Self.achievedShareMin * planned - 4 * planned.squareRoot() || due == 0 {
            point.misses.append(
                "the generator itself reached only \(NumberText.rate(due * Double(weight) / seconds))/s")
        }
        // Under a changing rate, a queue may come and go. `LoadCourse` judges that.
        guard tally.course == nil else { return point }
        if growth > max(Self.growthMin, Self.growthShareMax * due) {
            point.misses.append("the queue grows by \(NumberText.rate(point.backlogPerSecond))/s")
        }
        if Double(completed) < Self.achievedShareMin * due - Self.growthMin {
            point.misses.append(
                "only \(NumberText.rate(point.achievedPerSecond))/s of \(NumberText.rate(offeredPerSecond))/s are done")
        }
        return point
    }
}

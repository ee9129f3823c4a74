// Evaluates one offered rate: the operations due in a window, their response times, and whether a backlog grew. No
// operation is dropped; a failed one counts with the time that it waited.
package import LabKit
package import LoadCore

/// The operations of an open loop at one rate.
package struct RateTrial: Sendable {
    /// Operations due per second, each record of a batch counted.
    var offeredPerSecond: Double
    /// The part of the trial that is judged, in nanoseconds of MonotonicClock.
    var window: Range<UInt64>
    var done: [Acknowledgement]
    /// Given up, refused or of unknown outcome.
    package var failed: [Acknowledgement]
    /// How late the generator itself began.
    package var lateness: LatencyHistogram
    /// Records of an operation.
    var weight: Int

    package init(
        offeredPerSecond: Double, window: Range<UInt64>, done: [Acknowledgement], failed: [Acknowledgement],
        lateness: LatencyHistogram, weight: Int = 1
    ) {
        self.offeredPerSecond = offeredPerSecond
        self.window = window
        self.done = done
        self.failed = failed
        self.lateness = lateness
        self.weight = weight
    }

    /// Moments at which the queue is measured.
    private static let backlogSamples = 11
    /// Backlog growth is ignored up to this fraction of the due operations, or up to `growthMin` operations.
    private static let growthShareMax = 0.01
    private static let growthMin = 16.0
    /// The fraction of due operations that must complete. Arrivals are random, so the nominal rate is not the base.
    private static let achievedShareMin = 0.95

    /// Evaluates the trial.
    /// - Parameter objective: a further condition for a sustained rate, besides keeping up with arrivals.
    package func point(_ objective: Objective? = nil) -> RatePoint {
        let seconds = Double(window.count) / 1e9
        var response = LatencyHistogram()
        var counts = OperationCounts()
        for operation in done where window.contains(operation.due) {
            response.record(operation.waited)
            counts.ok += UInt64(weight)
        }
        for operation in failed where window.contains(operation.due) {
            response.record(operation.waited)
            counts.error += UInt64(weight)
        }
        let completed = done.count { window.contains($0.completed) }
        let growth = backlogGrowth
        var point = RatePoint(
            offeredPerSecond: offeredPerSecond, achievedPerSecond: Double(completed * weight) / seconds,
            windowSeconds: seconds, response: LatencySummary(response), counts: counts,
            backlogPerSecond: growth * Double(weight) / seconds,
            latenessP99Seconds: Double(lateness.value(at: 0.99)) / 1e9)
        point.misses = objective?.misses(of: point) ?? []
        let due = Double(response.count)
        let planned = offeredPerSecond / Double(weight) * seconds
        if due < Self.achievedShareMin * planned - 4 * planned.squareRoot() || due == 0 {
            point.misses.append(
                "the generator itself came to only \(NumberText.rate(due * Double(weight) / seconds))/s")
        }
        if growth > max(Self.growthMin, Self.growthShareMax * due) {
            point.misses.append("the queue grows by \(NumberText.rate(point.backlogPerSecond))/s")
        }
        if Double(completed) < Self.achievedShareMin * due - Self.growthMin {
            point.misses.append(
                "only \(NumberText.rate(point.achievedPerSecond))/s of \(NumberText.rate(offeredPerSecond))/s are done")
        }
        return point
    }

    /// The backlog's growth over the window, in operations. Comes from a fitted trend, not from the end points.
    private var backlogGrowth: Double {
        let all = done + failed
        let due = all.map(\.due).sorted()
        let ended = all.map(\.completed).sorted()
        let step = window.count / (Self.backlogSamples - 1)
        let sizes = (0..<Self.backlogSamples).map { sample in
            let time = window.lowerBound + UInt64(sample * step)
            return Double(Self.count(due, until: time) - Self.count(ended, until: time))
        }
        return Drift(sizes)?.growth ?? 0
    }

    /// How many of the sorted `times` are at or before `time`.
    private static func count(_ times: [UInt64], until time: UInt64) -> Int {
        var (low, high) = (0, times.count)
        while low < high {
            let middle = (low + high) / 2
            if times[middle] <= time { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

extension RateTrial {
    /// Merges the outcomes of several threads that shared one rate.
    /// - Parameter outcomes: at least one.
    package init<Workload>(_ offeredPerSecond: Double, _ outcomes: [ClosedLoopOutcome<Workload>]) {
        self.init(
            offeredPerSecond: offeredPerSecond, window: outcomes[0].window, done: outcomes.flatMap(\.done),
            failed: outcomes.flatMap(\.failed), lateness: LatencyHistogram())
        for outcome in outcomes { lateness.merge(outcome.lateness) }
    }
}

extension Acknowledgement {
    /// From the moment at which it was due until its end, in nanoseconds.
    var waited: UInt64 { completed - min(due, completed) }
}

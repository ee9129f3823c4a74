// Checks that a scenario's rate was steady. If a store falls behind, a cache is still filling or a log grows, the mean
// of one window doesn't predict later windows.

extension RunSeries {
    /// The minimum number of seconds after the warm-up that a trend needs.
    private static let pointsMin = 5
    /// The tolerated drift over the whole window, up or down, as a share of the median rate.
    private static let driftShareMax = 0.1

    /// The rates of intervals of about a second or more. Shorter ones show bursts, not a trend.
    private static func bySecond(_ points: [ScenarioPoint]) -> [Double] {
        var rates: [Double] = []
        var (ok, seconds): (Double, Double) = (0, 0)
        for point in points {
            (ok, seconds) = (ok + Double(point.ok), seconds + point.seconds)
            guard seconds >= 0.9 else { continue }
            rates.append(ok / seconds)
            (ok, seconds) = (0, 0)
        }
        return rates
    }

    /// Checks the rates of closed and open loops for drift, unless they are meant to change.
    /// - Parameters:
    ///   - scenarios: the measured scenarios.
    ///   - warmupSeconds: the time to ignore at the start of each scenario.
    /// - Returns: nil if no such scenario has enough intervals and a median rate above zero.
    public func steadyRate(of scenarios: [ScenarioResult], after warmupSeconds: Double) -> Check? {
        var worst: (scenario: String, share: Double)?
        for result in scenarios where result.loop != .inProcess && result.course == nil && result.replay == nil {
            guard let course = self.scenarios.last(where: { $0.scenario == result.scenario }),
                let start = course.points.first?.fromSeconds
            else { continue }
            let rates = Self.bySecond(course.points.filter { $0.fromSeconds >= start + warmupSeconds })
            guard rates.count >= Self.pointsMin, let drift = Drift(rates), drift.level > 0 else { continue }
            let share = drift.growth / drift.level
            if abs(share) >= abs(worst?.share ?? 0) { worst = (result.scenario, share) }
        }
        return worst.map { scenario, share in
            // The share is of the median rate, so that of a collapse exceeds 1.
            let size = abs(share) < 1 ? NumberText.fixed(abs(share) * 100, 0) + " %" : "far"
            let change = size + (share < 0 ? " slower" : " faster")
            return Check(
                "steady_rate", passed: abs(share) <= Self.driftShareMax,
                detail: "\(scenario) became \(change) from the beginning of its window to its end", voidsRun: false)
        }
    }
}

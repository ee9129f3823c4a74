// Checks that a scenario's rate was steady. If a store falls behind, a cache is still filling or a log grows, the mean
// of one window doesn't predict later windows.

extension RunSeries {
    /// The minimum number of seconds after the warm-up that a trend needs.
    private static let pointsMin = 5
    /// The tolerated drift over the whole window, up or down, as a share of the median rate.
    private static let driftShareMax = 0.1
    /// A drift of fewer standard errors than this may be chance. It then shows as scatter.
    private static let errorsMin: Double = 3
    private static let batchesMin: Int = 4
    private static let batchesMax: Int = 8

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
    /// - Parameter rows: the measured scenarios, each with the seconds to ignore at its start.
    /// - Returns: nil if no such scenario has enough intervals and a median rate above zero.
    func steadyRate(of rows: [(ScenarioResult, Double)]) -> Check? {
        var drifts: [(scenario: String, share: Double, isSteady: Bool)] = []
        for (row, warmupSeconds) in rows where row.loop != .inProcess {
            let rates = Self.bySecond(points(of: row, after: warmupSeconds))
            guard rates.count >= Self.pointsMin, let drift = Drift(rates), drift.level > 0 else { continue }
            let tolerated = max(Self.driftShareMax * drift.level, Self.errorsMin * Self.error(of: drift, in: rates))
            drifts.append((row.scenario, drift.growth / drift.level, abs(drift.growth) <= tolerated))
        }
        let drifting = drifts.filter { !$0.isSteady }
        return (drifting.isEmpty ? drifts : drifting).max { abs($0.share) < abs($1.share) }.map { scenario, share, _ in
            // The share is of the median rate, so that of a collapse exceeds 1.
            let size = abs(share) < 1 ? NumberText.fixed(abs(share) * 100, 0) + " %" : "far"
            let change = size + (share < 0 ? " slower" : " faster")
            let excuse = drifting.isEmpty && abs(share) > Self.driftShareMax ? ", which may be chance" : ""
            let detail = "\(scenario) became \(change) during its measurement\(excuse)"
            return Check("steady_rate", passed: drifting.isEmpty, detail: detail, voidsRun: false)
                .concerning(drifting.map(\.scenario))
        }
    }

    /// The standard error of a drift's growth, from the median distance between the rates and its line.
    private static func error(of drift: Drift, in rates: [Double]) -> Double {
        let count = Double(rates.count)
        let levels = rates.enumerated().map { $1 - drift.growth * Double($0) / (count - 1) }
        let middle = Sample(levels).median ?? 0
        let deviation = 1.4826 * (Sample(levels.map { abs($0 - middle) }).median ?? 0)
        return deviation * (12 * (count - 1) / (count * (count + 1))).squareRoot()
    }

    /// The intervals whose middle lies in a row's window; none for a load that is meant to change.
    private func points(of row: ScenarioResult, after warmupSeconds: Double) -> [ScenarioPoint] {
        guard row.course == nil, row.replay == nil else { return [] }
        guard let all = scenarios.last(where: { $0.scenario == row.scenario })?.points, let first = all.first else {
            return []
        }
        return all.filter { point in
            let middle = point.fromSeconds + point.seconds / 2 - first.fromSeconds - warmupSeconds
            return middle > 0 && middle < row.windowSeconds
        }
    }

    /// How much a row varied between the parts of its window: a closed loop's rate, or an open loop's p99.
    package func scatter(of row: ScenarioResult, after warmupSeconds: Double) -> Double? {
        let points = points(of: row, after: warmupSeconds)
        // Neighbouring intervals are alike, so they are judged in batches.
        let count = min(points.count, Self.batchesMax)
        guard count >= Self.batchesMin else { return nil }
        let batches = (0..<count).map { number in
            let part = points[points.count * number / count..<points.count * (number + 1) / count]
            return part.dropFirst().reduce(part[part.startIndex]) { $0.joined(with: $1) }
        }
        return Sample(batches.compactMap { row.loop == .open ? $0.p99Seconds : $0.perSecond }).scatter
    }
}

// The rules of the table that judge the machine. Noise is judged for each figure, in that figure's own window.

/// One kind of noise in the window of one figure.
package struct Disturbance: Hashable, Sendable {
    package enum Degree: Comparable, Sendable {
        case none
        /// It adds to the figure's uncertainty.
        case slight
        case warning
        /// The figure must not be quoted.
        case severe
    }

    package let limit: NoiseLimit
    package let share: Double
    package let degree: Degree

    package var text: String { limit.text(share) }
}

/// A row, or one rate of a curve, with the noise in its window.
package struct MeasuredFigure: Sendable {
    package let name: String
    let noise: WindowNoise?
    private let isOpenLoop: Bool
    let scatter: Double?
    /// Whether this is a main figure of the run. The other rows of a suite only explain its headline figures.
    var leads: Bool = true

    /// A stall of this share of an open loop's window reaches its p99.
    private static let openStallShareMax: Double = 0.01
    /// These are open loops too, but their faults decide their tail.
    private static let rowsOfFaults: Set<String> = ["failover", "chaos", "chaos_ingest"]

    package init(_ row: ScenarioResult) {
        (name, noise, isOpenLoop, scatter) = (row.scenario, row.noise, row.loop == .open, row.scatter)
    }

    package init(_ point: RatePoint) { (name, noise, isOpenLoop, scatter) = (point.name, point.noise, true, nil) }

    package init(name: String, noise: WindowNoise?) {
        (self.name, self.noise, isOpenLoop, scatter) = (name, noise, false, nil)
    }

    /// One for each kind of noise that was measured.
    var disturbances: [Disturbance] {
        CheckTable.rules.compactMap { rule in
            guard case .machine(let limit, let warns, let value) = rule.subject, let share = noise.flatMap(value) else {
                return nil
            }
            // Without the device's counters, a stall may come from the run's own writes.
            let gravest: Disturbance.Degree = limit == .disk && noise?.isDeviceUnknown == true ? .warning : .severe
            let degree: Disturbance.Degree =
                share > voiding(limit) ? gravest : share <= limit.flagged ? .none : warns ? .warning : .slight
            return Disturbance(limit: limit, share: share, degree: degree)
        }
    }

    /// The greatest noise that forbids quoting the figure; nil if there is none.
    package var severest: Disturbance? { disturbances.filter { $0.degree == .severe }.max { $0.share < $1.share } }

    private func voiding(_ limit: NoiseLimit) -> Double {
        limit == .disk && isOpenLoop && !Self.rowsOfFaults.contains(name) ? Self.openStallShareMax : limit.voiding
    }
}

extension RunReport {
    /// The rows, and then the last trial of each rate.
    package var measuredFigures: [MeasuredFigure] {
        let rows = scenarios.map { row in
            var figure = MeasuredFigure(row)
            figure.leads = leads(row.scenario)
            return figure
        }
        let points = curve?.points ?? []
        let last = points.indices.filter { place in !points[(place + 1)...].contains { $0.name == points[place].name } }
        return rows
            + last.map { place in
                var figure = MeasuredFigure(points[place])
                figure.leads = scenarios.isEmpty
                return figure
            }
    }

    /// Whether a row is a main figure of this run.
    package func leads(_ row: String) -> Bool {
        !(isSuite || suite == "broker") || ["ingest", "kv_write", "failover"].contains(row)
            || row.hasPrefix("skiplist_")
    }
}

extension CheckTable {
    /// One check for all windows. It voids the run only if the noise disturbed a main figure.
    static func machine(_ limit: NoiseLimit, _ evidence: RunEvidence) -> CheckFinding? {
        let figures = evidence.report.measuredFigures
        let windows = figures.isEmpty ? [MeasuredFigure(name: "the run", noise: evidence.noise)] : figures
        let found = windows.compactMap { figure in
            figure.disturbances.first { $0.limit == limit }.map { (figure: figure, noise: $0) }
        }
        let voiding = figures.isEmpty ? [] : found.filter { $0.noise.degree == .severe && $0.figure.leads }
        let named = voiding.isEmpty ? found : voiding
        guard let worst = named.max(by: { ($0.noise.degree, $0.noise.share) < ($1.noise.degree, $1.noise.share) })
        else {
            guard limit == .otherLoad, windows.contains(where: { $0.noise != nil }) else { return nil }
            return skipped(limit.check, "the servers' processes are unknown")
        }
        let hit = found.filter { $0.noise.degree >= .warning }
        var detail = "\(worst.noise.text) (worst case: \(worst.figure.name))"
        if worst.noise.degree == .slight { detail += "; that is part of the figure's uncertainty" }
        if limit == .disk, !hit.isEmpty, worst.figure.noise?.isDeviceUnknown == true {
            detail += "; the device is unknown, so the run's own writes may be the cause"
        }
        if limit == .disk, let text = evidence.diskText { detail += "; " + text }
        let check = Check(limit.check, passed: hit.isEmpty, detail: detail, voidsRun: !voiding.isEmpty)
        return .judged(figures.isEmpty ? check : check.concerning(hit.map(\.figure.name)))
    }
}

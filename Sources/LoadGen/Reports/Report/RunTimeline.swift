// What happened when in a run: its loads, which may overlap, its faults, and the gaps in its answers. Times that people
// read count from the start of the first load, as those of a scenario file do.

struct RunTimeline {
    /// A gap of one load, with the fault that it coincides with.
    struct Gap {
        let load: String
        let times: AnswerGap
        let atSeconds: Double
        let fault: String?

        /// `310 ms`, `at least 12.0 s`.
        var length: String { (times.isCensored ? "at least " : "") + RunTimeline.length(times.seconds) }
    }

    /// These steps prepare and check a run. They are not measured.
    private static let steps: Set<String> = ["load", "fill", "verify"]
    /// A fault that has no duration, such as a command, may take effect this much later.
    private static let faultDelaySeconds: Double = 1

    /// The first row of each named load; empty in a suite, and in runs of older versions.
    let loads: [ScenarioResult]
    /// The series without those of the steps.
    let series: [ScenarioSeries]
    let faults: [FaultBand]

    init(_ report: RunReport) {
        let loads = report.scenarios.filter { $0.load == $0.scenario }
        self.loads = loads
        faults = report.series?.faults ?? []
        series = (report.series?.scenarios ?? []).filter { series in
            !Self.steps.contains(series.scenario) || loads.contains { $0.scenario == series.scenario }
        }
    }

    /// The series of the named loads, in order of their start.
    var loadSeries: [ScenarioSeries] {
        series.filter { series in loads.contains { $0.scenario == series.scenario } }.sorted { $0.begin < $1.begin }
    }

    /// The time from which a series is shown: the start of the first load, or in a suite its own start.
    func origin(of series: ScenarioSeries) -> Double {
        loads.contains { $0.scenario == series.scenario } ? loadSeries.first?.begin ?? series.begin : series.begin
    }

    /// The gaps of all loads, the longest first.
    var gaps: [Gap] {
        series.flatMap { series in
            let origin = origin(of: series)
            return (series.gaps ?? []).map { gap in
                let fault = faults.last {
                    $0.fromSeconds <= gap.untilSeconds && gap.fromSeconds <= $0.untilSeconds + Self.faultDelaySeconds
                }
                return Gap(load: series.scenario, times: gap, atSeconds: gap.fromSeconds - origin, fault: fault?.fault)
            }
        }.sorted { $0.times.seconds > $1.times.seconds }
    }

    /// Says what each load that began later did to the p99 of `load`. The warm-up does not count.
    func effects(on load: ScenarioResult) -> [String] {
        // A search has a series for each rate, and its rows are those of the last.
        func last(_ load: ScenarioResult) -> ScenarioSeries? { series.last { $0.scenario == load.scenario } }
        guard let own = last(load) else { return [] }
        let measured = own.points.filter { $0.fromSeconds + $0.seconds / 2 > own.end - load.windowSeconds }
        return loads.compactMap(last).compactMap { other in
            let before = measured.filter { $0.untilSeconds <= other.begin }
            let during = measured.filter { $0.fromSeconds >= other.begin && $0.untilSeconds <= other.end }
            guard !before.isEmpty, !during.isEmpty else { return nil }
            return "Its p99 was \(p99(of: before)) before “\(other.scenario)” began, and \(p99(of: during)) while "
                + "that ran."
        }
    }

    private func p99(of points: [ScenarioPoint]) -> String {
        let whole = Stretch(joining: points.map { Stretch($0, origin: 0) })
        guard let seconds = whole.latency(at: 0.99) else { return "unknown (too few answers)" }
        let count = faults.count { $0.fromSeconds < whole.until && $0.untilSeconds > whole.from }
        return Self.length(seconds) + (count > 0 ? " (with \(NumberText.counted(count, "fault")))" : "")
    }

    /// `4.92 ms`, `12.0 s`.
    static func length(_ seconds: Double) -> String {
        seconds < 10 ? NumberText.milliseconds(seconds) + " ms" : NumberText.fixed(seconds, 1) + " s"
    }

    /// `0:03:07.2`
    static func clock(_ seconds: Double) -> String {
        let tenths = Int(max(0, seconds * 10).rounded())
        let parts = [tenths / 600 % 60, tenths / 10 % 60].map { String(100 + $0).dropFirst() }
        return "\(tenths / 36_000):\(parts.joined(separator: ":")).\(tenths % 10)"
    }
}

extension ScenarioSeries {
    var begin: Double { points.first?.fromSeconds ?? 0 }
    var end: Double { points.last?.untilSeconds ?? 0 }
}

// Several generators that loaded one cluster at the same time, as one run. Latencies come from merged histograms, never
// from percentiles; rates are added only because the generators ran together, which is checked.
import Base

/// When a generator met the others, by its own clock.
public struct GeneratorMeeting: Codable, Hashable, Sendable {
    /// The meeting's unique identifier, chosen at random by the first generator.
    public var id: String
    /// The name under which they met, which the user chose and may choose again.
    public var name: String
    /// The number of generators that met, including this one.
    public var generators: Int
    /// The time of the meeting, since 1970. All generators saw the same event, so differences show clock skew.
    public var metMilliseconds: Int64
    /// True if the run has the total of all generators; nil if it has only its own results.
    package var isTotal: Bool?

    /// Records a meeting of generators.
    /// - Parameters:
    ///   - id: the same for all that met.
    ///   - name: the user's word for the meeting.
    ///   - generators: how many met, at least 2.
    ///   - metMilliseconds: since 1970, by this generator's clock.
    public init(id: String, name: String, generators: Int, metMilliseconds: Int64) {
        self.id = id
        self.name = name
        self.generators = generators
        self.metMilliseconds = metMilliseconds
    }
}

extension LatencySummary {
    /// The latencies of several generators as if one had measured them all.
    /// - Throws: ``LabError`` if a part's histogram is missing, malformed or coarse.
    public static func merged(_ parts: [LatencySummary]) throws(LabError) -> LatencySummary {
        var all = LatencyHistogram()
        for part in parts where part.count > 0 {
            guard let text = part.histogram else {
                throw LabError("a run of an older version has no histograms, so it can't be merged")
            }
            let histogram = try LatencyHistogram(encoded: text)
            guard histogram.resolution == all.resolution else {
                throw LabError("only histograms of one resolution can be merged")
            }
            all.merge(histogram)
        }
        var merged = LatencySummary(all)
        // The encoded histograms lack these exact values.
        merged.sum = parts.reduce(0) { $0 + $1.sum }
        merged.mean = merged.count > 0 ? merged.sum / Double(merged.count) : 0
        merged.minimum = parts.filter { $0.count > 0 }.map(\.minimum).min() ?? 0
        merged.maximum = parts.map(\.maximum).max() ?? 0
        for index in merged.quantiles.indices {
            let isMaximum = merged.quantiles[index].quantile == 1
            let seconds = min(max(merged.quantiles[index].seconds, merged.minimum), merged.maximum)
            merged.quantiles[index].seconds = isMaximum ? merged.maximum : seconds
        }
        return merged
    }
}

/// Merges the runs that several generators measured at the same time.
public enum RunMerge {
    /// All generators must overlap for this share of the longest one's time.
    private static let sharedMin = 0.8
    /// The tolerated clock difference. A busy machine can delay the moment at which a generator sees the others.
    private static let clockSecondsMax = 0.1

    /// Adds what several generators measured to `merged`, which keeps its own identity and environment.
    /// - Throws: ``LabError`` with the reason why the runs can't be merged.
    public static func add(_ parts: [RunReport], to merged: inout RunReport) throws(LabError) {
        guard let first = parts.first, parts.count > 1 else { throw LabError("a merge needs two runs or more") }
        guard parts.allSatisfy({ ($0.curve == nil || $0.meeting != nil) && $0.failover == nil && $0.chaos == nil })
        else {
            throw LabError("runs of a search, a sweep or with faults can't be merged; merge only runs of plain load")
        }
        try checkMeetings(parts)
        if let other = parts.first(where: { $0.identity.durability != first.identity.durability }) {
            throw LabError(
                "the runs differ in durability (\(first.identity.durability) and \(other.identity.durability)); merge "
                    + "only runs of the same load")
        }
        merged.scenarios += try rows(parts.map(\.scenarios))
        // Generators that did not meet read the servers' counters over different spans.
        for place in merged.scenarios.indices where first.meeting == nil { merged.scenarios[place].cost = nil }
        merged.checks += checks(parts) + [together(parts)] + (clocks(parts).map { [$0] } ?? [])
        merged.add(parts.flatMap { $0.unchecked ?? [] }.map(CheckFinding.skipped))
        merged.verification = verification(parts.compactMap(\.verification))
        merged.series = series(parts)
        for part in parts where part.state != .complete {
            merged.state = part.state
            merged.failure = part.failure
        }
    }

    /// Merges the rows of the same name.
    /// - Parameter parts: the rows of each generator.
    package static func rows(_ parts: [[ScenarioResult]]) throws(LabError) -> [ScenarioResult] {
        guard Set(parts.map { Set($0.map(\.scenario)) }).count == 1 else {
            throw LabError("the runs have different scenarios; merge only runs of the same load")
        }
        return try parts[0].map { (result) throws(LabError) in
            let rows = parts.compactMap { part in part.first { $0.scenario == result.scenario } }
            if let other = rows.first(where: { !isAlike($0, result) }) {
                throw LabError(
                    "\(result.scenario) was not the same everywhere: '\(result.title)' and '\(other.title)' "
                        + "(\(result.loop.rawValue) and \(other.loop.rawValue) loop)")
            }
            return try row(rows)
        }
    }

    /// The trials of several generators at one rate as one, without its misses.
    package static func point(_ points: [RatePoint]) throws(LabError) -> RatePoint {
        func sum(_ value: (RatePoint) -> Double) -> Double { points.map(value).reduce(0, +) }
        return RatePoint(
            offeredPerSecond: sum(\.offeredPerSecond), achievedPerSecond: sum(\.achievedPerSecond),
            windowSeconds: points[0].windowSeconds, response: try .merged(points.map(\.response)),
            counts: points.reduce(OperationCounts()) { $0 + $1.counts }, backlogPerSecond: sum(\.backlogPerSecond),
            latenessP99Seconds: points.map(\.latenessP99Seconds).max() ?? 0)
    }

    /// If generators met, the parts must be exactly the runs of that meeting.
    private static func checkMeetings(_ parts: [RunReport]) throws(LabError) {
        let meetings = parts.compactMap(\.meeting)
        guard let first = meetings.first else { return }
        guard meetings.count == parts.count, meetings.allSatisfy({ $0.id == first.id }) else {
            throw LabError("these generators did not all start together; merge only the runs of one --meet")
        }
        guard first.generators == parts.count else {
            throw LabError(
                "\(first.generators) generators used --meet \(first.name), but \(parts.count) runs are named; name all")
        }
    }

    private static func isAlike(_ one: ScenarioResult, _ other: ScenarioResult) -> Bool {
        one.operation == other.operation && one.loop == other.loop && one.title == other.title
    }

    private static func row(_ rows: [ScenarioResult]) throws(LabError) -> ScenarioResult {
        var row = rows[0]
        row.clients = rows.reduce(0) { $0 + $1.clients }
        row.counts = rows.reduce(OperationCounts()) { $0 + $1.counts }
        if rows.contains(where: { $0.reads != nil }) { row.reads = rows.compactMap(\.reads).reduce(ReadCounts(), +) }
        // Use the longest window. A generator with a shorter one counts as idle for the rest.
        row.windowSeconds = rows.map(\.windowSeconds).max() ?? 0
        func total(_ value: (ScenarioResult) -> Double) -> Double {
            rows.reduce(0) { $0 + value($1) * $1.windowSeconds } / max(row.windowSeconds, 1e-9)
        }
        row.operationsPerSecond = total(\.operationsPerSecond)
        row.payloadBytesPerSecond = total(\.payloadBytesPerSecond)
        if row.offeredPerSecond != nil { row.offeredPerSecond = rows.reduce(0) { $0 + ($1.offeredPerSecond ?? 0) } }
        if row.response != nil { row.response = try LatencySummary.merged(rows.compactMap(\.response)) }
        if row.service != nil { row.service = try LatencySummary.merged(rows.compactMap(\.service)) }
        if row.course != nil { row.course = LoadCourse(merging: rows.compactMap(\.course)) }
        (row.noise, row.scatter) = (WindowNoise.worst(of: rows.compactMap(\.noise)), rows.compactMap(\.scatter).max())
        row.cost = OperationCost.merged(rows.map(\.cost))
        row.title = "\(rows.count) generators, each: \(row.title)"
        return row
    }

    /// Merges checks by name. A check fails if it failed anywhere, with the detail of the first most severe failure.
    private static func checks(_ parts: [RunReport]) -> [Check] {
        var order: [String] = []
        var found: [String: Check] = [:]
        for (number, part) in parts.enumerated() {
            for var check in part.checks {
                if !check.passed { check.detail = "generator \(number): \(check.detail)" }
                if found[check.check] == nil { order.append(check.check) }
                found[check.check] = found[check.check]?.joined(with: check) ?? check
            }
        }
        return order.compactMap { found[$0] }
    }

    /// The results of several loads or generators as one.
    package static func verification(_ parts: [VerificationResult]) -> VerificationResult? {
        guard var all = parts.first else { return nil }
        for part in parts.dropFirst() {
            all.keysChecked += part.keysChecked
            all.keysLost += part.keysLost
            all.keysCorrupt += part.keysCorrupt
            all.recordsChecked += part.recordsChecked
            all.recordsLost += part.recordsLost
            all.recordsCorrupt += part.recordsCorrupt
            all.recordsDuplicated += part.recordsDuplicated
            all.unknownFound += part.unknownFound
            all.afterRestart = all.afterRestart && part.afterRestart
            all.seconds = max(all.seconds, part.seconds)
            for example in part.examples { all.note(example) }
        }
        return all
    }

    // MARK: time

    /// Whether the generators loaded the cluster at the same time. Those that met count from that moment, each by its
    /// own clock; the others need clocks that agree.
    private static func together(_ parts: [RunReport]) -> Check {
        var worst = (scenario: "", share: 1.0)
        let names = parts[0].curve == nil ? parts[0].scenarios.map(\.scenario) : [parts[0].suite]
        // The rows of a mix's kinds of operations are parts of the mix's own row.
        for name in names where !names.contains(where: { name.hasPrefix($0 + "_") }) {
            let spans = parts.compactMap { part -> (begin: Double, end: Double)? in
                guard let series = part.series,
                    let points = series.scenarios.first(where: { $0.scenario == name })?.points,
                    let first = points.first, let last = points.last
                else { return nil }
                let zero = Double(series.startedMilliseconds - (part.meeting?.metMilliseconds ?? 0)) / 1000
                return (zero + first.fromSeconds, zero + last.untilSeconds)
            }
            let begin = spans.map(\.begin).max() ?? 0
            let end = spans.map(\.end).min() ?? 0
            let longest = spans.map { $0.end - $0.begin }.max() ?? 0
            let share = spans.count == parts.count && longest > 0 ? max(0, end - begin) / longest : 0
            if share < worst.share { worst = (name, share) }
        }
        let text = "\(NumberText.fixed(worst.share * 100, 0)) % of the time all \(parts.count) generators ran together"
        return Check(
            "generators_together", passed: worst.share >= sharedMin,
            detail: text + (worst.scenario.isEmpty ? "" : " (worst case: \(worst.scenario))"))
    }

    /// Compares the generators' clocks; nil unless the generators used `--meet`.
    private static func clocks(_ parts: [RunReport]) -> Check? {
        let meetings = parts.compactMap(\.meeting)
        guard !meetings.isEmpty else { return nil }
        let times = meetings.map(\.metMilliseconds)
        let seconds = Double((times.max() ?? 0) - (times.min() ?? 0)) / 1000
        return Check(
            "clocks_agree", passed: seconds <= clockSecondsMax,
            detail: "the generators' clocks differ by at most \(NumberText.milliseconds(seconds)) ms", voidsRun: false)
    }

    /// Merges the time series by combining the n-th interval of each generator. Times, faults and processes are those
    /// of the first.
    private static func series(_ parts: [RunReport]) -> RunSeries? {
        let all = parts.compactMap(\.series)
        guard var merged = all.first, all.count == parts.count else { return nil }
        let zeros = zip(all, parts).map { Double($0.startedMilliseconds - ($1.meeting?.metMilliseconds ?? 0)) / 1000 }
        for (place, scenario) in all[0].scenarios.enumerated() {
            // A search has a series of the same name for each rate.
            let earlier = all[0].scenarios[..<place].count { $0.scenario == scenario.scenario }
            let found = all.map { $0.scenarios.filter { $0.scenario == scenario.scenario }.dropFirst(earlier).first }
            let courses = found.compactMap { $0?.points }
            var course = ScenarioSeries(
                scenario: scenario.scenario, loop: scenario.loop, stepSeconds: scenario.stepSeconds)
            for index in 0..<(courses.map(\.count).max() ?? 0) {
                var next = point(courses.compactMap { $0.dropFirst(index).first })
                if index >= scenario.points.count { next.fromSeconds = course.end }
                course.append(next)
            }
            course.gaps = AnswerGap.union(zip(found, zeros).map { ($0?.gaps ?? [], $1 - zeros[0]) })
            merged.scenarios[place] = course
        }
        return merged
    }

    private static func point(_ points: [ScenarioPoint]) -> ScenarioPoint {
        var latencies = LatencyHistogram(.coarse)
        var counts = OperationCounts()
        for point in points {
            counts = counts + OperationCounts(ok: point.ok, error: point.error, unknown: point.unknown)
            if let more = point.latencies, more.resolution == latencies.resolution { latencies.merge(more) }
        }
        var merged = ScenarioPoint(
            fromSeconds: points[0].fromSeconds, seconds: points.map(\.seconds).max() ?? 0, counts: counts,
            latencies: latencies)
        merged.maximumSeconds = points.compactMap(\.maximumSeconds).max()
        return merged
    }
}

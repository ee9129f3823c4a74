// The time series of a run: throughput and latency per scenario, resource use per process, and faults. Figures use the
// series; scenario results don't, because the series include warm-up. A series keeps at most `pointsMax` points. Beyond
// that, neighbours are merged in pairs, and later points grow to the same length.

/// The time series of one run. All times are in seconds since `startedMilliseconds`.
public struct RunSeries: Codable, Hashable, Sendable {
    /// The maximum number of points per scenario or process.
    public static let pointsMax = DiskWatch.pointsMax

    /// The start of the run, since 1970-01-01T00:00:00Z.
    public var startedMilliseconds: Int64
    /// The series of the scenarios, in the order in which they ran.
    public var scenarios: [ScenarioSeries] = []
    /// The resource use of each process.
    public var processes: [ProcessSeries] = []
    /// The periods in which a fault was active.
    public var faults: [FaultBand] = []
    /// The latency of the servers' disk; nil if they ran elsewhere, and in runs of older versions.
    package var disk: [DiskPoint]?

    /// Creates an empty series.
    public init(started: WallTime) {
        startedMilliseconds = started.milliseconds
    }

    /// The number of leading points that set the interval length: enough that a few outliers don't matter.
    fileprivate static let stepPoints = 9

    /// Returns the target length of a new point: the median of `lengths`, which are those of the leading points.
    /// Returns 0 below half of `pointsMax`, because such a series has never been halved.
    fileprivate static func step(_ count: Int, _ lengths: [Double]) -> Double {
        count < pointsMax / 2 ? 0 : Sample(lengths).median ?? 0
    }
}

/// A period in which a fault was active.
public struct FaultBand: Codable, Hashable, Sendable {
    /// The fault and its target.
    public var fault: String
    /// When the fault began.
    public var fromSeconds: Double
    /// When the fault ended.
    public var untilSeconds: Double

    /// Creates a band from times since the start of the run.
    public init(fault: String, fromSeconds: Double, untilSeconds: Double) {
        self.fault = fault
        self.fromSeconds = fromSeconds
        self.untilSeconds = untilSeconds
    }
}

/// What clients saw of one scenario, warm-up included.
public struct ScenarioSeries: Codable, Hashable, Sendable {
    /// The name of the scenario.
    public var scenario: String
    /// The scenario's loop; nil if only its result records it. Latencies count from the due time in an open loop,
    /// otherwise from the send.
    public var loop: ScenarioResult.Loop?
    /// The planned length of an interval; nil for one second.
    public var stepSeconds: Double?
    /// The intervals, oldest first.
    public private(set) var points: [ScenarioPoint] = []
    /// In order of time; nil if there were none, and in runs of older versions.
    package var gaps: [AnswerGap]?

    /// Creates an empty series for a scenario.
    public init(scenario: String, loop: ScenarioResult.Loop? = nil, stepSeconds: Double? = nil) {
        self.scenario = scenario
        self.loop = loop
        self.stepSeconds = stepSeconds
    }

    /// The length of an interval that gives a scenario of `seconds` twenty points or more, but at least 50 ms.
    public static func step(forSeconds seconds: Double) -> Double {
        [1, 0.5, 0.2, 0.1].first { seconds / $0 >= 20 } ?? 0.05
    }

    /// Adds the newest interval. It is merged into the previous one if it is shorter than a quarter of a step, or if
    /// the previous one is still shorter than the others.
    public mutating func append(_ point: ScenarioPoint) {
        let step = RunSeries.step(points.count, points.prefix(RunSeries.stepPoints).map(\.seconds))
        if let last = points.last, point.seconds < (stepSeconds ?? 1) / 4 || last.seconds + point.seconds / 2 < step {
            points[points.count - 1] = last.joined(with: point)
        } else {
            points.append(point)
        }
        if points.count > RunSeries.pointsMax { points = points.halved { $0.joined(with: $1) } }
    }
}

/// One interval of a scenario.
public struct ScenarioPoint: Codable, Hashable, Sendable {
    /// The start of the interval, since the start of the run.
    public var fromSeconds: Double
    /// The length of the interval.
    public var seconds: Double
    /// Operations that succeeded in the interval.
    public var ok: UInt64
    /// Operations that ended with an error in the interval.
    public var error: UInt64
    /// Operations that ended with an unknown outcome in the interval.
    public var unknown: UInt64
    /// The median latency; nil if no operation was timed.
    public var p50Seconds: Double?
    /// The 99th percentile of the latency; nil if no operation was timed.
    public var p99Seconds: Double?
    /// The longest latency; nil if no operation was timed.
    public var maximumSeconds: Double?
    /// All latencies of the interval in nanoseconds, as ``LatencyHistogram/encoded`` gives them.
    public var histogram: String?

    /// Creates a point from the outcomes and latencies of an interval.
    public init(fromSeconds: Double, seconds: Double, counts: OperationCounts, latencies: LatencyHistogram) {
        self.fromSeconds = fromSeconds
        self.seconds = seconds
        ok = counts.ok
        error = counts.error
        unknown = counts.unknown
        guard latencies.count > 0 else { return }
        p50Seconds = Double(latencies.value(at: 0.5)) / 1e9
        p99Seconds = Double(latencies.value(at: 0.99)) / 1e9
        maximumSeconds = Double(latencies.maximum) / 1e9
        histogram = latencies.encoded
    }

    /// The end of the interval.
    public var untilSeconds: Double { fromSeconds + seconds }
    /// The rate of successful operations.
    public var perSecond: Double { seconds > 0 ? Double(ok) / seconds : 0 }

    /// The decoded histogram; nil if it is missing or malformed.
    public var latencies: LatencyHistogram? {
        guard let histogram else { return nil }
        return try? LatencyHistogram(encoded: histogram)
    }

    /// Both as one interval; percentiles come from the merged histogram.
    func joined(with next: ScenarioPoint) -> ScenarioPoint {
        var merged = latencies ?? LatencyHistogram(.coarse)
        if let more = next.latencies, more.resolution == merged.resolution { merged.merge(more) }
        var point = ScenarioPoint(
            fromSeconds: fromSeconds, seconds: max(next.untilSeconds - fromSeconds, 0),
            counts: OperationCounts(ok: ok &+ next.ok, error: error &+ next.error, unknown: unknown &+ next.unknown),
            latencies: merged)
        point.maximumSeconds = [maximumSeconds, next.maximumSeconds].compactMap(\.self).max()
        return point
    }
}

/// The CPU and memory use of one process over time.
public struct ProcessSeries: Codable, Hashable, Sendable {
    /// The resource use in one interval.
    public struct Point: Codable, Hashable, Sendable {
        /// The end of the interval.
        public var atSeconds: Double
        /// The CPU use, where 1 is one fully busy processor.
        public var processors: Double
        /// The resident memory; for merged intervals, the maximum.
        public var residentBytes: UInt64

        /// Creates a point for the interval that ends at `atSeconds`.
        public init(atSeconds: Double, processors: Double, residentBytes: UInt64) {
            self.atSeconds = atSeconds
            self.processors = processors
            self.residentBytes = residentBytes
        }
    }

    /// `client`, or the name of a node.
    public var process: String
    /// The intervals, oldest first.
    public private(set) var points: [Point] = []

    /// Creates an empty series for a process.
    public init(process: String) {
        self.process = process
    }

    /// Adds the newest interval, merging it into the previous one while that is shorter than the others.
    public mutating func append(_ point: Point) {
        let step = RunSeries.step(points.count, Self.lengths(points.prefix(RunSeries.stepPoints + 1)))
        if let last = points.last, let length = Self.lengths(points.suffix(2)).last {
            let more = point.atSeconds - last.atSeconds
            if length + more / 2 < step {
                points[points.count - 1] = Self.joined((last, length), (point, more)).point
                return
            }
        }
        points.append(point)
        guard points.count > RunSeries.pointsMax else { return }
        // The time before a point is its length, unless the process was gone meanwhile.
        let lengths = Self.lengths(points[...])
        let usual = Sample(lengths).median ?? 1
        let measured = zip(points, [usual] + lengths).map { ($0, min($1, usual)) }
        points = measured.halved(Self.joined).map(\.0)
    }

    /// The seconds between consecutive points.
    private static func lengths(_ points: ArraySlice<Point>) -> [Double] {
        zip(points, points.dropFirst()).map { $1.atSeconds - $0.atSeconds }
    }

    private typealias Measured = (point: Point, seconds: Double)

    /// The mean is weighted by length.
    private static func joined(_ first: Measured, _ second: Measured) -> Measured {
        let seconds = first.seconds + second.seconds
        let busy = first.point.processors * first.seconds + second.point.processors * second.seconds
        let point = Point(
            atSeconds: second.point.atSeconds, processors: seconds > 0 ? busy / seconds : second.point.processors,
            residentBytes: max(first.point.residentBytes, second.point.residentBytes))
        return (point, seconds)
    }
}

extension Array {
    /// Merges neighbours in pairs. An odd last element stays as it is.
    func halved(_ join: (Element, Element) -> Element) -> [Element] {
        stride(from: 0, to: count, by: 2).map { $0 + 1 < count ? join(self[$0], self[$0 + 1]) : self[$0] }
    }
}

// How a system answers at rates that were offered to it: the result of `LoadGen search` and `LoadGen sweep`. Times are
// response times, from the moment at which an operation was due.

/// The measurements at one offered rate.
public struct RatePoint: Codable, Hashable, Sendable {
    /// Operations that were due, per second. A record of a batch is an operation.
    public var offeredPerSecond: Double
    /// Operations that were done inside the window, per second.
    public var achievedPerSecond: Double
    /// The length of the measured window.
    public var windowSeconds: Double
    /// The response times of all operations due in the window, failed or not. An abandoned one counts with its wait.
    public var response: LatencySummary
    /// The outcomes of all operations due in the window.
    public var counts: OperationCounts
    /// Operations by which the queue grew in a second.
    public var backlogPerSecond: Double
    /// How late the generator itself began its operations, in seconds.
    public var latenessP99Seconds: Double
    /// Why the rate can't be sustained; empty when it can.
    public var misses: [String] = []
    /// What an operation cost the servers at this rate; nil when unknown.
    public var cost: OperationCost?
    /// The noise during the window; nil when unknown.
    package var noise: WindowNoise?

    /// `30 000/s`.
    package var name: String { "\(NumberText.rate(offeredPerSecond))/s" }

    /// Whether the rate was kept, within the objective and without a growing queue.
    public var isSustained: Bool { misses.isEmpty }

    /// Creates a point that has not yet been checked against an objective.
    public init(
        offeredPerSecond: Double, achievedPerSecond: Double, windowSeconds: Double, response: LatencySummary,
        counts: OperationCounts, backlogPerSecond: Double, latenessP99Seconds: Double
    ) {
        self.offeredPerSecond = offeredPerSecond
        self.achievedPerSecond = achievedPerSecond
        self.windowSeconds = windowSeconds
        self.response = response
        self.counts = counts
        self.backlogPerSecond = backlogPerSecond
        self.latenessP99Seconds = latenessP99Seconds
    }
}

/// The measurements of one workload at several offered rates.
public struct RateCurve: Codable, Hashable, Sendable {
    /// The workload: `kv_write`, `produce` or `deliver`.
    public var workload: String
    /// The objective as the user wrote it, such as `p99<10ms,errors<0.1%`.
    public var objective: String
    /// The points, in the order of measurement.
    public var points: [RatePoint] = []
    /// The highest rate that a search confirmed to meet the objective; nil if there is none.
    public var sustained: RatePoint?

    /// Creates a curve without points.
    public init(workload: String, objective: String) {
        self.workload = workload
        self.objective = objective
    }

    /// The points by their offered rate. Trials of one rate keep their order.
    var ascending: [RatePoint] { points.sorted { $0.offeredPerSecond < $1.offeredPerSecond } }

    /// Where a little more throughput begins to cost much latency: the sustained point with the greatest ratio of
    /// throughput to mean response time (Kleinrock's power, 1979).
    public var knee: RatePoint? {
        points.filter { $0.isSustained && $0.response.mean > 0 }.max {
            $0.achievedPerSecond / $0.response.mean < $1.achievedPerSecond / $1.response.mean
        }
    }

    /// The confirmed rate, or a sweep's knee. A search's points lie only where it probed, so their knee means nothing.
    func answer(isSearch: Bool) -> RatePoint? { sustained ?? (isSearch ? nil : knee) }

    /// The answer in one line.
    func conclusion(isSearch: Bool) -> String {
        if let sustained {
            return "highest rate that meets \(objective): \(NumberText.rate(sustained.offeredPerSecond))/s"
        }
        if isSearch { return "not confirmed: the search found no rate that meets \(objective) for long enough" }
        guard let knee else { return "no rate meets \(objective)" }
        return "knee at \(NumberText.rate(knee.offeredPerSecond))/s: beyond it latency grows faster than throughput"
    }
}

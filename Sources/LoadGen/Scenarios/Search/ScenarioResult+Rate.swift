// Conversions between a loop's tally, a `RatePoint` and a report's row.
import LabKit
import LoadCore

extension ScenarioResult {
    /// - Parameters:
    ///   - offered: per second; nil for a closed loop.
    ///   - operationBytes: payload of one operation.
    ///   - seconds: how long a load ran that ended before its window.
    init(
        _ tally: LoopTally, scenario: String, operation: String, title: String, clients: Int, offered: Double?,
        operationBytes: Int, seconds: Double? = nil
    ) {
        let rate = Double(tally.completed) / (seconds ?? tally.windowSeconds)
        self.init(
            scenario: scenario, operation: operation, title: title, loop: offered == nil ? .closed : .open,
            clients: clients, windowSeconds: seconds ?? tally.windowSeconds, counts: tally.counts,
            operationsPerSecond: rate, payloadBytesPerSecond: rate * Double(operationBytes))
        offeredPerSecond = offered
        if offered == nil {
            service = LatencySummary(tally.latencies)
        } else {
            response = LatencySummary(tally.latencies)
        }
        if seconds == nil { stallSeconds = tally.stallSeconds }
    }
}

extension RatePoint {
    /// For a closed loop, the offered rate is the achieved one, and service times stand in for response times.
    init(_ result: ScenarioResult) {
        self.init(
            offeredPerSecond: result.offeredPerSecond ?? result.operationsPerSecond,
            achievedPerSecond: result.operationsPerSecond, windowSeconds: result.windowSeconds,
            response: result.response ?? result.service ?? LatencySummary(LatencyHistogram()),
            counts: result.counts, backlogPerSecond: 0, latenessP99Seconds: 0)
    }
}

// Conversions between a `RatePoint` and a report's row.
import LabKit

extension ScenarioResult {
    /// The row of an offered rate.
    /// - Parameter operationBytes: payload of one operation.
    init(
        _ point: RatePoint, scenario: String, operation: String, title: String, clients: Int, operationBytes: Int
    ) {
        self.init(
            scenario: scenario, operation: operation, title: title, loop: .open, clients: clients,
            windowSeconds: point.windowSeconds, counts: point.counts, operationsPerSecond: point.achievedPerSecond,
            payloadBytesPerSecond: point.achievedPerSecond * Double(operationBytes))
        offeredPerSecond = point.offeredPerSecond
        response = point.response
        cost = point.cost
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

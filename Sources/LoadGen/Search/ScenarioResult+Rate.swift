// An offered rate as a row of a report, and a row as if its rate had been offered.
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
    /// A closed loop offers its own rate, and its latencies are service times; an open one has response times.
    init(_ result: ScenarioResult) {
        self.init(
            offeredPerSecond: result.offeredPerSecond ?? result.operationsPerSecond,
            achievedPerSecond: result.operationsPerSecond, windowSeconds: result.windowSeconds,
            response: result.response ?? result.service ?? LatencySummary(LatencyHistogram()),
            counts: result.counts, backlogPerSecond: 0, latenessP99Seconds: 0)
    }
}

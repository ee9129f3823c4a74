// Records one at a time, as an application writes them: many senders share one producer, each hands over one record,
// waits until that record is stored, and goes on with the next. The producer adds no delay of its own; records that
// wait for the same partition at the same moment travel together. Each record has its own receipt and fails by itself.
import Base
package import LabKit
package import LoadCore
import StrataClient
import Synchronization

package struct RecordPlan: Sendable {
    package var endpoints: [String]
    var topic: String
    package var partitions: UInt32
    package var recordBytes: Int
    /// Senders, each with one record under way.
    var inFlight: Int
    package var warmupSeconds: Double
    var windowSeconds: Double

    package init(
        endpoints: [String], topic: String, partitions: UInt32 = 6, recordBytes: Int = 100, inFlight: Int,
        warmupSeconds: Double, windowSeconds: Double
    ) {
        self.endpoints = endpoints
        self.topic = topic
        self.partitions = partitions
        self.recordBytes = recordBytes
        self.inFlight = inFlight
        self.warmupSeconds = warmupSeconds
        self.windowSeconds = windowSeconds
    }
}

package enum RecordScenario {
    private struct Tally {
        var service = LatencyHistogram()
        var counts = OperationCounts()
        var firstError: String?
    }

    /// The number of tallies that the senders share: enough to avoid lock contention, few enough to save memory.
    private static let tallies = 8

    /// - Returns: the row, and the first error if there was one.
    package static func run(_ plan: RecordPlan, live: LiveCounters) async throws -> (ScenarioResult, String?) {
        let tallies = (0..<Self.tallies).map { _ in TallyBox() }
        try await withStrataClient(plan.endpoints) { client in
            try await IngestScenario.createTopic(plan.topic, partitions: plan.partitions, client)
            let start = MonotonicClock.now() + UInt64(plan.warmupSeconds * 1e9)
            let window = start..<start + UInt64(plan.windowSeconds * 1e9)
            try await client.withProducer { producer in
                await withDiscardingTaskGroup { group in
                    for sender in 0..<plan.inFlight {
                        let tally = tallies[sender % tallies.count]
                        group.addTask {
                            await send(producer, plan, UInt8(truncatingIfNeeded: sender), window, tally, live)
                        }
                    }
                }
            }
        }
        try Interruption.check()
        return result(plan, tallies)
    }

    private final class TallyBox: Sendable {
        let tally = Mutex(Tally())
    }

    private static func send(
        _ producer: Producer, _ plan: RecordPlan, _ filler: UInt8, _ window: Range<UInt64>, _ box: TallyBox,
        _ live: LiveCounters
    ) async {
        let record = OutgoingRecord(value: [UInt8](repeating: filler, count: plan.recordBytes))
        var begun = MonotonicClock.now()
        while begun < window.upperBound, !Interruption.isRequested {
            do throws(ClientError) {
                try await producer.send(record, to: plan.topic)
                let now = MonotonicClock.now()
                live.add(ok: 1)
                live.record(now - begun)
                box.tally.withLock { tally in
                    if now >= window.lowerBound { tally.service.record(now - begun) }
                    if window.contains(now) { tally.counts.ok += 1 }
                }
                begun = now
            } catch {
                let isUnknown = error.code == .unknown
                live.add(error: isUnknown ? 0 : 1, unknown: isUnknown ? 1 : 0)
                box.tally.withLock { tally in
                    if isUnknown { tally.counts.unknown += 1 } else { tally.counts.error += 1 }
                    if tally.firstError == nil { tally.firstError = error.description }
                }
                begun = MonotonicClock.now()
            }
        }
    }

    private static func result(_ plan: RecordPlan, _ boxes: [TallyBox]) -> (ScenarioResult, String?) {
        var all = Tally()
        for box in boxes {
            box.tally.withLock { tally in
                all.service.merge(tally.service)
                all.counts = all.counts + tally.counts
                if all.firstError == nil { all.firstError = tally.firstError }
            }
        }
        let rate = Double(all.counts.ok) / plan.windowSeconds
        var result = ScenarioResult(
            scenario: "produce_record_\(plan.inFlight)", operation: "produce",
            title: "\(plan.inFlight) senders of one Producer, each waits for its record of \(plan.recordBytes) B; "
                + "\(plan.partitions) partitions, acks=quorum",
            loop: .closed, clients: plan.inFlight, windowSeconds: plan.windowSeconds, counts: all.counts,
            operationsPerSecond: rate, payloadBytesPerSecond: rate * Double(plan.recordBytes))
        result.service = LatencySummary(all.service)
        return (result, all.firstError)
    }
}

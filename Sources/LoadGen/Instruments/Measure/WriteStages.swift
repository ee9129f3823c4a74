// Where one write's time goes: the growth of the servers' stage histograms during a window, summed over all nodes, and
// the part of the client's time that no stage covers.

/// The histograms `strata_write_stage_seconds` of one kind of writes at one moment, summed over the nodes.
package struct StageReading: Hashable, Sendable {
    fileprivate struct Histogram: Hashable {
        var sum: Double = 0
        /// By upper bound in seconds, the number of writes within that bound.
        var buckets: [Double: Double] = [:]

        var count: Double { buckets[.infinity] ?? 0 }
    }

    fileprivate var stages: [String: Histogram] = [:]

    /// - Parameters:
    ///   - metrics: each node's `/metrics`.
    ///   - kind: `keys` or `records`.
    package init(metrics: [[UInt8]], kind: String) {
        let prefix = Array("strata_write_stage_seconds_".utf8)
        for bytes in metrics.flatMap({ $0.split(separator: UInt8(ascii: "\n")) }) where bytes.starts(with: prefix) {
            // bucket{kind="keys",stage="log",le="0.001"} 12
            let parts = String(decoding: bytes.dropFirst(prefix.count), as: UTF8.self).split(separator: "\"")
            guard parts.count >= 5, parts[1] == kind, let value = parts.last.flatMap({ Double($0.dropFirst(2)) }),
                (0..<1e15).contains(value)
            else { continue }
            if parts[0].hasPrefix("sum") { stages[String(parts[3]), default: Histogram()].sum += value }
            guard parts[0].hasPrefix("bucket"), parts.count == 7, let bound = Double(parts[5]), bound > 0 else {
                continue
            }
            stages[String(parts[3]), default: Histogram()].buckets[bound, default: 0] += value
        }
    }
}

/// The stages of the writes of one scenario.
package struct WriteStages: Codable, Hashable, Sendable {
    package struct Part: Codable, Hashable, Sendable {
        /// One of ``WriteStages/names``.
        package var stage: String
        package var meanSeconds: Double
        /// The bound of the histogram's bucket that holds the 99th percentile; nil for a stage that is a difference.
        package var p99BoundSeconds: Double?
    }

    /// The stages in a write's order, each with the words that say where the write is then.
    package static let names: [(stage: String, place: String)] = [
        ("queue", "in the queue before the log"), ("log", "in the log's write and sync"),
        ("replication", "in replication"), ("apply", "in apply"), ("forward", "on the way to the leader and back"),
        ("answer", "in the answer"), (untimed, "in no timed stage"),
    ]
    /// The stage that is the rest of the client's time. No server measures it, so it does not tell who was slow.
    package static let untimed: String = "outside"
    package static let untimedPlaces: String =
        "in the client, in the network, or waiting for a server that is busy or stopped"

    /// The writes of keys, or the batches of records, that the leaders counted.
    package var writes: UInt64
    package var parts: [Part] = []
    /// The mean that the client saw; nil if its operations are not single writes.
    package var clientSeconds: Double?

    package var totalSeconds: Double { parts.reduce(0) { $0 + $1.meanSeconds } }

    /// Nil if the servers counted no write, or began to count again.
    package init?(from before: StageReading, to after: StageReading, clientSeconds: Double?) {
        var grown = after.stages
        for (stage, earlier) in before.stages {
            guard var histogram = grown[stage], histogram.count >= earlier.count else { return nil }
            histogram.sum = max(0, histogram.sum - earlier.sum)
            histogram.buckets.merge(earlier.buckets) { $0 - $1 }
            grown[stage] = histogram
        }
        guard let count = grown["log"]?.count, count >= 1 else { return nil }
        (writes, self.clientSeconds) = (UInt64(min(count, 1e15)), clientSeconds)
        for stage in Self.names.map(\.stage) {
            guard let histogram = grown[stage], histogram.count > 0 else { continue }
            guard stage != "forward" else {
                // A follower's time includes the leader's stages, which are the parts so far.
                let seconds = max(0, histogram.sum - histogram.count * totalSeconds) / count
                parts.append(Part(stage: stage, meanSeconds: seconds))
                continue
            }
            let bound = histogram.buckets.filter { $0.value >= 0.99 * histogram.count }.keys.min()
            parts.append(
                Part(
                    stage: stage, meanSeconds: histogram.sum / count, p99BoundSeconds: bound == .infinity ? nil : bound)
            )
        }
        guard let clientSeconds else { return }
        parts.append(Part(stage: Self.untimed, meanSeconds: max(0, clientSeconds - totalSeconds)))
    }

    /// A warning if the servers' stages are longer than the client's whole time, as when they count other writes too.
    package func check(scenario: String) -> Check? {
        guard let clientSeconds, totalSeconds > 1.1 * clientSeconds else { return nil }
        let detail =
            "the servers' stages take \(NumberText.milliseconds(totalSeconds)) ms, and LoadGen's writes only "
            + "\(NumberText.milliseconds(clientSeconds)) ms; the servers also count the writes of other clients"
        return Check("\(scenario)_stages", passed: false, detail: detail, voidsRun: false)
    }
}

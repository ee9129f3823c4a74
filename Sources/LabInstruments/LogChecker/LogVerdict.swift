// The anomalies found in a topic's log, counted by kind, with a few examples for debugging.

/// The judgement on the log of one topic.
public struct LogVerdict: Hashable, Sendable {
    /// A violation of a replicated log's guarantees. The raw values appear in reports.
    public enum Anomaly: String, Hashable, Sendable, CaseIterable {
        /// A record that was acknowledged or read is gone.
        case lost
        /// A record appears at two offsets, although its producer is idempotent.
        case duplicate
        /// An offset had two values, on whatever replica and at whatever time.
        case inconsistentOffset = "inconsistent offset"
        /// A consumer was not given an offset, and compaction does not explain it.
        case gap
        /// A producer's records are not stored in send order, or a consumer received an earlier offset again.
        case disorder = "out of order"
        /// A consumer received a record at or above the high watermark.
        case uncommittedRead = "uncommitted read"
        /// The log holds a record that was never sent, was altered, or was refused.
        case unexplained
        /// A consumer of a compacted partition got a value, and not the tombstone that deleted it.
        case resurrected = "deleted key returned"
    }

    /// How often each anomaly occurred. Anomalies that never occurred have no entry.
    public private(set) var anomalies: [Anomaly: UInt64] = [:]
    /// The first few occurrences of each anomaly, as `anomaly: partition/offset: detail`.
    public private(set) var examples: [String] = []
    /// Acknowledged, refused and unknown records.
    public private(set) var sends = OperationCounts()
    /// The number of records of unknown outcome that were found in the log.
    public private(set) var unknownStored: UInt64 = 0
    /// Records that consumers got, each as often as it was read.
    public private(set) var reads: UInt64 = 0

    /// The limit applies to each kind of anomaly.
    private static let examplesMax = 3

    /// Creates an empty verdict.
    public init() {}

    /// Whether no anomaly was found.
    public var isClean: Bool { anomalies.isEmpty }

    /// A one-line summary.
    public var line: String {
        let seen = Anomaly.allCases.compactMap { kind in
            anomalies[kind].map { "\(kind.rawValue) ×\(NumberText.grouped($0))" }
        }
        return "record log: \(NumberText.grouped(sends.ok)) acknowledged, \(NumberText.grouped(sends.error)) refused, "
            + "\(NumberText.grouped(sends.unknown)) unknown (\(NumberText.grouped(unknownStored)) stored), "
            + "\(NumberText.grouped(reads)) reads: " + (isClean ? "no anomaly" : seen.joined(separator: ", "))
    }

    /// The verdict as a check of the run. It also fails if nothing was acknowledged or read, but not as a data error.
    public var check: Check {
        let isJudged = sends.ok > 0 && reads > 0
        return Check(
            "record_log_consistent", passed: isClean && isJudged,
            detail: line + (examples.first.map { "; first: \($0)" } ?? ""), isAboutData: isJudged || !isClean)
    }

    mutating func note(_ anomaly: Anomaly, _ example: @autoclosure () -> String) {
        let count = anomalies[anomaly, default: 0]
        anomalies[anomaly] = count + 1
        if count < Self.examplesMax { examples.append("\(anomaly.rawValue): \(example())") }
    }

    mutating func countRead() { reads += 1 }

    /// - Parameter isAcknowledged: nil when the outcome is unknown.
    mutating func countSend(_ isAcknowledged: Bool?, isStored: Bool) {
        switch isAcknowledged {
        case true?: sends.ok += 1
        case false?: sends.error += 1
        case nil:
            sends.unknown += 1
            if isStored { unknownStored += 1 }
        }
    }
}

// The anomalies found in a topic's log, counted by kind, with a few examples for debugging.

/// The judgement on the log of one topic.
public struct LogVerdict: CheckerVerdict, Hashable, Sendable {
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

    package var tally: AnomalyTally<Anomaly> = AnomalyTally()
    /// Acknowledged, refused and unknown records.
    public internal(set) var sends = OperationCounts()
    /// The number of records of unknown outcome that were found in the log.
    public internal(set) var unknownStored: UInt64 = 0
    /// Records that consumers got, each as often as it was read.
    public internal(set) var reads: UInt64 = 0

    /// Creates an empty verdict.
    public init() {}

    /// A one-line summary.
    public var line: String {
        "record log: \(NumberText.grouped(sends.ok)) acknowledged, \(NumberText.grouped(sends.error)) refused, "
            + "\(NumberText.grouped(sends.unknown)) unknown (\(NumberText.grouped(unknownStored)) stored), "
            + "\(NumberText.grouped(reads)) reads: " + anomaliesText
    }

    /// The verdict as a check of the run. It also fails if nothing was acknowledged or read, but not as a data error.
    public var check: Check { check("record_log_consistent", isJudged: sends.ok > 0 && reads > 0) }
}

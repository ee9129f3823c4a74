// What was removed from the partitions that this node leads, and why, for metrics and the log. Only the leader that
// proposed a removal knows its reason, so the other replicas count nothing.
import Cluster
import SegmentedLog
import Synchronization

/// Why old records were removed.
package enum RemovalReason: String, CaseIterable, Sendable {
    /// The records were older than `retention.ms`.
    case age
    /// The partition was larger than `retention.bytes`.
    case size
    /// A client requested the removal.
    case request

    fileprivate var explanation: String {
        switch self {
        case .age: "they were older than retention.ms"
        case .size: "the partition was larger than retention.bytes"
        case .request: "a client asked for it"
        }
    }
}

/// Removals since the node started, by reason. Totals only grow.
package final class RemovalCounters: Sendable {
    /// How much was removed.
    package struct Amount: Hashable, Sendable {
        /// The number of removed records.
        package internal(set) var records: UInt64 = 0
        /// The size of the segments whose records are now all removed.
        package internal(set) var bytes: UInt64 = 0
    }
    private let amounts = Mutex<[RemovalReason: Amount]>([:])

    /// Returns the total removed for one reason.
    package func amount(_ reason: RemovalReason) -> Amount { amounts.withLock { $0[reason] ?? Amount() } }

    /// Counts and logs an applied removal, except for records that another removal already counted.
    /// - Parameters:
    ///   - start: the log start offset before the removal.
    ///   - end: the first offset that stays.
    ///   - segments: the log's segments before the removal.
    func count(
        _ reason: RemovalReason, in partition: Partition, from start: UInt64, to end: UInt64,
        of segments: [SegmentedLog.Extent], reportingTo diagnostics: Diagnostics
    ) {
        let start = partition.claimRemoval(from: start, to: end)
        guard start < end else { return }
        diagnostics.report(
            .recordsRemoved,
            "\(partition.title): the records at offsets \(start) to \(end - 1) were removed, because "
                + reason.explanation)
        let files = segments.filter { $0.holdsRecords && $0.endOffset > start && $0.endOffset <= end }
        amounts.withLock { amounts in
            amounts[reason, default: Amount()].records += end - start
            amounts[reason, default: Amount()].bytes += files.reduce(0) { $0 + $1.byteCount }
        }
    }
}

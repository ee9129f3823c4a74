// How old the segments of one partition are, for retention. A segment is as old as its newest record. A timestamp far
// in the future says nothing about age, so the time for which this node has held the segment counts instead. Records
// are read once, and only as far as a decision needs. It must never call a segment old that holds a young timestamp.
import Records
import SegmentedLog

/// The ages of a partition's segments, as far as they were read.
struct SegmentAges {
    /// A timestamp counts if it is at most this many milliseconds ahead of its arrival. For a later timestamp,
    /// retention uses the time of arrival.
    static let aheadMillisecondsMax: Int64 = 3_600_000
    /// The most bytes of one partition that a check reads. The next check follows at once, and continues there.
    static let bytesPerCheck = 64 * 1024 * 1024

    private struct Age {
        var endOffset: UInt64
        /// When the segment was first seen with this end, in monotonic nanoseconds.
        var heldSince: UInt64
        /// The records before this offset were read.
        var readTo: UInt64
        /// The newest timestamp that counts.
        var newest: Int64?
        var hasFuture = false
    }

    /// By the segment's first offset.
    private var ages: [UInt64: Age] = [:]
    private var segments: [SegmentedLog.Extent] = []
    private var now: UInt64 = 0
    private var time: Int64 = 0
    private var bytesLeft = 0

    /// Whether this check stopped reading because of ``bytesPerCheck``.
    var isUnfinished: Bool { bytesLeft <= 0 }

    /// Begins a check of the log's current segments.
    /// - Parameters:
    ///   - now: monotonic nanoseconds.
    ///   - time: milliseconds since 1970.
    mutating func begin(_ all: [SegmentedLog.Extent], now: UInt64, time: Int64) {
        (self.now, self.time, bytesLeft) = (now, time, Self.bytesPerCheck)
        segments = all.filter(\.holdsRecords)
        let known = ages
        ages = [:]
        for segment in segments {
            let fresh = Age(endOffset: segment.endOffset, heldSince: now, readTo: segment.firstOffset)
            var age = known[segment.firstOffset] ?? fresh
            if age.endOffset != segment.endOffset { (age.endOffset, age.heldSince) = (segment.endOffset, now) }
            ages[segment.firstOffset] = age
        }
    }

    /// Returns the time from which a committed segment ages; nil if that is not known yet.
    mutating func time(of segment: SegmentedLog.Extent, in partition: Partition, _ policy: RetentionPolicy) -> Int64? {
        guard let age = read(segment, in: partition, policy) else { return nil }
        if let newest = age.newest, !age.hasFuture || !policy.isExpired(newest, at: time) { return newest }
        let arrival = arrival(of: age)
        // A restart forgets the arrival, so a whole later segment that has expired counts as evidence too.
        guard age.hasFuture, !policy.isExpired(arrival, at: time),
            let next = segments.first(where: { $0.firstOffset >= segment.endOffset }),
            !next.isActive, next.endOffset <= partition.highWatermark,
            let later = read(next, in: partition, policy), !later.hasFuture
        else { return arrival }
        return later.newest ?? arrival
    }

    /// Whether a timestamp can be the time of a record that had arrived by `arrival`.
    static func counts(_ timestamp: Int64, arrival: Int64) -> Bool {
        timestamp >= 0 && timestamp - aheadMillisecondsMax <= arrival
    }

    /// The time by which all records of a segment had arrived. It stays right if the date is corrected meanwhile.
    private func arrival(of age: Age) -> Int64 { time &- Int64((now - min(age.heldSince, now)) / 1_000_000) }

    /// Continues to read until the segment ends, or until a record is young enough to keep the segment. Returns nil if
    /// neither is reached.
    private mutating func read(
        _ segment: SegmentedLog.Extent, in partition: Partition, _ policy: RetentionPolicy
    ) -> Age? {
        guard var age = ages[segment.firstOffset] else { return nil }
        let (arrival, time) = (arrival(of: age), time)
        func isDecided() -> Bool {
            age.readTo >= segment.endOffset || age.newest != nil && !policy.isExpired(age.newest, at: time)
        }
        func note(_ timestamp: Int64) {
            if Self.counts(timestamp, arrival: arrival) {
                age.newest = max(age.newest ?? timestamp, timestamp)
            } else if timestamp >= 0 {
                age.hasFuture = true
            }
        }
        if isDecided() { return age }
        bytesLeft -= partition.log.visitBatches(in: age.readTo..<segment.endOffset, bytesMax: bytesLeft) { batch, end in
            let newest = batch.newestTimestamp
            note(newest)
            // The batch's newest timestamp lies in the future and may hide a young record, so read the records.
            if !Self.counts(newest, arrival: arrival), var reader = try? batch.readerWithoutHeaders() {
                while let record = try? reader.next() { note(record.timestamp) }
            }
            age.readTo = end
            return !isDecided()
        }
        ages[segment.firstOffset] = age
        return isDecided() ? age : nil
    }
}

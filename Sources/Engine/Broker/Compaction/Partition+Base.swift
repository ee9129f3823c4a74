// What a partition does with its base: reads below the log, times, sizes and the hash. Methods that read block.
import Base
import CEngine
package import Cluster
import Records
import SegmentedLog

/// How far one replica is cleaned.
package struct CleaningStatus: Hashable, Sendable {
    /// The records before this offset are cleaned.
    package let cleanedOffset: UInt64
    /// The size of the cleaned records.
    package let baseBytes: UInt64
    /// About the size of the records that are left to clean.
    package let dirtyBytes: UInt64
    /// About the number of records that can be read. Holes don't count.
    package let recordCount: UInt64
}

/// The hash of a compacted partition, which is the same on all replicas that have finished the same round.
package struct CleanedHash: Hashable, Sendable {
    package let round: CleaningRound.Goal
    /// The first entry whose records are not cleaned.
    package let first: UInt64
    package let hash: UInt64
}

extension Partition {
    /// The first offset that is read from the log; 0 without a base.
    var baseEnd: UInt64 { base?.bounds.end ?? 0 }

    /// The size of the partition's files on this node.
    package var diskBytes: UInt64 { log.byteCount + (base?.exists == true ? base?.view.manifest.byteCount ?? 0 : 0) }

    /// - Complexity: O(segments + files of the base).
    var cleaningStatus: CleaningStatus {
        CleaningStatus(
            cleanedOffset: max(baseEnd, logStartOffset), baseBytes: base?.view.manifest.byteCount ?? 0,
            dirtyBytes: dirtyBytes(before: .max), recordCount: recordCount)
    }

    /// The base's files, and then the log's segments that have later offsets.
    var extents: [SegmentedLog.Extent] {
        let segments = log.extents
        guard baseEnd > 0, let manifest = base?.view.manifest else { return segments }
        let files = manifest.files.map {
            SegmentedLog.Extent(
                firstOffset: $0.offsets.lowerBound, endOffset: $0.offsets.upperBound, byteCount: $0.byteCount,
                isActive: false)
        }
        return files + segments.filter { $0.endOffset > manifest.end }
    }

    /// About the number of records that can be read.
    var recordCount: UInt64 {
        let (start, end) = (logStartOffset, highWatermark)
        guard baseEnd > start, let manifest = base?.view.manifest else { return end - min(start, end) }
        return manifest.files.reduce(end - min(manifest.end, end)) { $0 + $1.recordCount }
    }

    /// About the log's bytes from the first record that is not cleaned to an offset.
    func dirtyBytes(before end: UInt64) -> UInt64 {
        let first = max(baseEnd, logStartOffset)
        return log.bytes(in: min(first, end)..<end)
    }

    // MARK: Reads

    /// Reads from the base.
    /// - Parameters:
    ///   - found: the partition's offsets, and the one to read from.
    ///   - limit: the reader's end.
    /// - Returns: false if the read goes on in the log, at `found.nextOffset`.
    func readBase(
        into found: inout FetchedBatches, below limit: UInt64, _ manner: ReadManner
    ) throws(SegmentedLogError) -> Bool {
        let (maxBytes, mayExceed, keepsHoles) = (manner.maxBytes, manner.mayExceed, manner.keepsHoles)
        let offset = found.nextOffset
        var records: UInt64 = 0
        defer { if found.nextOffset > offset { found.recordCount = records } }
        while found.bytes.isEmpty {
            guard let (batches, end) = try base?.batches(from: found.nextOffset, bytes: maxBytes) else { return false }
            guard end <= limit else {
                throw SegmentedLogError(.outOfRange, "\(title) has not caught up with its cleaned records")
            }
            if batches.isEmpty {
                found.nextOffset = end
                if end < limit { continue }
                // The base holds no markers, so the last one is made anew. Without transactions, the only such hole is
                // where version 0.17 removed a last tombstone, and a reader that shows markers must not see one.
                if keepsHoles, manner.skipsMarkers || (try? withTransactions(\.isUsed)) == true {
                    found.bytes = SparseBatch.marker(at: end - 1)
                }
                return true
            }
            for batch in batches {
                if !keepsHoles, !batch.isDense, let content = SparseRecords(batch) {
                    let (next, count) = content.appendDense(
                        from: found.nextOffset, to: &found.bytes, bytesMax: maxBytes)
                    (found.nextOffset, records) = (next, records + UInt64(count))
                    if next < batch.offsets.upperBound { return true }
                    continue
                }
                guard found.bytes.count + batch.bytes.count <= maxBytes || found.bytes.isEmpty && mayExceed else {
                    return true
                }
                found.bytes += batch.bytes
                (found.nextOffset, records) = (batch.offsets.upperBound, records + UInt64(batch.count))
            }
        }
        return true
    }

    /// Why this replica must not serve an offset now; nil if it may. See ``CleaningRound/lateTime``.
    func lateness(at offset: UInt64, end: UInt64) -> RequestError? {
        guard let base, let round = base.dueRound, offset < round.goal.end, round.goal.end <= end,
            round.lateTime < base.counters.time
        else { return nil }
        return .unavailable(
            "\(title) is late with cleaning, and serves these offsets only after it has compacted them; try again")
    }

    /// Calls `body` with the newest time, the size and the end of each batch in a range of offsets, until it returns
    /// false. The visit also ends after about `bytesMax`, or at a batch that can't be read.
    func visitTimes(in offsets: Range<UInt64>, bytesMax: Int, _ body: (Int64, Int, UInt64) -> Bool) {
        var (next, bytes) = (offsets.lowerBound, 0)
        while next < offsets.upperBound, next < baseEnd {
            guard bytes < bytesMax, let (batches, end) = try? base?.batches(from: next, bytes: min(bytes, 1 << 20))
            else { return }
            if batches.isEmpty { next = end }
            for batch in batches {
                (next, bytes) = (batch.offsets.upperBound, bytes + batch.bytes.count)
                guard next <= offsets.upperBound, body(batch.maxTimestamp, batch.bytes.count, next) else { return }
            }
        }
        log.visitBatches(in: min(next, offsets.upperBound)..<offsets.upperBound, bytesMax: bytesMax - bytes) {
            body($0.newestTimestamp, $0.bytes.count, $1)
        }
    }

    /// Where the records of a term end, if a later term begins in the base.
    func baseEnd(ofTerm term: UInt64) -> TermEnd? {
        guard base?.exists == true, let terms = base?.view.manifest.terms,
            let later = terms.firstIndex(where: { $0.term > term })
        else { return nil }
        return TermEnd(
            term: later == 0 ? term : terms[later - 1].term, offset: max(terms[later].offset, logStartOffset))
    }

    // MARK: The hash

    /// Hashes the base's records, not their compressed bytes, and the later batches through an entry.
    /// - Returns: nil if the partition has no cleaned records.
    package func cleanedHash(through last: UInt64, unless isCancelled: () -> Bool) throws(RequestError) -> CleanedHash?
    {
        let start = logStartOffset
        guard let base, baseEnd > start else { return nil }
        let manifest = base.view.manifest
        let busy = RequestError.unavailable("\(title) is in a round of cleaning; ask again")
        guard !manifest.isPartial else { throw busy }
        var hash: UInt64 = 0
        func add(_ number: UInt64) {
            hash = (hash &* 0x9e37_79b9_7f4a_7c15) ^ (number &* 0xa076_1d64_78bd_642f)
            hash ^= hash >> 29
        }
        var (next, first) = (start, last + 1)
        do throws(SegmentedLogError) {
            while !isCancelled(), let (batches, end) = try base.batches(from: next, bytes: 1 << 20) {
                next = batches.last?.offsets.upperBound ?? end
                for batch in batches { Self.hash(batch, from: start, add) }
            }
            while !isCancelled() {
                let frames = try log.readOffsets(from: next, belowOffset: .max, maxBytes: 1 << 20)
                for (place, header) in frames.headers.enumerated() where header.index <= last {
                    first = min(first, header.index)
                    add(header.baseOffset)
                    add(UInt64(frames.payload(place).checksum()))
                }
                guard let header = frames.headers.last, header.index < last else { break }
                next = header.endOffset
            }
        } catch {
            throw error.code == .outOfRange ? busy : .storage("\(error)")
        }
        let after = base.view.manifest
        guard !isCancelled(), !after.isPartial, after.finished == manifest.finished else { throw busy }
        return CleanedHash(round: manifest.finished, first: first, hash: hash)
    }

    private static func hash(_ batch: SparseBatch, from start: UInt64, _ add: (UInt64) -> Void) {
        guard let records = SparseRecords(batch) else { return add(UInt64(batch.bytes.checksum())) }
        records.visit { entry in
            guard entry.offset >= start else { return true }
            add(entry.offset)
            add(UInt64(bitPattern: records.timestamp(of: entry)))
            add(UInt64(strata_crc32c(0, entry.whole.baseAddress, entry.whole.count)))
            return true
        }
    }
}

extension SegmentedLog {
    /// About the bytes of the records in a range of offsets. Within a segment, all records count as equally large.
    func bytes(in offsets: Range<UInt64>) -> UInt64 {
        extents.reduce(0) { sum, segment in
            let inside = offsets.clamped(to: segment.firstOffset..<segment.endOffset)
            guard !inside.isEmpty else { return sum }
            let share = Double(inside.count) / Double(segment.endOffset - segment.firstOffset)
            return sum + UInt64((Double(segment.byteCount) * share).rounded(.up))
        }
    }
}

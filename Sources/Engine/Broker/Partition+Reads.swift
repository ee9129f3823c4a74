// Reads a partition's batches from memory, its base or its log. A read never passes the high watermark, and a read of
// committed records never passes the first open transaction. Reads block.
package import Cluster
import Records
package import SegmentedLog

extension Partition {
    /// A read of this size gets a window, which may bypass the page cache.
    static let largeBytesMin: Int = SegmentedLog.directReadBytesMin
    /// Batches of this average size are worth a system call each, instead of a copy.
    private static let spanBytesMin: Int = 96 << 10

    /// Reads committed batches from `offset` on, dense and without markers. The result's high watermark is the reader's
    /// end. Blocks on the disk.
    ///
    /// Compaction and transactions leave gaps between the batches, and a read may find nothing but a gap.
    /// Calls `damaged` if the read finds log damage.
    /// - Throws: `offsetOutOfRange`, or `storage` if the log can't be read.
    package func read(
        from offset: UInt64, maxBytes: Int, isolation: Isolation, window: ReadWindow? = nil,
        damaged: (SegmentedLogError) -> Void
    ) throws(RequestError) -> FetchedBatches {
        let manner = ReadManner(maxBytes: maxBytes, mayExceed: true, isolation: isolation, keepsHoles: false)
        var found = try read(from: offset, manner, window: window, damaged: damaged)
        counters.countConsumed(records: found.recordCount ?? found.nextOffset - offset, bytes: found.bytes.count)
        found.highWatermark = max(found.end(for: isolation), offset)
        return found
    }

    /// About what a read without a limit would find now. It does not block.
    func sizeOfRead(from offset: UInt64, isolation: Isolation) -> ReadSize {
        guard offset < end(for: isolation) else { return ReadSize() }
        guard offset < baseEnd, let file = base?.view.manifest.file(from: offset) else {
            return log.sizeOfRead(from: max(offset, baseEnd))
        }
        return file.sizeOfRead(from: offset)
    }

    /// The options of one read.
    struct ReadManner {
        let maxBytes: Int
        /// Whether a first batch of more than `maxBytes` is returned, or none.
        let mayExceed: Bool
        let isolation: Isolation
        /// Whether batches may have holes, and markers and aborted records are returned, as Kafka's clients expect.
        let keepsHoles: Bool
        /// See ``FetchPosition/skipsMarkers``.
        var skipsMarkers: Bool = true
        var takesSpans: Bool = false
    }

    /// Reads without counting the batches as consumed.
    func read(
        from offset: UInt64, _ manner: ReadManner, window: ReadWindow? = nil, damaged: (SegmentedLogError) -> Void
    ) throws(RequestError) -> FetchedBatches {
        var found = try emptyBatches(at: offset, in: readOffsets())
        let end = found.end(for: manner.isolation)
        guard offset <= found.highWatermark else { throw outside(offset, found) }
        guard offset < end else { return found }
        if let error = lateness(at: offset, end: found.highWatermark) { throw error }
        if readRecent(into: &found, manner) { return found }
        do {
            if base?.exists == true, try readBase(into: &found, below: end, manner) { return found }
            if window == nil, manner.maxBytes >= Self.largeBytesMin,
                let own = largeWindow(from: found.nextOffset, maxBytes: manner.maxBytes)
            {
                return try read(from: offset, manner, window: own, damaged: damaged)
            }
            let frames = try log.readOffsets(
                from: found.nextOffset, belowOffset: end, maxBytes: manner.maxBytes, window: window)
            guard manner.mayExceed || frames.isEmpty || Int(frames[0].header.payloadCount) <= manner.maxBytes else {
                if found.nextOffset > offset { found.recordCount = 0 }
                return found
            }
            let entries = frames.map(CommittedEntry.init)
            let aborted = manner.isolation == .committed ? try aborted(in: entries) : []
            append(entries, aborted, to: &found, from: offset, manner, windowBytes: window?.byteCount ?? 0)
            assert(found.nextOffset <= end, "a read never passes the reader's end")
            return found
        } catch let error as SegmentedLogError {
            // Retention may have taken it away a moment ago.
            if offset < logStartOffset { throw removed(offset) }
            if error.isUnreadable { damaged(error) }
            guard error.code == .outOfRange, base?.exists == true else { throw .storage("\(error)") }
            // The cleaner may have moved it from the log to the base. Each retry needs another such change.
            guard error.path == log.path, found.nextOffset < baseEnd else { throw .unavailable("\(error); try again") }
            return try read(from: offset, manner, damaged: damaged)
        } catch {
            throw error as? RequestError ?? .storage("\(error)")
        }
    }

    /// Nil if the log has too little from this offset on.
    @inline(never) private func largeWindow(from offset: UInt64, maxBytes: Int) -> ReadWindow? {
        guard log.sizeOfRead(from: offset).allBytes >= Self.largeBytesMin else { return nil }
        return SegmentedLog.windows(for: [.init(log, from: offset, maxBytes: maxBytes)], bytesMax: .max)[0]
    }

    /// Reads the batches from `found.nextOffset` on, if they are in memory. It never blocks.
    /// - Returns: false if the disk is needed, or if the first batch does not fit.
    func readRecent(into found: inout FetchedBatches, _ manner: ReadManner) -> Bool {
        let offset = found.nextOffset
        guard recent.holds(offset), offset >= baseEnd, lateness(at: offset, end: found.highWatermark) == nil else {
            return false
        }
        // A repeated read of the log must find the same batches.
        let end = min(found.end(for: manner.isolation), log.endOfSegment(holding: offset))
        guard let entries = recent.entries(from: offset, below: end, maxBytes: manner.maxBytes),
            manner.mayExceed || entries[0].payload.count <= manner.maxBytes,
            let aborted = manner.isolation == .committed ? listedAborts(in: entries) : []
        else { return false }
        append(entries, aborted, to: &found, from: offset, manner)
        return true
    }

    /// A consumer's next read, if it is worth a read ahead.
    func readAhead(from next: UInt64, maxBytes: Int) -> (ReadsAhead.Place, SegmentedLog.OffsetRead)? {
        // Near the end of the log, the window would be outdated when its read comes.
        guard maxBytes >= Self.largeBytesMin, next >= baseEnd, !recent.holds(next),
            log.sizeOfRead(from: next).allBytes >= maxBytes
        else { return nil }
        return (ReadsAhead.Place(group: group, offset: next), .init(log, from: next, maxBytes: maxBytes))
    }

    private func append(
        _ frames: [CommittedEntry], _ aborted: [AbortedTransaction], to found: inout FetchedBatches,
        from offset: UInt64, _ manner: ReadManner, windowBytes: Int = 0
    ) {
        let hidden = HiddenBatches(aborted)
        var (records, hasGaps): (UInt64, Bool) = (0, found.nextOffset > offset)
        let bytes = frames.indices.reduce(0) { $0 + Int(frames[$1].header.payloadCount) }
        // Spans keep their whole window alive, so they must fill most of it.
        let bytesMin = max(frames.count * Self.spanBytesMin, max(manner.maxBytes, windowBytes) / 2)
        let isSpanned = manner.takesSpans && bytes >= bytesMin
        if !isSpanned { found.bytes.reserveCapacity(bytes) }
        for place in frames.indices {
            let (header, batch) = (frames[place].header, frames[place].payload)
            let isHidden = hidden.contains(batch, at: header.baseOffset)
            if !isHidden || manner.keepsHoles {
                if isSpanned { found.spans.append(batch) } else { found.bytes.append(contentsOf: batch) }
            }
            if isHidden { hasGaps = true } else { records += UInt64(header.recordCount) }
            found.nextOffset = header.endOffset
        }
        if hasGaps { found.recordCount = records }
        if manner.keepsHoles { found.aborted = aborted }
    }

    /// The partition's offsets as the result of a read. Throws if `offset` was removed.
    func emptyBatches(at offset: UInt64, in offsets: PartitionOffsets) throws(RequestError) -> FetchedBatches {
        guard offset >= offsets.logStartOffset else { throw removed(offset) }
        return FetchedBatches(at: offset, in: offsets)
    }

    func outside(_ offset: UInt64, _ found: FetchedBatches) -> RequestError {
        .invalid(
            .offsetOutOfRange,
            "offset \(offset) of \(title) is outside \(found.logStartOffset)...\(found.highWatermark)")
    }

    private func removed(_ offset: UInt64) -> RequestError {
        .invalid(
            .offsetOutOfRange,
            "offset \(offset) of \(title) was removed; its records begin at \(logStartOffset) now, read from there")
    }
}

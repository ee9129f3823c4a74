// Keeps a busy log out of the page cache. A fresh page costs more than the copy into it. So large appends bypass the
// cache, and the pages of small ones are freed behind the writer, which uses them again at once.
// See Docs/Decisions/0011-one-log-filled-ahead.md.
import FileIO
import Synchronization

extension SegmentedLog {
    /// Durable appends of these sizes bypass a limited cache. Smaller ones gain more from the journal and from zeros
    /// written ahead. The upper bound limits the aligned copies of a log writer to twice as much.
    package static let directBytes: ClosedRange<Int> = (64 << 10)...(8 << 20)
    /// Pages are freed in steps of this size.
    private static let dropStepBytes: UInt64 = 256 << 10
    /// The kernel frees only whole folios, and none is larger.
    private static let folioBytesMax: UInt64 = 2 << 20

    /// From now on, durable appends leave at most about the newest `count` bytes of their segment in the page cache.
    /// By default the kernel decides.
    package func limitCache(toBytes count: UInt64) { cachedBytes.store(count, ordering: .relaxed) }

    /// Whether a durable append of this size should be written past the cache.
    func bypassesCache(_ count: Int) -> Bool {
        count >= Self.directBytes.lowerBound && cachedBytes.load(ordering: .relaxed) != .max
            && !options.reservesSegments
    }

    /// Prepares the direct write of an append. With nil it must go through the cache, which then meets any error.
    func blockWrite(_ writer: borrowing SegmentTail, _ append: BegunAppend, _ batch: FrameBatch) -> BlockWrite? {
        guard append.bypassesCache, batch.byteCount <= Self.directBytes.upperBound,
            !lacksDirectIO.load(ordering: .relaxed), let file = try? activeFile.flushed(),
            let direct = file.bypassingCache()
        else { return nil }
        let start = append.start.position
        let count = Int(start % UInt64(FileCaching.alignmentBytes))
        guard let head = try? writer.lastBlock ?? file.read(count: count, at: start - UInt64(count)),
            head.count == count
        else { return nil }
        return BlockWrite(append.markers, batch.bytes, at: start, after: head, to: direct)
    }

    /// Records the way that a large append has taken.
    func count(_ batch: FrameBatch, writtenAs blocks: BlockWrite?) {
        if blocks?.isRefused == true { lacksDirectIO.store(true, ordering: .relaxed) }
        if blocks?.isRefused == false {
            DirectTransfers.written.add(UInt64(batch.byteCount), ordering: .relaxed)
        } else {
            DirectTransfers.writtenToCache.add(UInt64(batch.byteCount), ordering: .relaxed)
        }
    }

    /// Nothing before the step's largest folio is freed again, so that a reader keeps what it has read ahead.
    func dropFromCache(behind written: Range<UInt64>) {
        let (cached, step) = (cachedBytes.load(ordering: .relaxed), Self.dropStepBytes)
        guard written.upperBound > cached else { return }
        let start = (max(written.lowerBound, cached) - cached) / step * step
        let end = (written.upperBound - cached) / step * step
        if start < end { activeFile.dropFromCache(start / Self.folioBytesMax * Self.folioBytesMax..<end) }
    }
}

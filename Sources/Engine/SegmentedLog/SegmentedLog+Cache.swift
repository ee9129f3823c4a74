// Frees the page cache behind the writer of a log whose older entries nobody is expected to read. A fresh page costs
// more than the copy into it, and a freed one is used again at once.
import FileIO
import Synchronization

extension SegmentedLog {
    /// Pages are freed in steps of this size. The kernel frees only whole folios, and none is larger.
    private static let dropStepBytes: UInt64 = 2 << 20

    /// From now on, durable appends leave only about the newest `count` bytes of their segment in the page cache.
    /// With nil the kernel decides, as it does by default.
    package func limitCache(toBytes count: UInt64?) { cachedBytes.store(count ?? .max, ordering: .relaxed) }

    /// Each step is freed once, so that a reader of older entries keeps what it has read ahead.
    func dropFromCache(behind written: Range<UInt64>) {
        let (cached, step) = (cachedBytes.load(ordering: .relaxed), Self.dropStepBytes)
        guard written.upperBound > cached else { return }
        let start = (max(written.lowerBound, cached) - cached) / step * step
        let end = (written.upperBound - cached) / step * step
        if start < end { activeFile.dropFromCache(start..<end) }
    }
}

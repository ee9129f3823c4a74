// The entries that a leader has read from its disk for followers. It does no I/O itself.
import Raft
import SegmentedLog

/// Entries read back from disk for followers that lag behind the ``LogTail``.
struct CatchUpCache {
    /// Batches kept; each is one fetch of at most ``fetchBytes``, or of a single larger entry.
    static let batchesMax = 8
    static let fetchBytes = 1024 * 1024

    private var batches: [FrameBatch] = []

    mutating func insert(_ batch: FrameBatch) {
        guard !batch.isEmpty else { return }
        if batches.count == Self.batchesMax { batches.removeFirst() }
        batches.append(batch)
    }

    /// Forgets everything from `index` on.
    mutating func truncate(from index: LogIndex) {
        batches.removeAll { $0.lastIndex >= index }
    }

    func headers(from: LogIndex, through: LogIndex, maxBytes: Int) -> [EntryHeader]? {
        guard let batch = batches.last(where: { $0.firstIndex <= from && $0.lastIndex >= from }) else { return nil }
        var result: [EntryHeader] = []
        var bytes = 0
        for frame in batch.headers[Int(from - batch.firstIndex)...] where frame.index <= through {
            let header = EntryHeader(frame)
            bytes += Int(header.byteCount)
            if !result.isEmpty, bytes > maxBytes { break }
            result.append(header)
        }
        return result
    }

    func frames(from: LogIndex, through: LogIndex) -> FrameBatch? {
        batches.last { $0.firstIndex <= from && $0.lastIndex >= through }?.slice(from: from, through: through)
    }
}

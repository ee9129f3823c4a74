// A group's log as its core may ask about it. Entries that are only on disk can't be read here: the view records where
// the missing ones begin, the host reads them on a thread that may block, and steps the core again.
import Raft
import SegmentedLog

/// The first entry that a core wanted to read and memory did not have.
final class PendingRead {
    private(set) var from: LogIndex?

    func note(_ index: LogIndex) { from = min(from ?? index, index) }

    func clear() { from = nil }
}

struct GroupLogView: LogReader {
    var tail: LogTail
    var catchUp: CatchUpCache
    var file: SegmentedLog
    var pendingRead: PendingRead

    func entries(from: LogIndex, through: LogIndex, maxBytes: Int) -> LogRead {
        if let headers = tail.headers(from: from, through: through, maxBytes: maxBytes) { return .entries(headers) }
        if let headers = catchUp.headers(from: from, through: through, maxBytes: maxBytes) { return .entries(headers) }
        if from < file.firstIndex { return .compacted }
        pendingRead.note(from)
        return .pending
    }
}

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

// The newest entries of one group's log, in memory: those not yet durable, not yet applied, or likely to be needed by a
// follower. Shares its batches with the disk and network paths instead of copying payloads.
import Raft
import SegmentedLog

struct LogTail {
    /// Bytes that a group keeps for followers beyond what durability and apply need.
    static let keptBytesMax = 4 * 1024 * 1024
    /// Bytes of log that all groups of a node keep in memory for followers, in equal shares. Older entries are read
    /// from disk. Each group gets at least `keptBytesMin`, while ``LogMemory`` has space.
    static let nodeBytesMax = 64 * 1024 * 1024
    /// The smallest share of a group.
    static let keptBytesMin = 64 * 1024
    /// Bytes that stay although no follower needs them, in case this member becomes the leader; an idle group frees
    /// them too. New entries reuse the memory of evicted ones while it is still in the processor's caches.
    static let spareBytes: Int = 16 * 1024

    /// The share of each of `count` groups.
    static func keptBytes(ofGroups count: Int, within memory: MemoryBudget = .unlimited) -> Int {
        min(max(min(nodeBytesMax, memory.shareBytes(of: .log)) / max(count, 1), keptBytesMin), keptBytesMax)
    }

    private var batches: [FrameBatch] = []
    /// The last index of each batch, side by side, so that a search touches none of the batches' own memory.
    private var ends: [LogIndex] = []
    /// First live element of `batches`; the dead ones in front are removed in bulk.
    private var head = 0
    /// The memory of the batches.
    private(set) var byteCount = 0

    private(set) var firstIndex: LogIndex?
    var lastIndex: LogIndex? { firstIndex == nil ? nil : ends.last }

    func contains(_ index: LogIndex) -> Bool {
        guard let first = firstIndex, let last = lastIndex else { return false }
        return index >= first && index <= last
    }

    mutating func append(_ batch: FrameBatch) {
        guard !batch.isEmpty else { return }
        if let last = lastIndex {
            precondition(batch.firstIndex == last + 1, "log tail must stay contiguous")
        }
        ends.append(batch.lastIndex)
        if firstIndex == nil { firstIndex = batch.firstIndex }
        byteCount += batch.memoryBytes
        batches.append(batch)
    }

    /// Drops everything from `index` on.
    mutating func truncate(from index: LogIndex) {
        while head < batches.count, let last = batches.last {
            if last.lastIndex < index { return }
            batches.removeLast()
            ends.removeLast()
            byteCount -= last.memoryBytes
            if last.firstIndex < index {
                let kept = last.slice(from: last.firstIndex, through: index - 1)
                batches.append(kept)
                ends.append(kept.lastIndex)
                byteCount += kept.memoryBytes
                return
            }
        }
        if head >= batches.count { removeAll() }
    }

    private mutating func removeAll() {
        assert(byteCount == 0, "an empty tail counts no bytes")
        self = LogTail()
    }

    /// Evicts batches that end at or below `index` while more than `keptBytes` are in memory. The newest batch stays,
    /// unless nothing is to be kept.
    mutating func evict(through index: LogIndex, keeping keptBytes: Int) {
        while head < batches.count - (keptBytes > 0 ? 1 : 0), byteCount > keptBytes, ends[head] <= index {
            byteCount -= batches[head].memoryBytes
            batches[head] = FrameBatch()
            firstIndex = ends[head] + 1
            head += 1
        }
        if head == batches.count { return removeAll() }
        assert(firstIndex == nil || firstIndex == batches[head].firstIndex, "the tail begins with its oldest batch")
        if head > 64, head * 2 > batches.count {
            batches.removeFirst(head)
            ends.removeFirst(head)
            head = 0
        }
    }

    // The reads are inlined, because a call would copy the tail first.

    /// The header of an entry that is in memory.
    @inline(__always)
    func header(at index: LogIndex) -> FrameHeader? {
        guard contains(index) else { return nil }
        let (at, place) = locate(index)
        return batches[at].header(place)
    }

    /// An entry that is in memory.
    @inline(__always)
    func entry(at index: LogIndex) -> CommittedEntry? {
        guard contains(index) else { return nil }
        let (at, place) = locate(index)
        let batch = batches[at]
        return CommittedEntry(header: batch.header(place), payload: batch.payload(place))
    }

    /// Headers from `from` on, within `maxBytes` unless the first entry is larger; nil when `from` is not in memory.
    @inline(__always)
    func headers(from: LogIndex, through: LogIndex, maxBytes: Int) -> [EntryHeader]? {
        guard contains(from), let last = lastIndex else { return nil }
        var result: [EntryHeader] = []
        var bytes = 0
        var index = from
        var at = position(of: from)
        while index <= min(through, last) {
            let header = EntryHeader(batches[at].header(Int(index - start(ofBatch: at))))
            bytes += Int(header.byteCount)
            if !result.isEmpty, bytes > maxBytes { break }
            result.append(header)
            if index == ends[at] { at += 1 }
            index += 1
        }
        return result
    }

    /// The frames `from...through`; nil unless all are in memory.
    func frames(from: LogIndex, through: LogIndex) -> FrameBatch? {
        guard contains(from), contains(through) else { return nil }
        let first = batches[position(of: from)]
        if first.lastIndex >= through {
            return first.firstIndex == from && first.lastIndex == through
                ? first : first.slice(from: from, through: through)
        }
        var joined = first.slice(from: from, through: first.lastIndex)
        var at = position(of: from) + 1
        while at < batches.count, batches[at].firstIndex <= through {
            let batch = batches[at]
            joined.append(
                contentsOf: batch.lastIndex <= through ? batch : batch.slice(from: batch.firstIndex, through: through))
            at += 1
        }
        return joined
    }

    /// The position of the batch that holds `index`, and the entry's position in that batch.
    @inline(__always)
    private func locate(_ index: LogIndex) -> (batch: Int, frame: Int) {
        let at = position(of: index)
        return (at, Int(index - start(ofBatch: at)))
    }

    /// The first index of a batch that is in memory.
    @inline(__always)
    private func start(ofBatch at: Int) -> LogIndex { at > head ? ends[at - 1] + 1 : firstIndex ?? 0 }

    /// Position of the batch that holds `index`. O(log n).
    @inline(__always)
    private func position(of index: LogIndex) -> Int {
        var low = head
        var high = batches.count - 1
        // Most searches are for the newest batch.
        if high > low, ends[high - 1] < index { return high }
        while low < high {
            let middle = (low + high) / 2
            if ends[middle] < index { low = middle + 1 } else { high = middle }
        }
        assert(batches[low].firstIndex <= index && ends[low] == batches[low].lastIndex, "`ends` mirrors the batches")
        return low
    }
}

// Describes a log's content: its segments, the first entry of each term, and how far it is durable. Readers and the
// writer share this value under one lock. It does no I/O, so nobody waits for the disk while holding that lock.
import Base

/// The segments of one log. There is always at least one, each begins where the one before it ends, and only the last
/// one, the active segment, may hold entries that are not durable.
struct SegmentList: Sendable {
    typealias Segment = SegmentedLog.Segment

    private(set) var segments: [Segment]
    private(set) var activeFile: SegmentFile
    /// The index up to which all entries survive a power cut.
    private(set) var durableIndex: UInt64
    /// Counts truncations. A read or a sync runs without the lock, and compares this number to detect one.
    private(set) var truncations: UInt64 = 0
    /// The first entry of each term, ascending.
    private var termStarts: [(index: UInt64, term: UInt64)]
    /// The first failure. After it the files may differ from this list, so only a recovery can continue.
    private var failure: SegmentedLogError?

    /// Describes recovered segments, all of whose entries are durable.
    init(_ segments: [Segment], activeFile: SegmentFile, termStarts: [(index: UInt64, term: UInt64)]) {
        assert(zip(segments, segments.dropFirst()).allSatisfy { $0.end == $1.head }, "a recovered log has a hole")
        self.segments = segments
        self.activeFile = activeFile
        self.termStarts = termStarts
        durableIndex = segments[segments.count - 1].end.lastIndex
    }

    var active: Segment { segments[segments.count - 1] }
    var end: LogEnd { segments[segments.count - 1].end }
    /// The file position of the next frame. Unlike `active.byteCount`, it does not copy the `Segment`.
    var endPosition: UInt64 { segments[segments.count - 1].byteCount }
    var firstIndex: UInt64 { segments[0].head.lastIndex + 1 }
    var isDurable: Bool { durableIndex == end.lastIndex }

    /// The end of the durable entries.
    var durableEnd: LogFloor {
        LogFloor(index: durableIndex, term: term(at: durableIndex) ?? 0, head: active.head.lastIndex)
    }

    /// A position in the active segment before which all its durable entries lie, and few others.
    var durablePosition: UInt64 {
        let index = segments[segments.count - 1].index
        let next = index.entries.partitioningIndex { index.index(of: $0) > durableIndex }
        return next < index.entries.count ? UInt64(index.entries[next].position) : endPosition
    }

    func checkHealth() throws(SegmentedLogError) {
        if let failure {
            throw SegmentedLogError(
                .poisoned,
                "the log is unusable since an earlier failure: \(failure); restart the node to recover what is durable",
                path: active.logPath, cause: nil)
        }
    }

    mutating func poison(_ error: SegmentedLogError) { failure = failure ?? error }

    func term(at index: UInt64) -> UInt64? {
        let head = segments[0].head
        if index == head.lastIndex { return head.lastTerm }
        guard index > head.lastIndex, index <= end.lastIndex else { return nil }
        let next = termStarts.partitioningIndex { $0.index > index }
        return next == 0 ? nil : termStarts[next - 1].term
    }

    /// The position of the segment that holds an index; 0 if the index was trimmed.
    func segmentPosition(index: UInt64) -> Int { max(segments.partitioningIndex { $0.head.lastIndex >= index } - 1, 0) }

    /// The position of the segment that holds an offset; 0 if the offset was trimmed.
    func segmentPosition(offset: UInt64) -> Int {
        max(segments.partitioningIndex { $0.head.nextOffset > offset } - 1, 0)
    }

    // MARK: growing

    /// Makes a batch visible to readers, after it was written at the file position `start`.
    mutating func publish(_ batch: FrameBatch, at start: UInt64, interval: Int) {
        assert(batch.firstIndex == end.lastIndex + 1, "a batch does not continue the log")
        assert(start >= endPosition, "a batch has overwritten frames")
        let last = segments.count - 1
        for position in 0..<batch.count {
            let header = batch.header(position)
            if header.term != termStarts.last?.term { termStarts.append((header.index, header.term)) }
            segments[last].index.note(header, at: start + UInt64(batch.start(position)), interval: interval)
        }
        guard let header = batch.lastHeader else { return }
        segments[last].byteCount = start + UInt64(batch.byteCount)
        segments[last].end = LogEnd(lastIndex: header.index, lastTerm: header.term, nextOffset: header.endOffset)
    }

    /// Counts a sync marker that was written after the last frame.
    mutating func publishEndMarker() {
        assert(isDurable, "a sync marker covers entries that are not durable")
        segments[segments.count - 1].byteCount += UInt64(FrameHeader.byteCount)
    }

    /// Syncs run concurrently and may end in any order, so a lower index changes nothing.
    mutating func noteDurable(through index: UInt64) {
        assert(index <= end.lastIndex, "an entry is durable that the log does not hold")
        durableIndex = max(durableIndex, index)
    }

    /// Adds an empty segment, which becomes the active one.
    mutating func append(_ segment: Segment, file: SegmentFile) {
        // Recovery trusts every segment but the last.
        precondition(isDurable, "a segment gets a successor before it is durable")
        precondition(segment.head == end, "a new segment does not continue the log")
        segments.append(segment)
        activeFile = file
    }

    // MARK: shrinking

    /// Drops the active segment. `file` belongs to the segment before it, which becomes active.
    mutating func removeLast(continuingIn file: SegmentFile) {
        assert(segments.count > 1, "a log loses its only segment")
        activeFile = file
        segments.removeLast()
        noteTruncation()
    }

    /// Shortens the active segment to `position` bytes, after which the log ends at `newEnd`.
    mutating func cutActive(to position: UInt64, end newEnd: LogEnd) {
        assert(position < endPosition && newEnd.lastIndex < end.lastIndex, "a truncation removes nothing")
        assert(newEnd.lastIndex >= active.head.lastIndex, "a truncation reaches into a closed segment")
        let last = segments.count - 1
        segments[last].byteCount = position
        segments[last].end = newEnd
        segments[last].index.cut(at: position)
        noteTruncation()
    }

    private mutating func noteTruncation() {
        durableIndex = min(durableIndex, end.lastIndex)
        assert(durableIndex >= active.head.lastIndex, "a closed segment is not durable")
        while let last = termStarts.last, last.index > end.lastIndex { termStarts.removeLast() }
        truncations += 1
    }

    /// Whether the oldest segment is closed and holds only entries below `index`.
    func canTrim(before index: UInt64) -> Bool { segments.count > 1 && segments[0].end.lastIndex < index }

    /// Drops and returns the oldest segment, if ``canTrim(before:)`` allows it.
    mutating func removeFirst(before index: UInt64) -> Segment? {
        guard canTrim(before: index) else { return nil }
        let dropped = segments.removeFirst()
        assert(dropped.end.lastIndex <= durableIndex, "a closed segment is not durable")
        let first = firstIndex
        termStarts = term(at: first).map { [(first, $0)] + termStarts.filter { $0.index > first } } ?? []
        return dropped
    }

    /// Replaces all segments with an empty one.
    mutating func reset(to segment: Segment, file: SegmentFile) {
        assert(segment.head == segment.end, "a log that was reset holds entries")
        segments = [segment]
        activeFile = file
        termStarts = []
        durableIndex = segment.end.lastIndex
        truncations += 1
    }
}

// Reads may run on any thread, concurrently with the writer. A read finds its position under the lock and reads the
// file outside the lock. It verifies both checksums and the index of every frame. A damaged frame is never skipped: a
// read stops before it, and a read that begins with it fails.
import FileIO
import Synchronization

/// The smallest read from a file, so that small frames don't cost one system call each.
private let windowBytesMin = 4 * 1024
private let windowBytesMax = 8 * 1024 * 1024

extension SegmentedLog {
    /// Reads entries `from...through`: as many whole frames as fit `maxBytes`, at least one if there is one. Empty when
    /// `from` is above the last index. Stops at the end of a segment: ask again for the rest.
    public func read(from index: UInt64, through: UInt64, maxBytes: Int) throws(SegmentedLogError) -> FrameBatch {
        try consistently { () throws(SegmentedLogError) in
            let plan = try state.withLock { state throws(SegmentedLogError) -> ReadPlan? in
                try state.checkHealth()
                guard index <= state.end.lastIndex else { return nil }
                guard index >= state.firstIndex else {
                    throw SegmentedLogError(
                        .outOfRange,
                        "index \(index) was trimmed away, the log begins at \(state.firstIndex); install a snapshot",
                        path: directory)
                }
                let segment = state.segmentPosition(index: index)
                let indexEntry = state.segments[segment].index.lastEntry(upToIndex: index)
                return ReadPlan(state, segment, indexEntry)
            }
            guard let plan, through >= index else { return FrameBatch() }
            var frames: [StoredFrame] = []
            _ = try collect(plan, into: &frames, maxBytes: maxBytes) { header in
                if header.index < index { return .skip }
                return header.index <= through ? .take : .stop
            }
            return FrameBatch(frames)
        }
    }

    /// Reads the record frames from the one that holds `offset` up to `belowOffset` (the high watermark).
    ///
    /// Returns as many whole frames as fit `maxBytes`, and at least one if there is one. The first may begin below
    /// `offset`. Frames of other kinds are left out, so indexes may have holes.
    public func readOffsets(
        from offset: UInt64, belowOffset: UInt64, maxBytes: Int
    ) throws(SegmentedLogError) -> FrameBatch {
        FrameBatch(try readOffsets(from: offset, belowOffset: belowOffset, maxBytes: maxBytes, window: nil))
    }

    /// Like `readOffsets(from:belowOffset:maxBytes:)`, but without a copy of the frames.
    /// - Parameter window: bytes that ``windows(for:bytesMax:)`` has read.
    package func readOffsets(
        from offset: UInt64, belowOffset: UInt64, maxBytes: Int, window: ReadWindow?
    ) throws(SegmentedLogError) -> [StoredFrame] {
        try consistently { () throws(SegmentedLogError) in
            var frames: [StoredFrame] = []
            var next = 0
            while frames.isEmpty {
                let wanted = next
                let plan = try state.withLock { state throws(SegmentedLogError) -> ReadPlan? in
                    try planOffsets(state, from: offset, belowOffset: belowOffset, segment: wanted, maxBytes: maxBytes)
                }
                guard let plan else { break }
                let isDone = try collect(plan, into: &frames, maxBytes: maxBytes, window: window) { header in
                    if header.endOffset > belowOffset { return .stop }
                    return header.kind == .records && header.endOffset > offset ? .take : .skip
                }
                if isDone { break }
                next = plan.segment + 1
            }
            return frames
        }
    }

    func planOffsets(
        _ state: SegmentList, from offset: UInt64, belowOffset: UInt64, segment wanted: Int, maxBytes: Int
    ) throws(SegmentedLogError) -> ReadPlan? {
        try state.checkHealth()
        guard offset < min(belowOffset, state.end.nextOffset) else { return nil }
        guard offset >= state.segments[0].head.nextOffset else {
            throw SegmentedLogError(
                .outOfRange,
                "offset \(offset) was trimmed away, the log begins at \(state.segments[0].head.nextOffset)",
                path: directory)
        }
        let segment = max(wanted, state.segmentPosition(offset: offset))
        guard segment < state.segments.count else { return nil }
        let entry = state.segments[segment].index.lastEntry(upToOffset: offset)
        var plan = ReadPlan(state, segment, entry)
        let skips = state.segments[segment].head.nextOffset + UInt64(entry?.offset ?? 0) < offset
        plan.windowBytes = windowBytes(for: maxBytes, from: plan.start, skips: skips, in: state.segments[segment])
        return plan
    }

    /// The header of an entry, nil when the log does not hold it.
    public func header(at index: UInt64) throws(SegmentedLogError) -> FrameHeader? {
        let isHeld = state.withLock { index >= $0.firstIndex && index <= $0.end.lastIndex }
        guard isHeld else { return nil }
        return try read(from: index, through: index, maxBytes: 0).headers.first
    }

    /// The file range to read, captured under the lock.
    struct ReadPlan {
        var segment: Int
        var path: String
        /// nil for a closed segment, which is opened for each read.
        var file: SegmentFile?
        var start: UInt64
        var end: UInt64
        /// The index before the first entry at or after `start`.
        var before: UInt64
        /// How much to read at once, if the index has told that.
        var windowBytes: Int?

        /// The segment is not named in a variable, which would copy it.
        init(_ state: borrowing SegmentList, _ position: Int, _ indexEntry: SegmentIndex.Entry?) {
            segment = position
            path = state.segments[position].stem + ".log"
            file = position == state.segments.count - 1 ? state.activeFile : nil
            start = UInt64(indexEntry?.position ?? 0)
            end = state.segments[position].byteCount
            before = state.segments[position].index.head.lastIndex
            if let indexEntry { before = state.segments[position].index.index(of: indexEntry) - 1 }
        }
    }

    func openFile(_ plan: ReadPlan) throws(SegmentedLogError) -> any File {
        if let file = plan.file { return file }
        return try onDisk { () throws(FileIOError) in try fileSystem.open(plan.path, .read) }
    }

    /// How much to read at once for frames of `maxBytes`. The first may lie an index interval after the plan's start.
    func windowBytes(for maxBytes: Int) -> Int {
        max(min(max(maxBytes, 0), windowBytesMax) + options.indexIntervalBytes, windowBytesMin)
    }

    /// Leaves out a large frame that ends beyond the limit, but for its header. It would be read in vain.
    /// - Parameter skips: whether frames after `start` may come before the first one that is wanted.
    private func windowBytes(for maxBytes: Int, from start: UInt64, skips: Bool, in segment: borrowing Segment) -> Int {
        let whole = windowBytes(for: maxBytes)
        guard maxBytes <= windowBytesMax else { return whole }
        // The limit does not count sync markers, and each large frame may have one.
        let marked = max(maxBytes, 0) + (max(maxBytes, 0) / options.indexIntervalBytes + 2) * FrameHeader.byteCount
        let end = start + UInt64(skips ? whole : min(marked, whole))
        guard end < segment.byteCount, let last = segment.index.lastEntry(upToPosition: end) else { return whole }
        // Each frame begins less than an interval after an entry.
        let needed = Int(last.position) + options.indexIntervalBytes + FrameHeader.byteCount - Int(start)
        return min(whole, max(needed, windowBytesMin))
    }

    enum Choice {
        case take, skip, stop
    }

    /// Walks a segment from the plan's start and collects what `choose` takes, in an empty list.
    /// - Returns: true when `choose`, `maxBytes` or a damaged frame ended it, false at the end of the segment.
    func collect(
        _ plan: ReadPlan, into frames: inout [StoredFrame], maxBytes: Int, window: ReadWindow? = nil,
        from opened: (any File)? = nil, _ choose: (FrameHeader) -> Choice
    ) throws(SegmentedLogError) -> Bool {
        let file = if let opened { opened } else { try openFile(plan) }
        var scanner = SegmentScanner(
            file, from: plan.start, end: plan.end, windowBytes: plan.windowBytes ?? windowBytes(for: maxBytes))
        if let window, window.log === self, window.path == plan.path,
            window.truncations == state.withLock({ $0.truncations })
        {
            scanner.adopt(window.bytes, at: window.start)
        }
        var (index, byteCount) = (plan.before, 0)
        while true {
            // The first frame is handed out whatever its size.
            let capacity = frames.isEmpty ? Int.max : maxBytes - byteCount
            switch try scanner.next(atMost: capacity) {
            case .end:
                return false
            case .tooLarge:
                return true
            case .bad(let reason, _):
                distrust(plan)
                if !frames.isEmpty { return true }
                throw SegmentedLogError(.corruption, reason, path: plan.path, offset: scanner.position)
            case .frame(let header):
                if header.kind == .syncMarker { continue }
                index += 1
                guard header.index == index else {
                    distrust(plan)
                    if !frames.isEmpty { return true }
                    throw SegmentedLogError(
                        .corruption, "index \(header.index) found instead of \(index)", path: plan.path,
                        offset: scanner.framePosition)
                }
                switch choose(header) {
                case .skip:
                    continue
                case .stop:
                    return true
                case .take:
                    frames.append(scanner.frame(header))
                    byteCount += header.frameByteCount
                }
            }
        }
    }

    /// Removes the index file of a damaged closed segment, so that the next recovery scans it and finds the damage.
    private func distrust(_ plan: ReadPlan) {
        guard plan.file == nil, plan.path.hasSuffix(".log") else { return }
        // The read fails whether or not the file can be removed.
        try? fileSystem.remove(plan.path.dropLast(4) + ".index")
    }

    /// Repeats a read if the log was truncated or trimmed meanwhile. After a truncation even a successful read is
    /// discarded, because it may mix old and new frames. A failure on an unchanged log is thrown.
    func consistently<Value>(_ read: () throws(SegmentedLogError) -> Value) throws(SegmentedLogError) -> Value {
        while true {
            let before = state.withLock { ($0.truncations, $0.segments[0].head) }
            do throws(SegmentedLogError) {
                let value = try read()
                if state.withLock({ $0.truncations }) == before.0 { return value }
            } catch {
                let after = state.withLock { ($0.truncations, $0.segments[0].head) }
                // Each retry needs another change of the log, so the loop ends.
                if error.code == .outOfRange || error.code == .poisoned || before == after { throw error }
            }
        }
    }
}

// Dropping entries: a suffix that a new leader overruled, a prefix that nobody needs, or everything before a snapshot.
// Files are removed one at a time, each with a directory sync, so that a crash leaves a log without holes.
import FileIO
import Synchronization

extension SegmentedLog {
    /// Drops the entries from `index` on; durable on return. Nothing happens above the last index.
    public func truncate(from index: UInt64) throws(SegmentedLogError) {
        try mutateWhole { (writer, _) throws(SegmentedLogError) in
            let (first, last) = try state.withLock { state throws(SegmentedLogError) in
                try state.checkHealth()
                return (state.firstIndex, state.end.lastIndex)
            }
            if index > last { return }
            guard index >= first else {
                throw SegmentedLogError(
                    .outOfRange, "index \(index) was trimmed away and can't be truncated; reset the log instead",
                    path: directory)
            }
            let target = state.withLock { $0.segmentPosition(index: index) }
            let cut: (position: UInt64, end: LogEnd)
            do throws(SegmentedLogError) {
                cut = try findCut(segment: target, index: index)
            } catch {
                // A failure here poisons the log, so one failed read is not enough.
                cut = try findCut(segment: target, index: index)
            }
            try dropSegments(after: target)
            // Update the state before the file, so that a concurrent read that fails sees the truncation.
            let (stem, file) = state.withLock {
                $0.cutActive(to: cut.position, end: cut.end)
                // The cut may remove sync markers. Assume that it did: an extra marker is harmless.
                writer = SegmentTail(
                    end: cut.position, fileEnd: cut.position, markedIndex: $0.active.head.lastIndex)
                return ($0.active.stem, $0.activeFile)
            }
            try onDisk { () throws(FileIOError) in
                if try fileSystem.exists(stem + ".index") { try fileSystem.remove(stem + ".index") }
                try file.truncate(to: cut.position)
                try file.sync()
            }
            state.withLock { $0.noteDurable(through: cut.end.lastIndex) }
        }
    }

    /// Runs a change that removes segments. It excludes `trim(before:)`, because a power cut during both could leave a
    /// hole in the log.
    private func mutateWhole(
        _ body: (inout SegmentTail, _ leftover: inout Segment?) throws(SegmentedLogError) -> Void
    ) throws(SegmentedLogError) {
        // After a crash, the journal would bring back what is removed now.
        try journal?.release([directory])
        try mutate { writer throws(SegmentedLogError) in
            try removal.withLock { leftover throws(SegmentedLogError) in try body(&writer, &leftover) }
        }
    }

    /// Where the frame of `index` begins and how the log ends without it.
    private func findCut(
        segment: Int, index: UInt64
    ) throws(SegmentedLogError) -> (position: UInt64, end: LogEnd) {
        let (plan, term) = state.withLock {
            (ReadPlan($0, segment, $0.segments[segment].index.lastEntry(upToIndex: index)), $0.term(at: index - 1))
        }
        let file = try openFile(plan)
        var scanner = SegmentScanner(file, from: plan.start, end: plan.end)
        while case .frame(let header) = try scanner.next() {
            guard header.kind != .syncMarker, header.index == index, let term else { continue }
            let end = LogEnd(lastIndex: index - 1, lastTerm: term, nextOffset: header.baseOffset)
            return (scanner.framePosition, end)
        }
        throw SegmentedLogError(
            .corruption, "the frame of index \(index) can't be read", path: plan.path, offset: scanner.position)
    }

    /// Removes the segments after `target`, newest first. `target` becomes the active segment.
    private func dropSegments(after target: Int) throws(SegmentedLogError) {
        while true {
            let (segment, previous) = state.withLock {
                ($0.active, $0.segments.count - 1 > target ? $0.segments[$0.segments.count - 2].logPath : nil)
            }
            guard let previous else { return }
            let file = try onDisk { () throws(FileIOError) in try fileSystem.open(previous, .readWrite) }
            state.withLock {
                $0.removeLast(continuingIn: SegmentFile(file, stem: $0.segments[$0.segments.count - 2].stem))
            }
            try removeFiles(of: segment)
        }
    }

    private func removeFiles(of segment: Segment) throws(SegmentedLogError) {
        try onDisk { () throws(FileIOError) in
            if try fileSystem.exists(segment.indexPath) { try fileSystem.remove(segment.indexPath) }
            try fileSystem.remove(segment.logPath)
            try fileSystem.syncDirectory(directory)
        }
    }

    /// Removes the files that a failed trim left. Removing the next segment first would leave a hole in the log.
    private func finishRemoval(of leftover: inout Segment?) throws(SegmentedLogError) {
        guard let segment = leftover else { return }
        try onDisk { () throws(FileIOError) in
            for path in [segment.indexPath, segment.logPath] where try fileSystem.exists(path) {
                try fileSystem.remove(path)
            }
            try fileSystem.syncDirectory(directory)
        }
        leftover = nil
    }

    /// Deletes the closed segments that hold only entries below `index`.
    ///
    /// It does not block appends, because deleting a large file can be slow.
    public func trim(before index: UInt64) throws(SegmentedLogError) {
        try removal.withLock { leftover throws(SegmentedLogError) in
            try state.withLock { state throws(SegmentedLogError) in try state.checkHealth() }
            try finishRemoval(of: &leftover)
            while true {
                let dropped = try state.withLock { state throws(SegmentedLogError) -> Segment? in
                    try state.checkHealth()
                    return state.removeFirst(before: index)
                }
                guard let dropped else { return }
                leftover = dropped
                try removeFiles(of: dropped)
                leftover = nil
            }
        }
    }

    /// The offset range and the size of one segment.
    public struct Extent: Hashable, Sendable {
        /// The offset of the segment's first record.
        public var firstOffset: UInt64
        /// The offset after the segment's last record.
        public var endOffset: UInt64
        /// The size of the segment's frames and sync markers.
        public var byteCount: UInt64
        /// Whether this is the last segment, which still grows.
        public var isActive: Bool

        /// Creates the description of a segment.
        public init(firstOffset: UInt64, endOffset: UInt64, byteCount: UInt64, isActive: Bool) {
            self.firstOffset = firstOffset
            self.endOffset = endOffset
            self.byteCount = byteCount
            self.isActive = isActive
        }

        /// Whether the segment covers at least one offset.
        public var holdsRecords: Bool { endOffset > firstOffset }
    }

    /// All segments, ascending.
    public var extents: [Extent] {
        state.withLock { state in
            let last = state.segments.count - 1
            return state.segments.enumerated().map { position, segment in
                Extent(
                    firstOffset: segment.head.nextOffset, endOffset: segment.end.nextOffset,
                    byteCount: segment.byteCount, isActive: position == last)
            }
        }
    }

    /// Whether the log has a frame of the kind `command`. It is exact for commands without a payload.
    /// - Complexity: O(segments).
    package var hasCommands: Bool { state.withLock { $0.segments.contains { $0.index.commandCount > 0 } } }

    /// Returns the index to trim before so that at least `bytes` remain, or the first index if the log is smaller.
    public func index(leaving bytes: UInt64) -> UInt64 {
        state.withLock { state in
            var sum: UInt64 = 0
            for segment in state.segments.reversed() {
                sum += segment.byteCount
                if sum >= bytes { return segment.head.lastIndex + 1 }
            }
            return state.firstIndex
        }
    }

    /// Returns the index to trim before so that at most `bytes` remain. It may be one past the log's last entry.
    package func index(leavingAtMost bytes: UInt64) -> UInt64 {
        state.withLock { state in
            var sum: UInt64 = 0
            for segment in state.segments.reversed() {
                sum += segment.byteCount
                if sum > bytes { return segment.end.lastIndex + 1 }
            }
            return state.firstIndex
        }
    }

    /// Returns the first index of the segment that holds `offset`, so that trimming before it keeps the record.
    ///
    /// Returns the log's first index if the offset was trimmed already.
    public func index(holdingOffset offset: UInt64) -> UInt64 {
        state.withLock { $0.segments[$0.segmentPosition(offset: offset)].head.lastIndex + 1 }
    }

    /// Whether ``trim(before:)`` would delete something.
    public func canTrim(before index: UInt64) -> Bool { state.withLock { $0.canTrim(before: index) } }

    /// Empties the log so that it continues after a snapshot, at `index + 1`. The change is durable on return.
    ///
    /// The snapshot must be durable first. A crash during the reset leaves an older, shorter or empty log. A caller
    /// that opens a log that ends below its snapshot must reset it again.
    public func reset(to index: UInt64, term: UInt64, nextOffset: UInt64) throws(SegmentedLogError) {
        try mutateWhole { (writer, leftover) throws(SegmentedLogError) in
            try state.withLock { state throws(SegmentedLogError) in try state.checkHealth() }
            try finishRemoval(of: &leftover)
            try dropSegments(after: 0)
            try removeFiles(of: state.withLock { $0.active })
            let head = LogEnd(lastIndex: index, lastTerm: term, nextOffset: nextOffset)
            let created: (segment: Segment, file: any File, writer: SegmentTail)
            do throws(SegmentedLogError) {
                created = try Self.createSegment(
                    directory: directory, fileSystem: fileSystem, options: options, head: head)
            } catch {
                // The active file is deleted, so even a full disk must poison the log: later appends would be lost.
                var error = error
                error.isRepeatable = false
                throw error
            }
            writer = created.writer
            state.withLock {
                $0.reset(to: created.segment, file: SegmentFile(created.file, stem: created.segment.stem))
            }
        }
    }
}

// Makes room for the next append: reserves space, writes zeros ahead, and rolls a full segment. A segment is durable
// before its successor exists, so recovery can tell a torn tail from damage. An append that gets no space changes
// nothing that readers or recovery see.
import FileIO
import Synchronization

/// The upper limit of `segmentBytes` and of one batch, so that file positions fit 32 bits.
let segmentBytesMax: UInt64 = 2 * 1024 * 1024 * 1024

extension SegmentedLog {
    /// The most zeros that one append writes ahead, rounding included.
    static let zeros = [UInt8](repeating: 0, count: 64 * 1024)
    private static let pageBytes = 4096

    /// The number of zeros to write after a durable append of `count` bytes. It is 0 if earlier zeros suffice, or if
    /// appends are so large that writing the space twice costs more than the metadata updates.
    func zerosAhead(_ writer: WriterState, _ start: Start, adding count: Int) -> Int {
        let end = Int(start.position) + count
        guard options.fillsAhead, end > Int(writer.filledEnd) else { return 0 }
        let step = min(end / 16, Self.zeros.count - Self.pageBytes)
        guard count <= max(step, Self.pageBytes) / 4 else { return 0 }
        let page = Self.pageBytes
        // Beyond the reserved space, the disk may be full.
        let limit = options.reservesSegments ? writer.fileEnd : min(options.segmentBytes, segmentBytesMax)
        return max(min((end + step + page - 1) / page * page, Int(limit)) - end, 0)
    }

    /// Reserves space for the next `count` bytes if `reservesSegments` is set.
    func reserve(_ writer: inout WriterState, _ start: Start, adding count: UInt64) throws(SegmentedLogError) {
        let needed = start.position + count
        guard options.reservesSegments, needed > writer.fileEnd else { return }
        let end = max(needed, min(options.segmentBytes, segmentBytesMax))
        let from = writer.fileEnd
        try makingSpace { () throws(FileIOError) in try start.file.reserve(at: from, count: end - from) }
        writer.fileEnd = end
    }

    /// Stores a batch in the mapped file instead of writing it.
    /// - Returns: false if the file is not mapped; the caller must then write the batch.
    func store(_ writer: inout WriterState, _ append: BegunAppend, _ batch: FrameBatch) -> Bool {
        guard writer.mapsFile else { return false }
        let (start, count) = (append.start, append.marker.count + batch.byteCount)
        if writer.window?.holds(start.position, count: count) != true {
            // Unmap the old window first. If mapping fails for any reason, fall back to writes.
            writer.window = nil
            writer.window = try? LogWindow(start.file, at: start.position, count: count, fileEnd: writer.fileEnd)
        }
        guard let window = writer.window else {
            writer.mapsFile = false
            return false
        }
        window.store(append.marker, at: start.position)
        window.store(batch.bytes, at: start.position + UInt64(append.marker.count))
        return true
    }

    // MARK: closing a segment

    func rollIfFull(_ writer: inout WriterState, adding batch: FrameBatch) throws(SegmentedLogError) {
        let limit = min(options.segmentBytes, segmentBytesMax)
        let count = UInt64(batch.byteCount)
        guard let first = batch.headers.first, let last = batch.headers.last else { return }
        // The index keeps offsets in 32 bits, and a single gap frame can use them all.
        let hasCapacity = state.withLock { state in
            last.baseOffset - first.baseOffset <= UInt64(UInt32.max)
                && state.segments[state.segments.count - 1].index.holds(last)
                && state.endPosition + count + UInt64(FrameHeader.byteCount) <= limit
        }
        if hasCapacity { return }
        let (active, file) = state.withLock { ($0.active, $0.activeFile) }
        guard last.baseOffset - first.baseOffset <= UInt64(UInt32.max) else {
            throw SegmentedLogError(
                .tooLarge,
                "a batch takes \(last.baseOffset - first.baseOffset) offsets; append its frames in two batches",
                path: active.logPath)
        }
        let mayRoll = options.naming == .offset ? active.holdsRecords : active.end.lastIndex > active.head.lastIndex
        guard mayRoll else {
            guard active.byteCount + count <= UInt64(UInt32.max) else {
                throw SegmentedLogError(
                    .tooLarge, "the segment holds no record, so it can't be closed, and has no room for \(count) bytes",
                    path: active.logPath)
            }
            return
        }
        try roll(&writer, active, file)
    }

    /// Rolls the active segment, so that the records of an idle log can be deleted. Concurrent appends wait.
    /// - Returns: false when the newest segment holds no record; nothing happens then.
    @discardableResult
    public func beginSegment() throws(SegmentedLogError) -> Bool { try beginSegment { $0.holdsRecords } }

    /// Rolls the active segment of a log that is named by index, if the segment has entries before `index`.
    package func closeSegment(before index: UInt64) throws(SegmentedLogError) {
        guard options.naming == .index else { return }
        _ = try beginSegment { $0.head.lastIndex < $0.end.lastIndex && $0.head.lastIndex + 1 < index }
    }

    private func beginSegment(if isWanted: (Segment) -> Bool) throws(SegmentedLogError) -> Bool {
        try mutate { writer throws(SegmentedLogError) in
            let (active, file) = try state.withLock { state throws(SegmentedLogError) in
                try state.checkHealth()
                return (state.active, state.activeFile)
            }
            guard isWanted(active) else { return false }
            try roll(&writer, active, file)
            return true
        }
    }

    private func roll(
        _ writer: inout WriterState, _ active: Segment, _ file: any File
    ) throws(SegmentedLogError) {
        try seal(active, file, &writer)
        let created = try Self.createSegment(
            directory: directory, fileSystem: fileSystem, options: options, head: active.end)
        let mapsFile = writer.mapsFile
        writer = created.writer
        writer.mapsFile = mapsFile
        state.withLock {
            $0.segments.append(created.segment)
            $0.activeFile = SegmentFile(created.file)
        }
    }

    /// Makes the active segment durable and exactly as long as its frames, then writes its index file. May be repeated.
    private func seal(
        _ segment: Segment, _ file: any File, _ writer: inout WriterState
    ) throws(SegmentedLogError) {
        let isDurable = state.withLock { $0.durableIndex == segment.end.lastIndex }
        let hasZeros = writer.fileEnd > segment.byteCount
        writer.window = nil
        try onDisk { () throws(FileIOError) in
            if hasZeros { try file.truncate(to: segment.byteCount) }
            if hasZeros || !isDurable || writer.isJournaled || !writer.unsyncedMarker.isEmpty { try file.sync() }
        }
        writer.isJournaled = false
        journal?.noteSynced(directory)
        writer.fileEnd = segment.byteCount
        writer.filledEnd = segment.byteCount
        state.withLock { $0.durableIndex = segment.end.lastIndex }
        do throws(SegmentedLogError) {
            try Self.writeIndex(segment, fileSystem)
        } catch {
            // Recovery rebuilds the index: a partial file has no valid checksum.
            guard error.cause?.isLackOfSpace == true else { throw error }
        }
    }

    /// Writes a closed segment's index file; not synced, since it can be rebuilt.
    static func writeIndex(_ segment: Segment, _ fileSystem: any FileSystem) throws(SegmentedLogError) {
        let bytes = segment.index.encoded(logBytes: segment.byteCount, end: segment.end)
        try onDisk { () throws(FileIOError) in
            let file = try fileSystem.open(segment.indexPath, .createOrOpen)
            try file.write(bytes: bytes, at: 0)
            try file.truncate(to: UInt64(bytes.count))
        }
    }

    /// Creates a segment that begins with a sync marker for `head`. The file and its name are durable on return.
    static func createSegment(
        directory: String, fileSystem: any FileSystem, options: Options, head: LogEnd
    ) throws(SegmentedLogError) -> (segment: Segment, file: any File, writer: WriterState) {
        let stem = stem(directory, head, options.naming)
        let marker = marker(end: head, durableIndex: head.lastIndex, position: 0).encoded
        let reserved = options.reservesSegments ? min(options.segmentBytes, segmentBytesMax) : 0
        let file: any File
        do throws(SegmentedLogError) {
            file = try makingSpace { () throws(FileIOError) in
                let file = try fileSystem.open(stem + ".log", .create)
                if reserved > 0 { try file.reserve(at: 0, count: reserved) }
                try file.write(bytes: marker, at: 0)
                return file
            }
        } catch {
            // Remove the file so that a retry can create it. Recovery treats a leftover as an interrupted creation.
            guard error.isRepeatable else { throw error }
            try onDisk { () throws(FileIOError) in
                if try fileSystem.exists(stem + ".log") { try fileSystem.remove(stem + ".log") }
                // Smaller batches may still go to the old segment, so the file must not reappear after a power cut.
                try fileSystem.syncDirectory(directory)
            }
            throw error
        }
        try onDisk { () throws(FileIOError) in
            try file.sync()
            try fileSystem.syncDirectory(directory)
        }
        let end = UInt64(marker.count)
        let segment = Segment(stem: stem, end: head, byteCount: end, index: SegmentIndex(head: head))
        let writer = WriterState(
            end: end, fileEnd: max(reserved, end), markedIndex: head.lastIndex, mapsFile: options.reservesSegments)
        return (segment, file, writer)
    }
}

// Prepares the file for the next append: reserves space, writes zeros ahead, and rolls a full segment. A segment is
// durable before its successor exists, so recovery can tell a torn tail from damage. An append that gets no space
// changes nothing that readers or recovery see.
import FileIO
import Synchronization

/// The upper limit of `segmentBytes` and of one batch, so that file positions fit 32 bits.
let segmentBytesMax: UInt64 = 2 * 1024 * 1024 * 1024

extension SegmentedLog {
    /// The most zeros that one append writes ahead, rounding included.
    ///
    /// Unsafe: the memory is never changed or freed.
    nonisolated(unsafe) static let zeros: UnsafeRawBufferPointer = {
        let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: 64 * 1024, alignment: 16)
        memory.initializeMemory(as: UInt8.self, repeating: 0)
        return UnsafeRawBufferPointer(memory)
    }()
    private static let pageBytes = 4096

    /// The number of zeros to write after a durable append of `count` bytes. It is 0 if earlier zeros suffice, or if
    /// appends are so large that writing the space twice costs more than the metadata updates.
    func zerosAhead(_ writer: SegmentTail, _ start: Start, adding count: Int) -> Int {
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
    func reserve(_ writer: inout SegmentTail, _ start: Start, adding count: UInt64) throws(SegmentedLogError) {
        let needed = start.position + count
        guard options.reservesSegments, needed > writer.fileEnd else { return }
        let end = max(needed, min(options.segmentBytes, segmentBytesMax))
        try makingSpace { () throws(FileIOError) in try writer.reserve(upTo: end, in: activeFile) }
    }

    // MARK: closing a segment

    func rollIfFull(_ writer: inout SegmentTail, adding batch: FrameBatch) throws(SegmentedLogError) {
        let limit = min(options.segmentBytes, segmentBytesMax)
        let count = UInt64(batch.byteCount)
        guard let first = batch.firstHeader, let last = batch.lastHeader else { return }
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
                    .tooLarge, "the segment holds no record, so it can't be closed, and can't hold \(count) more bytes",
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
        _ writer: inout SegmentTail, _ active: Segment, _ file: any File
    ) throws(SegmentedLogError) {
        try seal(active, file, &writer)
        let created = try Self.createSegment(
            directory: directory, fileSystem: fileSystem, options: options, head: active.end)
        writer = SegmentTail(
            end: created.segment.byteCount, fileEnd: created.writer.fileEnd, markedIndex: active.end.lastIndex,
            mapsFile: writer.mapsFile)
        state.withLock { $0.append(created.segment, file: SegmentFile(created.file, stem: created.segment.stem)) }
    }

    /// Makes the active segment durable and exactly as long as its frames, then writes its index file. May be repeated.
    private func seal(
        _ segment: Segment, _ file: any File, _ writer: inout SegmentTail
    ) throws(SegmentedLogError) {
        let isDurable = state.withLock { $0.isDurable }
        try onDisk { () throws(FileIOError) in try writer.seal(file, at: segment.byteCount, isDurable: isDurable) }
        journal?.noteSynced(directory)
        state.withLock { $0.noteDurable(through: segment.end.lastIndex) }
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
    ) throws(SegmentedLogError) -> (segment: Segment, file: any File, writer: SegmentTail) {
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
        let writer = SegmentTail(
            end: end, fileEnd: max(reserved, end), markedIndex: head.lastIndex, mapsFile: options.reservesSegments)
        return (segment, file, writer)
    }
}

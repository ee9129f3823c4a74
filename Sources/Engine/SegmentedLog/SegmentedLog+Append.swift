// Appends each batch with one vectored write, or by a store to the mapped file. Readers see a batch only after it is
// written, and it counts as durable only after the disk has confirmed it.
public import FileIO
import Synchronization

extension SegmentedLog {
    /// Appends a batch that continues the log. An empty batch does nothing, not even a sync.
    ///
    /// With `.power` the batch and everything before it is durable when this returns; with `.process` it survives a
    /// crash of the process, and ``sync()`` makes it durable. Checks that index, term and offset continue the log
    /// before anything is written. A failed write or sync of frames is final for this log.
    /// - Complexity: O(bytes); usually one write. `.power` adds a sync if older entries are not durable yet.
    public func append(_ batch: FrameBatch, durability: WriteDurability) throws(SegmentedLogError) {
        if batch.isEmpty { return }
        try mutate { writer throws(SegmentedLogError) in
            let append = try begin(&writer, batch, durability)
            let file = activeFile
            let blocks = blockWrite(writer, append, batch)
            if let blocks {
                var operation = blocks.operation
                operation.performAlone()
                try onDisk { () throws(FileIOError) in try blocks.check(operation, orWriteTo: file) }
            } else if !writer.store(append.markers, batch.bytes, at: append.start.position, in: file) {
                try write(&writer, append, batch, to: file)
            }
            if append.needsSync { try onDisk { () throws(FileIOError) in try file.sync() } }
            finish(&writer, append, batch, writtenAs: blocks)
        }
    }

    /// How an append becomes durable.
    fileprivate enum Completion {
        /// The caller syncs later, or uses the journal.
        case cachedWrite
        case durableWrite
        /// A durable write covers only its own bytes. If older ones are not durable yet, the whole file is synced.
        case writeAndSync
        /// Like `writeAndSync`, but the write ends with a block, and bypasses the page cache if it can.
        case directWriteAndSync
    }

    /// An append that has its space but is not written yet. It holds no reference, so a copy is cheap.
    struct BegunAppend {
        fileprivate(set) var start: Start
        /// The sync markers to write before the batch.
        fileprivate(set) var markers: SyncMarkers = SyncMarkers()
        /// The number of zeros to write after the batch.
        fileprivate(set) var zeroCount = 0
        fileprivate var completion: Completion

        /// The durability of the write itself, apart from a following sync.
        var ownDurability: WriteDurability { completion == .durableWrite ? .power : .process }
        var bypassesCache: Bool { completion == .directWriteAndSync }
        /// Whether the file must be synced after the write.
        var needsSync: Bool { completion == .writeAndSync || bypassesCache }

        /// Calls `body` with the buffers to write. They are valid only during the call.
        func withBuffers<Result>(
            _ batch: FrameBatch, _ writer: inout SegmentTail, _ body: ([UnsafeRawBufferPointer]) -> Result
        ) -> Result {
            let zeros = UnsafeRawBufferPointer(rebasing: SegmentedLog.zeros[..<zeroCount])
            return markers.withBytes(before: batch.bytes) {
                writer.listed.list($0, $1, zeros)
                return body(writer.listed.buffers)
            }
        }
    }

    /// Prepares an append: checks the batch, rolls a full segment, reserves space and plans the write.
    func begin(
        _ writer: inout SegmentTail, _ batch: FrameBatch, _ durability: WriteDurability
    ) throws(SegmentedLogError) -> BegunAppend {
        try checkContinues(batch)
        try rollIfFull(&writer, adding: batch)
        let start = state.withLock { Start($0) }
        assert(writer.markedIndex <= start.durableIndex, "a sync marker covers entries that are not durable")
        assert(start.position <= writer.filledEnd, "readers see bytes that were not written")
        // Leave space for a sync marker before the batch and one after it.
        try reserve(&writer, start, adding: UInt64(batch.byteCount + 2 * FrameHeader.byteCount))
        var append = BegunAppend(start: start, completion: .cachedWrite)
        if durability == .power {
            append.completion = start.durableIndex == start.end.lastIndex ? .durableWrite : .writeAndSync
            append.markers = writer.beginDurableAppend()
            append.start.position -= UInt64(append.markers.byteCount)
        }
        if start.durableIndex > writer.markedIndex {
            append.markers.append(
                Self.marker(end: start.end, durableIndex: start.durableIndex, position: start.position))
        }
        guard durability == .power else { return append }
        let count = append.markers.byteCount + batch.byteCount
        if bypassesCache(batch.byteCount) {
            let end = append.start.position + UInt64(count)
            append.completion = .directWriteAndSync
            append.zeroCount = Int(FileCaching.blocks(of: end..<end).upperBound - end)
        } else {
            append.zeroCount = zerosAhead(writer, append.start, adding: count)
        }
        return append
    }

    /// Makes a batch visible to readers, after its write and the sync that it may need.
    func finish(_ writer: inout SegmentTail, _ append: BegunAppend, _ batch: FrameBatch, writtenAs blocks: BlockWrite?)
    {
        let framesStart = append.start.position + UInt64(append.markers.byteCount)
        writer.noteWrite(
            upTo: framesStart + UInt64(batch.byteCount + append.zeroCount),
            marking: append.markers.isEmpty ? nil : append.start.durableIndex)
        if append.bypassesCache { count(batch, writtenAs: blocks) }
        if let blocks { writer.keepLastBlock(of: blocks) }
        state.withLock {
            $0.publish(batch, at: framesStart, interval: options.indexIntervalBytes)
            if append.completion != .cachedWrite { $0.noteDurable(through: batch.lastIndex) }
        }
        guard blocks?.isRefused != false, append.completion != .cachedWrite || writer.isJournaled else { return }
        dropFromCache(behind: append.start.position..<framesStart + UInt64(batch.byteCount))
    }

    /// Makes everything appended so far durable. May run concurrently with the writer and with other syncs.
    public func sync() throws(SegmentedLogError) {
        // Entries of closed segments are durable, so the active file is all there is to sync.
        let before = try state.withLock { state throws(SegmentedLogError) in
            try state.checkHealth()
            return (
                file: state.activeFile, index: state.end.lastIndex, truncations: state.truncations,
                isDurable: state.isDurable
            )
        }
        if before.isDurable { return }
        do throws(FileIOError) {
            try before.file.sync()
        } catch {
            let failure = SegmentedLogError(.disk, "", path: error.path, cause: error)
            poison(failure)
            throw failure
        }
        state.withLock {
            // After a truncation the index may name another entry; that truncation has synced the file itself.
            guard $0.truncations == before.truncations else { return }
            $0.noteDurable(through: before.index)
        }
    }

    /// Syncs the log and appends a sync marker, so that damage at the end can't be mistaken for a torn write.
    ///
    /// With `.power` it costs a durable write, so call it when the log is idle and before the process ends.
    /// - Parameter durability: applies to the marker. With `.process`, damage may go unnoticed after a power cut.
    /// - Returns: false if no marker was written: one covers the end already, or the segment is full.
    /// - Complexity: one write of 48 bytes, a sync before it when entries are not durable yet.
    @discardableResult
    public func markEnd(durability: WriteDurability = .power) throws(SegmentedLogError) -> Bool {
        try mutate { writer throws(SegmentedLogError) in
            let (end, file) = try state.withLock { state throws(SegmentedLogError) in
                try state.checkHealth()
                return (state.end.lastIndex, state.activeFile)
            }
            // An idle log must not depend on the journal, so sync its own file.
            try onDisk { () throws(FileIOError) in try writer.leaveJournal(file) }
            journal?.noteSynced(directory)
            guard writer.markedIndex < end else { return false }
            // The marker must not reach the disk before the entries that it covers.
            try sync()
            let (start, marker) = state.withLock { (Start($0), $0.active.endMarker) }
            guard let marker else { return false }
            try reserve(&writer, start, adding: UInt64(marker.count))
            try onDisk { () throws(FileIOError) in
                // Release an idle log's trailing zeros. They may stay if power fails before the marker is durable.
                if durability == .power, !options.reservesSegments { try writer.shrink(file, to: start.position) }
                try file.write(bytes: marker, at: start.position, durability: durability)
            }
            writer.noteWrite(
                upTo: start.position + UInt64(marker.count), marking: end,
                unsynced: SyncMarkers(durability == .power ? [] : marker))
            state.withLock { $0.publishEndMarker() }
            return true
        }
    }

    /// Whether a sync marker covers the last entry.
    public var isEndMarked: Bool {
        writer.withLock { writer in state.withLock { writer.markedIndex >= $0.end.lastIndex } }
    }

    /// The active segment's file. It stays the same while the caller holds the writer lock.
    var activeFile: SegmentFile { state.withLock { $0.activeFile } }

    /// The log's end as one append sees it.
    struct Start {
        var position: UInt64
        var end: LogEnd
        var durableIndex: UInt64

        init(_ state: borrowing SegmentList) {
            position = state.endPosition
            end = state.end
            durableIndex = state.durableIndex
        }
    }

    private func checkContinues(_ batch: FrameBatch) throws(SegmentedLogError) {
        let (position, end) = try state.withLock { state throws(SegmentedLogError) in
            try state.checkHealth()
            return (state.endPosition, state.end)
        }
        var next = end
        for place in 0..<batch.count {
            let header = batch.header(place)
            if let violation = next.advance(over: header) {
                throw SegmentedLogError(
                    .notContiguous, "\(violation); truncate the log first or read its end again",
                    path: directory, offset: position)
            }
            guard header.frameByteCount <= options.frameBytesMax else {
                throw SegmentedLogError(
                    .tooLarge,
                    "a frame of \(header.frameByteCount) bytes exceeds the limit of \(options.frameBytesMax); split it",
                    path: directory)
            }
        }
        guard batch.byteCount <= segmentBytesMax else {
            throw SegmentedLogError(
                .tooLarge, "a batch of \(batch.byteCount) bytes exceeds \(segmentBytesMax); split it", path: directory)
        }
    }

    static func marker(end: LogEnd, durableIndex: UInt64, position: UInt64) -> FrameHeader {
        FrameHeader(
            kind: .syncMarker, payloadCount: 0, recordCount: UInt32(position), index: durableIndex, term: end.lastTerm,
            baseOffset: end.nextOffset)
    }

    private func write(
        _ writer: inout SegmentTail, _ append: BegunAppend, _ batch: FrameBatch, to file: SegmentFile
    ) throws(SegmentedLogError) {
        try append.withBuffers(batch, &writer) { buffers in
            Result { () throws(SegmentedLogError) in
                try onDisk { () throws(FileIOError) in
                    try file.write(buffers, at: append.start.position, durability: append.ownDurability)
                }
            }
        }.get()
    }
}

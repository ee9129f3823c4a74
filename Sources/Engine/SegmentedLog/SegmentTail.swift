// The writer's view of the end of the active segment's file, beyond the frames that readers see:
//
//     | frames and sync markers | zeros written ahead | reserved space |
//                                                     filledEnd        fileEnd
import FileIO

/// The writer's part of a log's state.
struct SegmentTail: Sendable {
    /// How appended bytes reach the file.
    private enum Access: Sendable {
        case written
        /// Appends are stores to a part of the file, which is mapped on first use. The first durable append ends this:
        /// a store makes the kernel write its whole (large) folio, which costs too much at each sync.
        case mapped(LogWindow?)
    }

    /// The size of the file.
    private(set) var fileEnd: UInt64
    /// The end of the written bytes, zeros included. A durable write below it changes no metadata.
    private(set) var filledEnd: UInt64
    /// The highest index that a sync marker in the active segment covers.
    private(set) var markedIndex: UInt64
    /// The sync marker at the log's end, if it is not durable. The next durable append rewrites it, because a durable
    /// write covers only its own pages, and a lost marker would hide the frames after it.
    private var unsyncedMarker: SyncMarkers = SyncMarkers()
    private var access: Access
    /// Whether the file has bytes that only the journal makes durable.
    private(set) var isJournaled: Bool = false
    /// The log's bytes in its last block, if the last write was direct. The next one then need not read them.
    private(set) var lastBlock: [UInt8]?
    var listed: WriteBuffers = WriteBuffers()

    /// Describes a file of `fileEnd` bytes whose frames end at `end`.
    init(end: UInt64, fileEnd: UInt64, markedIndex: UInt64, mapsFile: Bool = false) {
        assert(end <= fileEnd, "frames lie beyond the end of their file")
        self.fileEnd = fileEnd
        self.markedIndex = markedIndex
        filledEnd = end
        access = mapsFile ? .mapped(nil) : .written
    }

    var mapsFile: Bool { if case .mapped = access { true } else { false } }

    /// Extends the file to `end` bytes, with disk space behind them.
    mutating func reserve(upTo end: UInt64, in file: any File) throws(FileIOError) {
        assert(end > fileEnd, "a reservation shortens the file")
        try file.reserve(at: fileEnd, count: end - fileEnd)
        fileEnd = end
    }

    /// Stores a sync marker and frames in the mapped file.
    /// - Returns: false if the file is not mapped; the caller must then write them.
    mutating func store(_ markers: SyncMarkers, _ frames: [UInt8], at position: UInt64, in file: SegmentFile) -> Bool {
        guard case .mapped(var window) = access else { return false }
        let count = markers.byteCount + frames.count
        assert(position + UInt64(count) <= fileEnd, "a store lies outside the reserved space")
        if window?.holds(position, count: count) != true {
            // Unmap the old window first. If mapping fails for any reason, fall back to writes.
            (access, window) = (.written, nil)
            window = try? LogWindow(file, at: position, count: count, fileEnd: fileEnd)
            if window != nil { access = .mapped(window) }
        }
        guard let window else { return false }
        markers.withBytes(before: frames) { markers, frames in
            window.store(markers, at: position)
            window.store(frames, at: position + UInt64(markers.count))
        }
        return true
    }

    /// Prepares a durable append, and returns the last bytes of the log that it must write again.
    mutating func beginDurableAppend() -> SyncMarkers {
        access = .written
        return unsyncedMarker
    }

    /// Records a write that ends at the file position `end`.
    /// - Parameters:
    ///   - index: the entry up to which a sync marker in the write covers the log, if there was one.
    ///   - unsynced: that marker, if it is the last thing in the log and is not durable.
    mutating func noteWrite(upTo end: UInt64, marking index: UInt64?, unsynced: SyncMarkers = SyncMarkers()) {
        assert(index ?? markedIndex >= markedIndex, "a sync marker covers less than an earlier one")
        markedIndex = index ?? markedIndex
        unsyncedMarker = unsynced
        if lastBlock != nil { lastBlock = nil }
        filledEnd = max(filledEnd, end)
        fileEnd = max(fileEnd, filledEnd)
    }

    /// Call it after ``noteWrite(upTo:marking:unsynced:)`` for a direct write.
    mutating func keepLastBlock(of write: BlockWrite) { lastBlock = write.lastBlock }

    /// Gives back the space after the frames, which end at `end`. The next sync makes that durable.
    mutating func shrink(_ file: any File, to end: UInt64) throws(FileIOError) {
        assert(end <= filledEnd, "frames lie beyond the written bytes")
        // A store beyond the end of a file would kill the process.
        if mapsFile { access = .mapped(nil) }
        if fileEnd > end { try file.truncate(to: end) }
        (fileEnd, filledEnd) = (end, end)
    }

    /// Makes the file durable and exactly `end` bytes long. `isDurable` says whether its entries are durable already.
    mutating func seal(_ file: any File, at end: UInt64, isDurable: Bool) throws(FileIOError) {
        let needsSync = fileEnd > end || !isDurable || isJournaled || !unsyncedMarker.isEmpty
        try shrink(file, to: end)
        if needsSync { try file.sync() }
        isJournaled = false
    }

    // MARK: the journal

    /// The journal holds only an append's own bytes. So it can't be used while older bytes may need a sync of the file.
    var suitsJournal: Bool { unsyncedMarker.isEmpty && !mapsFile }

    /// Records an append through the journal, and returns whether it is the first since the file was synced.
    mutating func noteJournaled() -> Bool {
        assert(suitsJournal, "the journal does not cover all unsynced bytes")
        return !exchange(&isJournaled, with: true)
    }

    /// Syncs the file if it depends on the journal.
    mutating func leaveJournal(_ file: any File) throws(FileIOError) {
        if isJournaled { try file.sync() }
        isJournaled = false
    }
}

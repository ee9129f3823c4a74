// A hash log appends to one data file at a time, through a buffer. It counts the live bytes of every file, so that
// merges can choose the files that are mostly dead.
internal import FileIO

/// The state of one data file.
struct FileState: Sendable {
    enum Phase: Sendable {
        /// Writes are appended to the file.
        case active
        /// A merge writes the file, and no checkpoint names it yet.
        case draft
        /// The file is complete, and waits for a checkpoint.
        case sealed
        /// A checkpoint names the file as sealed. Only such files are merged.
        case settled
    }

    let data: DataFile
    var phase: Phase
    /// Bytes including those that still wait in the buffer.
    var bytes: UInt64
    var sequenceMax: UInt64
    /// Bytes of the records that the index points to.
    var liveBytes: UInt64 = 0
    var tombstoneBytes: UInt64 = 0
    var syncedBytes: UInt64 = 0
    /// No delete up to this sequence hides a record of this file, because a later merge wrote it. Not stored.
    var purgedSequence: UInt64 = 0

    /// The oldest delete that may hide a record of this file.
    var firstHidingSequence: UInt64 { max(data.baseSequence, purgedSequence + 1) }
    var number: UInt32 { data.number }
    var isSealed: Bool { phase == .sealed || phase == .settled }
}

/// Every data file that the index may point to. A copy keeps the files open and their records readable.
struct DataFileSet: Sendable {
    private let folder: StoreFolder
    /// The store's own number.
    let store: UInt64
    /// Nil if the next write begins a new file.
    private(set) var active: FileState?
    private var others: [UInt32: FileState] = [:]
    /// Unwritten bytes of the active file, and their file offset.
    private(set) var buffer: [UInt8] = []
    private var bufferStart: UInt64 = 0
    private(set) var nextNumber: UInt32
    /// The files from before the store was cleared. The next checkpoint removes them.
    private(set) var dropped: [UInt32] = []
    /// Why writing stopped for good.
    private(set) var failure: StorageError?

    init(folder: StoreFolder, store: UInt64, nextNumber: UInt32) {
        (self.folder, self.store, self.nextNumber) = (folder, store, nextNumber)
    }

    subscript(number: UInt32) -> FileState? { number == active?.number ? active : others[number] }

    /// The files in the order of their numbers.
    var all: [FileState] { (Array(others.values) + (active.map { [$0] } ?? [])).sorted { $0.number < $1.number } }

    /// Like ``all``, but the active file's size leaves out the bytes that wait in the buffer.
    var written: [FileState] {
        all.map { file in
            var file = file
            if file.phase == .active { file.bytes = bufferStart }
            return file
        }
    }

    /// The sealed files that wait for a checkpoint.
    var unsettledCount: Int { others.values.count { $0.phase == .sealed } }

    var activity: StoreActivity {
        var activity = StoreActivity(fileBytes: active?.bytes ?? 0)
        for file in others.values {
            activity.fileBytes += file.bytes
            if file.isSealed { activity.compactionDebtBytes += file.bytes - min(file.bytes, file.liveBytes) }
        }
        return activity
    }

    /// True when the record still waits in the buffer.
    func isBuffered(_ slot: KeySlot) -> Bool {
        slot.file == active?.number && UInt64(slot.offset) >= bufferStart
    }

    func bufferHasKey(_ key: UnsafeRawBufferPointer, _ slot: KeySlot) -> Bool {
        withBuffered(slot) { found, _ in compare(found, key) == 0 }
    }

    /// Gives key and value of a record that waits in the buffer to `body`.
    func withBuffered<Result>(
        _ slot: KeySlot, _ body: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Result
    ) -> Result {
        let start = Int(UInt64(slot.offset) - bufferStart) + Record.headerBytes
        return buffer.withUnsafeBytes { buffer in
            let end = start + Int(slot.keyBytes)
            return body(
                UnsafeRawBufferPointer(rebasing: buffer[start..<end]),
                UnsafeRawBufferPointer(rebasing: buffer[end..<end + Int(slot.valueBytes)]))
        }
    }

    // MARK: Appending

    /// Whether a batch's records keep 32-bit offsets even in an almost full file. Each record adds a header.
    static func fitsOneFile(operations: Int, encodedBytes: Int) -> Bool {
        HashLogOptions.fileBytesMax + encodedBytes + operations * Record.headerBytes <= Int(UInt32.max)
    }

    /// Writes the buffer out if it is full. Starts a new active file if the old one is full.
    mutating func makeSpace(firstSequence: UInt64, _ options: HashLogOptions) throws(StorageError) {
        if buffer.count >= options.writeBufferBytes { try drain() }
        if let file = active {
            // The timestamp tells sequences apart over 2^32 operations; half of that leaves enough for any batch.
            let span = firstSequence - file.data.baseSequence
            if file.bytes < UInt64(options.fileBytes), span < 1 << 31 { return }
            try sealActive()
        }
        let number = try allocateNumber()
        let file = try folder.create(HashLogFile.data(number).name)
        let data = DataFile(file, number: number, baseSequence: firstSequence, store: store)
        add(FileState(data: data, phase: .active, bytes: UInt64(DataFile.headerBytes), sequenceMax: firstSequence))
        buffer = DataFile.header(number: number, baseSequence: firstSequence, store: store)
        bufferStart = 0
    }

    /// Adds a record to the buffer, and returns its slot. A nil value is a delete.
    mutating func append(key: UnsafeRawBufferPointer, hash: UInt64, value: UnsafeRawBufferPointer?, sequence: UInt64)
        -> KeySlot
    {
        guard let data = active?.data else { preconditionFailure("an active file was made for this batch") }
        let slot = KeySlot(
            hash: hash, sequence: sequence, file: data.number, offset: UInt32(bufferStart + UInt64(buffer.count)),
            keyBytes: UInt32(key.count), valueBytes: value.map { UInt32($0.count) } ?? Record.tombstone)
        buffer.appendRecord(sequence: sequence, key: key, value: value, at: slot.offset, data.checksums)
        active?.bytes += UInt64(slot.recordBytes)
        count(slot)
        return slot
    }

    /// Notes that the active file covers the operation with this sequence, even if that needed no record.
    mutating func cover(_ sequence: UInt64) { active?.sequenceMax = sequence }

    /// Writes the buffer to the active file. Earlier bytes are not touched, so a retry after a full disk is safe.
    mutating func drain() throws(StorageError) {
        guard !buffer.isEmpty, let file = active else { return }
        assert(bufferStart + UInt64(buffer.count) == file.bytes, "the buffer is the end of the active file")
        do throws(FileIOError) {
            try file.data.file.write(bytes: buffer, at: bufferStart)
        } catch {
            if !StorageError.io(error).isOnlyLackOfSpace { failure = .readOnly(error.description) }
            throw .io(error)
        }
        bufferStart += UInt64(buffer.count)
        buffer.removeAll(keepingCapacity: true)
    }

    mutating func sealActive() throws(StorageError) {
        try drain()
        guard var file = active.take() else { return }
        file.phase = .sealed
        add(file)
    }

    mutating func refuseWrites(with failure: StorageError) { self.failure = failure }

    // MARK: Accounting

    /// Counts a record as live, or as a delete.
    mutating func count(_ slot: KeySlot) {
        let bytes = UInt64(slot.recordBytes)
        update(slot.file) { if slot.isTombstone { $0.tombstoneBytes += bytes } else { $0.liveBytes += bytes } }
    }

    /// Counts a live record as dead.
    mutating func release(_ slot: KeySlot) { update(slot.file) { $0.liveBytes -= UInt64(slot.recordBytes) } }

    /// Counts a chunk that a merge has copied, of which the index still points to `liveBytes`.
    mutating func count(_ chunk: MergedChunk, liveBytes: UInt64) {
        assert(others[chunk.input]?.phase == .settled, "only settled files are merged")
        update(chunk.input) { $0.liveBytes -= liveBytes }
        update(chunk.output) { output in
            assert(output.phase == .draft && output.bytes <= chunk.end, "a merge appends to its draft")
            output.bytes = chunk.end
            output.liveBytes += liveBytes
            output.tombstoneBytes += chunk.tombstoneBytes
            output.sequenceMax = max(output.sequenceMax, chunk.sequenceMax)
        }
    }

    /// Does nothing for a file that was dropped when the store was cleared.
    private mutating func update(_ number: UInt32, _ change: (inout FileState) -> Void) {
        if number == active?.number { return change(&active!) }
        if let place = others.index(forKey: number) { change(&others.values[place]) }
    }

    // MARK: Files that come and go

    mutating func allocateNumber() throws(StorageError) -> UInt32 {
        guard nextNumber < KeySlot.removed else {
            throw .exhausted("2^32 data files were made, which is the limit: copy the data into a new store")
        }
        nextNumber += 1
        return nextNumber - 1
    }

    mutating func add(_ file: FileState) {
        assert(file.number < nextNumber && self[file.number] == nil, "each file has a number of its own")
        if file.phase == .active {
            assert(active == nil && buffer.isEmpty, "the last active file was written out and sealed")
            (active, bufferStart) = (file, file.bytes)
        } else {
            others[file.number] = file
        }
    }

    mutating func removeDraft(_ number: UInt32) {
        let file = others.removeValue(forKey: number)
        assert(file?.liveBytes ?? 0 == 0, "the index does not point into a draft that is removed")
    }

    /// Notes that a checkpoint is durable.
    mutating func settle(_ checkpoint: PendingCheckpoint) {
        for synced in checkpoint.files {
            update(synced.number) { file in
                assert(!synced.isSealed || synced.bytes == file.bytes, "a sealed file does not grow")
                file.syncedBytes = synced.bytes
                if synced.isSealed { file.phase = .settled }
            }
        }
        for victim in checkpoint.victims { others[victim] = nil }
        assert(dropped.starts(with: checkpoint.dropped), "only a checkpoint forgets dropped files")
        dropped.removeFirst(checkpoint.dropped.count)
    }

    /// Returns an empty set that may create one file.
    mutating func makeSuccessor() throws(StorageError) -> DataFileSet {
        DataFileSet(folder: folder, store: store, nextNumber: try allocateNumber())
    }

    /// Replaces `old`, the set that made this one, and drops all files of `old`.
    mutating func succeed(_ old: DataFileSet) {
        assert(others.isEmpty && nextNumber <= old.nextNumber, "a successor creates at most one file")
        (nextNumber, failure) = (old.nextNumber, old.failure)
        dropped = old.dropped + old.all.map(\.number)
    }
}

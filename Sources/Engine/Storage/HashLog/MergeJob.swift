// A merge copies the live records of mostly dead files into a new file. Each call copies a bounded chunk and updates
// the index. The inputs stay on disk until a checkpoint names the output instead, so recovery always finds one or the
// other. That checkpoint also covers all applied entries, because they determined which records are dead.
internal import FileIO
internal import Synchronization

/// The records that one step of a merge has copied from one file to another.
struct MergedChunk: Sendable {
    let input: UInt32
    let output: UInt32
    /// The output's size after the step.
    var end: UInt64
    /// The puts, with their offsets in both files.
    var records: [(hash: UInt64, from: UInt32, to: UInt32, bytes: UInt64)] = []
    var tombstoneBytes: UInt64 = 0
    var sequenceMax: UInt64 = 0
}

/// A merge under way.
struct MergeJob: Sendable {
    let victims: [UInt32]
    let output: DataFile
    /// Deletes in the victims at or below this sequence have nothing older left that they could hide.
    private let droppableSequence: UInt64
    /// Where the output's next record goes.
    private var outputBytes: UInt64 = UInt64(DataFile.headerBytes)
    /// The victim being read, and from where.
    private var current: Int = 0
    private var position: UInt64 = UInt64(DataFile.headerBytes)

    /// Chooses the victims and creates the output. Returns nil if writes have made the merge needless meanwhile.
    /// - Parameter affordable: the file to purge of deletes if no other merge is due.
    init?(_ log: SharedHashLog, in folder: StoreFolder, policy: MergePolicy, affordable: UInt32?) throws(StorageError) {
        var victims: [UInt32] = []
        var (base, droppable, purged, store): (UInt64, UInt64, UInt64, UInt64) = (0, 0, 0, 0)
        let number = try log.state.withLock { (state) throws(StorageError) -> UInt32? in
            let files = state.files.all
            victims = policy.victims(among: files)
            let isPurge = victims.isEmpty
            if isPurge {
                guard let affordable, MergePolicy.fileToPurge(among: files)?.number == affordable else { return nil }
                victims = [affordable]
            }
            base = victims.compactMap { state.files[$0]?.data.baseSequence }.min() ?? 0
            let others = files.filter { !victims.contains($0.number) }
            droppable =
                others.map { isPurge ? $0.firstHidingSequence : $0.data.baseSequence }.min().map { $0 &- 1 } ?? .max
            (purged, store) = (state.sequence, state.files.store)
            return try state.allocateFileNumber()
        }
        guard let number else { return nil }
        let file = try folder.create(HashLogFile.data(number).name)
        let header = DataFile.header(number: number, baseSequence: base, store: store)
        try disk { () throws(FileIOError) in try file.write(bytes: header, at: 0) }
        (self.victims, droppableSequence) = (victims, droppable)
        output = DataFile(file, number: number, baseSequence: base, store: store)
        let draft = FileState(
            data: output, phase: .draft, bytes: outputBytes, sequenceMax: base, purgedSequence: purged)
        log.state.withLock { $0.add(draft) }
    }

    var isCopied: Bool { current == victims.count }
    var isOutputEmpty: Bool { outputBytes == UInt64(DataFile.headerBytes) }

    /// Copies the live records among the next `bytes` of input, then updates the index. An error changes nothing.
    mutating func copyChunk(bytes: Int, in log: SharedHashLog) throws(StorageError) {
        let victim = victims[current]
        guard let input = log.state.withLock({ $0.files[victim] }) else {
            // The store was cleared. That dropped the output too, unless it is still empty.
            current = victims.count
            return
        }
        var scanner = RecordScanner(input.data, from: position, end: input.bytes)
        let end = position + UInt64(bytes)
        var copied: [UInt8] = []
        var chunk = MergedChunk(input: victim, output: output.number, end: outputBytes)
        var isMore = true
        while isMore, scanner.position < end {
            isMore = try scanner.next { (offset, header, record) in
                let key = header.key(record)
                let hash = keyHash(key)
                let sequence = input.data.sequence(header.timestamp)
                if header.isTombstone {
                    if sequence <= droppableSequence { return }
                } else if log.state.withLock({ $0.index.slot(hash, at: offset, in: victim) == nil }) {
                    return
                }
                let place = UInt32(outputBytes + UInt64(copied.count))
                copied.appendRecord(
                    sequence: sequence, key: key, value: header.value(record), at: place, output.checksums)
                chunk.sequenceMax = max(chunk.sequenceMax, sequence)
                if header.isTombstone {
                    chunk.tombstoneBytes += UInt64(record.count)
                } else {
                    chunk.records.append((hash, offset, place, UInt64(record.count)))
                }
            }
        }
        try disk { () throws(FileIOError) in try output.file.write(bytes: copied, at: outputBytes) }
        outputBytes += UInt64(copied.count)
        position = scanner.position
        if !isMore || scanner.position >= input.bytes {
            current += 1
            position = UInt64(DataFile.headerBytes)
        }
        chunk.end = outputBytes
        log.state.withLock { $0.adopt(chunk) }
    }
}

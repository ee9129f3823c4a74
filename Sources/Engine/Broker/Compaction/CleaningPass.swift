// One pass of a round over one partition, in small steps. It first maps the keys of the log's records, as many as the
// map takes. It then goes through the base and those records, lowest offsets first, and replaces one file at a time.
// Because of that order, a key's older records are gone before its tombstone goes, and a crash may come at any step.
import Cluster
import FileIO
import Records
import SegmentedLog

/// The state between the steps of a pass. Only the cleaner's thread uses it.
struct CleaningPass {
    /// A file that is being written, in the place of the records from `from` on.
    private struct Output {
        let from: UInt64
        var writer: BaseFileWriter
    }

    private static let readBytes: Int = 256 * 1024

    let partition: Partition
    let round: CleaningRound
    private let base: PartitionBase
    private let limits: LogCleaner.Limits
    /// The base when the pass began.
    private let view: PartitionBase.View
    /// Records before this offset were removed by retention.
    private let start: UInt64
    private var map: KeyMap
    /// The log's offsets that are in the map.
    private var mapped: Range<UInt64>
    private var isMapping: Bool
    private var terms: [BaseManifest.TermStart] = []
    /// The records before this offset are cleaned, in the base or in `output`.
    private var position: UInt64 = 0
    private var output: Output?
    /// The offset up to which the current file was read without finding a record to remove. A file without such a
    /// record is not rewritten.
    private var probed: UInt64?
    private var bytesLeft: Int = 0
    private(set) var isDone: Bool = false

    /// Begins a pass. Blocks.
    init(
        _ round: CleaningRound, of partition: Partition, _ base: PartitionBase, limits: LogCleaner.Limits
    ) throws(SegmentedLogError) {
        (self.round, self.partition, self.base, self.limits) = (round, partition, base, limits)
        (view, start) = (base.view, partition.logStartOffset)
        let first = max(view.manifest.end, start)
        (mapped, isMapping) = (first..<first, first < round.goal.end)
        map = KeyMap(for: first..<max(first, round.goal.end), offsetsMax: limits.offsetsMax)
        let log = partition.log
        try base.exclusively(generation: view.generation) { () throws(SegmentedLogError) in
            // Only a closed segment can be deleted.
            if let active = log.extents.last, active.firstOffset < round.goal.end { _ = try log.beginSegment() }
            // A record must never give way to one that a power cut could remove from the log.
            if log.durableIndex < log.lastIndex { try log.sync() }
        }
    }

    /// About the memory that the pass holds: its map, one read, and the output that is not written yet.
    var byteCount: Int { map.byteCount + (output == nil ? 1 : 3) * min(Self.readBytes, limits.stepBytes) }

    /// Whether the round is carried out once this pass is done.
    var endsRound: Bool { mapped.upperBound >= round.goal.end }

    /// Whether the log or the base has changed under the pass, so that a failure says nothing about the files.
    var isOvertaken: Bool {
        base.view.generation != view.generation || partition.logStartOffset > start
            || partition.knownOffsets?.stableOffset ?? .max < round.goal.end
    }

    /// Reads about ``LogCleaner/Limits/stepBytes``, and stores at most one file. Blocks.
    /// - Returns: whether the base has changed.
    mutating func step(time: Int64) throws(SegmentedLogError) -> Bool {
        bytesLeft = limits.stepBytes
        let version = base.view.version
        while bytesLeft > 0, !isDone {
            if isMapping {
                try mapKeys()
            } else if let file = view.manifest.file(from: position) {
                try clean(file)
            } else if let next = map.firstNewest(in: min(position, mapped.upperBound)..<mapped.upperBound) {
                try cleanLog(from: next)
            } else {
                if !mapped.isEmpty { position = mapped.upperBound }
                try commit(finishingAt: endsRound ? time : nil)
                isDone = true
            }
        }
        return base.view.version != version
    }

    /// Frees the disk space of a pass that failed.
    func abandon() {
        // If this fails, the next pass or the next start removes the file.
        try? base.exclusively(generation: view.generation) { () throws(SegmentedLogError) in
            try onDisk { () throws(FileIOError) in try base.folder.removeNewFile() }
        }
    }

    // MARK: The log

    private mutating func mapKeys() throws(SegmentedLogError) {
        let frames = try readLog(from: mapped.upperBound, below: round.goal.end)
        let hidden = try hiddenBatches(in: frames)
        for frame in frames {
            let header = frame.header
            let isFull =
                map.count + Int(header.recordCount) > limits.keysMax
                || header.endOffset - mapped.lowerBound > limits.offsetsMax
            if isFull, !mapped.isEmpty { return isMapping = false }
            let first = mapped.upperBound
            // Markers and aborted batches stay out of the map, so they replace no record and are not copied.
            if !hidden.contains(frame.payload, at: header.baseOffset) {
                mapKeys(of: frame.payload, from: first)
            }
            if terms.last?.term != header.term { terms.append(.init(term: header.term, offset: header.baseOffset)) }
            mapped = mapped.lowerBound..<header.endOffset
        }
        isMapping = !endsRound
    }

    private mutating func mapKeys(of batch: ArraySlice<UInt8>, from offset: UInt64) {
        guard let records = SparseBatch(firstOf: batch).flatMap(SparseRecords.init) else { return map.keep(offset) }
        map.insert(records, from: offset)
        charge(records)
    }

    private func hiddenBatches(in frames: [StoredFrame]) throws(SegmentedLogError) -> HiddenBatches {
        do {
            // After a restart or a snapshot, a round may be due before the markers of its records are applied.
            guard try partition.readOffsets().stableOffset >= round.goal.end else {
                throw RequestError.unavailable("a transaction before offset \(round.goal.end) has not ended yet")
            }
            return HiddenBatches(try partition.aborted(in: frames.map(CommittedEntry.init)))
        } catch {
            throw error as? SegmentedLogError ?? SegmentedLogError(.outOfRange, "\(error)", path: partition.log.path)
        }
    }

    private mutating func cleanLog(from offset: UInt64) throws(SegmentedLogError) {
        // The copy of the base's last file may be full already. Otherwise that file could grow in every pass.
        if output?.writer.byteCount ?? 0 >= limits.fileBytes { return try commit() }
        let frames = try readLog(from: offset, below: mapped.upperBound)
        for frame in frames {
            let header = frame.header
            if map.firstNewest(in: header.baseOffset..<header.endOffset) != nil {
                guard let batch = SparseBatch(firstOf: frame.payload),
                    batch.offsets == header.baseOffset..<header.endOffset
                else { throw BaseFile.damage("entry \(header.index) holds no record batch", partition.log.path) }
                try write(cleaned(batch))
            }
            position = header.endOffset
            if output?.writer.byteCount ?? 0 >= limits.fileBytes { return try commit() }
        }
    }

    private mutating func readLog(from offset: UInt64, below end: UInt64) throws(SegmentedLogError) -> [StoredFrame] {
        let frames = try partition.log.readOffsets(
            from: offset, belowOffset: end, maxBytes: min(Self.readBytes, limits.stepBytes), window: nil)
        guard !frames.isEmpty else {
            throw SegmentedLogError(.outOfRange, "no batch ends between \(offset) and \(end)", path: partition.log.path)
        }
        count(read: frames.reduce(0) { $0 + $1.header.frameByteCount })
        return frames
    }

    // MARK: The base

    /// Continues to clean a file. Small files are joined; a large one is rewritten only if it loses a record.
    private mutating func clean(_ file: BaseFile) throws(SegmentedLogError) {
        if file.offsets.upperBound <= start { return position = file.offsets.upperBound }
        if position <= file.offsets.lowerBound, probed == nil {
            if let output, output.writer.byteCount + file.byteCount > limits.fileBytes { return try commit() }
            if output == nil, file.byteCount >= limits.fileBytes / 2 { probed = position }
        }
        if let next = probed { try probe(file, from: next) } else { try copy(file) }
    }

    private mutating func probe(_ file: BaseFile, from offset: UInt64) throws(SegmentedLogError) {
        let mayChange =
            map.count > 0 || file.firstTombstone < round.goal.tombstonesEnd || file.offsets.lowerBound < start
        var next = mayChange ? offset : file.offsets.upperBound
        for batch in mayChange ? try read(file, from: offset) : [] {
            var isKept = true
            if let records = SparseRecords(batch) {
                isKept = map.replaced(in: records).isEmpty
                // A record may also have expired. That check needs no lookup in the map, and few batches need it.
                if isKept, batch.offsets.lowerBound < start || file.firstTombstone < round.goal.tombstonesEnd {
                    records.visit { entry in
                        isKept = !hasExpired(entry)
                        return isKept
                    }
                }
                charge(records)
            }
            guard isKept else {
                probed = nil
                return try copy(file)
            }
            next = batch.offsets.upperBound
        }
        probed = next
        if next == file.offsets.upperBound { (position, probed) = (next, nil) }
    }

    private mutating func copy(_ file: BaseFile) throws(SegmentedLogError) {
        try beginOutput()
        for batch in try read(file, from: position) {
            try write(cleaned(batch))
            position = batch.offsets.upperBound
        }
    }

    private mutating func read(_ file: BaseFile, from offset: UInt64) throws(SegmentedLogError) -> [SparseBatch] {
        let batches = try file.batches(
            from: offset, bytes: min(Self.readBytes, limits.stepBytes), in: base.folder.path, base.folder.fileSystem)
        count(read: batches.reduce(0) { $0 + $1.bytes.count })
        return batches
    }

    // MARK: Records

    /// Whether a record is removed even if it is the newest of its key.
    private func hasExpired(_ entry: SparseRecords.Entry) -> Bool {
        entry.offset < start || entry.isTombstone && entry.offset < round.goal.tombstonesEnd
    }

    /// What is left of a batch, and the offset of its first tombstone. A batch that can't be read stays whole.
    private mutating func cleaned(_ batch: SparseBatch) -> (batch: SparseBatch, tombstone: UInt64?)? {
        guard let records = SparseRecords(batch) else { return (batch, nil) }
        let isInLog = batch.offsets.upperBound > mapped.lowerBound
        var replaced = (isInLog ? [] : map.replaced(in: records))[...]
        var tombstone: UInt64?
        let left = records.keeping { entry in
            if replaced.first == entry.offset {
                replaced.removeFirst()
                return false
            }
            guard !hasExpired(entry), !isInLog || map.isNewest(entry.offset) else { return false }
            if entry.isTombstone, tombstone == nil { tombstone = entry.offset }
            return true
        }
        charge(records)
        return left.map { ($0, tombstone) }
    }

    private mutating func count(read bytes: Int) {
        bytesLeft -= bytes
        base.counters.count(read: bytes)
    }

    /// Counts what decompression has added to a step's work.
    private mutating func charge(_ records: SparseRecords) { bytesLeft -= records.addedBytes }

    // MARK: Writing

    private mutating func beginOutput() throws(SegmentedLogError) {
        guard output == nil else { return }
        var writer: BaseFileWriter?
        try base.exclusively(generation: view.generation) { [folder = base.folder] () throws(SegmentedLogError) in
            writer = try onDisk { () throws(FileIOError) in try folder.createNewFile() }
        }
        output = writer.map { Output(from: position, writer: $0) }
    }

    private mutating func write(_ left: (batch: SparseBatch, tombstone: UInt64?)?) throws(SegmentedLogError) {
        guard let left else { return }
        try beginOutput()
        try output?.writer.append(left.batch, tombstone: left.tombstone)
    }

    /// Puts the output in the place of the records that it was made from, and ends the step.
    /// - Parameter time: now, if that finishes the round.
    private mutating func commit(finishingAt time: Int64? = nil) throws(SegmentedLogError) {
        let replaced = (output?.from ?? position)..<position
        let file = try output?.writer.finish(as: base.view.manifest.nextNumber)
        (output, bytesLeft) = (nil, 0)
        let (folder, partition, terms, round) = (base.folder, partition, terms, round)
        try base.commit(generation: view.generation, start: { partition.logStartOffset }) {
            (manifest) throws(SegmentedLogError) in
            try onDisk { () throws(FileIOError) in
                if let file { try folder.adoptNewFile(as: file) } else { try folder.removeNewFile() }
            }
            manifest.replace(replaced, by: file, terms: terms)
            if let time { manifest.finish(round, time: time) }
        }
        base.counters.count(written: file?.byteCount ?? 0)
    }
}

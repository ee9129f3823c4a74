// Reads and checks the file of a journal, and changes nothing. A lost batch is damage, unless it is the last one and
// may be a torn write. It must never return bytes that a lost batch may have voided.
import FileIO

/// What a journal holds for the logs.
struct JournalContent {
    /// Bytes that follow each other in a segment.
    struct Run {
        let position: UInt64
        var bytes: [UInt8]
    }

    /// The bytes to write to each segment, sorted by path. A segment that is gone held entries that were deleted.
    var files: [(path: String, runs: [Run])] = []
    /// The first loss of something that was durable. The files then have only what is safe to write.
    var damage: SegmentedLogError?
    /// Describes a last batch that was dropped as a torn write.
    var tornBatch: String?
}

struct JournalReader {
    private typealias Batch = (header: JournalHeader, position: UInt64)

    private static let readBytes: Int = 1 << 20

    private let file: any File
    private let fileSystem: any FileSystem
    private var content: JournalContent = JournalContent()
    private var runs: [String: [JournalContent.Run]] = [:]
    private var front: JournalFront = JournalFront()
    /// Whether the ring is in its first lap. The last batch was then written over zeros.
    private var isFirstLap: Bool = false

    private init(file: any File, fileSystem: any FileSystem) { (self.file, self.fileSystem) = (file, fileSystem) }

    /// - Throws: if the disk fails, or a newer version wrote the journal.
    static func content(
        at paths: JournalPaths, _ fileSystem: any FileSystem
    ) throws(SegmentedLogError) -> JournalContent {
        let (file, isExpected) = try onDisk { () throws(FileIOError) in
            let file = try fileSystem.exists(paths.journal) ? try fileSystem.open(paths.journal, .read) : nil
            return (file, try fileSystem.exists(paths.evidence))
        }
        guard let file else {
            let missing = SegmentedLogError(.incomplete, "the journal is missing", path: paths.journal)
            return JournalContent(damage: isExpected ? missing : nil)
        }
        var reader = JournalReader(file: file, fileSystem: fileSystem)
        try reader.readAll()
        for (stem, runs) in reader.runs.sorted(by: { $0.key < $1.key }) {
            let path = paths.root + stem + ".log"
            guard try onDisk({ () throws(FileIOError) in try fileSystem.exists(path) }) else { continue }
            reader.content.files.append((path, runs))
        }
        return reader.content
    }

    private mutating func readAll() throws(SegmentedLogError) {
        guard let (id, size) = try readFront() else { return noteDamage("both checkpoint blocks are damaged", at: 0) }
        let actual = try onDisk { [file] () throws(FileIOError) in try file.size() }
        if actual < size {
            content.damage = SegmentedLogError(
                .incomplete, "the journal has \(actual) of \(size) bytes", path: file.path)
        }
        let (all, start) = (try batches(of: id, size: min(size, actual)), UInt64(JournalHeader.ringStart))
        isFirstLap = front.checkpoint == 1 || all.contains { $0.position == start && $0.header.sequence == 1 }
        var live = all.filter { $0.header.sequence >= front.checkpoint }
        // The batch after the newest one lies behind it, or at the ring's start.
        let behind = all.last.map { $0.position + UInt64($0.header.paddedBytes) } ?? start
        let unseen = live.last.map { $0.header.sequence + 1 } ?? front.checkpoint
        for place in [behind, start] {
            guard let header = try mendedHeader(at: place), header.id == id, header.sequence == unseen else { continue }
            live.append((header, place))
            break
        }
        var next = front.checkpoint
        for (number, batch) in live.enumerated() {
            if batch.header.sequence != next {
                lose(from: next, "is missing, yet a later one is there", at: batch.position)
            }
            guard batch.header.sequence >= next else { continue }
            try take(batch, isLast: number == live.count - 1)
            next = batch.header.sequence + 1
        }
        if next < front.end {
            lose(from: next, "is missing, yet batches up to \(front.end - 1) were recorded as durable", at: behind)
        } else if next == unseen, next == (all.last?.header.sequence ?? 0) + 1 {
            try examineRemains(of: next, id: id, behind: behind)
        }
    }

    // MARK: batches

    private mutating func take(_ batch: Batch, isLast: Bool) throws(SegmentedLogError) {
        let (header, position) = batch
        let count = JournalHeader.byteCount + header.bodyBytes
        let bytes = try read(min(count, JournalHeader.batchBytesMax), at: position)
        // Unsafe: the records point into the bytes, and are copied before the closure ends.
        let isWhole: Bool? = bytes.withUnsafeBytes { raw in
            guard let body = header.body(in: raw) else { return false }
            guard let records = JournalRecord.all(in: body) else { return nil }
            for record in records { apply(record) }
            return true
        }
        guard let isWhole else { return lose(from: header.sequence, "has a malformed record", at: position) }
        if isWhole { return }
        // Batches are written one at a time, so only the last can be torn.
        if !isLast {
            lose(from: header.sequence, "is damaged, yet a later one is there", at: position)
        } else if header.sequence < front.end {
            lose(from: header.sequence, "is damaged, yet it was recorded as durable", at: position)
        } else if bytes.count == count, isDamage(bytes, of: batch) {
            lose(from: header.sequence, "is damaged in a way that no interrupted write explains", at: position)
        } else {
            drop(header.sequence, at: position, "its checksum does not match")
        }
    }

    private mutating func apply(_ record: JournalRecord) {
        guard record.kind == .write else {
            for stem in runs.keys.filter({ fileSystem.directory(of: $0) == record.name }) { runs[stem] = nil }
            return
        }
        Self.add(record, to: &runs[record.name, default: []])
    }

    private static func add(_ record: JournalRecord, to runs: inout [JournalContent.Run]) {
        if runs.last.map({ $0.position + UInt64($0.bytes.count) }) != record.position {
            runs.append(JournalContent.Run(position: record.position, bytes: []))
        }
        runs[runs.count - 1].bytes.append(contentsOf: record.bytes)
    }

    // MARK: torn or damaged

    /// Whether a bad last batch with an intact header can't be a torn write.
    private func isDamage(_ bytes: [UInt8], of batch: Batch) -> Bool {
        let bad = BadBytes(
            bytes, at: batch.position, bodyStart: JournalHeader.byteCount, checksum: batch.header.bodyChecksum)
        // A direct write leaves no holes within a sector.
        if isFirstLap { return bad.isDamageOverZeros(holeBytes: .max) }
        // In later laps the old bytes are unknown, and often resemble the new ones. Only a header's checksum is sure to
        // differ. So a byte was written if its sector has such a checksum on each side of it.
        guard let (offset, mask) = bad.flippedBit else { return false }
        var mended = bytes
        mended[offset] ^= mask
        guard let ends = Self.headerEnds(in: mended) else { return false }
        let (sector, size) = (offset - offset % BadBytes.sectorBytes, MemoryLayout<UInt32>.size)
        return ends.contains { sector <= $0 - size && $0 <= offset }
            && ends.contains { offset < $0 - size && $0 <= sector + BadBytes.sectorBytes }
    }

    /// Where the headers of a batch and of its frames end; nil unless all records and frames are intact.
    private static func headerEnds(in batch: [UInt8]) -> [Int]? {
        // Unsafe: the records point into the batch, and only numbers leave the closure.
        batch.withUnsafeBytes { raw in
            let body = UnsafeRawBufferPointer(rebasing: raw[JournalHeader.byteCount...])
            guard let base = raw.baseAddress, let records = JournalRecord.all(in: body) else { return nil }
            var ends = [JournalHeader.byteCount]
            for record in records {
                guard let first = record.bytes.baseAddress else { continue }
                guard let starts = FrameHeader.starts(in: record.bytes) else { return nil }
                ends += starts.map { first - base + $0 + FrameHeader.byteCount }
            }
            return ends
        }
    }

    /// The header that is at a place but for one bit. Whether that is damage or a torn write, its batch may be whole.
    private func mendedHeader(at position: UInt64) throws(SegmentedLogError) -> JournalHeader? {
        let bytes = try read(JournalHeader.byteCount, at: position)
        return BadBytes.mend(header: bytes) { JournalHeader($0) != nil }.flatMap { JournalHeader($0.bytes) }
    }

    /// Looks for the traces of a last batch that has no header.
    private mutating func examineRemains(of sequence: UInt64, id: UInt64, behind: UInt64) throws(SegmentedLogError) {
        if isFirstLap {
            let bytes = try read(JournalHeader.batchBytesMax, at: behind)
            // A torn sector is blank before its header, or from within it.
            let after = bytes.prefix(BadBytes.sectorBytes).dropFirst(JournalHeader.byteCount - 1)
            if bytes.first != 0, after.contains(where: { $0 != 0 }) {
                return lose(from: sequence, "has a header that no interrupted write explains", at: behind)
            }
            if bytes.contains(where: { $0 != 0 }) { return drop(sequence, at: behind, "it has no header") }
        }
        for place in [behind, UInt64(JournalHeader.ringStart)] {
            guard JournalHeader.isBroken(try read(JournalHeader.byteCount, at: place), id: id) else { continue }
            return drop(sequence, at: place, "its header's checksum does not match")
        }
    }

    private mutating func drop(_ sequence: UInt64, at position: UInt64, _ why: String) {
        content.tornBatch =
            "\(file.path): batch \(sequence) at byte \(position) was dropped as an interrupted write: \(why)"
    }

    /// Notes that one or more batches are lost, beginning with this one.
    private mutating func lose(from sequence: UInt64, _ what: String, at position: UInt64) {
        noteDamage("batch \(sequence) \(what)", at: position)
        if sequence < front.releasesEnd { runs = [:] }
    }

    private mutating func noteDamage(_ what: String, at position: UInt64) {
        guard content.damage == nil else { return }
        content.damage = SegmentedLogError(
            .corruption, "the journal is damaged: \(what)", path: file.path, offset: position)
    }

    // MARK: the file

    /// Reads both checkpoint blocks. Returns the file's id and size, or nil if neither block is intact.
    private mutating func readFront() throws(SegmentedLogError) -> (id: UInt64, size: UInt64)? {
        var found: (id: UInt64, size: UInt64)?
        for position in [0, JournalHeader.blockBytes] {
            let block = try read(JournalHeader.blockBytes, at: UInt64(position))
            guard JournalHeader(block)?.version ?? 0 <= JournalHeader.currentVersion else {
                throw SegmentedLogError(
                    .unsupported, "a newer version wrote the journal; start this node with that version",
                    path: file.path)
            }
            if let (header, size) = JournalFront.part(of: block, at: 0) {
                front.checkpoint = max(front.checkpoint, header.sequence)
                found = (header.id, size)
            }
            // Without both records of the end, any batch may have released a log.
            let end = JournalFront.part(of: block, at: JournalFront.endOffset)
            front.end = max(front.end, end?.header.sequence ?? 0)
            front.releasesEnd = max(front.releasesEnd, end?.number ?? .max)
        }
        return found
    }

    /// The headers of all batches in the ring, also of the void ones, in their order.
    private func batches(of id: UInt64, size: UInt64) throws(SegmentedLogError) -> [Batch] {
        var found: [Batch] = []
        for start in stride(from: UInt64(JournalHeader.ringStart), to: size, by: Self.readBytes) {
            // Unsafe: only numbers leave the closure.
            try read(Self.readBytes, at: start).withUnsafeBytes { chunk in
                for offset in stride(from: 0, to: chunk.count, by: JournalHeader.blockBytes) {
                    guard let header = JournalHeader(UnsafeRawBufferPointer(rebasing: chunk[offset...])),
                        header.id == id
                    else { continue }
                    found.append((header, start + UInt64(offset)))
                }
            }
        }
        return found.sorted { $0.header.sequence < $1.header.sequence }
    }

    private func read(_ count: Int, at position: UInt64) throws(SegmentedLogError) -> [UInt8] {
        try onDisk { () throws(FileIOError) in try file.read(count: count, at: position) }
    }
}

// Finds the entries of a log that can still be read, also those after damage. It is for repairs: it reads every byte,
// needs no index file, and changes nothing. All calls block.
package import FileIO

/// The readable entries in the folder of a log that is not open.
package struct ReadableLog: Sendable {
    /// Entries that are lost, although a later one can be read.
    package struct Gap: Hashable, Sendable {
        package let entries: ClosedRange<UInt64>
        package let offsets: Range<UInt64>

        /// Whether empty entries can stand in for the lost ones. A larger gap shows a segment of another log.
        package var isBridgeable: Bool { entries.count <= 1 << 24 && offsets.count <= UInt32.max }
    }

    private enum Finding {
        /// The first place that is known.
        case head(LogEnd)
        case entry(FrameBatch)
        /// Bytes that are neither zeros nor a frame that continues the log.
        case damage
    }

    private static let searchBytes: Int = 1 << 20

    package let folder: String
    private let fileSystem: any FileSystem
    private(set) var head: LogEnd = LogEnd()
    private var end: LogEnd = LogEnd()
    /// Ascending.
    package private(set) var gaps: [Gap] = []
    /// The last entry before the first damaged bytes, which may be a torn write; nil if there are none.
    package private(set) var damagedAfter: UInt64?
    /// The last entry with records; 0 if there is none.
    package private(set) var lastIndexWithRecords: UInt64 = 0
    /// The entries that change the group's members, ascending.
    package private(set) var membershipEntries: [(index: UInt64, payload: [UInt8])] = []
    private var termStarts: [(index: UInt64, term: UInt64)] = []

    /// The entry after which the log begins.
    package var headIndex: UInt64 { head.lastIndex }
    package var lastIndex: UInt64 { end.lastIndex }
    package var offsets: Range<UInt64> { head.nextOffset..<end.nextOffset }

    /// A missing folder is an empty log.
    /// - Throws: I/O errors, and ``SegmentedLogError/Code/unsupported`` if a newer version wrote a frame.
    package init(in folder: String, fileSystem: any FileSystem) throws(SegmentedLogError) {
        (self.folder, self.fileSystem) = (folder, fileSystem)
        try Self.walk(folder, fileSystem) { finding in
            switch finding {
            case .head(let found): (head, end) = (found, found)
            case .damage: damagedAfter = damagedAfter ?? end.lastIndex
            case .entry(let frame): note(frame)
            }
        }
    }

    private mutating func note(_ frame: FrameBatch) {
        let header = frame.header(0)
        if header.index > end.lastIndex + 1 {
            gaps.append(Gap(entries: end.lastIndex + 1...header.index - 1, offsets: end.nextOffset..<header.baseOffset))
        }
        if header.term != termStarts.last?.term { termStarts.append((header.index, header.term)) }
        if header.kind == .records { lastIndexWithRecords = header.index }
        if header.kind == .membership { membershipEntries.append((header.index, Array(frame.payload(0)))) }
        end = LogEnd(lastIndex: header.index, lastTerm: header.term, nextOffset: header.endOffset)
    }

    /// The term of the last readable entry at or before `index`, or else that of the head.
    package func term(at index: UInt64) -> UInt64 { termStarts.last { $0.index <= index }?.term ?? head.lastTerm }

    /// Reads the files again, and passes each readable entry in a range to `body`, as a batch of one frame.
    package func forEachEntry<Failure: Error>(
        after index: UInt64, through last: UInt64, _ body: (FrameBatch) throws(Failure) -> Void
    ) throws(SegmentedLogError) {
        try Self.walk(folder, fileSystem) { (finding) throws(SegmentedLogError) in
            guard case .entry(let frame) = finding, frame.lastIndex > index, frame.lastIndex <= last else { return }
            do throws(Failure) {
                try body(frame)
            } catch {
                throw error as? SegmentedLogError
                    ?? SegmentedLogError(.corruption, "entry \(frame.lastIndex): \(error)", path: folder)
            }
        }
    }

    private static func walk(
        _ folder: String, _ fileSystem: any FileSystem, _ body: (Finding) throws(SegmentedLogError) -> Void
    ) throws(SegmentedLogError) {
        let names = try onDisk { () throws(FileIOError) in try fileSystem.exists(folder) ? fileSystem.list(folder) : []
        }
        var place = Place()
        for stem in LogOpening.stems(names, suffix: ".log") {
            let file = try onDisk { () throws(FileIOError) in try fileSystem.open("\(folder)/\(stem).log", .read) }
            let size = try onDisk { () throws(FileIOError) in try file.size() }
            var scanner = SegmentScanner(file, end: size)
            while scanner.position < size {
                switch try scanner.next() {
                case .frame(let header):
                    try place.pass(header, in: scanner, body)
                case .bad(let field, isUnknown: true):
                    throw SegmentedLogError(
                        .unsupported, "\(field): a newer version wrote this; run that version", path: file.path,
                        offset: scanner.position)
                case .bad, .end, .tooLarge:
                    let (next, isDirty) = try onDisk { () throws(FileIOError) in
                        try nextFrame(after: scanner.position, in: file, size: size)
                    }
                    if isDirty { try body(.damage) }
                    place.reach += (next - scanner.position) / UInt64(FrameHeader.byteCount)
                    scanner = SegmentScanner(file, from: next, end: size)
                }
            }
        }
    }

    /// Where a walk is in the log.
    private struct Place {
        /// Nil before the first good frame.
        var end: LogEnd?
        /// The highest index that may be lost. A frame beyond the next one is only a part of some payload.
        var reach: UInt64 = 0

        mutating func pass(
            _ header: FrameHeader, in scanner: SegmentScanner, _ body: (Finding) throws(SegmentedLogError) -> Void
        ) throws(SegmentedLogError) {
            let isMarker = header.kind == .syncMarker
            guard isMarker ? scanner.framePosition == 0 : header.index > 0 else { return }
            if end == nil {
                // Without the first marker, the term before the first entry is unknown.
                let before = LogEnd(
                    lastIndex: header.index &- 1, lastTerm: header.index > 1 ? header.term : 0,
                    nextOffset: header.baseOffset)
                let head = isMarker ? LogEnd(stated: header) : before
                (end, reach) = (head, head.lastIndex)
                try body(.head(head))
            }
            guard !isMarker, var next = end else { return reach = max(reach, header.index) }
            if header.index > next.lastIndex + 1, header.index <= reach + 1, header.baseOffset >= next.nextOffset {
                next = LogEnd(lastIndex: header.index - 1, lastTerm: next.lastTerm, nextOffset: header.baseOffset)
            }
            guard next.advance(over: header) == nil else { return try body(.damage) }
            (end, reach) = (next, header.index)
            var frame = FrameBatch()
            scanner.frame(header).bytes.withUnsafeBytes { frame.append(verified: header, frame: $0) }
            try body(.entry(frame))
        }
    }

    /// Finds the next header after a bad frame, or else the file's end.
    /// - Returns: its position, and whether more than zeros follows `position`.
    private static func nextFrame(
        after position: UInt64, in file: any File, size: UInt64
    ) throws(FileIOError) -> (position: UInt64, isDirty: Bool) {
        let first = UInt8(truncatingIfNeeded: frameMagic)
        var isDirty = false
        for start in stride(from: position, to: size, by: searchBytes) {
            let count = Int(min(size - start, UInt64(searchBytes + FrameHeader.byteCount)))
            let chunk = try file.read(count: count, at: start)
            guard chunk != [UInt8](repeating: 0, count: chunk.count) else { continue }
            isDirty = true
            for offset in chunk.indices.dropLast(FrameHeader.byteCount - 1) where chunk[offset] == first {
                // Unsafe: a whole header follows the offset, and the buffer is only read during the call.
                let decoded = chunk.withUnsafeBytes { $0.baseAddress.map { FrameHeader.decode($0 + offset) } }
                guard case .frame(let header, _)? = decoded else { continue }
                let found = start + UInt64(offset)
                // If only the bad frame's payload is damaged, its header tells where the next one begins.
                return (found > position ? found : min(found + UInt64(header.frameByteCount), size), true)
            }
        }
        return (size, isDirty)
    }
}

// Opens a log. A closed segment is trusted if its index file matches, because it was durable before its successor was
// created. The last segment is read in full. A bad frame there is cut off as a torn write, unless a later sync marker
// proves that it was durable, or no torn write explains it: then it is corruption, and the log does not open. Nothing
// is repaired by guessing.
public import FileIO

/// A log as it was found.
struct RecoveredLog {
    var state: SegmentList
    var writer: SegmentTail
    var report: SegmentedLog.Recovery
}

extension SegmentedLog {
    /// Opens the log in a directory. All recovered entries are durable on return.
    ///
    /// `floor` names an entry that was recorded as durable. Without it, a missing log is created, and a sync marker is
    /// written at the end. With it, the log must exist and hold at least that entry.
    /// - Throws: ``SegmentedLogError/Code/incomplete`` if the log is missing or empty, ends before that entry, or has
    ///   another entry there. The segment files are then left as they are.
    /// - Complexity: O(bytes of the last segment + segments).
    public static func open(
        directory: String, fileSystem: any FileSystem, options: Options = Options(), floor: LogFloor? = nil
    ) throws(SegmentedLogError) -> SegmentedLog {
        try open(directory: directory, fileSystem: fileSystem, options: options, floor: floor, journal: nil)
    }

    /// Opens a log of a running node. `directory` must begin with the journal's data folder.
    package static func open(
        directory: String, fileSystem: any FileSystem, options: Options, floor: LogFloor?, journal: LogJournal?
    ) throws(SegmentedLogError) -> SegmentedLog {
        // Another log may have been in this folder before.
        try journal?.release([directory])
        try onDisk { () throws(FileIOError) in
            if floor == nil, try !fileSystem.exists(directory) {
                try fileSystem.createDirectory(directory)
                try fileSystem.syncDirectory(fileSystem.directory(of: directory))
            }
        }
        let opening = LogOpening(directory: directory, fileSystem: fileSystem, options: options, floor: floor)
        let recovered = try opening.run()
        return SegmentedLog(
            directory: directory, fileSystem: fileSystem, options: options, recovered: recovered, journal: journal)
    }

    /// Returns whether a folder holds more than a newly created, empty log. Changes nothing.
    public static func holdsEntries(
        directory: String, fileSystem: any FileSystem
    ) throws(SegmentedLogError) -> Bool {
        let names = try onDisk { () throws(FileIOError) in
            try fileSystem.exists(directory) ? try fileSystem.list(directory) : []
        }
        let stems = LogOpening.stems(names, suffix: ".log")
        guard stems.count == 1, let stem = stems.first else { return !stems.isEmpty }
        let file = try onDisk { () throws(FileIOError) in try fileSystem.open("\(directory)/\(stem).log", .read) }
        let size = try onDisk { () throws(FileIOError) in try file.size() }
        let first = UInt64(FrameHeader.byteCount)
        if UInt64(stem) ?? 0 > 1 { return true }
        return try SegmentRemainder(of: file, from: first, end: size, above: 0).dirtyEnd != nil
    }
}

/// Recovers one log from its files.
struct LogOpening {
    let directory: String
    let fileSystem: any FileSystem
    let options: SegmentedLog.Options
    /// The recorded durable end, which the log must reach; nil if the log may be new.
    var floor: LogFloor?

    private static let outcome: String = "nothing was changed"

    func run() throws(SegmentedLogError) -> RecoveredLog {
        if floor != nil, try onDisk({ () throws(FileIOError) in try !fileSystem.exists(directory) }) {
            throw incomplete("the log's folder is missing")
        }
        var stems = try findSegments()
        if stems.isEmpty, floor != nil { throw incomplete("the log is missing") }
        var heads: [LogEnd] = []
        for (position, stem) in stems.enumerated() {
            if let head = try readHead(stem, isLast: position == stems.count - 1) { heads.append(head) }
        }
        var segments: [SegmentedLog.Segment] = []
        for position in heads.indices.dropLast(heads.count == stems.count ? 1 : 0) {
            let next = position + 1 < heads.count ? heads[position + 1] : nil
            segments.append(try openClosed(stems[position], heads[position], next))
        }
        if heads.count < stems.count {
            // The creation of the last segment was interrupted. It held no entries, so create it again.
            let stem = stems.removeLast()
            let torn = stem + ".log"
            if segments.isEmpty, floor != nil { throw incomplete("the log is empty") }
            try checkDurableEnd(of: segments)
            if let end = segments.last?.end, SegmentedLog.stem(directory, end, options.naming) != stem {
                throw corruption("it does not continue the segment before, which ends at \(end.lastIndex)", torn, 0)
            }
            try onDisk { () throws(FileIOError) in
                try fileSystem.remove(torn)
                try fileSystem.syncDirectory(directory)
            }
        }
        guard heads.count == segments.count + 1, let head = heads.last, let stem = stems.last else {
            let created = try SegmentedLog.createSegment(
                directory: directory, fileSystem: fileSystem, options: options, head: segments.last?.end ?? LogEnd())
            return finish(segments + [created.segment], created.file, created.writer, torn: nil)
        }
        let active = try openActive(stem, head, behind: segments)
        return finish(segments + [active.segment], active.file, active.writer, torn: active.torn)
    }

    /// Throws if the segments do not reach the recorded durable end.
    /// - Parameter bad: why the scan of the last segment stopped, if invalid bytes follow its frames.
    private func checkDurableEnd(
        of segments: [SegmentedLog.Segment], bad: String? = nil
    ) throws(SegmentedLogError) {
        guard let floor, let first = segments.first, let last = segments.last else { return }
        guard last.head.lastIndex >= floor.head else {
            throw incomplete("the segment that begins after entry \(floor.head) is missing or empty")
        }
        if floor.index == 0 { return }
        guard last.end.lastIndex >= floor.index else {
            if let bad {
                throw corruption(
                    "\(bad), yet entries up to \(floor.index) were recorded as durable", last.logPath, last.byteCount)
            }
            throw incomplete(
                "the log ends at entry \(last.end.lastIndex), yet entries up to \(floor.index) were recorded as durable"
            )
        }
        if floor.index < first.head.lastIndex { return }
        let term =
            floor.index == first.head.lastIndex
            ? first.head.lastTerm : segments.last { $0.head.lastIndex < floor.index }?.term(at: floor.index)
        guard term == floor.term else {
            throw incomplete(
                "entry \(floor.index) has term \(term ?? 0), yet it was durable with term \(floor.term): "
                    + "an older copy was put in the log's place")
        }
    }

    /// Stems of the log files, ascending. Index files without a log are removed.
    private func findSegments() throws(SegmentedLogError) -> [String] {
        let names = try onDisk { () throws(FileIOError) in try fileSystem.list(directory) }
        let stems = Self.stems(names, suffix: ".log")
        for orphan in Self.stems(names, suffix: ".index") where !stems.contains(orphan) {
            try onDisk { () throws(FileIOError) in try fileSystem.remove(directory + "/" + orphan + ".index") }
        }
        return stems.map { directory + "/" + $0 }
    }

    static func stems(_ names: [String], suffix: String) -> [String] {
        names.compactMap { name in
            guard name.hasSuffix(suffix) else { return nil }
            let stem = name.dropLast(suffix.count)
            return stem.utf8.count == 20 && stem.utf8.allSatisfy { $0 >= 0x30 && $0 <= 0x39 } ? String(stem) : nil
        }
    }

    /// Reads a segment's first sync marker. Returns nil if the creation of the last segment was interrupted.
    func readHead(_ stem: String, isLast: Bool) throws(SegmentedLogError) -> LogEnd? {
        let path = stem + ".log"
        let (file, size) = try open(path, .read)
        var scanner = SegmentScanner(file, end: size, windowBytes: FrameHeader.byteCount)
        let step = try scanner.next()
        if case .frame(let marker) = step, marker.kind == .syncMarker, marker.recordCount == 0, marker.payloadCount == 0
        {
            let head = LogEnd(stated: marker)
            guard SegmentedLog.stem(directory, head, options.naming) == stem else {
                throw SegmentedLogError(
                    .unsupported,
                    "its name does not match its first frame: it was renamed, or its log names segments differently",
                    path: path, offset: 0)
            }
            return head
        }
        if case .bad(let field, isUnknown: true) = step { throw unsupported(field, path, 0) }
        // The first marker is durable before anything is written after it.
        let rest = try SegmentRemainder(of: file, from: UInt64(FrameHeader.byteCount), end: size, above: 0)
        guard isLast, rest.dirtyEnd == nil else {
            throw corruption("the sync marker that begins the segment is damaged", path, 0)
        }
        return nil
    }

    /// Opens a segment that has a successor.
    private func openClosed(
        _ stem: String, _ head: LogEnd, _ next: LogEnd?
    ) throws(SegmentedLogError) -> SegmentedLog.Segment {
        let (file, size) = try open(stem + ".log", .read)
        let indexBytes = try onDisk { () throws(FileIOError) in
            try fileSystem.readFile(stem + ".index", bytesMax: SegmentIndex.fileBytesMax(logBytes: size))
        }
        if let indexBytes, let decoded = SegmentIndex.decode(indexBytes, head: head), decoded.logBytes == size,
            next == nil || decoded.end == next
        {
            return SegmentedLog.Segment(stem: stem, end: decoded.end, byteCount: size, index: decoded.index)
        }
        let scan = try scan(file, stem, head, size)
        if let bad = scan.bad, try scan.remainder(of: file, end: size).dirtyEnd != nil {
            throw corruption(bad, stem + ".log", scan.segment.byteCount)
        }
        if let next, scan.segment.end != next {
            throw corruption(
                "it ends at index \(scan.segment.end.lastIndex), but the next segment begins after \(next.lastIndex)",
                stem + ".log", scan.segment.byteCount)
        }
        try SegmentedLog.writeIndex(scan.segment, fileSystem)
        return scan.segment
    }

    private func openActive(
        _ stem: String, _ head: LogEnd, behind closed: [SegmentedLog.Segment]
    ) throws(SegmentedLogError) -> (
        segment: SegmentedLog.Segment, file: any File, writer: SegmentTail, torn: SegmentedLog.TornTail?
    ) {
        let path = stem + ".log"
        let (file, size) = try open(path, .readWrite)
        let scan = try scan(file, stem, head, size)
        let end = scan.segment.byteCount
        let rest = try scan.remainder(of: file, end: size)
        if let proof = rest.proof {
            throw corruption(
                "\(scan.bad ?? "a frame is missing"), yet the sync marker at byte \(proof.position) says that"
                    + " entries up to \(proof.marker.index) were durable", path, end)
        }
        let reason = scan.bad ?? "bytes follow that are not a frame"
        try checkDurableEnd(of: closed + [scan.segment], bad: rest.dirtyEnd == nil ? nil : reason)
        if let dirtyEnd = rest.dirtyEnd, try isDamage(in: file, at: end, dirtyEnd: dirtyEnd, size: size) {
            throw corruption("\(reason), and no interrupted write explains that", path, end)
        }
        let torn = rest.dirtyEnd.map {
            SegmentedLog.TornTail(path: path, offset: end, byteCount: $0 - end, reason: reason)
        }
        var segment = scan.segment
        var isCut = torn != nil
        if !isCut, size > end { isCut = try !hasCapacity(file, from: end, to: size) }
        var writer = SegmentTail(
            end: end, fileEnd: isCut ? end : size, markedIndex: scan.markedIndex, mapsFile: options.reservesSegments)
        try onDisk { () throws(FileIOError) in
            if isCut { try file.truncate(to: end) }
            if scan.markedIndex < segment.end.lastIndex {
                let promised = segment.index.lastEntry(upToIndex: scan.markedIndex)
                try writeAgain(file, from: promised.map { UInt64($0.position) } ?? 0, to: end)
            }
            // A killed process may have left its writes in the page cache only.
            try file.sync()
            try fileSystem.syncDirectory(directory)
            // A caller that records the durable end advances it to the last entry, which is cheaper than a marker.
            guard floor == nil, scan.markedIndex < segment.end.lastIndex, let marker = segment.endMarker else { return }
            // From here on a damaged end can't look like an interrupted write.
            try file.write(bytes: marker, at: end, durability: .power)
            segment.byteCount += UInt64(marker.count)
            writer.noteWrite(upTo: segment.byteCount, marking: segment.end.lastIndex)
        }
        return (segment, file, writer, torn)
    }

    /// Whether the bad frame after the good ones of the last segment can't be a torn write. It was written over zeros.
    /// - Parameter dirtyEnd: the position after the file's last nonzero byte.
    func isDamage(
        in file: any File, at position: UInt64, dirtyEnd: UInt64, size: UInt64
    ) throws(SegmentedLogError) -> Bool {
        // A store to a mapped file can end at any instruction. The kernel's copy goes by cache lines.
        let holeBytes = options.reservesSegments ? 1 : 64
        let head = try onDisk { () throws(FileIOError) in try file.read(count: FrameHeader.byteCount, at: position) }
        guard case .frame(let header, let checksum) = FrameHeader.decode(head) else {
            let mended = BadBytes.mend(header: head) { if case .frame = FrameHeader.decode($0) { true } else { false } }
            guard let mended, case .frame(let header, _) = FrameHeader.decode(mended.bytes) else { return false }
            // A marker at the very end holds no data, so its loss must not close the log.
            if header.kind == .syncMarker, dirtyEnd <= position + UInt64(head.count) { return false }
            let shift = Int(position % UInt64(BadBytes.sectorBytes))
            return !BadBytes.gaps(in: head, shift: shift, holeBytes: holeBytes)[mended.offset]
        }
        guard UInt64(header.frameByteCount) <= size - position else { return false }
        let frame = try onDisk { () throws(FileIOError) in try file.read(count: header.frameByteCount, at: position) }
        guard frame.count == header.frameByteCount else { return false }
        return BadBytes(frame, at: position, bodyStart: head.count, checksum: checksum)
            .isDamageOverZeros(holeBytes: holeBytes)
    }

    /// Reserves the space after the frames again, as a copied file may have a hole there. Returns whether it did.
    private func hasCapacity(_ file: any File, from end: UInt64, to size: UInt64) throws(SegmentedLogError) -> Bool {
        guard options.reservesSegments else { return false }
        do throws(SegmentedLogError) {
            try makingSpace { () throws(FileIOError) in try file.reserve(at: end, count: size - end) }
            return true
        } catch {
            // The next append reports a full disk.
            guard error.isRepeatable else { throw error }
            return false
        }
    }

    /// Rewrites the bytes that no sync marker covers. After a failed sync the kernel treats unwritten pages as clean,
    /// so another sync alone would skip them ("Can Applications Recover from fsync Failures?", ATC 2020).
    private func writeAgain(_ file: any File, from start: UInt64, to end: UInt64) throws(FileIOError) {
        var position = start
        while position < end {
            let bytes = try file.read(count: Int(min(end - position, 1 << 20)), at: position)
            if bytes.isEmpty { return }
            try file.write(bytes: bytes, at: position)
            position += UInt64(bytes.count)
        }
    }

    struct Scan {
        /// The segment up to its first bad frame.
        var segment: SegmentedLog.Segment
        var markedIndex: UInt64
        /// Why the scan stopped early, which trailing zeros also cause; nil if the whole file is valid.
        var bad: String?
    }

    /// Reads a whole segment.
    func scan(
        _ file: any File, _ stem: String, _ head: LogEnd, _ size: UInt64
    ) throws(SegmentedLogError) -> Scan {
        let segment = SegmentedLog.Segment(stem: stem, end: head, byteCount: 0, index: SegmentIndex(head: head))
        var result = Scan(segment: segment, markedIndex: head.lastIndex, bad: nil)
        var scanner = SegmentScanner(file, end: size)
        while true {
            switch try scanner.next() {
            case .end, .tooLarge:
                return result
            case .bad(let field, isUnknown: true):
                throw unsupported(field, segment.logPath, scanner.position)
            case .bad(let reason, isUnknown: false):
                result.bad = reason
                return result
            case .frame(let header):
                if let violation = result.accept(header, at: scanner.framePosition, options.indexIntervalBytes) {
                    result.bad = violation
                    return result
                }
                result.segment.byteCount = scanner.position
            }
        }
    }

    private func finish(
        _ segments: [SegmentedLog.Segment], _ file: any File, _ writer: SegmentTail,
        torn: SegmentedLog.TornTail?
    ) -> RecoveredLog {
        var report = SegmentedLog.Recovery()
        var byteCount: UInt64 = 0
        for segment in segments {
            byteCount += segment.byteCount
            for entry in segment.index.entries {
                let index = segment.index.index(of: entry)
                if entry.term != report.termStarts.last?.term { report.termStarts.append((index, entry.term)) }
                if entry.kind == .membership || entry.kind == .prefixTrim {
                    report.controlFrames.append((index, entry.kind))
                }
            }
        }
        let end = segments[segments.count - 1].end
        report.firstIndex = segments[0].head.lastIndex + 1
        report.previousTerm = segments[0].head.lastTerm
        report.lastIndex = end.lastIndex
        report.lastTerm = end.lastTerm
        report.nextOffset = end.nextOffset
        report.segmentCount = segments.count
        report.byteCount = byteCount
        report.tornTail = torn
        let active = SegmentFile(file, stem: segments[segments.count - 1].stem)
        let state = SegmentList(segments, activeFile: active, termStarts: report.termStarts)
        return RecoveredLog(state: state, writer: writer, report: report)
    }

    func open(
        _ path: String, _ mode: OpenMode
    ) throws(SegmentedLogError) -> (file: any File, size: UInt64) {
        try onDisk { () throws(FileIOError) in
            let file = try fileSystem.open(path, mode)
            return (file, try file.size())
        }
    }

    private func corruption(_ what: String, _ path: String, _ offset: UInt64) -> SegmentedLogError {
        SegmentedLogError(.corruption, "\(what); \(Self.outcome)", path: path, offset: offset)
    }

    private func incomplete(_ what: String) -> SegmentedLogError {
        SegmentedLogError(
            .incomplete, "\(what): log files were deleted, cut or replaced; \(Self.outcome)", path: directory)
    }

    private func unsupported(_ field: String, _ path: String, _ offset: UInt64) -> SegmentedLogError {
        SegmentedLogError(
            .unsupported, "\(field): a newer version wrote this; run that version", path: path, offset: offset)
    }
}

extension SegmentedLog.Segment {
    /// Term of an entry of this segment; nil when it holds none at that index.
    func term(at index: UInt64) -> UInt64? {
        guard index > head.lastIndex, index <= end.lastIndex else { return nil }
        return self.index.lastEntry(upToIndex: index)?.term
    }

    /// The encoded sync marker that covers the whole segment; nil if it does not fit.
    var endMarker: [UInt8]? {
        guard byteCount + UInt64(FrameHeader.byteCount) <= UInt64(UInt32.max) else { return nil }
        return SegmentedLog.marker(end: end, durableIndex: end.lastIndex, position: byteCount).encoded
    }
}

extension LogOpening.Scan {
    /// Examines the bytes after the valid frames in a file of `end` bytes.
    func remainder(of file: any File, end: UInt64) throws(SegmentedLogError) -> SegmentRemainder {
        try SegmentRemainder(of: file, from: segment.byteCount, end: end, above: segment.end.lastIndex)
    }

    /// Adds a frame with valid checksums to the scan. Returns the broken invariant, or nil.
    fileprivate mutating func accept(_ header: FrameHeader, at position: UInt64, _ interval: Int) -> String? {
        if header.kind == .syncMarker {
            if let violation = segment.end.check(marker: header, at: position) { return violation }
            markedIndex = max(markedIndex, header.index)
            return nil
        }
        if let violation = segment.end.advance(over: header) { return violation }
        guard segment.index.holds(header) else { return "a segment's offsets or indexes span more than 32 bits" }
        segment.index.note(header, at: position, interval: interval)
        return nil
    }
}

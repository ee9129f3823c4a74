// The sparse index of one segment. It is kept in memory, written when the segment is sealed, and rebuilt from the
// frames if its file is missing or does not match. Losing the file costs only time.
import Base
import CEngine

/// Finds the file position from which to scan for an index or an offset.
struct SegmentIndex: Hashable, Sendable {
    /// One frame of the segment.
    struct Entry: Hashable, Sendable {
        /// Base offset of the frame, relative to the segment's.
        var offset: UInt32
        /// Index of the frame, relative to the last index before the segment.
        var index: UInt32
        /// Where its header begins in the file.
        var position: UInt32
        var kind: FrameKind
        var term: UInt64
    }

    /// The log's end where this segment begins.
    let head: LogEnd
    /// Ascending in every field but `kind`.
    private(set) var entries: [Entry] = []

    /// The entries of the kind `command`. Every command without a payload has one.
    private(set) var commandCount: Int = 0

    init(head: LogEnd) {
        self.head = head
    }

    /// False if the frame's offset or index, relative to the segment's start, does not fit into 32 bits.
    func holds(_ header: FrameHeader) -> Bool {
        header.baseOffset - head.nextOffset <= UInt64(UInt32.max)
            && header.index - head.lastIndex <= UInt64(UInt32.max)
    }

    /// Adds an entry for the first frame, every `interval` bytes, at each new term, and for each frame that recovery
    /// reports (membership and prefix trim) or that is an empty command.
    mutating func note(_ header: FrameHeader, at position: UInt64, interval: Int) {
        assert(entries.last.map { UInt64($0.position) < position } ?? true, "frames are indexed out of order")
        if let last = entries.last, last.term == header.term, position - UInt64(last.position) < UInt64(interval),
            header.kind != .membership, header.kind != .prefixTrim, header.kind != .command || header.payloadCount > 0
        {
            return
        }
        if header.kind == .command { commandCount += 1 }
        // The log rolls before any of these three exceeds 32 bits, and refuses segments where one does.
        entries.append(
            Entry(
                offset: UInt32(header.baseOffset - head.nextOffset), index: UInt32(header.index - head.lastIndex),
                position: UInt32(position), kind: header.kind, term: header.term))
    }

    /// Removes the entries at or after a file position.
    mutating func cut(at position: UInt64) {
        while let last = entries.last, UInt64(last.position) >= position {
            if entries.removeLast().kind == .command { commandCount -= 1 }
        }
        assert(commandCount == entries.count { $0.kind == .command }, "the count of commands is wrong")
    }

    func index(of entry: Entry) -> UInt64 { head.lastIndex + UInt64(entry.index) }

    /// The last entry at or below an index.
    func lastEntry(upToIndex index: UInt64) -> Entry? {
        lastEntry { head.lastIndex + UInt64($0.index) <= index }
    }

    /// The last entry that begins at or before a file position.
    func lastEntry(upToPosition position: UInt64) -> Entry? { lastEntry { UInt64($0.position) <= position } }

    /// The last entry whose base offset is at or below an offset.
    func lastEntry(upToOffset offset: UInt64) -> Entry? {
        lastEntry { head.nextOffset + UInt64($0.offset) <= offset }
    }

    /// The last entry for which `isBelow` holds; it must hold for a prefix of the entries.
    private func lastEntry(where isBelow: (Entry) -> Bool) -> Entry? {
        let low = entries.partitioningIndex { !isBelow($0) }
        return low == 0 ? nil : entries[low - 1]
    }
}

/// The index file: 32 bytes of header, 24 bytes per entry, 48 bytes of footer, little-endian.
extension SegmentIndex {
    private static let magic: UInt32 = 0x3149_4C53  // "SLI1"
    private static let version: UInt16 = 1
    private static let headerBytes = 32
    private static let entryBytes = 24
    private static let footerBytes = 48

    /// The size of an index that has an entry for each frame that fits the segment.
    static func fileBytesMax(logBytes: UInt64) -> Int {
        headerBytes + Int(clamping: logBytes) / FrameHeader.byteCount * entryBytes + footerBytes
    }

    /// Encodes the index of a sealed segment that is `logBytes` long and ends at `end`.
    func encoded(logBytes: UInt64, end: LogEnd) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(Self.headerBytes + entries.count * Self.entryBytes + Self.footerBytes)
        bytes.append(littleEndian: Self.magic)
        bytes.append(littleEndian: Self.version)
        bytes.append(littleEndian: UInt16(Self.entryBytes))
        bytes.append(littleEndian: head.nextOffset)
        bytes.append(littleEndian: head.lastIndex)
        bytes.append(littleEndian: head.lastTerm)
        for entry in entries {
            bytes.append(littleEndian: entry.offset)
            bytes.append(littleEndian: entry.index)
            bytes.append(littleEndian: entry.position)
            bytes.append(littleEndian: UInt32(entry.kind.rawValue))
            bytes.append(littleEndian: entry.term)
        }
        bytes.append(littleEndian: UInt64(entries.count))
        bytes.append(littleEndian: logBytes)
        bytes.append(littleEndian: end.nextOffset)
        bytes.append(littleEndian: end.lastIndex)
        bytes.append(littleEndian: end.lastTerm)
        bytes.append(littleEndian: UInt32(0))
        bytes.append(littleEndian: bytes[...].checksum())
        return bytes
    }

    /// Decodes an index file; nil when it is damaged, implausible or another segment's, since it can be rebuilt.
    static func decode(_ bytes: [UInt8], head: LogEnd) -> (index: SegmentIndex, logBytes: UInt64, end: LogEnd)? {
        let entryCapacity = bytes.count - headerBytes - footerBytes
        guard entryCapacity >= 0, entryCapacity % entryBytes == 0 else { return nil }
        return bytes.withUnsafeBytes { raw in
            func get<Value: FixedWidthInteger>(_ offset: Int, _: Value.Type) -> Value {
                Value(littleEndian: raw.loadUnaligned(fromByteOffset: offset, as: Value.self))
            }
            let footer = raw.count - footerBytes
            guard get(raw.count - 4, UInt32.self) == strata_crc32c(0, raw.baseAddress, raw.count - 4),
                get(0, UInt32.self) == magic, get(4, UInt16.self) == version, get(6, UInt16.self) == UInt16(entryBytes),
                get(8, UInt64.self) == head.nextOffset, get(16, UInt64.self) == head.lastIndex,
                get(24, UInt64.self) == head.lastTerm, get(footer, UInt64.self) == UInt64(entryCapacity / entryBytes)
            else { return nil }
            var index = SegmentIndex(head: head)
            index.entries.reserveCapacity(entryCapacity / entryBytes)
            for start in stride(from: headerBytes, to: footer, by: entryBytes) {
                guard let kind = FrameKind(rawValue: UInt8(truncatingIfNeeded: get(start + 12, UInt32.self))) else {
                    return nil
                }
                if kind == .command { index.commandCount += 1 }
                index.entries.append(
                    Entry(
                        offset: get(start, UInt32.self), index: get(start + 4, UInt32.self),
                        position: get(start + 8, UInt32.self), kind: kind, term: get(start + 16, UInt64.self)))
            }
            let end = LogEnd(
                lastIndex: get(footer + 24, UInt64.self), lastTerm: get(footer + 32, UInt64.self),
                nextOffset: get(footer + 16, UInt64.self))
            let logBytes = get(footer + 8, UInt64.self)
            return index.isPlausible(logBytes: logBytes, end: end) ? (index, logBytes, end) : nil
        }
    }

    /// False when no segment of this size and end has such an index.
    private func isPlausible(logBytes: UInt64, end: LogEnd) -> Bool {
        guard end.lastIndex >= head.lastIndex, end.nextOffset >= head.nextOffset, end.lastTerm >= head.lastTerm else {
            return false
        }
        var previous = Entry(offset: 0, index: 0, position: 0, kind: .syncMarker, term: head.lastTerm)
        for entry in entries {
            guard entry.index > previous.index, entry.position > previous.position, entry.offset >= previous.offset,
                entry.term >= previous.term, entry.kind != .syncMarker
            else { return false }
            previous = entry
        }
        return UInt64(previous.index) <= end.lastIndex - head.lastIndex && UInt64(previous.position) < max(logBytes, 1)
            && UInt64(previous.offset) <= end.nextOffset - head.nextOffset && previous.term <= end.lastTerm
    }
}

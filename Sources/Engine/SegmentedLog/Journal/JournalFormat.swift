// The bytes of the journal's file: two checkpoint blocks, then a ring of batches. Docs/Formats/journal.md lists the
// fields. This file does no I/O.
import CEngine
import FileIO

/// The header of a batch or a checkpoint block.
struct JournalHeader: Hashable {
    static let byteCount: Int = 36
    static let currentVersion: UInt32 = 1
    /// Batches begin at multiples of this, so that a torn write never reaches into an older one.
    static let blockBytes: Int = FileCaching.alignmentBytes
    /// The two checkpoint blocks come first.
    static let ringStart: Int = 2 * blockBytes
    /// The most bytes of one write to the journal.
    static let batchBytesMax: Int = 512 * 1024
    /// "SLJ1" when read as bytes.
    private static let magic: UInt32 = 0x314A_4C53
    /// No journal gets this far, so adding to a sequence never overflows.
    private static let sequenceMax: UInt64 = 1 << 62

    let version: UInt32
    /// Random, so that no record of a client can look like a header.
    let id: UInt64
    /// Batches count from 1. A checkpoint block names the first batch that the logs' files may lack.
    let sequence: UInt64
    let bodyBytes: Int
    let bodyChecksum: UInt32

    /// The size of header and body, rounded up to whole blocks.
    var paddedBytes: Int { Self.padded(Self.byteCount + bodyBytes) }

    static func padded(_ count: Int) -> Int { (count + blockBytes - 1) / blockBytes * blockBytes }

    /// Nil unless `bytes` begin with an intact header.
    init?(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count >= Self.byteCount, bytes.number(at: 0) as UInt32 == Self.magic,
            bytes.number(at: 32) as UInt32 == strata_crc32c(0, bytes.baseAddress, 32)
        else { return nil }
        (version, id, sequence) = (bytes.number(at: 4), bytes.number(at: 8), bytes.number(at: 16))
        (bodyBytes, bodyChecksum) = (Int(bytes.number(at: 24) as UInt32), bytes.number(at: 28))
        guard sequence < Self.sequenceMax else { return nil }
    }

    init?(_ bytes: [UInt8]) {
        // Unsafe: only numbers leave the closure.
        guard let header = bytes.withUnsafeBytes({ JournalHeader($0) }) else { return nil }
        self = header
    }

    /// Whether `bytes` begin with a header that is not intact, but still has the magic or the file's id.
    static func isBroken(_ bytes: [UInt8], id: UInt64) -> Bool {
        guard bytes.count >= byteCount, JournalHeader(bytes) == nil else { return false }
        // Unsafe: as above.
        return bytes.withUnsafeBytes { $0.number(at: 0) as UInt32 == magic || $0.number(at: 8) as UInt64 == id }
    }

    /// The body in `bytes`, which begin with this header; nil if it is cut short or altered.
    func body(in bytes: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
        guard bytes.count - Self.byteCount >= bodyBytes else { return nil }
        let body = UnsafeRawBufferPointer(rebasing: bytes[Self.byteCount..<Self.byteCount + bodyBytes])
        return strata_crc32c(0, body.baseAddress, body.count) == bodyChecksum ? body : nil
    }

    /// Writes the header in front of a body that is already in `memory`.
    fileprivate static func write(
        id: UInt64, sequence: UInt64, bodyBytes: Int, to memory: UnsafeMutableRawBufferPointer
    ) {
        memory.set(magic, at: 0)
        memory.set(currentVersion, at: 4)
        memory.set(id, at: 8)
        memory.set(sequence, at: 16)
        memory.set(UInt32(bodyBytes), at: 24)
        memory.set(strata_crc32c(0, memory.baseAddress?.advanced(by: byteCount), bodyBytes), at: 28)
        memory.set(strata_crc32c(0, memory.baseAddress, 32), at: 32)
    }
}

/// What a checkpoint block says about the ring. Each of its two parts is a header and one number.
struct JournalFront: Sendable, Hashable {
    /// The record of the end has a sector of its own. Versions up to 0.19.0 leave it blank, and don't read it.
    static let endOffset: Int = BadBytes.sectorBytes
    private static let numberBytes: Int = 8

    /// The first batch that the logs' files may lack.
    var checkpoint: UInt64 = 1
    /// All batches before this one were durable.
    var end: UInt64 = 1
    /// No batch from this one on has released a log that was then changed.
    var releasesEnd: UInt64 = 1

    /// Fills a block.
    func encode(id: UInt64, fileBytes: Int, to block: UnsafeMutableRawBufferPointer) {
        block.initializeMemory(as: UInt8.self, repeating: 0)
        for (offset, sequence, number) in [(0, checkpoint, UInt64(fileBytes)), (Self.endOffset, end, releasesEnd)] {
            let part = UnsafeMutableRawBufferPointer(rebasing: block[offset...])
            part.set(number, at: JournalHeader.byteCount)
            JournalHeader.write(id: id, sequence: sequence, bodyBytes: Self.numberBytes, to: part)
        }
    }

    /// One part of a block; nil unless it is intact.
    static func part(of block: [UInt8], at offset: Int) -> (header: JournalHeader, number: UInt64)? {
        // Unsafe: only numbers leave the closure.
        block.dropFirst(offset).withUnsafeBytes { bytes in
            guard let header = JournalHeader(bytes), header.bodyBytes == numberBytes, let body = header.body(in: bytes)
            else { return nil }
            return (header, body.number(at: 0))
        }
    }
}

/// One item of a batch. Names are relative to the data folder.
struct JournalRecord {
    enum Kind: UInt32 {
        /// The bytes belong into the segment `name` + ".log".
        case write = 1
        /// The earlier records for the folder `name` are void.
        case release = 2
    }

    static let headBytes: Int = 16

    let kind: Kind
    let name: String
    let position: UInt64
    /// Unsafe: a part of the body that was decoded, and valid as long as that.
    let bytes: UnsafeRawBufferPointer

    /// The records of a body; nil if one is malformed, or names a place outside the data folder.
    static func all(in body: UnsafeRawBufferPointer) -> [JournalRecord]? {
        var records: [JournalRecord] = []
        var place = 0
        while place < body.count {
            guard body.count - place >= headBytes, let kind = Kind(rawValue: body.number(at: place)) else { return nil }
            let nameEnd = place + headBytes + Int(body.number(at: place + 4) as UInt32)
            let end = nameEnd + Int(body.number(at: place + 12) as UInt32)
            guard end <= body.count else { return nil }
            let name = body[place + headBytes..<nameEnd]
            guard staysInFolder(name) else { return nil }
            records.append(
                JournalRecord(
                    kind: kind, name: String(decoding: name, as: UTF8.self),
                    position: UInt64(body.number(at: place + 8) as UInt32),
                    bytes: UnsafeRawBufferPointer(rebasing: body[nameEnd..<end])))
            place = end
        }
        return records
    }

    private static func staysInFolder(_ name: Slice<UnsafeRawBufferPointer>) -> Bool {
        var (length, dots) = (0, 0)
        for byte in name {
            guard byte != 0 else { return false }
            if byte == UInt8(ascii: "/") {
                guard length > dots else { return false }
                (length, dots) = (0, 0)
            } else {
                length += 1
                if byte == UInt8(ascii: ".") { dots += 1 }
            }
        }
        return length > dots
    }
}

/// Encodes a batch in memory that the caller owns.
struct JournalBatch {
    /// Unsafe: the caller keeps it alive and to itself. It is aligned for direct I/O, and whole blocks long.
    private let memory: UnsafeMutableRawBufferPointer
    private var end: Int = JournalHeader.byteCount

    init(in memory: UnsafeMutableRawBufferPointer) { self.memory = memory }

    var isEmpty: Bool { end == JournalHeader.byteCount }
    var paddedBytes: Int { JournalHeader.padded(end) }

    /// Adds a record whose name is `path` without its first `rootBytes`. Returns false if it does not fit.
    mutating func add(
        _ kind: JournalRecord.Kind, path: String, rootBytes: Int, position: UInt64 = 0,
        _ markers: SyncMarkers = SyncMarkers(), _ frames: [UInt8] = []
    ) -> Bool {
        let (nameBytes, count) = (path.utf8.count - rootBytes, markers.byteCount + frames.count)
        guard JournalRecord.headBytes + nameBytes + count <= memory.count - end else { return false }
        memory.set(kind.rawValue, at: end)
        memory.set(UInt32(nameBytes), at: end + 4)
        memory.set(UInt32(position), at: end + 8)
        memory.set(UInt32(count), at: end + 12)
        end += JournalRecord.headBytes
        let name = path.utf8
        name.span.bytes.withUnsafeBytes { append(UnsafeRawBufferPointer(rebasing: $0[rootBytes...])) }
        markers.withBytes(before: frames) { markers, frames in
            append(markers)
            append(frames)
        }
        return true
    }

    /// Adds the header and the padding, and returns the bytes to write.
    func finish(id: UInt64, sequence: UInt64) -> UnsafeRawBufferPointer {
        UnsafeMutableRawBufferPointer(rebasing: memory[end..<paddedBytes]).initializeMemory(
            as: UInt8.self, repeating: 0)
        JournalHeader.write(id: id, sequence: sequence, bodyBytes: end - JournalHeader.byteCount, to: memory)
        return UnsafeRawBufferPointer(rebasing: memory[..<paddedBytes])
    }

    private mutating func append(_ bytes: UnsafeRawBufferPointer) {
        UnsafeMutableRawBufferPointer(rebasing: memory[end...]).copyMemory(from: bytes)
        end += bytes.count
    }
}

/// The space of the ring. Positions count all bytes ever used, so that they only grow.
struct JournalRing: Sendable {
    /// A place between two batches.
    struct Mark: Sendable {
        fileprivate var position: UInt64 = 0
        /// The number of the batch that follows this place.
        fileprivate(set) var sequence: UInt64 = 1
    }

    private let capacity: UInt64
    private(set) var head: Mark = Mark()
    private var tail: Mark = Mark()

    init(fileBytes: Int) { capacity = UInt64(fileBytes - JournalHeader.ringStart) }

    var isEmpty: Bool { head.sequence == tail.sequence }
    /// The share of the ring that recovery would need after a crash, from 0 to 1.
    var usedShare: Double { Double(head.position - tail.position) / Double(capacity) }

    /// Where in the file the next batch goes; nil if it would overwrite one that is still needed.
    func place(for count: Int) -> UInt64? {
        let start = start(of: count)
        guard start + UInt64(count) - tail.position <= capacity else { return nil }
        return UInt64(JournalHeader.ringStart) + start % capacity
    }

    mutating func advance(by count: Int) {
        assert(count > 0 && count % JournalHeader.blockBytes == 0, "a batch shares a block with the next one")
        assert(place(for: count) != nil, "a batch has overwritten one that is still needed")
        head = Mark(position: start(of: count) + UInt64(count), sequence: head.sequence + 1)
    }

    mutating func free(before mark: Mark) {
        precondition(tail.sequence <= mark.sequence && mark.sequence <= head.sequence, "a mark lies outside the ring")
        tail = mark
    }

    /// A batch is never split at the file's end.
    private func start(of count: Int) -> UInt64 {
        let left = capacity - head.position % capacity
        return UInt64(count) <= left ? head.position : head.position + left
    }
}

extension UnsafeRawBufferPointer {
    /// The little-endian number at `offset`, which must lie within the buffer.
    func number<Value: FixedWidthInteger & BitwiseCopyable>(at offset: Int) -> Value {
        Value(littleEndian: loadUnaligned(fromByteOffset: offset, as: Value.self))
    }
}

extension UnsafeMutableRawBufferPointer {
    fileprivate func set<Value: FixedWidthInteger & BitwiseCopyable>(_ value: Value, at offset: Int) {
        storeBytes(of: value.littleEndian, toByteOffset: offset, as: Value.self)
    }
}

// A frame is the unit of appends, replication, checksums and Raft indexes: a little-endian header of 48 bytes, then the
// payload. Frames are stored back to back. Docs/Formats/segmented-log.md lists the fields. This file does no I/O.
import CEngine

/// The kind of a frame's payload.
public enum FrameKind: UInt8, Hashable, Sendable, CaseIterable {
    /// A batch of records. Only this kind and `gap` take offsets.
    case records = 1
    /// A new leader's empty entry.
    case noop = 2
    /// A change of the Raft group's membership.
    case membership = 3
    /// Allows the records before an offset to be deleted.
    case prefixTrim = 4
    /// A command of a key-value state machine.
    case command = 5
    /// Takes offsets without holding records. The log accepts it, but the server writes none.
    case gap = 6
    /// Proves that all entries up to `index` were durable before it was written. It is local and not an entry.
    case syncMarker = 7

    /// True when frames of this kind take `recordCount` offsets.
    var takesOffsets: Bool { self == .records || self == .gap }
}

/// A frame without its payload.
public struct FrameHeader: Hashable, Sendable {
    /// The kind of the payload.
    public var kind: FrameKind
    /// Bytes that follow the header.
    public var payloadCount: UInt32
    /// The number of offsets that the frame takes. A sync marker stores its own file position here instead.
    public var recordCount: UInt32
    /// The entry's Raft index; in a sync marker, the last durable index.
    public var index: UInt64
    /// The entry's Raft term.
    public var term: UInt64
    /// The offset of the first record, or the next free offset if the frame has no records.
    public var baseOffset: UInt64

    /// Creates a header from its fields, without checking them.
    public init(
        kind: FrameKind, payloadCount: UInt32, recordCount: UInt32, index: UInt64, term: UInt64, baseOffset: UInt64
    ) {
        self.kind = kind
        self.payloadCount = payloadCount
        self.recordCount = recordCount
        self.index = index
        self.term = term
        self.baseOffset = baseOffset
    }

    /// Encoded size of a header.
    public static let byteCount = 48

    /// No log reaches this index or offset, so such a value means corruption.
    private static let countMax: UInt64 = 1 << 62

    /// Encoded size of the whole frame.
    public var frameByteCount: Int { Self.byteCount + Int(payloadCount) }

    /// Offset of the record after this frame.
    public var endOffset: UInt64 { baseOffset + UInt64(recordCount) }
}

/// "SLG1" when read as bytes.
let frameMagic: UInt32 = 0x3147_4C53

/// The result of decoding 48 bytes as a header.
enum DecodedHeader {
    case frame(FrameHeader, payloadChecksum: UInt32)
    /// All four magic bytes are zero: nothing was written here.
    case blank
    case invalid(String)
    /// The checksum matches, but a field has a value that this version does not know.
    case unknown(String)
}

extension FrameHeader {
    /// Writes the header to 48 bytes at `target`.
    func encode(to target: UnsafeMutableRawPointer, payloadChecksum: UInt32) {
        func put<Value: FixedWidthInteger>(_ value: Value, at offset: Int) {
            target.storeBytes(of: value.littleEndian, toByteOffset: offset, as: Value.self)
        }
        put(frameMagic, at: 0)
        put(kind.rawValue, at: 4)
        put(UInt8(0), at: 5)
        put(UInt16(Self.byteCount), at: 6)
        put(payloadCount, at: 8)
        put(recordCount, at: 12)
        put(index, at: 16)
        put(term, at: 24)
        put(baseOffset, at: 32)
        put(payloadChecksum, at: 40)
        put(strata_crc32c(0, target, 44), at: 44)
    }

    /// Encoded as an array; for markers, which have no payload.
    var encoded: [UInt8] {
        [UInt8](unsafeUninitializedCapacity: Self.byteCount) { buffer, count in
            // The capacity is not 0, so there is a base.
            encode(to: UnsafeMutableRawPointer(buffer.baseAddress!), payloadChecksum: 0)
            count = Self.byteCount
        }
    }

    /// Reads a header that was encoded or verified before, from 48 bytes at `source`.
    init(trusting source: UnsafeRawPointer) {
        func get<Value: FixedWidthInteger & BitwiseCopyable>(_ offset: Int) -> Value {
            Value(littleEndian: source.loadUnaligned(fromByteOffset: offset, as: Value.self))
        }
        guard let kind = FrameKind(rawValue: get(4)) else { preconditionFailure("a verified frame has a known kind") }
        self.init(
            kind: kind, payloadCount: get(8), recordCount: get(12), index: get(16), term: get(24), baseOffset: get(32))
    }

    /// Where the frames in `bytes` begin; nil unless these are intact frames from end to end.
    static func starts(in bytes: UnsafeRawBufferPointer) -> [Int]? {
        var (starts, place) = ([Int](), 0)
        while let base = bytes.baseAddress, place < bytes.count {
            guard bytes.count - place >= byteCount, case .frame(let header, let checksum) = decode(base + place),
                bytes.count - place >= header.frameByteCount,
                strata_crc32c(0, base + place + byteCount, Int(header.payloadCount)) == checksum
            else { return nil }
            starts.append(place)
            place += header.frameByteCount
        }
        return starts
    }

    /// Reads the first 48 of `bytes`.
    static func decode(_ bytes: [UInt8]) -> DecodedHeader {
        guard bytes.count >= byteCount else { return .invalid("a header is cut short") }
        // Unsafe: the array is not empty, and is only read during the call.
        return bytes.withUnsafeBytes { decode($0.baseAddress!) }
    }

    /// Reads 48 bytes at `source`.
    static func decode(_ source: UnsafeRawPointer) -> DecodedHeader {
        func get<Value: FixedWidthInteger>(_ offset: Int, _: Value.Type) -> Value {
            Value(littleEndian: source.loadUnaligned(fromByteOffset: offset, as: Value.self))
        }
        let magic = get(0, UInt32.self)
        if magic == 0 { return .blank }
        if magic != frameMagic { return .invalid("no frame begins here") }
        if get(44, UInt32.self) != strata_crc32c(0, source, 44) {
            return .invalid("the header's checksum does not match")
        }
        guard FrameKind(rawValue: get(4, UInt8.self)) != nil else {
            return .unknown("frame kind \(get(4, UInt8.self))")
        }
        if get(5, UInt8.self) != 0 { return .unknown("frame flags \(get(5, UInt8.self))") }
        if get(6, UInt16.self) != UInt16(byteCount) { return .unknown("header length \(get(6, UInt16.self))") }
        let header = FrameHeader(trusting: source)
        guard header.index < countMax, header.baseOffset < countMax else {
            return .invalid("the frame's index or offset is impossibly large")
        }
        return .frame(header, payloadChecksum: get(40, UInt32.self))
    }
}

/// The end of a sequence of frames: enough to check that the next frame continues the sequence.
struct LogEnd: Hashable, Sendable {
    var lastIndex: UInt64 = 0
    var lastTerm: UInt64 = 0
    var nextOffset: UInt64 = 0

    /// Reads the end from the sync marker that begins a segment.
    init(stated marker: FrameHeader) {
        lastIndex = marker.index
        lastTerm = marker.term
        nextOffset = marker.baseOffset
    }

    init(lastIndex: UInt64 = 0, lastTerm: UInt64 = 0, nextOffset: UInt64 = 0) {
        self.lastIndex = lastIndex
        self.lastTerm = lastTerm
        self.nextOffset = nextOffset
    }

    /// Advances past an entry's frame.
    /// - Returns: nil on success. Otherwise the broken invariant (index, term or offset), and nothing changes.
    mutating func advance(over header: FrameHeader) -> String? {
        guard header.kind != .syncMarker else { return "a sync marker was found where an entry belongs" }
        guard header.index == lastIndex &+ 1 else { return "index \(header.index) follows index \(lastIndex)" }
        guard header.term >= lastTerm else { return "term \(header.term) follows term \(lastTerm)" }
        guard header.baseOffset == nextOffset else {
            return "base offset \(header.baseOffset) was found instead of \(nextOffset)"
        }
        guard header.kind.takesOffsets ? header.recordCount > 0 || header.kind == .gap : header.recordCount == 0 else {
            return "a frame of kind \(header.kind) claims \(header.recordCount) records"
        }
        let (next, overflow) = nextOffset.addingReportingOverflow(UInt64(header.recordCount))
        guard !overflow else { return "the offset overflows" }
        lastIndex = header.index
        lastTerm = header.term
        nextOffset = next
        return nil
    }

    /// Checks a sync marker that follows this end at `position`. Returns the problem, or nil if there is none.
    func check(marker: FrameHeader, at position: UInt64) -> String? {
        // A marker stores its own position, so a copy of a marker inside a payload is not mistaken for one.
        guard UInt64(marker.recordCount) == position, marker.payloadCount == 0 else {
            return "a sync marker is out of place"
        }
        guard marker.index <= lastIndex, marker.term == lastTerm, marker.baseOffset == nextOffset else {
            return "a sync marker contradicts the frames before it"
        }
        return nil
    }
}

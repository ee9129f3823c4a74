// Frames in memory, encoded once: the same bytes go to the disk, to followers and back to readers. Holds whole frames
// in index order, never markers.
import Base
import CEngine

/// A run of frames, back to back, with their headers decoded.
///
/// Batches that are built, validated or read by index are contiguous; one read by offset may skip frames in between.
public struct FrameBatch: Sendable {
    /// The headers of several frames, and where each begins.
    ///
    /// Unchecked: a batch changes its table only while no other batch refers to it.
    private final class Table: @unchecked Sendable {
        var headers: [FrameHeader] = []
        var positions: [Int] = []

        @inline(never)  // the caller then lends the table
        func append(_ header: FrameHeader, at position: Int) {
            headers.append(header)
            positions.append(position)
        }
    }

    /// The encoded frames.
    public private(set) var bytes: [UInt8]
    /// Nil until the second frame comes. Most batches have one, whose header is read from `bytes`.
    private var table: Table?

    /// Creates an empty batch.
    public init() { bytes = [] }

    /// The decoded header of each frame, in index order.
    public private(set) var headers: [FrameHeader] {
        get { table?.headers ?? (isEmpty ? [] : [header(0)]) }
        set { ownTable().headers = newValue }
    }
    /// Where each frame's header begins in `bytes`.
    public private(set) var positions: [Int] {
        get { table?.positions ?? (isEmpty ? [] : [0]) }
        set { ownTable().positions = newValue }
    }

    /// The number of frames. This and the next three members never allocate, as ``headers`` does for a single frame.
    package var count: Int { table?.headers.count ?? (isEmpty ? 0 : 1) }
    package var firstHeader: FrameHeader? { isEmpty ? nil : header(0) }
    package var lastHeader: FrameHeader? { isEmpty ? nil : header(count - 1) }

    /// The header at a position in ``headers``.
    package func header(_ position: Int) -> FrameHeader {
        if let table { return table.headers[position] }
        precondition(position == 0 && !isEmpty, "a position lies outside the batch")
        // Unsafe: the array holds a whole frame, so it has a base.
        return bytes.withUnsafeBytes { FrameHeader(trusting: $0.baseAddress!) }
    }

    /// Where the frame at a position in ``headers`` begins in `bytes`.
    func start(_ position: Int) -> Int { table?.positions[position] ?? 0 }

    /// The size of the encoded frames, headers included.
    @inlinable public var byteCount: Int { bytes.count }
    /// An estimate of the batch's memory. It is computed from counts, so that it is the same with every allocator.
    package var memoryBytes: Int { isEmpty ? 0 : bytes.count + count * (MemoryLayout<FrameHeader>.stride + 8) + 3 * 48 }
    /// Whether the batch has no frames.
    @inlinable public var isEmpty: Bool { bytes.isEmpty }
    /// The index of the first frame; 0 if the batch is empty.
    public var firstIndex: UInt64 { firstHeader?.index ?? 0 }
    /// The index of the last frame; 0 if the batch is empty.
    public var lastIndex: UInt64 { lastHeader?.index ?? 0 }

    /// Reserves memory for `count` bytes of encoded frames.
    public mutating func reserveCapacity(bytes count: Int) {
        bytes.reserveCapacity(count)
    }

    /// Empties the batch and keeps its memory for the next one.
    public mutating func removeAll() {
        bytes.removeAll(keepingCapacity: true)
        if !isKnownUniquelyReferenced(&table) { table = nil }
        table?.headers.removeAll(keepingCapacity: true)
        table?.positions.removeAll(keepingCapacity: true)
    }

    /// Returns a table that no other batch refers to.
    private mutating func ownTable() -> Table {
        if isKnownUniquelyReferenced(&table), let table { return table }
        let own = Table()
        if let table {
            (own.headers, own.positions) = (table.headers, table.positions)
        } else if !isEmpty {
            own.headers.reserveCapacity(4)
            own.positions.reserveCapacity(4)
            own.headers.append(header(0))
            own.positions.append(0)
        }
        table = own
        return own
    }

    /// Records a frame that begins at `start`. The frames before it must be in `bytes`.
    private mutating func note(_ next: FrameHeader, at start: Int) {
        guard start > 0 || table != nil else { return }
        if !isKnownUniquelyReferenced(&table) { _ = ownTable() }
        // Unsafe: there is a table now. Naming it in a variable would retain it for each frame.
        table.unsafelyUnwrapped.append(next, at: start)
    }

    /// Encodes a frame at the end of the batch. Traps if the frame does not continue the batch.
    public mutating func append(
        kind: FrameKind, index: UInt64, term: UInt64, baseOffset: UInt64, recordCount: UInt32,
        payload: UnsafeRawBufferPointer
    ) {
        append(
            kind: kind, index: index, term: term, baseOffset: baseOffset, recordCount: recordCount, payload: payload
        ) { _ in }
    }

    /// Encodes one more frame, whose copy of the payload `stamp` may change before it gets its checksum.
    package mutating func append(
        kind: FrameKind, index: UInt64, term: UInt64, baseOffset: UInt64, recordCount: UInt32,
        payload: UnsafeRawBufferPointer, stamp: (UnsafeMutableRawBufferPointer) -> Void
    ) {
        let header = FrameHeader(
            kind: kind, payloadCount: UInt32(payload.count), recordCount: recordCount, index: index, term: term,
            baseOffset: baseOffset)
        check(header)
        let start = bytes.count
        note(header, at: start)
        withUnsafeTemporaryAllocation(byteCount: FrameHeader.byteCount, alignment: 8) { space in
            space.initializeMemory(as: UInt8.self, repeating: 0)
            bytes.append(contentsOf: UnsafeRawBufferPointer(space))
        }
        bytes.append(contentsOf: payload)
        bytes.withUnsafeMutableBytes { all in
            let copy = UnsafeMutableRawBufferPointer(rebasing: all[(start + FrameHeader.byteCount)...])
            stamp(copy)
            let checksum = copy.isEmpty ? 0 : strata_crc32c(0, copy.baseAddress, copy.count)
            // The array is not empty, so it has a base.
            header.encode(to: all.baseAddress! + start, payloadChecksum: checksum)
        }
    }

    /// Encodes a frame whose payload is an array. Traps if the frame does not continue the batch.
    public mutating func append(
        kind: FrameKind, index: UInt64, term: UInt64, baseOffset: UInt64, recordCount: UInt32, payload: [UInt8]
    ) {
        payload.withUnsafeBytes {
            append(
                kind: kind, index: index, term: term, baseOffset: baseOffset, recordCount: recordCount, payload: $0)
        }
    }

    /// Appends another batch, which must continue this one.
    public mutating func append(contentsOf other: FrameBatch) {
        guard let first = other.firstHeader else { return }
        if isEmpty {
            self = other
            return
        }
        check(first)
        for position in 0..<other.count { note(other.header(position), at: bytes.count + other.start(position)) }
        bytes.append(contentsOf: other.bytes)
    }

    /// Appends an encoded frame whose checksums were verified.
    mutating func append(verified header: FrameHeader, frame: UnsafeRawBufferPointer) {
        note(header, at: bytes.count)
        bytes.append(contentsOf: frame)
    }

    private func check(_ header: FrameHeader) {
        precondition(header.kind != .syncMarker, "markers are written by the log, not by its users")
        guard let last = lastHeader else { return }
        var end = LogEnd(lastIndex: last.index, lastTerm: last.term, nextOffset: last.endOffset)
        if let violation = end.advance(over: header) {
            preconditionFailure("frames of one batch must follow each other: \(violation)")
        }
    }

    /// Creates a batch from untrusted bytes: whole frames with valid checksums, consecutive indexes and no markers.
    /// - Throws: ``SegmentedLogError/Code/invalidFrames`` with the position of the first bad frame.
    /// - Complexity: O(bytes), one pass of CRC-32C.
    public init(validating bytes: [UInt8]) throws(SegmentedLogError) {
        self.bytes = bytes
        var problem: (reason: String, position: Int)?
        var end: LogEnd?
        bytes.withUnsafeBytes { raw in
            var position = 0
            while position < raw.count, problem == nil {
                if let reason = accept(UnsafeRawBufferPointer(rebasing: raw[position...]), position, &end) {
                    problem = (reason, position)
                } else if let last = lastHeader {
                    position += last.frameByteCount
                }
            }
        }
        if let problem {
            throw SegmentedLogError(
                .invalidFrames, "\(problem.reason); the sender must send these frames again",
                offset: UInt64(problem.position))
        }
    }

    /// Parses the first frame of `rest`. Returns the problem, or nil if the frame is valid.
    private mutating func accept(_ rest: UnsafeRawBufferPointer, _ position: Int, _ end: inout LogEnd?) -> String? {
        guard rest.count >= FrameHeader.byteCount, let base = rest.baseAddress else { return "a header is cut short" }
        switch FrameHeader.decode(base) {
        case .blank: return "no frame begins here"
        case .invalid(let reason): return reason
        case .unknown(let field): return "unknown \(field)"
        case .frame(let header, let checksum):
            let payloadCount = Int(header.payloadCount)
            guard rest.count - FrameHeader.byteCount >= payloadCount else { return "a payload is cut short" }
            guard strata_crc32c(0, base + FrameHeader.byteCount, payloadCount) == checksum else {
                return "a payload's checksum does not match"
            }
            // The first frame may have any index. The log checks it when the batch is appended.
            var next =
                end ?? LogEnd(lastIndex: header.index &- 1, lastTerm: header.term, nextOffset: header.baseOffset)
            if let violation = next.advance(over: header) { return violation }
            end = next
            note(header, at: position)
            return nil
        }
    }

    /// Position in ``headers`` of the frame with this index, or of the first one above it.
    public func firstPosition(atOrAbove index: UInt64) -> Int {
        table?.headers.partitioningIndex { $0.index >= index } ?? (firstIndex < index ? count : 0)
    }

    /// Payload of the frame at a position in ``headers``.
    public func payload(_ position: Int) -> ArraySlice<UInt8> {
        let begin = start(position) + FrameHeader.byteCount
        return bytes[begin..<begin + Int(header(position).payloadCount)]
    }

    /// The frames with `from <= index <= through`, copied.
    public func slice(from: UInt64, through: UInt64) -> FrameBatch {
        let first = firstPosition(atOrAbove: from)
        let end = through == .max ? count : firstPosition(atOrAbove: through + 1)
        guard first < end else { return FrameBatch() }
        if first == 0 && end == count { return self }
        let begin = start(first)
        var result = FrameBatch()
        if end - first > 1 {
            result.headers = Array(headers[first..<end])
            result.positions = positions[first..<end].map { $0 - begin }
        }
        result.bytes = Array(bytes[begin..<(end < count ? start(end) : bytes.count)])
        return result
    }
}

// Reads the frames of one segment file through a buffer and verifies both checksums of each. It only reports bad
// frames: recovery decides whether they are a torn tail or corruption.
import CEngine
import FileIO

struct SegmentScanner {
    enum Step {
        case frame(FrameHeader)
        /// The previous frame ended exactly at `end`.
        case end
        /// The frame at `position` has more bytes than asked for; its payload was not checked.
        case tooLarge
        /// No valid frame begins at `position`. `isUnknown`: the checksum matches, but a newer version wrote the frame.
        case bad(String, isUnknown: Bool)
    }

    let file: any File
    /// The file position at which the scan stops.
    let end: UInt64
    /// Where the next frame begins.
    private(set) var position: UInt64
    private let windowBytes: Int
    private var window: ArraySlice<UInt8> = []
    private var windowStart: UInt64 = 0
    /// The position of the frame that was returned last.
    private(set) var framePosition: UInt64 = 0

    /// - Parameter windowBytes: bytes per read; a frame that is larger gets a read of its own.
    init(_ file: any File, from position: UInt64 = 0, end: UInt64, windowBytes: Int = 1024 * 1024) {
        self.file = file
        self.position = position
        self.end = end
        self.windowBytes = max(windowBytes, FrameHeader.byteCount)
    }

    /// Takes bytes of the file that were read already.
    mutating func adopt(_ bytes: ArraySlice<UInt8>, at start: UInt64) { (window, windowStart) = (bytes, start) }

    /// Reads the frame at `position`. Advances only if it returns `.frame`.
    mutating func next(atMost bytesMax: Int = .max) throws(SegmentedLogError) -> Step {
        if position >= end { return .end }
        guard try fill(FrameHeader.byteCount) else { return .bad("a header is cut short", isUnknown: false) }
        let decoded = window.withUnsafeBytes { FrameHeader.decode($0.baseAddress! + Int(position - windowStart)) }
        switch decoded {
        case .blank:
            return .bad("no frame begins here", isUnknown: false)
        case .invalid(let reason):
            return .bad(reason, isUnknown: false)
        case .unknown(let field):
            return .bad("unknown \(field)", isUnknown: true)
        case .frame(let header, let checksum):
            if header.frameByteCount > bytesMax { return .tooLarge }
            guard try fill(header.frameByteCount) else { return .bad("a payload is cut short", isUnknown: false) }
            let start = Int(position - windowStart) + FrameHeader.byteCount
            let actual = window.withUnsafeBytes {
                // The window holds at least a header, so it has a base.
                strata_crc32c(0, $0.baseAddress! + start, Int(header.payloadCount))
            }
            if actual != checksum { return .bad("a payload's checksum does not match", isUnknown: false) }
            framePosition = position
            position += UInt64(header.frameByteCount)
            return .frame(header)
        }
    }

    /// Like `next(atMost:)`, but if the frame is larger than the window, reads only the first bytes of its payload and
    /// does not verify the payload's checksum.
    mutating func nextHead(showing payloadBytes: Int) throws(SegmentedLogError) -> Step {
        let step = try next(atMost: windowBytes)
        guard case .tooLarge = step else { return step }
        let decoded = window.withUnsafeBytes { FrameHeader.decode($0.baseAddress! + Int(position - windowStart)) }
        guard case .frame(let header, _) = decoded, end - position >= UInt64(header.frameByteCount),
            try fill(FrameHeader.byteCount + min(payloadBytes, Int(header.payloadCount)))
        else { return .bad("a payload is cut short", isUnknown: false) }
        framePosition = position
        position += UInt64(header.frameByteCount)
        return .frame(header)
    }

    /// Calls `body` with the first payload bytes of the frame that `nextHead(showing:)` returned last.
    func withHead(of header: FrameHeader, showing payloadBytes: Int, _ body: (UnsafeRawBufferPointer) -> Void) {
        let start = Int(framePosition - windowStart) + FrameHeader.byteCount
        window.withUnsafeBytes {
            body(UnsafeRawBufferPointer(rebasing: $0[start..<start + min(payloadBytes, Int(header.payloadCount))]))
        }
    }

    /// The frame that `next(atMost:)` returned last.
    func frame(_ header: FrameHeader) -> StoredFrame {
        let start = window.startIndex + Int(framePosition - windowStart)
        return StoredFrame(header: header, bytes: window[start..<start + Int(position - framePosition)])
    }

    /// Makes the window hold `count` bytes from `position` on; false when the end comes first.
    private mutating func fill(_ count: Int) throws(SegmentedLogError) -> Bool {
        guard end - position >= UInt64(count) else { return false }
        let windowEnd = windowStart + UInt64(window.count)
        if position >= windowStart && position + UInt64(count) <= windowEnd { return true }
        let wanted = Int(min(end - position, UInt64(max(count, windowBytes))))
        let (file, position) = (file, position)
        window = try onDisk { () throws(FileIOError) in try file.read(count: wanted, at: position) }[...]
        windowStart = position
        // A short read means that the file was truncated after its size was read.
        return window.count >= count
    }
}

/// Describes the bytes that follow the last valid frame of a segment.
struct SegmentRemainder {
    /// The position after the last nonzero byte; nil if all bytes are zero.
    var dirtyEnd: UInt64?
    /// A sync marker that proves that entries after the last valid frame were durable.
    var proof: (marker: FrameHeader, position: UInt64)?

    /// Searches `[start, end)` byte by byte.
    /// - Parameter lastIndex: the last index before the bad position: a marker above it proves that more was durable.
    init(of file: any File, from start: UInt64, end: UInt64, above lastIndex: UInt64) throws(SegmentedLogError) {
        let chunkBytes = 1024 * 1024
        var position = start
        while position < end {
            let count = Int(min(end - position, UInt64(chunkBytes + FrameHeader.byteCount - 1)))
            let (from, wanted) = (position, count)
            let chunk = try onDisk { () throws(FileIOError) in try file.read(count: wanted, at: from) }
            if chunk.isEmpty { return }
            chunk.withUnsafeBytes { search($0, at: from, above: lastIndex) }
            position += UInt64(min(chunk.count, chunkBytes))
        }
    }

    private mutating func search(_ bytes: UnsafeRawBufferPointer, at start: UInt64, above lastIndex: UInt64) {
        // Zeros written ahead are the usual content: one fast pass over them.
        if isZero(bytes) { return }
        if let last = bytes.lastIndex(where: { $0 != 0 }) { dirtyEnd = start + UInt64(last) + 1 }
        guard bytes.count >= FrameHeader.byteCount, let base = bytes.baseAddress else { return }
        // Test the first byte of the magic alone: it rules out almost every position.
        let first = UInt8(truncatingIfNeeded: frameMagic)
        for offset in 0...bytes.count - FrameHeader.byteCount where bytes[offset] == first {
            guard case .frame(let header, _) = FrameHeader.decode(base + offset) else { continue }
            let position = start + UInt64(offset)
            if proof == nil, header.kind == .syncMarker, UInt64(header.recordCount) == position,
                header.index > lastIndex
            {
                proof = (header, position)
            }
        }
    }
}

/// True when every byte is zero.
private func isZero(_ bytes: UnsafeRawBufferPointer) -> Bool {
    let words = bytes.count / 8
    for word in 0..<words where bytes.loadUnaligned(fromByteOffset: word * 8, as: UInt64.self) != 0 { return false }
    return bytes[(words * 8)...].allSatisfy { $0 == 0 }
}

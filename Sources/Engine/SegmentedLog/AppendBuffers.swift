// The parts of an append on their way to a file. Neither type allocates for an append.
import FileIO

/// The encoded sync markers before a batch: none, one or two.
struct SyncMarkers: Sendable {
    private var memory: InlineArray<12, UInt64> = InlineArray(repeating: 0)
    private(set) var byteCount: Int = 0

    var isEmpty: Bool { byteCount == 0 }

    init() {}

    /// Begins with markers that are encoded already.
    init(_ encoded: [UInt8]) {
        withUnsafeMutableBytes(of: &memory) { $0.copyBytes(from: encoded) }
        byteCount = encoded.count
    }

    mutating func append(_ marker: FrameHeader) {
        let start = byteCount
        byteCount += FrameHeader.byteCount
        precondition(byteCount <= MemoryLayout.size(ofValue: memory), "an append has at most two sync markers")
        // Unsafe: the memory is not empty, and the marker fits.
        withUnsafeMutableBytes(of: &memory) { marker.encode(to: $0.baseAddress! + start, payloadChecksum: 0) }
    }

    /// Calls `body` with the markers' bytes and those of `frames`. Both are valid only during the call.
    func withBytes<Result>(
        before frames: [UInt8], _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Result
    ) -> Result {
        withUnsafeBytes(of: memory) { markers in
            frames.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: markers[..<byteCount]), $0) }
        }
    }
}

/// The array that ``File/write(_:at:durability:)`` takes, kept for the next write.
///
/// Unchecked: nobody follows its pointers after the write for which they were listed.
struct WriteBuffers: @unchecked Sendable {
    private(set) var buffers: [UnsafeRawBufferPointer] = []

    /// Replaces the listed buffers with the given ones, and leaves out those that are empty.
    mutating func list(
        _ first: UnsafeRawBufferPointer, _ second: UnsafeRawBufferPointer = .init(start: nil, count: 0),
        _ third: UnsafeRawBufferPointer = .init(start: nil, count: 0)
    ) {
        buffers.removeAll(keepingCapacity: true)
        if !first.isEmpty { buffers.append(first) }
        if !second.isEmpty { buffers.append(second) }
        if !third.isEmpty { buffers.append(third) }
    }
}

// The result of a read from a segment, before anybody copies it.

/// A frame whose checksums were verified. It keeps the whole buffer alive into which it was read.
package struct StoredFrame: Sendable {
    package let header: FrameHeader
    /// The encoded header and the payload.
    let bytes: ArraySlice<UInt8>

    package var payload: ArraySlice<UInt8> { bytes[bytes.startIndex + FrameHeader.byteCount..<bytes.endIndex] }
}

extension FrameBatch {
    /// Copies frames that were read.
    package init(_ frames: [StoredFrame]) {
        self.init()
        if !frames.isEmpty { reserveCapacity(bytes: frames.reduce(0) { $0 + $1.bytes.count }) }
        for frame in frames { frame.bytes.withUnsafeBytes { append(verified: frame.header, frame: $0) } }
    }
}

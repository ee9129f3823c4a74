// Decodes the frames of a `wal` folder (Docs/Formats/wal.md). Strata only reads this format. A frame must never be
// accepted at another position or in another file than the one that it names: files were reused without being cleared.
internal import CEngine

/// A valid frame of a `wal` file.
struct WALFrame {
    enum Kind: UInt8 {
        case full = 1
        case first = 2
        case middle = 3
        case last = 4
        /// Has no payload, only a synced offset.
        case syncMarker = 5
        /// The first frame of a file.
        case preamble = 6
    }

    let kind: Kind
    /// All bytes before this position were durable when the frame was written.
    let syncedOffset: UInt64
    /// The payload's place in the file.
    let payload: Range<Int>
    /// The position after the frame's padding.
    let end: Int

    static let headerBytes = 24
    /// No frame crosses a multiple of this size.
    static let blockBytes = 32 << 10

    /// The first position from `position` on where a frame may begin. It needs space for 8 bytes of payload.
    static func start(from position: Int) -> Int {
        let left = blockBytes - position % blockBytes
        return left < headerBytes + 8 ? position + left : position
    }

    /// Decodes the frame at `position` of the file with this number; nil if no valid frame is there.
    init?(_ file: UnsafeRawBufferPointer, at position: Int, number: UInt64) {
        var reader = BufferReader(file, from: position)
        guard let checksum = reader.read(UInt32.self), let count = reader.read(UInt16.self),
            let kind = reader.read(UInt8.self).flatMap({ Kind(rawValue: $0) }), reader.read(UInt8.self) == 0,
            reader.read(UInt32.self) == UInt32(truncatingIfNeeded: number),
            reader.read(UInt32.self) == UInt32(truncatingIfNeeded: position / 8),
            let syncedOffset = reader.read(UInt64.self), Int(count) <= reader.remaining,
            position % Self.blockBytes + Self.headerBytes + Int(count) <= Self.blockBytes, let base = file.baseAddress,
            strata_crc32c(0, base + position + 4, Self.headerBytes - 4 + Int(count)) == checksum
        else { return nil }
        self.kind = kind
        self.syncedOffset = syncedOffset
        payload = reader.position..<reader.position + Int(count)
        end = (payload.upperBound + 7) / 8 * 8
        guard end <= file.count else { return nil }
    }
}

/// The payload of a file's first frame, which links the file to the one before it.
struct WALPreamble {
    /// The index of the file's first record.
    let firstIndex: UInt64
    /// The number of the previous file; 0 if there was none.
    let previousNumber: UInt64
    /// The position at which the previous file's records end.
    let previousEnd: UInt64
    /// Whether the previous file was durable when this one began. If not, a power cut may have shortened it.
    let isPreviousSynced: Bool

    /// The size of the frame that holds a preamble.
    static let frameBytes = WALFrame.headerBytes + 48
    private static let version: UInt32 = 1
    /// "STRATAWL", read as a little-endian integer.
    private static let magic: UInt64 = 0x4c57_4154_4152_5453

    init(_ payload: UnsafeRawBufferPointer, number: UInt64, path: String) throws(StorageError) {
        var reader = BufferReader(payload)
        guard reader.read(UInt64.self) == Self.magic, let version = reader.read(UInt32.self) else {
            throw .corruption(path: path, position: 0, detail: "the first frame is not a preamble")
        }
        guard version == Self.version else {
            throw .unsupportedVersion(path: path, found: version, supported: Self.version)
        }
        guard let flags = reader.read(UInt32.self), flags <= 1, reader.read(UInt64.self) == number,
            let firstIndex = reader.read(UInt64.self), let previousNumber = reader.read(UInt64.self),
            let previousEnd = reader.read(UInt64.self), 0 < firstIndex, firstIndex < StorageLimits.countMax,
            previousNumber < number, previousEnd < StorageLimits.countMax
        else {
            throw .corruption(path: path, position: 0, detail: "the preamble is invalid, or belongs to another file")
        }
        self.firstIndex = firstIndex
        self.previousNumber = previousNumber
        self.previousEnd = previousEnd
        isPreviousSynced = flags == 0
    }
}

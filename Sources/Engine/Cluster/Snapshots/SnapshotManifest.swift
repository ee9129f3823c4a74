// Describes a snapshot: its log position, membership and files. The same encoding starts a transfer and, with a header,
// records an unfinished installation on disk (Docs/Formats/snapshot.md).
import Base
package import Raft

/// The description of one snapshot.
package struct SnapshotManifest: Hashable, Sendable {
    /// One file of a snapshot.
    package struct File: Hashable, Sendable {
        /// A plain name, without folder.
        package var name: String
        /// The file's size in bytes.
        package var byteCount: UInt64
        /// The CRC-32C of the whole file. It detects damage but does not identify a file: all files that end with their
        /// own CRC-32C, as many of ours do, have the same checksum.
        package var checksum: UInt32
        /// Describes a file whose size and checksum are known.
        package init(name: String, byteCount: UInt64, checksum: UInt32) {
            self.name = name
            self.byteCount = byteCount
            self.checksum = checksum
        }
    }

    /// The storage format of the files. The receiver must use the same one.
    package var format: String
    /// The checkpoint's id, counted up from a random seed. Files of an earlier attempt are reused only if it matches.
    package var checkpoint: UInt64
    /// The last entry that the files cover.
    package var point: SnapshotPoint
    /// Offset of the next record after `point`; 0 where entries hold no records.
    package var nextOffset: UInt64
    /// The members as of `point`.
    package var membership: GroupMembership
    /// The snapshot's files, in transfer order.
    package var files: [File]

    /// Creates a manifest from its fields.
    package init(
        format: String, checkpoint: UInt64, point: SnapshotPoint, nextOffset: UInt64 = 0, membership: GroupMembership,
        files: [File]
    ) {
        self.format = format
        self.checkpoint = checkpoint
        self.point = point
        self.nextOffset = nextOffset
        self.membership = membership
        self.files = files
    }

    /// The total size of the files in bytes.
    package var byteCount: UInt64 { files.reduce(0) { $0 + $1.byteCount } }

    /// The remaining bytes of the `wanted` files, starting at `offset` in the first.
    func byteCount(of wanted: ArraySlice<WantedFile>, from offset: UInt64) -> UInt64 {
        wanted.enumerated().reduce(0) { sum, file in
            let (size, start) = (
                files[Int(file.element.file)].byteCount, file.offset == 0 ? offset : file.element.offset
            )
            return sum + size - min(size, start)
        }
    }

    /// Limits on manifests from peers.
    static let filesMax = 1 << 20
    static let nameBytesMax = 200
    static let fileBytesMax: UInt64 = 1 << 40
    /// The largest index or offset of a snapshot; a batch with a larger one is dropped as undecodable. Half of the
    /// range remains for later entries.
    static let positionMax = PeerCodecLimits.positionMax / 2

    func encode(into writer: inout ByteWriter) {
        writer.write(counted: Array(format.utf8))
        writer.write(checkpoint)
        writer.write(point.index)
        writer.write(point.term)
        writer.write(nextOffset)
        writer.write(counted: ConfigurationCodec.encode(membership))
        writer.write(UInt32(files.count))
        for file in files {
            writer.write(counted: Array(file.name.utf8))
            writer.write(file.byteCount)
            writer.write(file.checksum)
        }
    }

    init?(_ reader: inout ByteReader) {
        guard let format = reader.readCounted().flatMap({ String(validating: $0, as: UTF8.self) }),
            let checkpoint = reader.read(UInt64.self),
            let index = reader.read(UInt64.self), let term = reader.read(UInt64.self),
            let nextOffset = reader.read(UInt64.self),
            let members = reader.readCounted(), let membership = ConfigurationCodec.decodeMembership(members),
            let count = reader.read(UInt32.self), Int(count) <= Self.filesMax
        else { return nil }
        var files: [File] = []
        for _ in 0..<count {
            guard let name = reader.readCounted(), let byteCount = reader.read(UInt64.self),
                let checksum = reader.read(UInt32.self)
            else { return nil }
            let file = File(
                name: String(decoding: name, as: UTF8.self), byteCount: byteCount, checksum: checksum)
            guard file.isPlausible else { return nil }
            files.append(file)
        }
        guard Set(files.map(\.name)).count == files.count, index > 0,
            max(term, membership.version) <= PeerCodecLimits.positionMax, max(index, nextOffset) <= Self.positionMax
        else { return nil }
        self.init(
            format: format, checkpoint: checkpoint,
            point: SnapshotPoint(index: index, term: term), nextOffset: nextOffset, membership: membership, files: files
        )
    }

    /// "STRATASN" read as little endian.
    private static let magic: UInt64 = 0x4e53_4154_4152_5453
    private static let version: UInt32 = 2

    /// The manifest as a file: `magic u64 | version u32 | manifest | CRC-32C of all before u32`.
    package var fileBytes: [UInt8] {
        var writer = ByteWriter()
        writer.write(Self.magic)
        writer.write(Self.version)
        encode(into: &writer)
        writer.write(writer.bytes[...].checksum())
        return writer.bytes
    }

    /// Decodes a manifest file; nil if it is damaged or of another version.
    package init?(fileBytes: [UInt8]) {
        guard fileBytes.count > 16 else { return nil }
        let body = fileBytes.count - 4
        let checksum = fileBytes.prefix(body).checksum()
        var tail = ByteReader(fileBytes[body...])
        var reader = ByteReader(fileBytes[..<body])
        guard tail.read(UInt32.self) == checksum, reader.read(UInt64.self) == Self.magic,
            reader.read(UInt32.self) == Self.version, let manifest = SnapshotManifest(&reader), reader.isAtEnd
        else { return nil }
        self = manifest
    }
}

extension SnapshotManifest.File {
    /// Whether the size is in range and the name, which comes from a peer, can't escape the folder.
    fileprivate var isPlausible: Bool {
        let bytes = name.utf8
        return !bytes.isEmpty && bytes.count <= SnapshotManifest.nameBytesMax
            && byteCount <= SnapshotManifest.fileBytesMax
            && name != "." && name != ".."
            && bytes.allSatisfy { $0 > 0x20 && $0 < 0x7f && $0 != UInt8(ascii: "/") && $0 != UInt8(ascii: "\\") }
    }
}

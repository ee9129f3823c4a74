// One file of a partition's base: record batches in blocks, and then an index with each block's checksum. A batch's own
// checksum does not cover its offset. A file never changes once it has its name. Docs/Formats/base.md has the fields.
// Reads and writes block.
import Base
import FileIO
import Records
import SegmentedLog

/// What is known of a file without reading its batches.
struct BaseFile: Hashable, Sendable {
    struct Block: Hashable, Sendable {
        /// The offset after its last batch.
        let endOffset: UInt64
        let endPosition: UInt32
        let checksum: UInt32
    }

    static let prefix: String = "base-"
    /// A block ends with the batch that brings it to this size.
    static let blockBytes: Int = 16 * 1024
    private static let entryBytes: Int = 16

    let number: UInt64
    /// The offsets from the file's first batch to its last.
    let offsets: Range<UInt64>
    let byteCount: UInt64
    /// The CRC-32C of the whole file.
    let checksum: UInt32
    let recordCount: UInt64
    /// The offset of its oldest tombstone; `.max` without one.
    let firstTombstone: UInt64
    /// Read from the file when the base is opened.
    private(set) var blocks: [Block] = []

    var name: String { "\(Self.prefix)\(number)" }

    /// `u64 end offset | u32 end position | u32 CRC-32C` for each block, then `u32 CRC-32C of those | u32 blocks`.
    static func index(of blocks: [Block]) -> [UInt8] {
        var writer = ByteWriter()
        for block in blocks {
            writer.write(block.endOffset)
            writer.write(block.endPosition)
            writer.write(block.checksum)
        }
        writer.write(writer.bytes[...].checksum())
        writer.write(UInt32(blocks.count))
        return writer.bytes
    }

    /// Reads the index of any file of this format.
    static func blocks(in file: any File) throws(SegmentedLogError) -> [Block] {
        let size = try onDisk { () throws(FileIOError) in try file.size() }
        var footer = ByteReader(try read(file, size - min(size, 8)..<size)[...])
        guard let checksum = footer.read(UInt32.self), let count = footer.read(UInt32.self), count > 0,
            UInt64(count) <= size / UInt64(blockBytes) + 1, UInt64(Int(count) * entryBytes + 8) < size
        else { throw damage("its index is missing", file.path) }
        let start = size - 8 - UInt64(Int(count) * entryBytes)
        let bytes = try read(file, start..<size - 8)[...]
        guard bytes.checksum() == checksum else { throw damage("its index is damaged", file.path) }
        var reader = ByteReader(bytes)
        var blocks: [Block] = []
        while let offset = reader.read(UInt64.self), let position = reader.read(UInt32.self),
            let checksum = reader.read(UInt32.self)
        {
            guard offset > blocks.last?.endOffset ?? 0, position > blocks.last?.endPosition ?? 0, position <= start
            else { throw damage("its index is out of order", file.path) }
            blocks.append(Block(endOffset: offset, endPosition: position, checksum: checksum))
        }
        return blocks
    }

    /// The file with its index, which must fit what the manifest says.
    func opened(in folder: String, _ fileSystem: any FileSystem) throws(SegmentedLogError) -> BaseFile {
        let file = try open(in: folder, fileSystem)
        var opened = self
        opened.blocks = try Self.blocks(in: file)
        guard try onDisk({ () throws(FileIOError) in try file.size() }) == byteCount,
            opened.blocks.last?.endOffset == offsets.upperBound
        else { throw Self.damage("the file was replaced by another one", file.path) }
        return opened
    }

    /// About the size of the batches that end after `offset`. It does not block.
    func sizeOfRead(from offset: UInt64) -> ReadSize {
        let first = blocks.partitioningIndex { $0.endOffset > offset }
        guard first < blocks.count else { return ReadSize() }
        let start = (first > 0 ? Int(blocks[first - 1].endPosition) : 0) + Self.blockBytes
        return ReadSize(firstBytes: Int(blocks[first].endPosition) - start, allBytes: Int(byteCount) - start)
    }

    /// Reads the batches that end after `offset`, in whole blocks of about `bytes` together; at least one.
    func batches(
        from offset: UInt64, bytes: Int, in folder: String, _ fileSystem: any FileSystem
    ) throws(SegmentedLogError) -> [SparseBatch] {
        let first = blocks.partitioningIndex { $0.endOffset > offset }
        guard first < blocks.count else { return [] }
        let wanted = Int(blocks[first].endPosition) + min(bytes, Int(UInt32.max)) - Self.blockBytes
        let last = min(max(blocks.partitioningIndex { Int($0.endPosition) >= wanted }, first), blocks.count - 1)
        return try Self.batches(ofBlocks: first...last, blocks, in: try open(in: folder, fileSystem))
            .filter { $0.offsets.upperBound > offset }
    }

    static func batches(
        ofBlocks range: ClosedRange<Int>, _ blocks: [Block], in file: any File
    ) throws(SegmentedLogError) -> [SparseBatch] {
        let origin = range.lowerBound == 0 ? 0 : blocks[range.lowerBound - 1].endPosition
        var rest = try read(file, UInt64(origin)..<UInt64(blocks[range.upperBound].endPosition))[...]
        var batches: [SparseBatch] = []
        for block in blocks[range] {
            var bytes = rest[..<min(Int(block.endPosition - origin), rest.endIndex)]
            let position = UInt64(origin) + UInt64(rest.startIndex)
            guard bytes.checksum() == block.checksum else { throw damage("a block is damaged", file.path, position) }
            rest = rest[bytes.endIndex...]
            while let batch = SparseBatch(firstOf: bytes) {
                batches.append(batch)
                bytes = bytes.dropFirst(batch.bytes.count)
            }
            guard bytes.isEmpty, batches.last?.offsets.upperBound == block.endOffset else {
                throw damage("a block holds other batches than its index says", file.path, position)
            }
        }
        return batches
    }

    /// Checks the next bytes of the file on the device, and returns their count.
    func scrub(
        _ position: inout ScrubPosition, bytesMax: Int, in folder: String, _ fileSystem: any FileSystem
    ) throws(SegmentedLogError) -> Int {
        let (file, start) = (try open(in: folder, fileSystem.device), position.offset)
        let bytes = try Self.read(file, start..<min(start + UInt64(bytesMax), byteCount))
        guard try onDisk({ () throws(FileIOError) in try file.size() }) == byteCount,
            position.add(bytes, ofFileWith: byteCount, checksum: checksum)
        else { throw Self.damage("its checksum does not match", file.path) }
        return bytes.count
    }

    private func open(in folder: String, _ fileSystem: any FileSystem) throws(SegmentedLogError) -> any File {
        do throws(FileIOError) {
            return try fileSystem.open("\(folder)/\(name)", .read)
        } catch {
            guard error.reason == .notFound else { throw SegmentedLogError(error) }
            throw SegmentedLogError(.incomplete, "this file of cleaned records is missing", path: error.path)
        }
    }

    private static func read(_ file: any File, _ range: Range<UInt64>) throws(SegmentedLogError) -> [UInt8] {
        try onDisk { () throws(FileIOError) in try file.read(count: range.count, at: range.lowerBound) }
    }

    static func damage(_ what: String, _ path: String, _ position: UInt64? = nil) -> SegmentedLogError {
        SegmentedLogError(.corruption, what, path: path, offset: position)
    }
}

/// Writes one file from its first batch to its index.
struct BaseFileWriter {
    /// The bytes after which the file is written and synced, so that no sync of a log waits behind many dirty pages.
    private static let syncBytes: Int = 512 * 1024

    private let file: any File
    private let fileSystem: any FileSystem
    private var buffer: [UInt8] = []
    private var written: UInt64 = 0
    private var checksum: UInt32 = 0
    private var blocks: [BaseFile.Block] = []
    /// The running checksum of the block that is being written.
    private var blockChecksum: UInt32 = 0
    private var offsets: Range<UInt64>?
    private var recordCount: UInt64 = 0
    private var firstTombstone: UInt64 = .max

    init(_ file: any File, on fileSystem: any FileSystem) { (self.file, self.fileSystem) = (file, fileSystem) }

    var byteCount: UInt64 { written + UInt64(buffer.count) }

    /// - Parameter tombstone: the offset of the batch's first tombstone.
    mutating func append(_ batch: SparseBatch, tombstone: UInt64?) throws(SegmentedLogError) {
        buffer.append(contentsOf: batch.bytes)
        blockChecksum = batch.bytes.checksum(after: blockChecksum)
        offsets = (offsets ?? batch.offsets).lowerBound..<batch.offsets.upperBound
        recordCount += UInt64(batch.count)
        firstTombstone = min(firstTombstone, tombstone ?? .max)
        if openBlockBytes >= BaseFile.blockBytes { endBlock() }
        if buffer.count >= Self.syncBytes { try flush() }
    }

    /// Makes the file durable. Returns nil if it has no batch.
    mutating func finish(as number: UInt64) throws(SegmentedLogError) -> BaseFile? {
        guard let offsets else { return nil }
        if openBlockBytes > 0 { endBlock() }
        buffer += BaseFile.index(of: blocks)
        try flush()
        return BaseFile(
            number: number, offsets: offsets, byteCount: written, checksum: checksum, recordCount: recordCount,
            firstTombstone: firstTombstone, blocks: blocks)
    }

    private var openBlockBytes: UInt64 { byteCount - UInt64(blocks.last?.endPosition ?? 0) }

    private mutating func endBlock() {
        // A file is closed long before it has 4 GiB.
        blocks.append(
            BaseFile.Block(
                endOffset: offsets?.upperBound ?? 0, endPosition: UInt32(byteCount), checksum: blockChecksum))
        blockChecksum = 0
    }

    private mutating func flush() throws(SegmentedLogError) {
        try onDisk { [self] () throws(FileIOError) in
            // The last of the disk's reserve is for the logs, whose writes must not fail.
            guard try fileSystem.space(at: fileSystem.directory(of: file.path))?.scratchBytes ?? .max >= buffer.count
            else { throw FileIOError(operation: .write, path: file.path, reason: .other, detail: Self.noSpace) }
            try file.write(bytes: buffer, at: written)
            try file.sync()
        }
        checksum = buffer[...].checksum(after: checksum)
        written += UInt64(buffer.count)
        buffer.removeAll(keepingCapacity: true)
    }

    private static let noSpace: String = "the disk has too little space for the cleaned records; free some"
}

extension SegmentedLogError {
    init(_ cause: FileIOError) { self.init(.disk, "", path: cause.path, cause: cause) }
}

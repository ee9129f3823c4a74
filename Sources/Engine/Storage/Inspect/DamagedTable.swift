// Reads what is left of a table. If its index can't be used, the blocks are found from the file's start: each ends at
// the first trailer whose checksum matches. It never writes.
internal import CEngine
internal import FileIO

struct DamagedTable {
    /// One version of a key.
    struct Entry {
        let key: [UInt8]
        let sequence: UInt64
        let isPut: Bool
        let value: [UInt8]
    }

    private let file: any File
    private let identity: TableIdentity
    private let footer: TableFooter?
    /// Nil if the table can't be opened as usual.
    private let table: Table?
    private(set) var rangeDeletes: RangeTombstones?
    /// Whether the table may have had range deletes that can't be read.
    private var lacksRangeDeletes: Bool = false

    /// - Parameter state: the manifest; nil if it is lost.
    init(_ file: any File, number: UInt64, in state: ManifestState?) throws(StorageError) {
        let size = try disk { () throws(FileIOError) in try file.size() }
        func readFooter() throws(StorageError) -> TableFooter {
            let start = size - min(size, UInt64(TableFooter.bytes))
            let bytes = try disk { () throws(FileIOError) in try file.read(count: Int(size - start), at: start) }
            return try TableFooter(bytes, path: file.path, fileSize: size)
        }
        self.file = file
        if let state, let metadata = state.tables.first(where: { $0.number == number }) {
            identity = TableIdentity(store: state.store, number: number)
            footer = try StorageSalvage.unlessDamaged(readFooter)
            table = try StorageSalvage.unlessDamaged { () throws(StorageError) in
                try Table(file, metadata: metadata, store: state.store)
            }
        } else {
            let footer = try readFooter()
            identity = TableIdentity(store: footer.identity.store, number: number)
            self.footer = footer
            table = nil
        }
        rangeDeletes = table?.rangeDeletes
        if table == nil { try readRangeDeletes() }
    }

    private mutating func readRangeDeletes() throws(StorageError) {
        var handle = footer?.rangeDeletes
        if handle == nil {
            let blocks = try findBlocks()
            handle = blocks.first { $0.kind == .rangeDeletes }?.handle
            if handle == nil, blocks.last?.kind == .properties { return }
        }
        guard handle != BlockHandle.none else { return }
        if let handle {
            let (file, identity) = (file, identity)
            let deletes = try StorageSalvage.unlessDamaged { () throws(StorageError) -> RangeTombstones? in
                let buffer = try BlockBuffer(reading: handle, kind: .rangeDeletes, from: file, identity: identity)
                defer { extendLifetime(buffer) }
                return RangeTombstones(decoding: buffer.bytes)
            }
            rangeDeletes = deletes.flatMap(\.self)
        }
        lacksRangeDeletes = rangeDeletes == nil
    }

    /// Passes the entries of each readable block to `body`, some perhaps twice.
    /// - Returns: a description of each part that can't be read.
    func forEachBlock(_ body: ([Entry]) throws(StorageError) -> Void) throws(StorageError) -> [String] {
        var losses: [String] = []
        if let table {
            for block in 0..<table.blockCount {
                var entries: [Entry] = []
                _ = try StorageSalvage.unlessDamaged { () throws(StorageError) in
                    try StorageInspection.forEachEntry(of: table, block: block) { key, sequence, isPut, value in
                        entries.append(Entry(key: key, sequence: sequence, isPut: isPut, value: [UInt8](value)))
                    }
                } lost: {
                    if losses.last != $0 { losses.append($0) }
                }
                try body(entries)
            }
            // The damage may be in a part of the index.
            guard !losses.isEmpty, table.indexParts > 0 else { return losses }
        }
        let blocks = try findBlocks()
        var end: UInt64 = 0
        for (kind, handle) in blocks where kind == .data {
            try body(entries(at: handle))
            end = handle.offset + UInt64(handle.size) + UInt64(BlockFrame.trailerBytes)
        }
        if end == footer?.filter.offset || blocks.contains(where: { $0.kind == .filter }) {
            losses = []
        } else if table == nil {
            losses.append("\(file.path) from byte \(end) on: neither the next block nor the index can be read")
        }
        return losses + (lacksRangeDeletes ? ["\(file.path): any deletions of ranges that it held"] : [])
    }

    private func entries(at handle: BlockHandle) throws(StorageError) -> [Entry] {
        let buffer = try BlockBuffer(reading: handle, kind: .data, from: file, identity: identity)
        defer { extendLifetime(buffer) }
        guard let view = BlockView(buffer.bytes) else {
            throw .corruption(path: file.path, position: handle.offset, detail: "a data block contradicts itself")
        }
        return (0..<view.count).map { row in
            Entry(
                key: [UInt8](view.prefix) + [UInt8](view.suffix(row)), sequence: view.trailer(row) >> 8,
                isPut: view.trailer(row) & 0xff == UInt64(OperationKind.put.rawValue), value: [UInt8](view.value(row)))
        }
    }

    /// The blocks before the first damaged one.
    private func findBlocks() throws(StorageError) -> [(kind: BlockKind, handle: BlockHandle)] {
        let bytes = try disk { () throws(FileIOError) in try file.read(count: Int(file.size()), at: 0) }
        var blocks: [(kind: BlockKind, handle: BlockHandle)] = []
        // Unsafe: a whole trailer follows each position, and the buffer is only read during the call.
        bytes.withUnsafeBytes { bytes in
            // `sum` is the CRC-32C of the bytes from `start` to `summed`.
            var (start, summed, sum): (Int, Int, UInt32) = (0, 0, 0)
            for end in bytes.indices.dropLast(BlockFrame.trailerBytes - 1) where end > start {
                let head = UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: end, as: UInt32.self))
                guard head >> 16 == 0, end - start <= BlockFrame.sizeMax, let kind = BlockKind(rawValue: bytes[end + 1])
                else { continue }
                let rest = UnsafeRawBufferPointer(rebasing: bytes[summed..<end])
                let stored = UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: end + 4, as: UInt32.self))
                if stored == BlockFrame.checksum(rest, head, identity, UInt64(start), after: sum) {
                    blocks.append((kind, BlockHandle(offset: UInt64(start), size: UInt32(end - start))))
                    start = end + BlockFrame.trailerBytes
                    (summed, sum) = (start, 0)
                } else {
                    (summed, sum) = (end, strata_crc32c(sum, rest.baseAddress, rest.count))
                }
            }
        }
        return blocks
    }
}

// Reads a store's files in small steps and checks their checksums, so that damage is found before a read needs the
// data. It delays neither readers nor writers. Its calls block on the disk.
package import Base
internal import FileIO
internal import Synchronization

extension KeyValueStore {
    /// Checks about `bytesMax` bytes from `position` on.
    /// - Returns: the bytes read; nil if all files were read.
    package func scrub(_ position: inout ScrubPosition, bytesMax: Int) throws(StorageError) -> Int? {
        let store: any KeyValueStore = (self as? SwitchableStore)?.current ?? self
        if let store = store as? LSMStore { return try store.scrubTable(&position, bytesMax: bytesMax) }
        return try (store as? HashLogStore)?.scrubDataFile(&position, bytesMax: bytesMax)
    }

    /// Checks the metadata files (manifest or checkpoint), and rewrites them from memory if one is damaged. Returns the
    /// damaged file.
    package func mendMetadata() throws(StorageError) -> String? {
        let store: any KeyValueStore = (self as? SwitchableStore)?.current ?? self
        if let store = store as? LSMStore { return try store.versions.mendManifest() }
        return try (store as? HashLogStore)?.maintenance.withLock { (maintenance) throws(StorageError) in
            try maintenance.mendCheckpoint()
        }
    }
}

extension LSMStore {
    fileprivate func scrubTable(_ position: inout ScrubPosition, bytesMax: Int) throws(StorageError) -> Int? {
        let tables = tree.current.version.levels.flatMap(\.self)
        guard let table = position.next(of: tables, number: \.metadata.number) else { return nil }
        let (offset, size) = (position.offset, table.metadata.fileSize)
        // A snapshot may have brought a shorter table with the same number.
        guard offset <= size else { return nil }
        if offset == 0 { try checkName(of: table) }
        let count = Int(min(UInt64(bytesMax), size - offset))
        let bytes = try disk { () throws(FileIOError) in try table.file.read(count: count, at: offset) }
        guard position.add(bytes, ofFileWith: size, checksum: table.metadata.checksum) else {
            throw .corruption(path: table.file.path, position: 0, detail: "the table does not match its checksum")
        }
        return count
    }

    /// Throws if a live table's file was deleted. An open file stays readable, so only the next start would notice.
    private func checkName(of table: Table) throws(StorageError) {
        let folder = versions.space.folder
        let path = folder.path(StoreFile.table(table.metadata.number).name)
        guard try !disk({ () throws(FileIOError) in try folder.fileSystem.exists(path) }) else { return }
        // A compaction removes its inputs from the version before it deletes them.
        if tree.current.version.levels.joined().contains(where: { $0 === table }) { throw .missingFile(path: path) }
    }
}

extension HashLogStore {
    fileprivate func scrubDataFile(_ position: inout ScrubPosition, bytesMax: Int) throws(StorageError) -> Int? {
        // The newest bytes may still be in a buffer.
        let files = log.state.withLock { $0.files.all.map { (data: $0.data, end: $0.syncedBytes) } }
        guard let (data, end) = position.next(of: files, number: { UInt64($0.data.number) }) else { return nil }
        if position.offset == 0 {
            try maintenance.withLock { (maintenance) throws(StorageError) in
                try maintenance.checkHeader(of: data.number)
            }
        }
        let start = max(position.offset, UInt64(DataFile.headerBytes))
        var scanner = RecordScanner(data, from: start, end: end)
        while scanner.position - start < UInt64(bytesMax), try scanner.next({ _, _, _ in }) {}
        if scanner.position < end { position.offset = scanner.position } else { position.finishFile() }
        return Int(scanner.position - start)
    }
}

extension StorageError {
    /// Whether a file of the store is altered, missing or unreadable, so that only another copy helps. A row that its
    /// owner can't decode has no file, and is the same in every copy.
    package var isDamage: Bool {
        switch self {
        case .corruption(let path, _, _): path.contains("/")
        case .missingFile: true
        case .io(let cause): cause.operation == .read && cause.reason == .device
        default: false
        }
    }
}

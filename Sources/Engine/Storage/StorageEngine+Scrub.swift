// Reads a store's files from the device in small steps and checks their checksums, so that damage is found before a
// read needs the data. It takes no lock for a read. It must never skip a live file that it fails to read. Its calls
// block on the disk.
package import Base
internal import FileIO
internal import Synchronization

extension LSMStore {
    package func mendMetadata() throws(StorageError) -> String? { try versions.mendManifest() }

    package func scrub(_ position: inout ScrubPosition, bytesMax: Int) throws(StorageError) -> Int? {
        let next = position.next(of: tree.current.version.levels.flatMap(\.self).map(\.metadata)) {
            ScrubPosition.File(number: $0.number, edition: UInt64($0.checksum), byteCount: $0.fileSize)
        }
        guard let table = next else { return nil }
        let (offset, size) = (position.offset, table.fileSize)
        do throws(StorageError) {
            let file = try versions.space.folder.openOnDevice(StoreFile.table(table.number).name)
            let count = Int(min(UInt64(bytesMax), size - min(size, offset)))
            let (bytes, found) = try disk { () throws(FileIOError) in
                (try file.read(count: count, at: offset), try file.size())
            }
            guard found == size, position.add(bytes, ofFileWith: size, checksum: table.checksum) else {
                throw .corruption(path: file.path, position: 0, detail: "the table does not match its checksum")
            }
            return bytes.count
        } catch {
            // A compaction removes its inputs from the version before it deletes them.
            if tree.current.version.levels.joined().contains(where: { $0.metadata.number == table.number }) {
                throw error
            }
            return 0
        }
    }
}

extension HashLogStore {
    package func mendMetadata() throws(StorageError) -> String? {
        try maintenance.withLock { (maintenance) throws(StorageError) in try maintenance.mendCheckpoint() }
    }

    package func scrub(_ position: inout ScrubPosition, bytesMax: Int) throws(StorageError) -> Int? {
        let (files, store) = log.state.withLock { ($0.files.written, $0.files.store) }
        let next = position.next(of: files) {
            ScrubPosition.File(number: UInt64($0.number), edition: opening, byteCount: $0.bytes)
        }
        guard let file = next else { return nil }
        let tail = DeviceFile.Tail(of: file.data.file, synced: file.syncedBytes, written: file.bytes)
        let start = max(position.offset, UInt64(DataFile.headerBytes))
        do throws(StorageError) {
            let stored = try folder.openOnDevice(HashLogFile.data(file.number).name, tail: file.isSealed ? nil : tail)
            var scanner = RecordScanner(
                try DataFile.opened(stored, number: file.number, store: store), from: start, end: file.bytes)
            while scanner.position - start < UInt64(bytesMax), try scanner.next({ _, _, _ in }) {}
            position.advance(to: scanner.position, of: file.bytes)
            return Int(scanner.position - start)
        } catch {
            // A merge removes its inputs from the state before it deletes them.
            if log.state.withLock({ $0.files[file.number] != nil }) { throw error }
            return 0
        }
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

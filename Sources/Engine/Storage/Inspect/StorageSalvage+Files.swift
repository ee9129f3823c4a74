// Reads the tables and data files of a damaged store. Damage to a part that only describes the data, such as an index,
// a header or the manifest, must not cost that data. An error that says nothing about the files ends the salvage.
import Base
internal import FileIO

extension StorageError {
    /// What is wrong with a file, without advice; nil if the error does not show damage.
    fileprivate var loss: String? {
        switch self {
        case .corruption(let path, let position, let detail): "\(path) at byte \(position): \(detail)"
        case .missingFile(let path): "\(path) is missing"
        case .io(let cause) where cause.reason == .device || cause.reason == .notFound: cause.description
        default: nil
        }
    }
}

extension StorageSalvage {
    /// Returns nil if `call` meets damage, and passes the damage to `lost`.
    static func unlessDamaged<Value>(
        _ call: () throws(StorageError) -> Value, lost: (String) -> Void = { _ in }
    ) throws(StorageError) -> Value? {
        do throws(StorageError) {
            return try call()
        } catch {
            guard let loss = error.loss else { throw error }
            lost(loss)
            return nil
        }
    }

    /// Reads a store into `target`, and returns the entry at which it ends.
    /// - Parameter assumed: that entry, if the manifest or the checkpoint is lost. With nil, their loss is an error.
    static func read(
        _ directory: String, _ fileSystem: any FileSystem, orElse assumed: LogPosition?, _ target: Target,
        _ report: inout SalvageReport
    ) throws(StorageError) -> LogPosition {
        func list<List>(_ load: () throws(StorageError) -> List) throws(StorageError) -> List? {
            guard let assumed else { return try load() }
            return try unlessDamaged(load) {
                report.losses.append(
                    "\($0); so the store's end is unknown, and entries after \(assumed.index) may be applied twice")
            }
        }
        let folder = StoreFolder(directory: directory, fileSystem: fileSystem)
        switch report.engine {
        case .lsm:
            let state = try list { () throws(StorageError) in try manifest(in: directory, fileSystem) }
            let applied = state?.applied ?? assumed ?? .zero
            target.plan(bytes: state?.tables.reduce(0) { $0 &+ $1.fileSize } ?? 0, upTo: applied)
            target.lastSequence = state?.lastSequence ?? 0
            try readTables(of: state, in: folder, target, &report)
            return applied
        case .hashlog:
            let listed = try list { () throws(StorageError) in try checkpoint(in: directory, fileSystem) }
            let applied = listed?.applied ?? assumed ?? .zero
            target.plan(bytes: listed?.files.reduce(0) { $0 &+ $1.bytes } ?? 0, upTo: applied)
            target.lastSequence = listed?.lastSequence ?? 0
            for (data, end) in try dataFiles(of: listed, in: folder, &report) {
                try read(data, end: end, target, &report)
            }
            return applied
        }
    }

    // MARK: tables

    /// Reads the current manifest. If CURRENT is lost, that is the newest one.
    static func manifest(in directory: String, _ fileSystem: any FileSystem) throws(StorageError) -> ManifestState {
        let folder = StoreFolder(directory: directory, fileSystem: fileSystem)
        var numbers: [UInt64] = []
        for case .manifest(let number)? in try folder.list().map({ StoreFile($0) }) { numbers.append(number) }
        let current = try unlessDamaged { () throws(StorageError) in
            try CurrentFile.read(directory: directory, fileSystem: fileSystem)
        }
        guard let number = current.flatMap(\.self) ?? numbers.max() else {
            throw .missingFile(path: folder.path(StoreFile.current.name))
        }
        return try Manifest.load(from: folder.open(StoreFile.manifest(number).name, .read), number: number)
    }

    /// - Parameter state: nil reads all tables in the folder.
    private static func readTables(
        of state: ManifestState?, in folder: StoreFolder, _ target: Target, _ report: inout SalvageReport
    ) throws(StorageError) {
        var numbers = state?.tables.map(\.number) ?? []
        if state == nil {
            for case .table(let number)? in try folder.list().map({ StoreFile($0) }) { numbers.append(number) }
        }
        var tables: [DamagedTable] = []
        for number in numbers {
            let table = try unlessDamaged { () throws(StorageError) in
                try DamagedTable(folder.open(StoreFile.table(number).name, .read), number: number, in: state)
            } lost: {
                report.losses.append($0)
            }
            if let table { tables.append(table) }
        }
        // All are open before the first is read: a range delete hides entries of other tables.
        let deletes = tables.compactMap(\.rangeDeletes)
        for table in tables {
            report.losses += try table.forEachBlock { (entries) throws(StorageError) in
                report.entries += UInt64(entries.count)
                for entry in entries {
                    let covered = entry.key.withUnsafeBytes { key in
                        deletes.map { $0.newest(over: key, upTo: SkipList.sequenceMax) }.max() ?? 0
                    }
                    if covered > entry.sequence { continue }
                    target.lastSequence = max(target.lastSequence, entry.sequence)
                    try entry.value.withRawBytes { (value) throws(StorageError) in
                        try target.add(entry.key, entry.sequence, entry.isPut, value)
                    }
                }
            }
        }
    }

    // MARK: data files

    static func checkpoint(
        in directory: String, _ fileSystem: any FileSystem
    ) throws(StorageError) -> HashLogCheckpoint {
        guard let checkpoint = try HashLogCheckpoint.read(directory: directory, fileSystem: fileSystem) else {
            throw .missingFile(path: directory + "/" + HashLogCheckpoint.name)
        }
        return checkpoint
    }

    /// Opens the data files, each with the end of its records.
    /// - Parameter checkpoint: nil opens all data files in the folder.
    private static func dataFiles(
        of checkpoint: HashLogCheckpoint?, in folder: StoreFolder, _ report: inout SalvageReport
    ) throws(StorageError) -> [(data: DataFile, end: UInt64)] {
        var numbers = checkpoint?.files.map(\.number) ?? []
        if checkpoint == nil {
            for case .data(let number)? in try folder.list().map({ HashLogFile($0) }) { numbers.append(number) }
        }
        var files: [(data: DataFile, end: UInt64)] = []
        for number in numbers {
            let listed = checkpoint?.files.first { $0.number == number }
            let opened = try unlessDamaged { () throws(StorageError) -> (data: DataFile, end: UInt64) in
                let file = try folder.open(HashLogFile.data(number).name, .read)
                let size = try disk { () throws(FileIOError) in try file.size() }
                guard let checkpoint, let listed else {
                    var header = ByteReader(try disk { () throws(FileIOError) in try file.read(count: 8, at: 16) }[...])
                    return (try DataFile.opened(file, number: number, store: header.read(UInt64.self) ?? 0), size)
                }
                // The header is not needed: a file's sequences span less than 32 bits, and each record has a checksum.
                let base = listed.sequenceMax - min(listed.sequenceMax, UInt64(UInt32.max))
                let data = try unlessDamaged { () throws(StorageError) in
                    try DataFile.opened(file, number: number, store: checkpoint.store)
                }
                let end = min(size, listed.bytes)
                return (data ?? DataFile(file, number: number, baseSequence: base, store: checkpoint.store), end)
            } lost: {
                report.losses.append($0)
            }
            guard let opened else { continue }
            if let listed, opened.end < listed.bytes {
                report.losses.append("\(opened.data.file.path) ends at byte \(opened.end) of \(listed.bytes)")
            }
            files.append(opened)
        }
        return files
    }

    private static func read(
        _ data: DataFile, end: UInt64, _ target: Target, _ report: inout SalvageReport
    ) throws(StorageError) {
        var scanner = RecordScanner(data, end: end)
        while true {
            // Collected first, so that an error of the new store is not reported as a loss.
            var found: DamagedTable.Entry?
            let isMore = try unlessDamaged { () throws(StorageError) in
                try scanner.next { _, header, record in
                    found = DamagedTable.Entry(
                        key: [UInt8](header.key(record)), sequence: data.sequence(header.timestamp),
                        isPut: !header.isTombstone, value: header.value(record).map { [UInt8]($0) } ?? [])
                }
            } lost: {
                report.losses.append($0)
            }
            guard isMore ?? scanner.skipToNextRecord() else { return }
            guard let found else { continue }
            report.entries += 1
            target.lastSequence = max(target.lastSequence, found.sequence)
            try found.value.withRawBytes { (value) throws(StorageError) in
                try target.add(found.key, found.sequence, found.isPut, value)
            }
        }
    }
}

extension RecordScanner {
    /// Moves over damage to the next place where a whole good record begins; false when there is none.
    fileprivate mutating func skipToNextRecord() -> Bool {
        while advanceOneByte() {
            var attempt = self
            if (try? attempt.next { _, _, _ in }) == true { return true }
        }
        return false
    }
}

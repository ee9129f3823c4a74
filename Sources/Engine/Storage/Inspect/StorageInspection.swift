// Offline inspection of stores for the tools. Nothing here may change a file, except LOCK when it locks a folder.
internal import CEngine
public import FileIO

/// The result of verifying one file.
public struct FileReport: Sendable, Hashable {
    /// The file's path.
    public var path: String
    /// The kind of file, such as table, manifest or data file.
    public var role: String
    /// The file's size in bytes.
    public var bytes: UInt64
    /// The number of records or entries in the file; for a manifest or checkpoint, the number of files it lists.
    public var entries: UInt64
    /// A description of the damage, or nil if the file is intact.
    public var fault: String?
}

/// The content of one file as a human-readable table.
public struct StorageDump: Sendable {
    /// Properties of the whole file.
    public var header: [(name: String, value: String)] = []
    /// The column titles.
    public var columns: [String]
    /// The rows, each with one value per column.
    public var rows: [[String]] = []
    /// Rows that were left out because of the limit.
    public var omitted = 0
    /// Why the dump ends early.
    public var fault: String?

    init(_ columns: [String]) {
        self.columns = columns
    }

    mutating func add(_ row: @autoclosure () -> [String], limit: Int) {
        if rows.count < limit { rows.append(row()) } else { omitted += 1 }
    }
}

/// Identifies, verifies and dumps the files of stores that no process has open.
public enum StorageInspection {
    /// The maximum depth of the search through subfolders.
    private static let depthMax = 6

    /// The engine that wrote a folder; nil when it is no store.
    public static func engine(
        of directory: String, fileSystem: any FileSystem
    ) throws(StorageError) -> StorageEngineKind? {
        try disk { () throws(FileIOError) in
            if try fileSystem.exists(directory + "/" + StoreFile.current.name) { return .lsm }
            return try fileSystem.exists(directory + "/" + HashLogCheckpoint.name) ? .hashlog : nil
        }
    }

    /// Checks the stores in `directory` and up to six levels below it. The stores must not be open.
    ///
    /// It checks `wal` folders too, but no segmented logs.
    /// - Complexity: O(bytes).
    public static func verify(_ directory: String, fileSystem: any FileSystem) throws(StorageError) -> [FileReport] {
        try verify(directory, fileSystem, depth: 0)
    }

    private static func verify(
        _ directory: String, _ fileSystem: any FileSystem, depth: Int
    ) throws(StorageError) -> [FileReport] {
        let names = try disk { () throws(FileIOError) in try fileSystem.list(directory) }
        // Fails if the store is open: its files could change while they are read.
        let lock = try names.contains("LOCK") ? disk { () throws(FileIOError) in try fileSystem.lock(directory) } : nil
        defer { lock?.release() }
        var reports: [FileReport] = []
        switch try engine(of: directory, fileSystem: fileSystem) {
        case .lsm: reports += verifyTree(directory, fileSystem)
        case .hashlog: reports += verifyHashLog(directory, fileSystem)
        case nil: reports += try verifyWAL(directory, fileSystem)
        }
        guard depth < depthMax else { return reports }
        for name in names {
            // Only folders can be listed.
            guard (try? fileSystem.list(directory + "/" + name)) != nil else { continue }
            reports += try verify(directory + "/" + name, fileSystem, depth: depth + 1)
        }
        return reports
    }

    /// Runs a check and makes a report of it.
    static func report(
        _ path: String, _ role: String, _ fileSystem: any FileSystem,
        _ check: (any File) throws(StorageError) -> UInt64
    ) -> FileReport {
        var report = FileReport(path: path, role: role, bytes: 0, entries: 0, fault: nil)
        do throws(StorageError) {
            let file = try disk { () throws(FileIOError) in try fileSystem.open(path, .read) }
            report.bytes = try disk { () throws(FileIOError) in try file.size() }
            report.entries = try check(file)
        } catch {
            report.fault = error.description
        }
        return report
    }

    static func verifyTree(_ directory: String, _ fileSystem: any FileSystem) -> [FileReport] {
        var state: ManifestState?
        var reports: [FileReport] = []
        let current = directory + "/" + StoreFile.current.name
        var number: UInt64 = 0
        reports.append(
            report(current, "pointer", fileSystem) { _ throws(StorageError) in
                number = try CurrentFile.read(directory: directory, fileSystem: fileSystem) ?? 0
                return 1
            })
        guard reports[0].fault == nil else { return reports }
        let path = directory + "/" + StoreFile.manifest(number).name
        reports.append(
            report(path, "manifest", fileSystem) { file throws(StorageError) in
                let loaded = try Manifest.load(from: file, number: number)
                state = loaded
                return UInt64(loaded.tables.count)
            })
        for table in state?.tables ?? [] {
            let path = directory + "/" + StoreFile.table(table.number).name
            reports.append(
                report(path, "table, level \(table.level)", fileSystem) { file throws(StorageError) in
                    try checkWhole(file, bytes: table.fileSize, checksum: table.checksum)
                    return table.entries
                })
        }
        return reports
    }

    private static func checkWhole(_ file: any File, bytes: UInt64, checksum: UInt32) throws(StorageError) {
        var position: UInt64 = 0
        var sum: UInt32 = 0
        while true {
            let from = position
            let chunk = try disk { () throws(FileIOError) in try file.read(count: 1 << 20, at: from) }
            if chunk.isEmpty { break }
            sum = strata_crc32c(sum, chunk, chunk.count)
            position += UInt64(chunk.count)
        }
        guard position == bytes, sum == checksum else {
            throw .corruption(
                path: file.path, position: min(position, bytes),
                detail: "\(position) bytes with checksum \(sum), the manifest says \(bytes) with \(checksum)")
        }
    }

    static func verifyHashLog(_ directory: String, _ fileSystem: any FileSystem) -> [FileReport] {
        var checkpoint: HashLogCheckpoint?
        var reports = [
            report(directory + "/" + HashLogCheckpoint.name, "checkpoint", fileSystem) { _ throws(StorageError) in
                checkpoint = try HashLogCheckpoint.read(directory: directory, fileSystem: fileSystem)
                return UInt64(checkpoint?.files.count ?? 0)
            }
        ]
        guard let checkpoint else { return reports }
        for entry in checkpoint.files {
            let path = directory + "/" + HashLogFile.data(entry.number).name
            reports.append(
                report(path, entry.isSealed ? "data, sealed" : "data", fileSystem) { _ throws(StorageError) in
                    let file = try HashLogStore.openFile(
                        entry, directory, fileSystem, store: checkpoint.store, cutting: false)
                    var scanner = RecordScanner(file.data, end: file.bytes)
                    var records: UInt64 = 0
                    while try scanner.next({ _, _, _ in }) { records += 1 }
                    return records
                })
        }
        return reports
    }
}

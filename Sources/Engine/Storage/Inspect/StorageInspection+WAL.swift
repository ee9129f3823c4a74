// Verifies and dumps the files of a `wal` folder that has not been migrated yet. Nothing here may change a file.
public import FileIO

extension StorageInspection {
    /// The operations in a file `wal-NNNNNN.log` of a stand-alone store that has not been migrated yet.
    public static func dumpWAL(
        _ path: String, fileSystem: any FileSystem, limit: Int
    ) throws(StorageError) -> StorageDump {
        guard let number = WALFolder.number(of: name(of: path)) else { throw foreign(path, "wal-NNNNNN.log") }
        let bytes = try WALFolder.read(path, fileSystem)
        var dump = StorageDump(["index", "operation", "key", "value bytes"])
        let scan: WALScan
        do throws(StorageError) {
            scan = try WALScan(bytes, number: number, path: path) { index, batch in
                for operation in batch {
                    let size = operation.kind == .put ? String(operation.value.count) : "-"
                    dump.add([String(index), "\(operation.kind)", text(operation.key), size], limit: limit)
                }
            }
        } catch {
            dump.fault = error.description
            return dump
        }
        guard let preamble = scan.preamble else {
            dump.header = [("log", "\(number), never begun")]
            return dump
        }
        let previous = "\(preamble.previousNumber), ending at byte \(preamble.previousEnd)"
        dump.header = [
            ("log", String(number)), ("first index", String(preamble.firstIndex)),
            ("follows log", previous + (preamble.isPreviousSynced ? "" : ", not synced")),
            ("records", String(scan.records)), ("frames", String(scan.frames)), ("ends at byte", String(scan.end)),
            ("durable up to byte", String(scan.syncedOffset)),
        ]
        return dump
    }

    /// Checks each `wal` file in a folder against its checksums and against the end that its successor states.
    static func verifyWAL(_ directory: String, _ fileSystem: any FileSystem) throws(StorageError) -> [FileReport] {
        let folder = try WALFolder(directory, fileSystem)
        var reports: [FileReport] = []
        var next: WALPreamble?
        for number in folder.numbers.reversed() {
            reports.append(
                report(folder.path(of: number), "write-ahead log", fileSystem) { _ throws(StorageError) in
                    let scan = try folder.scan(number, next: next?.previousNumber == number ? next : nil) { _, _ in }
                    next = scan.preamble
                    return scan.records
                })
        }
        return reports.reversed()
    }
}

// Verification reads all tables of one version. It blocks neither readers nor writers.
internal import CEngine
internal import FileIO

extension LSMStore {
    /// Reads every table and checks whole-file checksum, data block checksums, order and entry count.
    /// - Throws: the first thing that is wrong, named by file and position.
    public func verify() throws(StorageError) -> StoreSummary {
        let version = tree.current.version
        var summary = StoreSummary()
        for tables in version.levels {
            for table in tables {
                try table.verifyFile()
                try table.verifyEntries()
                summary.tables += 1
                summary.bytes += table.metadata.fileSize
                summary.entries += table.metadata.entries
            }
        }
        return summary
    }
}

/// Totals of the tables that ``LSMStore/verify()`` checked.
public struct StoreSummary: Hashable, Sendable {
    /// The number of tables.
    public var tables = 0
    /// The total size of the table files in bytes.
    public var bytes: UInt64 = 0
    /// The number of key versions, including deletes.
    public var entries: UInt64 = 0
}

extension Table {
    private static let verifyBytes = 1 << 20

    fileprivate func verifyFile() throws(StorageError) {
        var checksum: UInt32 = 0
        var position: UInt64 = 0
        while position < metadata.fileSize {
            let count = Int(min(UInt64(Self.verifyBytes), metadata.fileSize - position))
            let bytes = try disk { () throws(FileIOError) in try file.read(count: count, at: position) }
            guard bytes.count == count else {
                throw .corruption(path: file.path, position: position, detail: "the file ends too early")
            }
            checksum = strata_crc32c(checksum, bytes, bytes.count)
            position += UInt64(count)
        }
        guard checksum == metadata.checksum else {
            throw .corruption(
                path: file.path, position: 0, detail: "the file's checksum is not the one that the manifest has")
        }
    }

    fileprivate func verifyEntries() throws(StorageError) {
        var run = RunCursor([self])
        var last: (key: [UInt8], trailer: UInt64)?
        var entries: UInt64 = 0
        try run.seekToFirst()
        while run.isValid {
            if let last {
                let order = last.key.withUnsafeBytes { compare($0, run.key) }
                guard order < 0 || order == 0 && last.trailer > run.trailer else {
                    throw .corruption(path: file.path, position: 0, detail: "entry \(entries) is out of order")
                }
            }
            guard metadata.covers(run.key) else {
                throw .corruption(path: file.path, position: 0, detail: "entry \(entries) is outside the key range")
            }
            last = ([UInt8](run.key), run.trailer)
            entries += 1
            try run.next()
        }
        guard entries == metadata.entries else {
            throw .corruption(
                path: file.path, position: 0, detail: "\(entries) entries, the manifest says \(metadata.entries)")
        }
    }
}

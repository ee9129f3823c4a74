// Transfer checksums prove that files arrived unchanged, not that they form a readable store. This check opens them as
// a store. Opening writes to the folder, so it uses a scratch folder of hard links.
package import FileIO

/// Validates files from another node before they become this node's store.
package enum ReceivedStore {
    /// Memory for memtables and cached blocks while a store is only read once, in bytes.
    private static let memoryBytes = 4 << 20

    /// The highest sequence that a received store may have: half of the 56-bit range. A snapshot with a higher one is
    /// refused.
    package static let sequenceMax: UInt64 = 1 << 55

    /// Opens the files as a store, reads every entry, and removes the folder of links again.
    ///
    /// `names` lists the files in `folder`. `scratch` is a folder on the same file system; its content is removed.
    /// `body` inspects the open store.
    ///
    /// - Throws: corruption, missing files, unsupported versions and an exhausted store as their own cases;
    ///   ``StorageError/io(_:)`` if this node's disk fails; any error of `body`.
    /// - Complexity: O(bytes); the hash log's index and a few MiB in memory.
    package static func check(
        _ names: [String], in folder: String, scratch: String, kind: StorageEngineKind, fileSystem: any FileSystem,
        options: StoreOptions, _ body: (any StorageEngine) throws(StorageError) -> Void
    ) throws(StorageError) {
        try disk { () throws(FileIOError) in
            try fileSystem.removeTree(scratch)
            try fileSystem.createDirectory(scratch)
            for name in names { try fileSystem.link("\(folder)/\(name)", to: "\(scratch)/\(name)") }
        }
        defer { try? fileSystem.removeTree(scratch) }
        if kind == .hashlog { try scan(scratch, fileSystem) }
        let store = try openStore(kind: kind, directory: scratch, fileSystem: fileSystem, options: small(options))
        defer { store.close() }
        guard store.lastSequence <= sequenceMax else {
            throw .exhausted(
                "the store claims to have used \(store.lastSequence) sequence numbers; that is impossibly many")
        }
        if let tree = store as? LSMStore { _ = try tree.verify() }
        try body(store)
    }

    /// Verifies every record, because opening a hash log may read only its hints.
    private static func scan(_ folder: String, _ fileSystem: any FileSystem) throws(StorageError) {
        for report in try StorageInspection.verify(folder, fileSystem: fileSystem) {
            if let fault = report.fault { throw .corruption(path: report.path, position: 0, detail: fault) }
        }
    }

    private static func small(_ options: StoreOptions) -> StoreOptions {
        var options = options
        options.lsm.memtableBytes = LSMOptions.memtableBytesMin
        options.lsm.memtableHashIndex = false
        options.lsm.memoryBudgetBytes = memoryBytes
        return options
    }
}

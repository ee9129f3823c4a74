// Tells a repair where a store ends, and whether its files are whole. It reads every byte, and changes nothing.
package import FileIO

/// The folder of a store that is not open.
package struct ReadableStore: Sendable {
    package let folder: String
    package let engine: StorageEngineKind
    /// The last entry that the files cover; nil if the manifest or the checkpoint can't be read.
    package let position: LogPosition?
    /// The paths of the files that are damaged or missing.
    package let damaged: [String]

    /// Nil if the folder has no file of such a store.
    package init?(in folder: String, engine: StorageEngineKind, fileSystem: any FileSystem) throws(StorageError) {
        let names = try disk { () throws(FileIOError) in try fileSystem.exists(folder) ? fileSystem.list(folder) : [] }
        let reports: [FileReport]
        switch engine {
        case .lsm:
            guard names.contains(where: { $0 == StoreFile.current.name || $0.hasSuffix(".sst") }) else { return nil }
            position = try StorageSalvage.unlessDamaged { () throws(StorageError) in
                try StorageSalvage.manifest(in: folder, fileSystem).applied
            }
            reports = StorageInspection.verifyTree(folder, fileSystem)
        case .hashlog:
            guard names.contains(where: { $0 == HashLogCheckpoint.name || HashLogFile($0) != nil }) else { return nil }
            position = try StorageSalvage.unlessDamaged { () throws(StorageError) in
                try StorageSalvage.checkpoint(in: folder, fileSystem).applied
            }
            reports = StorageInspection.verifyHashLog(folder, fileSystem)
        }
        (self.folder, self.engine) = (folder, engine)
        let faulty = reports.filter { $0.fault != nil }.map(\.path)
        damaged = faulty.isEmpty && position == nil ? [folder] : faulty
    }
}

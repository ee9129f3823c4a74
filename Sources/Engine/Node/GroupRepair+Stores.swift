// Lets a group go on with its repaired store. The store skips the entries that are lost, and its numbers jump.
import Cluster
import FileIO
import SegmentedLog
import Storage

extension GroupRepair {
    /// Makes the numbers of the keys or of a coordinator jump, after its files were repaired.
    /// - Parameter lost: the first entry of the log that only stands in for a lost one.
    /// - Returns: the log, opened anew.
    static func skipNumbers(
        of remains: ReplicaRemains, _ engine: StorageEngineKind, lost: UInt64?, _ gaps: NumberGaps
    ) throws -> SegmentedLog {
        let (names, fileSystem) = (remains.names, remains.fileSystem)
        let store = try openStore(
            kind: engine, directory: remains.storeFolder(engine), fileSystem: fileSystem, options: StoppedStore.options)
        defer { store.close() }
        let log = try cutLog(remains.logFolder, of: names.stem, initial: nil, in: remains.directory, fileSystem) {
            log in
            let stopped = StoppedStore(store, log: log)
            guard names.isCoordinator else { return try stopped.skipRevisions(gaps, lost: lost) }
            if let group = names.group { try stopped.reconcileGroups(of: group, epoch: gaps.epoch) { _ in nil } }
        }
        // If the store's numbers could not jump, the store must still skip the lost entries.
        try StoppedStore(store, log: log).skipLostFront()
        return log
    }

    static func kindOfStore(
        in parent: String, _ engine: StorageEngineKind?, _ fileSystem: any FileSystem
    ) throws -> StorageEngineKind {
        if let engine { return engine }
        let present = try StorageEngineKind.allCases.filter { try fileSystem.exists("\(parent)/\($0.rawValue)") }
        guard present.count <= 1 else {
            throw NodeError.inconsistent(
                "there are stores of \(present.map(\.rawValue).joined(separator: " and ")) in \(parent): say with "
                    + "--engine which one the node runs with")
        }
        return present.first ?? .lsm
    }
}

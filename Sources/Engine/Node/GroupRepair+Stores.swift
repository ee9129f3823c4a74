// Accepts a data loss in a group's store or log. The intact parts are kept and adjusted so that the log continues where
// the store ends.
import Cluster
import FileIO
import SegmentedLog
import Storage

extension GroupRepair {
    /// Lets a group go on with what is left of its store and of its log.
    ///
    /// If the log ends before the store does, it restarts after the store's last entry. If the store is lost or ends
    /// before the log starts, it skips the missing entries. Damaged folders are kept.
    /// - Parameters:
    ///   - stem: the base name of the group's files in `node/raft`.
    ///   - parent: the folder that holds store and log.
    ///   - engine: the store's engine; nil selects the one whose folder exists, or `lsm` if none does.
    ///   - initial: the members that the group began with, if they are known.
    ///   - jump: makes the group's numbers jump.
    static func acceptLoss(
        ofStoreIn parent: String, stem: String, in directory: String, engine: StorageEngineKind?,
        initial: GroupMembership?, gaps: NumberGaps, fileSystem: any FileSystem, jump: (StoppedStore) throws -> Void
    ) throws(NodeError) -> Report {
        let kind = try kindOfStore(in: parent, engine, fileSystem)
        var kept: [String] = []
        var log = try openLog("\(parent)/log", &kept, fileSystem)
        let store = try openStore(kind, "\(parent)/\(kind.rawValue)", &kept, fileSystem)
        defer { store.close() }
        let front = log.firstIndex - 1
        let flushed = store.flushed
        do throws(SegmentedLogError) {
            if log.lastIndex < flushed.index {
                try log.reset(to: flushed.index, term: flushed.term, nextOffset: 0)
            }
            try fitMembers(stem, in: directory, to: log, fileSystem)
        } catch {
            throw .log(error)
        }
        let lastKept = log.lastIndex
        log = try cutLog(log.path, of: stem, initial: initial, in: directory, fileSystem) {
            try jump(StoppedStore(store, log: $0))
        }
        do throws(StorageError) {
            // If the store's numbers could not jump, the store must still skip the lost entries.
            try StoppedStore(store, log: log).skipLostFront()
        } catch {
            throw .storage(error)
        }
        var report = try settle(stem, in: directory, on: log, gaps: gaps, fileSystem: fileSystem)
        report.lastIndex = lastKept
        report.kept = kept
        report.lostFront = front > flushed.index ? flushed.index + 1...front : nil
        return report
    }

    static func kindOfStore(
        in parent: String, _ engine: StorageEngineKind?, _ fileSystem: any FileSystem
    ) throws(NodeError) -> StorageEngineKind {
        if let engine { return engine }
        let present = try onDisk { () throws(FileIOError) in
            var present: [StorageEngineKind] = []
            for kind in StorageEngineKind.allCases where try fileSystem.exists("\(parent)/\(kind.rawValue)") {
                present.append(kind)
            }
            return present
        }
        guard present.count <= 1 else {
            throw .inconsistent(
                "there are stores of \(present.map(\.rawValue).joined(separator: " and ")) in \(parent): say with "
                    + "--engine "
                    + "which one the node runs with")
        }
        return present.first ?? .lsm
    }

    /// The log, or the good frames at its front when it can't be opened.
    private static func openLog(
        _ folder: String, _ kept: inout [String], _ fileSystem: any FileSystem
    ) throws(NodeError) -> SegmentedLog {
        var options = SegmentedLog.Options()
        options.naming = .index
        let exists = try onDisk { () throws(FileIOError) in try fileSystem.exists(folder) }
        do throws(SegmentedLogError) {
            return try SegmentedLog.open(
                directory: folder, fileSystem: fileSystem, options: options, floor: exists ? LogFloor.none : nil)
        } catch {
            guard error.isDamage else { throw .log(error) }
        }
        do throws(SegmentedLogError) {
            let damaged = try DamagedFolder.keep(folder, fileSystem: fileSystem)
            kept.append(damaged)
            return try SegmentedLog.salvage(damaged, to: folder, fileSystem: fileSystem, options: options)
        } catch {
            throw .log(error)
        }
    }

    /// The store, or an empty one when its files are damaged.
    static func openStore(
        _ kind: StorageEngineKind, _ folder: String, _ kept: inout [String], _ fileSystem: any FileSystem
    ) throws(NodeError) -> any KeyValueStore {
        do throws(StorageError) {
            return try Storage.openStore(kind: kind, directory: folder, fileSystem: fileSystem)
        } catch {
            switch error {
            case .corruption, .missingFile: break
            default: throw .storage(error)
            }
        }
        do throws(SegmentedLogError) {
            kept.append(try DamagedFolder.keep(folder, fileSystem: fileSystem))
        } catch {
            throw .log(error)
        }
        do throws(StorageError) {
            return try Storage.openStore(kind: kind, directory: folder, fileSystem: fileSystem)
        } catch {
            throw .storage(error)
        }
    }
}

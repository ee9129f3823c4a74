// Where a replica's files are, and the simulator's truth about them. It looks only at copies of a disk, so that it
// never changes a run.
import FileIO
import SegmentedLog
import SimulatedIO
import Storage

struct ReplicaFiles: Hashable {
    /// `keyvalue`, `controller`, or a partition such as `events-1`.
    let name: String

    init(name: String) { self.name = name }

    /// The replica to which a file or a folder belongs, also one that was set aside; nil for the node's own files.
    init?(path: String) {
        let parts = path.split(separator: "/").dropFirst()
        guard let first = parts.first(where: { $0 != "node" && $0 != "raft" }) else { return nil }
        name = String(first.prefix { !"~@.".contains($0) })
        guard name == "keyvalue" || name == "controller" || name.contains("-") else { return nil }
    }

    var isController: Bool { name == "controller" }
    var hasStore: Bool { name == "keyvalue" || name.hasPrefix("__") }
    var folder: String { name == "keyvalue" || isController ? "data/node/\(name)" : "data/\(name)" }
    var logFolder: String { hasStore ? "\(folder)/log" : folder }

    func isStoreFolder(_ path: String) -> Bool {
        hasStore && StorageEngineKind.allCases.contains { path == "\(folder)/\($0.rawValue)" }
    }

    /// Whether any of its files has damage, however harmless. Those that were set aside don't count.
    func hasFlaws(on disk: SimulatedFileSystem) -> Bool {
        (disk.flaws(below: folder) + disk.flaws(below: "data/node/raft")).contains {
            ReplicaFiles(path: $0.path) == self && !DamagedFolder.isName($0.path)
        }
    }

    /// The file in which damage that had arrived by `time` costs data up to an entry; nil if there is none.
    ///
    /// A store's log and the controller's files don't count, because a running replica has their content in memory.
    func loss(on disk: SimulatedFileSystem, by time: UInt64, through index: UInt64) -> String? {
        guard !isController else { return nil }
        let flaws = disk.flaws(below: folder).filter { $0.mark <= time }
        for kind in hasStore ? StorageEngineKind.allCases : [] {
            let store = "\(folder)/\(kind.rawValue)"
            let found = Self.select(flaws, in: store, [".sst", ".data"])
            if let first = found.first, !Self.isReadable(kind, store, on: disk.copy(withFlaws: Set(found.map(\.mark))))
            {
                return hasWholeLog(on: disk, by: time, through: index) ? nil : first.path
            }
        }
        guard !hasStore else { return nil }
        if let base = flaws.first(where: { $0.path.hasPrefix("\(folder)/base-") }) { return base.path }
        guard let first = Self.select(flaws, in: folder, [".log"]).first else { return nil }
        return readLog(on: disk, by: time, through: index) == nil ? first.path : nil
    }

    /// Whether the store could be made anew from the log.
    func hasWholeLog(on disk: SimulatedFileSystem, by time: UInt64, through index: UInt64) -> Bool {
        readLog(on: disk, by: time, through: index) == 1
    }

    /// Returns the log's first index; nil if it can't be read up to `index`.
    private func readLog(on disk: SimulatedFileSystem, by time: UInt64, through index: UInt64) -> UInt64? {
        let flaws = Self.select(disk.flaws(below: logFolder), in: logFolder, [".log"]).filter { $0.mark <= time }
        var options = SegmentedLog.Options()
        options.naming = hasStore ? .index : .offset
        options.segmentBytes = 16 << 10
        let copy = disk.copy(withFlaws: Set(flaws.map(\.mark)))
        guard let log = try? SegmentedLog.open(directory: logFolder, fileSystem: copy, options: options),
            log.lastIndex >= index, (try? log.hash(from: log.firstIndex, through: index)) != nil
        else { return nil }
        return log.firstIndex
    }

    private static func select(_ flaws: [SimulatedFlaw], in folder: String, _ endings: [String]) -> [SimulatedFlaw] {
        flaws.filter { flaw in
            flaw.path.hasPrefix(folder + "/") && !flaw.path.dropFirst(folder.count + 1).contains("/")
                && endings.contains(where: flaw.path.hasSuffix)
        }
    }

    private static func isReadable(_ kind: StorageEngineKind, _ folder: String, on disk: SimulatedFileSystem) -> Bool {
        var options = StoreOptions()
        options.lsm.memtableBytes = 64 << 10
        guard let store = try? openStore(kind: kind, directory: folder, fileSystem: disk, options: options) else {
            return false
        }
        defer { store.close() }
        return (try? store.stateHash()) != nil
    }
}

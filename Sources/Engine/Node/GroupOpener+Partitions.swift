// Opens partitions in batches, at startup and when topics appear. Deletes their files when they move to other nodes or
// their topic is deleted. A deletion first renames the folder; if the node crashes after that, the next start completes
// it. Blocks.
import Broker
import Cluster
import FileIO
import Raft
import ReplicatedStore
import SegmentedLog
import Synchronization

extension GroupOpener {
    /// The most partitions that are opened per write of the registry. A larger topic needs several writes.
    static let partitionsPerNote = 64

    struct OpenedPartition: Sendable {
        let held: HeldPartition
        let result: Result<OpenedReplica, NodeError>
    }

    enum OpenedReplica: Sendable {
        case records(OpenedGroup, PartitionBase, trims: [RecordedTrim])
        case coordinator(OpenedCoordinator)
    }

    /// Opens partitions in batches; each partition can fail on its own. A batch is recorded in the registry before it
    /// is passed to `done`.
    /// - Parameters:
    ///   - repair: what to do about files that are known to be damaged.
    ///   - threads: open several at once.
    func open(
        _ partitions: [HeldPartition], repair: ReplicaRepair?, on threads: any BlockingExecutor,
        done: ([OpenedPartition]) -> Void
    ) {
        for first in stride(from: 0, to: partitions.count, by: Self.partitionsPerNote) {
            let batch = Array(partitions[first..<min(first + Self.partitionsPerNote, partitions.count)])
            let results = Mutex([Result<OpenedReplica, NodeError>?](repeating: nil, count: batch.count))
            threads.forEach(batch.count) { position in
                let result = Result { () throws(NodeError) in try open(batch[position], repair: repair) }
                results.withLock { $0[position] = result }
            }
            var opened = zip(batch, results.withLock { $0 }).compactMap { held, result in
                result.map { OpenedPartition(held: held, result: $0) }
            }
            do throws(NodeError) {
                try registry.note(opened.filter { (try? $0.result.get()) != nil }.map(\.held.stem))
            } catch {
                opened = opened.map { item in
                    guard case .success = item.result else { return item }
                    budget.release(item.held.group)
                    return OpenedPartition(held: item.held, result: .failure(error))
                }
            }
            done(opened)
        }
    }

    private func open(_ partition: HeldPartition, repair: ReplicaRepair?) throws(NodeError) -> OpenedReplica {
        guard budget.admit(partition.group) else {
            throw .refused(replica: partition.title, why: budget.refusal)
        }
        let files = GroupFiles(
            name: partition.stem, folder: partition.logFolder, isIndexed: partition.isCoordinator,
            initial: partition.initial, segmentBytes: partition.settings.segmentBytes,
            isOnlyReplica: partition.isOnlyReplica, isConfirmed: partition.isConfirmed)
        do throws(NodeError) {
            return try allowingForBadSectors(in: files) { () throws(NodeError) in
                try open(partition, files, repair: repair)
            }
        } catch {
            budget.release(partition.group)
            throw error
        }
    }

    private func open(_ partition: HeldPartition, _ files: GroupFiles, repair: ReplicaRepair?) throws(NodeError)
        -> OpenedReplica
    {
        let (folder, owner) = ("\(options.directory)/\(partition.title)", owner(of: partition))
        let foreign = try onDisk { () throws(FileIOError) in try owner.problem(in: folder, fileSystem) }
        if !partition.isFounder, !registry.contains(files.name) { try beginWithoutVote(files) }
        if let foreign {
            guard case .rebuild = repair else {
                throw damaged(files, try openState(of: files), foreign, mayLackEnd: true)
            }
        }
        let replica: OpenedReplica
        if partition.isCoordinator {
            replica = .coordinator(try openCoordinator(partition, files, repair: repair))
        } else {
            if foreign == nil {
                try finishInstall(files) { (manifest, log, members) throws(SnapshotFailure) in
                    try PartitionSnapshots.finishInstall(
                        manifest, of: partition.group, log: log, membershipFile: members, fileSystem: fileSystem)
                }
            }
            replica = try openRecords(of: partition.group, files, repair: repair)
        }
        try onDisk { () throws(FileIOError) in try owner.note(in: folder, fileSystem) }
        return replica
    }

    private func openRecords(of id: GroupID, _ files: GroupFiles, repair: ReplicaRepair?) throws(NodeError)
        -> OpenedReplica
    {
        let group = try open(files, repair: repair)
        do throws(SegmentedLogError) {
            let folder = BaseFolder(group.log.path, of: id, beside: membershipFile(of: files.name), on: fileSystem)
            let base = try PartitionBase(folder, before: group.log, counters: cleaning)
            return .records(group, base, trims: try RecordedTrim.all(in: group.log))
        } catch {
            throw error.isDamage ? damaged(files, group.hardStateFile, "\(error)") : .log(error)
        }
    }

    /// Completes a snapshot installation that a crash interrupted. Until then the log may be stale, short or empty.
    /// - Parameters:
    ///   - store: nil for a group whose snapshot is a state file.
    ///   - finish: installs the state and resets the log.
    func finishInstall(
        _ files: GroupFiles, store: (place: StorePlace, state: HardStateFile)? = nil,
        by finish: (SnapshotManifest, SegmentedLog, MembershipFile) throws(SnapshotFailure) -> Void
    ) throws(NodeError) {
        do {
            let manifest =
                if let place = store?.place {
                    try StoreSnapshots.recover(directory: place.folder, kind: place.engine, fileSystem: fileSystem)
                } else {
                    try SnapshotFolder.recover(directory(of: files), fileSystem: fileSystem)
                }
            guard let manifest else { return }
            let state = try store?.state ?? openState(of: files)
            let log = try openLog(of: files, floor: nil)
            try finish(manifest, log, membershipFile(of: files.name))
            var record = state.record
            record.floor = log.durableEnd
            try state.store(record)
        } catch let failure as SnapshotFailure {
            throw .snapshot(failure)
        } catch let error as SegmentedLogError {
            throw .log(error)
        } catch {
            throw .inconsistent("\(error)")
        }
    }

    private func owner(of partition: HeldPartition) -> LogOwner {
        LogOwner(title: partition.title, group: partition.group, cluster: clusterID)
    }

    /// Withholds a new replica's vote until it has caught up. The node may have held the partition before and deleted
    /// its term, vote and log.
    private func beginWithoutVote(_ files: GroupFiles) throws(NodeError) {
        let state = try openState(of: files)
        var record = state.record
        guard !record.isRecovering else { return }
        record.isRecovering = true
        do throws(SegmentedLogError) {
            try state.store(record)
        } catch {
            throw .log(error)
        }
    }

    // MARK: deletion

    private static let removedSuffix = ".removed"

    /// Deletes the files of partitions. Their groups must not run, and nobody may use them any more. May be repeated.
    func remove(_ partitions: [HeldPartition]) throws(NodeError) {
        var doomed: [(stem: String, folder: String)] = []
        for partition in partitions {
            let folder = "\(options.directory)/\(partition.title)"
            let target = "\(options.directory)/@\(partition.group.rawValue)\(Self.removedSuffix)"
            doomed.append((partition.stem, target))
            try onDisk { () throws(FileIOError) in
                // Never delete a folder that belongs to another group.
                guard try fileSystem.exists(folder), try owner(of: partition).problem(in: folder, fileSystem) == nil
                else { return }
                try fileSystem.rename(folder, to: target)
            }
        }
        try onDisk { () throws(FileIOError) in try fileSystem.syncDirectory(options.directory) }
        do throws(SegmentedLogError) {
            // The journal keeps files open, and their space would not come back.
            try journal?.release(partitions.map { "\(options.directory)/\($0.logFolder)" })
        } catch {
            throw .log(error)
        }
        try finishRemoval(of: doomed)
        for partition in partitions { budget.release(partition.group) }
    }

    /// Deletes the Raft files before the registry names, because the next start uses the names to find leftovers.
    private func finishRemoval(of doomed: [(stem: String, folder: String)]) throws(NodeError) {
        try onDisk { () throws(FileIOError) in
            for (stem, _) in doomed {
                for ending in ["state", "members", BaseFolder.evidenceEnding]
                where try fileSystem.exists("\(raftFolder)/\(stem).\(ending)") {
                    try fileSystem.remove("\(raftFolder)/\(stem).\(ending)")
                }
            }
            try fileSystem.syncDirectory(raftFolder)
        }
        try registry.forget(doomed.map(\.stem))
        try onDisk { () throws(FileIOError) in for (_, folder) in doomed { try fileSystem.removeTree(folder) } }
    }

    /// Finishes deletions that a crash interrupted; comes before any group is opened.
    func finishRemovals() throws(NodeError) {
        let names = try onDisk { () throws(FileIOError) in try fileSystem.list(options.directory) }
        for name in names where name.hasPrefix("@") && name.hasSuffix(Self.removedSuffix) {
            let number = "@" + name.dropFirst().dropLast(Self.removedSuffix.count)
            let doomed = "\(options.directory)/\(name)"
            // A stem ends with the group's number. For an old topic it is the partition's title, read from the folder's
            // owner file.
            let title = try onDisk { () throws(FileIOError) in try LogOwner.read(in: doomed, fileSystem)?.title }
            let stems = registry.names.filter { $0.hasSuffix(number) || $0 == title }
            try finishRemoval(of: stems.map { ($0, doomed) })
            try onDisk { () throws(FileIOError) in try fileSystem.removeTree(doomed) }
        }
    }
}

extension HeldPartition {
    /// Relative to the data folder.
    fileprivate var logFolder: String { isCoordinator ? "\(title)/log" : title }
}

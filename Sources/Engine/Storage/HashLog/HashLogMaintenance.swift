// A checkpoint makes applied entries durable. The order matters: sync the data files, sync the directory, replace the
// checkpoint, advance `flushed`, and only then remove the files that the new checkpoint does not name.
internal import FileIO
internal import Synchronization

/// A checkpoint that is being written, while writers go on.
struct PendingCheckpoint: Sendable {
    let content: HashLogCheckpoint
    /// The files that it names, as they were when it began.
    let files: [FileState]
    /// The files that it makes obsolete: the inputs of a merge, and those from before the store was cleared.
    let victims: [UInt32]
    let dropped: [UInt32]
}

/// Writes the checkpoints of a hash log and runs its merges. It never holds the state's lock during a sync.
struct HashLogMaintenance: ~Copyable, Sendable {
    private let log: SharedHashLog
    private let folder: StoreFolder
    private let options: HashLogOptions
    private let lock: any DirectoryLock
    private var merge: MergeJob?
    private var pace: WritePace = WritePace()
    private var retry: ReadRetry = ReadRetry()
    private var failure: StorageError?

    init(log: SharedHashLog, folder: StoreFolder, options: HashLogOptions, lock: any DirectoryLock) {
        self.log = log
        self.folder = folder
        self.options = options
        self.lock = lock
    }

    /// Does the most urgent work. Returns false if there is none.
    mutating func step(isMergePutOff: Bool) throws(StorageError) -> Bool {
        let needsCheckpoint = log.state.withLock { $0.files.unsettledCount > 0 || !$0.files.dropped.isEmpty }
        let mayMerge = !isMergePutOff && (merge != nil || hasMergeWork())
        if needsCheckpoint {
            try checkpoint()
        } else if mayMerge {
            if retry.waits() { return false }
            try mergeStep()
        } else {
            // This work can wait for memory or space. The next write reports any other failure of the disk.
            return failure == nil && !isMergePutOff && (try? giveBack()) == true
        }
        return true
    }

    mutating func close() {
        failure = .closed
        merge = nil
        lock.release()
    }

    /// Ends all writing: what the disk holds is no longer known, and a later success would prove nothing.
    private mutating func stop(_ error: StorageError) {
        failure = error.ofLaterWrites
        log.state.withLock { $0.refuseWrites(with: error.ofLaterWrites) }
    }

    // MARK: Checkpoints

    /// Makes all applied entries durable and advances `flushed`.
    mutating func checkpoint(finishing merge: MergeJob? = nil) throws(StorageError) {
        if let failure { throw failure }
        do throws(StorageError) {
            let pending = try log.state.withLock { (state) throws(StorageError) in
                try state.beginCheckpoint(finishing: merge)
            }
            for file in pending.files where file.syncedBytes < file.bytes {
                try disk { () throws(FileIOError) in try file.data.file.sync() }
            }
            for file in pending.files where file.phase == .sealed { writeHint(file, store: pending.content.store) }
            try folder.commit(HashLogCheckpoint.name, with: pending.content.encode())
            log.state.withLock { $0.finish(pending) }
            for number in pending.victims + pending.dropped {
                assert(!pending.files.contains { $0.number == number }, "the checkpoint names no file that is removed")
                folder.discard(HashLogFile.data(number).name)
                folder.discard(HashLogFile.hint(number).name)
            }
        } catch {
            if !error.isOnlyLackOfSpace { stop(error) }
            throw error
        }
    }

    /// Writes a new checkpoint if the stored one is damaged or missing, and then returns its path.
    mutating func mendCheckpoint() throws(StorageError) -> String? {
        guard failure == nil else { return nil }
        do throws(StorageError) {
            if try HashLogCheckpoint.read(directory: folder.directory, fileSystem: folder.fileSystem.device) != nil {
                return nil
            }
        } catch {
            guard error.isDamage else { throw error }
        }
        try checkpoint()
        return folder.path(HashLogCheckpoint.name)
    }

    /// Ignores errors, because a hint only speeds up the next open.
    private func writeHint(_ file: FileState, store: UInt64) {
        guard folder.hasCapacity(toRewrite: file.bytes) else { return }
        let name = HashLogFile.hint(file.number).name
        do throws(StorageError) {
            try HintFile.write(
                folder.path(name), for: file.data, dataBytes: file.bytes, store: store, fileSystem: folder.fileSystem)
        } catch {
            folder.discard(name)
        }
    }

    // MARK: Merges

    private func currentPolicy() -> MergePolicy { MergePolicy(options: options, space: folder.diskSpace) }

    func hasMergeWork() -> Bool {
        !currentPolicy().victims(among: log.state.withLock { $0.files.all }).isEmpty || fileToPurge() != nil
    }

    /// The next file to merge in order to drop deletes. Nil unless the disk has space for its copy, because such a
    /// merge may free nothing at first.
    func fileToPurge() -> UInt32? {
        guard let file = MergePolicy.fileToPurge(among: log.state.withLock { $0.files.all }) else { return nil }
        return file.liveBytes + file.tombstoneBytes <= folder.diskSpace?.scratchBytes ?? .max ? file.number : nil
    }

    private mutating func mergeStep() throws(StorageError) {
        if let failure { throw failure }
        do throws(StorageError) {
            if merge == nil {
                let affordable = fileToPurge()
                merge = try MergeJob(log, in: folder, policy: currentPolicy(), affordable: affordable)
            }
            guard let job = merge, job.isCopied else {
                try merge?.copyChunk(bytes: options.mergeStepBytes, in: log)
                return retry.noteSuccess()
            }
            try checkpoint(finishing: job)
            if job.isOutputEmpty {
                log.state.withLock { $0.removeDraft(job.output.number) }
                folder.discard(HashLogFile.data(job.output.number).name)
            }
            merge = nil
        } catch {
            if retry.retries(after: error) { return }
            if !error.isOnlyLackOfSpace { stop(error) }
            throw error
        }
    }

    /// Shrinks the index by one step, or seals a mostly dead active file; returns false if neither is due.
    private mutating func giveBack() throws(StorageError) -> Bool {
        if try log.state.withLock({ (state) throws(StorageError) in try state.shrinkIndex() }) { return true }
        let sequence = log.state.withLock { $0.sequence }
        let isQuiet = pace.endsPeriod(at: sequence) && pace.isQuiet(at: sequence)
        guard pace.isSpaceCheckDue else { return false }
        let policy = currentPolicy()
        guard isQuiet || policy.space?.isTight == true, let file = log.state.withLock({ $0.files.active }),
            policy.isWorthSealing(file)
        else { return false }
        try log.state.withLock { (state) throws(StorageError) in try state.sealActiveFile() }
        return true
    }

    // MARK: Exports

    /// Creates a store at `target` from hard links to the sealed files, which never change. The active file is sealed
    /// first, so that both stores can continue independently.
    mutating func export(to target: String) throws(StorageError) -> StoreExport {
        if let failure { throw failure }
        try log.state.withLock { (state) throws(StorageError) in try state.sealActiveFile() }
        try checkpoint()
        guard let current = try HashLogCheckpoint.read(directory: folder.directory, fileSystem: folder.fileSystem)
        else {
            throw .missingFile(path: folder.path(HashLogCheckpoint.name))
        }
        let copy = StoreFolder(directory: target, fileSystem: folder.fileSystem)
        do throws(StorageError) {
            try copy.checkIsAbsent()
        } catch {
            copy.discardDraft()
            throw error
        }
        try copy.build { (draft) throws(StorageError) in
            for entry in current.files { try disk { () throws(FileIOError) in try place(entry, in: draft) } }
            try draft.commit(HashLogCheckpoint.name, with: current.encode())
        }
        return StoreExport(position: current.applied, knownFiles: [])
    }

    private func place(_ entry: HashLogCheckpoint.Entry, in draft: StoreFolder) throws(FileIOError) {
        let name = HashLogFile.data(entry.number).name
        let hint = HashLogFile.hint(entry.number).name
        if entry.isSealed {
            try folder.fileSystem.link(folder.path(name), to: draft.path(name))
            if try folder.fileSystem.exists(folder.path(hint)) {
                try folder.fileSystem.link(folder.path(hint), to: draft.path(hint))
            }
            return
        }
        // This file was created after the export began. It still grows, so it is copied instead of linked.
        let source = try folder.fileSystem.open(folder.path(name), .read)
        let copy = try folder.fileSystem.open(draft.path(name), .create)
        var position: UInt64 = 0
        while position < entry.bytes {
            let bytes = try source.read(count: Int(min(entry.bytes - position, 1 << 20)), at: position)
            if bytes.isEmpty { break }
            try copy.write(bytes: bytes, at: position)
            position += UInt64(bytes.count)
        }
        try copy.sync()
    }
}

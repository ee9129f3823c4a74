// Makes applied entries durable. The order matters: sync the data files, sync the directory, replace the checkpoint,
// advance `flushed`, and only then remove the files that the checkpoint no longer names.
internal import FileIO
internal import Synchronization

extension HashLogStore {
    /// Makes all applied entries durable and writes a checkpoint.
    public func flush() throws(StorageError) {
        try maintenance.withLock { (maintenance) throws(StorageError) in
            if let failure = maintenance.failure { throw failure }
            try checkpoint(&maintenance)
        }
    }

    /// Checkpoints newly sealed files, or runs one step of a merge or of shrinking the index; returns false if there
    /// was nothing to do.
    ///
    /// Keep calling it while the store is idle: every 128th call without work looks for deletes in the active file.
    public func performMaintenance() throws(StorageError) -> Bool {
        try maintenance.withLock { (maintenance) throws(StorageError) in
            let needsCheckpoint = state.withLock { $0.unsettledFiles > 0 || !$0.droppedFiles.isEmpty }
            let mayMerge = !isMergePutOff.load(ordering: .relaxed) && (maintenance.merge != nil || hasMergeWork())
            if !needsCheckpoint, !mayMerge { return giveBack(&maintenance) }
            if let failure = maintenance.failure { throw failure }
            if needsCheckpoint {
                try checkpoint(&maintenance)
            } else {
                try mergeStep(&maintenance)
            }
            return true
        }
    }

    /// Pauses or resumes merging. Checkpoints continue.
    public func putOffCompaction(_ isPutOff: Bool) {
        isMergePutOff.store(isPutOff, ordering: .relaxed)
    }

    /// A finished merge takes the place of its inputs with the next checkpoint.
    struct Replacement {
        var victims: [UInt32]
        /// Nil if the merge kept no record.
        var output: UInt32?
    }

    private struct Snapshot: Sendable {
        var checkpoint: HashLogCheckpoint
        var files: [FileState]
        var droppedFiles: [UInt32]
    }

    /// Makes all applied entries durable and advances `flushed`.
    func checkpoint(_ maintenance: inout Maintenance, _ replacement: Replacement? = nil) throws(StorageError) {
        do throws(StorageError) {
            let snapshot = try state.withLock { (state) throws(StorageError) in
                if let failure = state.failure { throw failure }
                try drain(&state)
                return Self.snapshot(state, store, replacement)
            }
            for file in snapshot.files where file.syncedBytes < file.bytes {
                try disk { () throws(FileIOError) in try file.data.file.sync() }
            }
            for file in snapshot.files where file.isSealed && !file.isSettled { writeHint(file) }
            try disk { () throws(FileIOError) in
                try fileSystem.syncDirectory(directory)
                try fileSystem.replaceFile(
                    directory + "/" + HashLogCheckpoint.name, with: snapshot.checkpoint.encode())
            }
            publish(snapshot, replacement)
        } catch {
            if !error.isOnlyLackOfSpace { stop(error, &maintenance) }
            throw error
        }
    }

    private static func snapshot(_ state: borrowing State, _ store: UInt64, _ replacement: Replacement?) -> Snapshot {
        var files: [FileState] = []
        for number in state.files.keys.sorted() {
            guard var file = state.files[number] else { continue }
            if replacement?.victims.contains(number) == true { continue }
            if file.isDraft {
                guard replacement?.output == number else { continue }
                file.isSealed = true
            }
            files.append(file)
        }
        let entries = files.map { file in
            HashLogCheckpoint.Entry(
                number: file.data.number, bytes: file.bytes, isSealed: file.isSealed, sequenceMax: file.sequenceMax)
        }
        return Snapshot(
            checkpoint: HashLogCheckpoint(
                store: store, applied: state.applied, lastSequence: state.sequence, nextNumber: state.nextNumber,
                files: entries),
            files: files, droppedFiles: state.droppedFiles)
    }

    /// Ignores errors, because a hint only speeds up the next open.
    private func writeHint(_ file: FileState) {
        guard StoreFolder(directory: directory, fileSystem: fileSystem).hasCapacity(toRewrite: file.bytes) else {
            return
        }
        let path = path(.hint(file.data.number))
        do throws(StorageError) {
            try HintFile.write(path, for: file.data, dataBytes: file.bytes, store: store, fileSystem: fileSystem)
        } catch {
            try? fileSystem.remove(path)
        }
    }

    private func publish(_ snapshot: Snapshot, _ replacement: Replacement?) {
        state.withLock { state in
            for file in snapshot.files {
                let number = file.data.number
                state.files[number]?.syncedBytes = file.bytes
                if file.isSealed {
                    state.files[number]?.isSealed = true
                    state.files[number]?.isSettled = true
                    state.files[number]?.isDraft = false
                }
            }
            for victim in replacement?.victims ?? [] { state.files[victim] = nil }
            state.droppedFiles.removeFirst(snapshot.droppedFiles.count)
            state.flushed = snapshot.checkpoint.applied
        }
        // The next opening removes what can't be removed now.
        for victim in (replacement?.victims ?? []) + snapshot.droppedFiles {
            try? fileSystem.remove(path(.data(victim)))
            try? fileSystem.remove(path(.hint(victim)))
        }
    }
}

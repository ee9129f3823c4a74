// Makes small appends to many logs durable with one write. Their bytes go to each log's file without a sync, and
// together into the journal. A checkpoint later syncs the logs' files and frees the journal's space. After a crash the
// bytes are written to the files again before any log is opened, so nothing else needs to know of the journal.
// Docs/Decisions/0014-a-journal-for-many-logs.md has the rules that it keeps.
package import FileIO
import Synchronization

/// The journal of one data folder. Any thread may call it.
///
/// Locks, in the order in which they may be taken: maintenance, a log's writer, writing, stored, state.
package final class LogJournal: Sendable {
    package struct Options: Sendable {
        /// A multiple of 4 KiB, at least 32 KiB. A checkpoint begins when half of it is used.
        package var fileBytes: Int = 64 << 20
        /// The file is made once it would have saved this many syncs. A node with one busy log never has one.
        package var savingsBeforeCreation: Int = 64
        /// Sleeps for some nanoseconds. Background work calls it between steps, to leave the disk to the log writers.
        package var pause: @Sendable (UInt64) -> Void = { _ in }
        /// Calls a short closure after some nanoseconds, on any thread. Without it, only checkpoints record the end.
        package var schedule: @Sendable (UInt64, @escaping @Sendable () -> Void) -> Void = { _, _ in }

        package init() {}
    }

    package struct Statistics: Sendable {
        /// Durable writes of the journal.
        package var writes: UInt64 = 0
        /// The appends to logs that they made durable.
        package var appends: UInt64 = 0
        package var checkpoints: UInt64 = 0
    }

    /// Describes an append that a log's file has accepted but not synced.
    struct Record: Sendable {
        let file: SegmentFile
        /// The file positions of its sync markers and frames.
        let written: Range<UInt64>
        let markers: SyncMarkers
        /// Whether the log has synced or changed its file since its last append through the journal.
        let isFirst: Bool
    }

    /// A log that has records in the journal.
    private struct Entry: Sendable {
        /// The segment that a checkpoint must sync. It is nil once the log has synced that file itself.
        var file: (any File)?
        let writer: SegmentedLog.Writer
    }

    private enum Phase: Sendable {
        /// There is no file yet. It would have saved this many syncs so far.
        case absent(savings: Int)
        case creating
        case open(JournalFile)
        /// The journal takes no more appends, but a crash would still need its file.
        case closing(JournalFile)
        case closed

        var file: JournalFile? {
            switch self {
            case .open(let file), .closing(let file): file
            case .absent, .creating, .closed: nil
            }
        }
    }

    private struct State: Sendable {
        var phase: Phase = .absent(savings: 0)
        var ring: JournalRing
        /// The logs that have got records since the last checkpoint began, by their folders.
        var current: [String: Entry] = [:]
        /// The logs that the running checkpoint must sync before it may free their records.
        var syncing: [String: Entry] = [:]
        /// Grows whenever logs leave `current`. A log that was listed in this generation need not be looked up.
        var generation: UInt64 = 1
        var isCheckpointPlanned: Bool = false
        /// Whether a timer runs that will have the end recorded.
        var isEndPlanned: Bool = false
        /// The batch after the last one that has released a log.
        var releasesEnd: UInt64 = 1
        /// The first failed write or sync; final. The file then stays for the next start.
        var failure: FileIOError?
        var statistics: Statistics = Statistics()
    }

    /// The newest content of the checkpoint blocks.
    private struct Stored: Sendable {
        var front: JournalFront = JournalFront()
        /// The block that gets the next record of the end. They take turns, so that a torn write leaves the last one.
        var nextBlock: Int = 0
    }

    /// The end is recorded this many nanoseconds after a batch, which leaves half of a second for the write.
    package static let endDelay: UInt64 = 500_000_000
    /// The largest append that the journal takes. A larger one syncs its own file, because writing it twice would cost
    /// more.
    package static let appendBytesMax: Int = 64 * 1024
    /// After a failed creation, the next try waits for this many times the usual savings.
    private static let retryFactor: Int = 1000
    /// A checkpoint begins when this share of the ring is used, and aims to end before the second one is.
    private static let checkpointShares: ClosedRange<Double> = 0.5...0.75
    /// A log's bytes go to the disk in steps of this size as they come, because a write of the journal waits behind
    /// them. A checkpoint then finds less than a step in each log.
    private static let stepBytes: Int = 256 * 1024
    /// Pages between the steps of logs whose numbers follow each other. It is the golden section of a step's 64 pages,
    /// which spreads any number of logs evenly.
    private static let stepShiftPages: UInt64 = 39
    /// The pause in nanoseconds between the logs of a checkpoint that is not urgent, and between the writes that make
    /// the file.
    private static let checkpointPause: UInt64 = 4_000_000
    private static let creationPause: UInt64 = 6_000_000

    private let paths: JournalPaths
    private let id: UInt64
    private let fileSystem: any FileSystem
    private let options: Options
    private let isAllowed: @Sendable () -> Bool
    private let background: @Sendable (@escaping @Sendable () -> Void) -> Void
    /// Held while the file is made, checkpointed or removed.
    private let maintenance: Mutex<Void> = Mutex(())
    private let writing: Mutex<WriteBuffers> = Mutex(WriteBuffers())
    /// Unsafe: aligned for direct I/O, used only under `writing`, and freed in `deinit`.
    private nonisolated(unsafe) let buffer: UnsafeMutableRawBufferPointer
    /// Held while a checkpoint block is written.
    private let stored: Mutex<Stored> = Mutex(Stored())
    private let isEndDue: Atomic<Bool> = Atomic(false)
    private let state: Mutex<State>
    private let isOpen: Atomic<Bool> = Atomic(false)

    /// Creates a journal that has no file yet. The folder must have none either: see `settle`.
    /// - Parameters:
    ///   - id: a random number.
    ///   - isAllowed: whether the file may be made.
    ///   - background: runs closures later, on a thread that may block.
    package init(
        directory: String, id: UInt64, fileSystem: any FileSystem, options: Options,
        isAllowed: @escaping @Sendable () -> Bool,
        background: @escaping @Sendable (@escaping @Sendable () -> Void) -> Void
    ) {
        let block = JournalHeader.blockBytes
        precondition(options.fileBytes % block == 0 && options.fileBytes >= 8 * block, "a journal has whole blocks")
        paths = JournalPaths(directory: directory)
        (self.id, self.fileSystem, self.options) = (id, fileSystem, options)
        (self.isAllowed, self.background) = (isAllowed, background)
        let batchBytes = min(JournalHeader.batchBytesMax, JournalHeader.padded(options.fileBytes / 4))
        buffer = .allocate(byteCount: batchBytes, alignment: block)
        state = Mutex(State(ring: JournalRing(fileBytes: options.fileBytes)))
    }

    deinit { buffer.deallocate() }

    /// Whether appends may go through the journal.
    package var isReady: Bool { isOpen.load(ordering: .acquiring) }

    package var statistics: Statistics { state.withLock { $0.statistics } }

    // MARK: beginning and end

    /// Counts syncs that a journal would have saved, and has the file made once they are enough.
    package func noteMissedSavings(_ count: Int) {
        guard isAllowed() else { return }
        let isDue = state.withLock { state in
            guard case .absent(let before) = state.phase else { return false }
            let isDue = before + count >= options.savingsBeforeCreation
            state.phase = isDue ? .creating : .absent(savings: before + count)
            return isDue
        }
        if isDue { background { [self] in maintenance.withLock { _ in create() } } }
    }

    private func create() {
        guard case .creating = state.withLock({ $0.phase }) else { return }
        let space = try? fileSystem.space(at: paths.root)
        var file: JournalFile?
        if space?.using(UInt64(options.fileBytes)).isTight != true {
            // Without a journal each log syncs itself, and reports a disk that fails.
            file = try? JournalFile(
                creatingAt: paths, id: id, byteCount: options.fileBytes, fileSystem: fileSystem
            ) { options.pause(Self.creationPause) }
            if file == nil { try? paths.remove(fileSystem) }
        }
        let phase = file.map(Phase.open) ?? .absent(savings: -Self.retryFactor * options.savingsBeforeCreation)
        state.withLock { state in
            assert(state.ring.isEmpty && state.current.isEmpty, "a journal has records before it has a file")
            state.phase = phase
        }
        isOpen.store(file != nil, ordering: .releasing)
    }

    /// Syncs the logs and removes the file, so that the folder is whole without it. Later appends sync their own files.
    package func close() throws(FileIOError) {
        try maintenance.withLock { (_) throws(FileIOError) in
            isOpen.store(false, ordering: .releasing)
            writing.withLock { _ in state.withLock { $0.phase = $0.phase.file.map(Phase.closing) ?? .closed } }
            guard case .closing = state.withLock({ $0.phase }) else { return }
            try checkpoint(isUrgent: true)
            precondition(state.withLock { $0.ring.isEmpty }, "a journal is removed while logs depend on it")
            try paths.remove(fileSystem)
            state.withLock { $0.phase = .closed }
        }
    }

    // MARK: appends

    /// Whether the next checkpoint has to sync this log anyway.
    func holdsUnsyncedBytes(of log: SegmentedLog) -> Bool {
        state.withLock {
            log.writer.listedIn.load(ordering: .relaxed) == $0.generation || $0.current[log.directory]?.file != nil
        }
    }

    /// Makes the appends durable that have a record, as far as the journal has free space.
    /// - Returns: the position of the first one that does not fit, or the count.
    /// - Complexity: one durable write for each 512 KiB.
    func commit(_ appends: inout [LogAppend]) throws(FileIOError) -> Int {
        // The appends don't change. They are passed by address, because copying one would retain five references.
        var done = 0
        while done < appends.count {
            var end = done
            let isWritten = try write { batch in
                while end < appends.count, add(&appends[end], to: &batch) { end += 1 }
            } noting: { state in
                for place in done..<end { Self.list(&appends[place], in: &state) }
            }
            guard isWritten else { break }
            done = end
        }
        for place in 0..<done { Self.writeBackStep(endedBy: &appends[place]) }
        planCheckpoint { $0.ring.usedShare >= Self.checkpointShares.lowerBound }
        return done
    }

    /// Starts to write the step that an append has completed, if any. Each log's steps begin at another page, because
    /// the partitions of a topic grow at the same pace.
    private static func writeBackStep(endedBy append: inout LogAppend) {
        guard let written = append.record?.written else { return }
        let (step, page) = (UInt64(stepBytes), UInt64(JournalHeader.blockBytes))
        let shift = append.log.number * stepShiftPages * page % step
        let end = written.upperBound
        let excess = (end + shift) % step
        guard excess < end - written.lowerBound else { return }
        let count = min(step, end - excess)
        append.record?.file.startWriteback(at: end - excess - count, count: Int(count))
    }

    private static func list(_ append: inout LogAppend, in state: inout State) {
        guard let isFirst = append.record?.isFirst else { return }
        defer { assert(state.current[append.log.directory] != nil, "a checkpoint would miss a log") }
        state.statistics.appends += 1
        guard append.log.writer.listedIn.exchange(state.generation, ordering: .relaxed) != state.generation || isFirst,
            let file = append.record?.file, state.current[append.log.directory]?.file !== file
        else { return }
        state.current[append.log.directory] = Entry(file: file, writer: append.log.writer)
    }

    /// Returns false if the append has a record that does not fit.
    private func add(_ append: inout LogAppend, to batch: inout JournalBatch) -> Bool {
        guard let record = append.record else { return true }
        assert(record.file.stem.hasPrefix(paths.root), "a log lies outside the journal's data folder")
        return batch.add(
            .write, path: record.file.stem, rootBytes: paths.root.utf8.count, position: record.written.lowerBound,
            record.markers,
            append.batch.bytes)
    }

    /// Writes one batch durably. Returns false if it is empty, or if the journal is full or closed.
    /// - Parameter note: runs together with the ring's advance, so that a checkpoint sees both or neither.
    private func write(
        _ fill: (inout JournalBatch) -> Void, noting note: (inout State) -> Void
    ) throws(FileIOError) -> Bool {
        try writing.withLock { listed throws(FileIOError) in
            var batch = JournalBatch(in: buffer)
            fill(&batch)
            let (file, ring) = try state.withLock { state throws(FileIOError) -> ((any File)?, JournalRing) in
                if let failure = state.failure { throw failure }
                guard case .open(let journal) = state.phase else { return (nil, state.ring) }
                return (journal.file, state.ring)
            }
            guard let file, !batch.isEmpty, let place = ring.place(for: batch.paddedBytes) else { return false }
            let bytes = batch.finish(id: id, sequence: ring.head.sequence)
            listed.list(bytes)
            try failingForGood { () throws(FileIOError) in
                try file.write(listed.buffers, at: place, durability: .power)
            }
            let isEndPlanned = state.withLock { state in
                assert(state.ring.head.sequence == ring.head.sequence, "two writes of the journal overlap")
                state.ring.advance(by: bytes.count)
                state.statistics.writes += 1
                note(&state)
                return exchange(&state.isEndPlanned, with: true)
            }
            if !isEndPlanned { planEnd() }
            return true
        }
    }

    // MARK: what logs report

    /// The log in this folder has synced its files. When all have, the journal is emptied.
    func noteSynced(_ folder: String) {
        let wasUnsynced = state.withLock { state in
            state.current[folder]?.writer.listedIn.store(0, ordering: .relaxed)
            return state.current[folder]?.file.take() != nil
        }
        if wasUnsynced { planCheckpoint(if: Self.isIdle) }
    }

    /// A write or sync of a log has failed. The kernel reports that once, so a checkpoint's sync would prove nothing.
    func noteFailure(_ failure: FileIOError) { state.withLock { $0.failure = $0.failure ?? failure } }

    /// Voids the records of the logs in these folders, after syncing their files; durable on return.
    ///
    /// Call it before a log is cut, replaced or made anew, or a crash would bring its old bytes back. The caller must
    /// hold no log's lock.
    /// - Complexity: no I/O for a folder without records.
    package func release(_ folders: [String]) throws(SegmentedLogError) {
        let named = state.withLock { state in
            folders.filter { state.current[$0] != nil || state.syncing[$0] != nil }
                .map { (folder: $0, entries: [state.current[$0], state.syncing[$0]].compactMap(\.self)) }
        }
        guard !named.isEmpty else { return }
        try onDisk { () throws(FileIOError) in
            for entry in named.flatMap(\.entries) { try sync(entry) }
            var count = 0
            let isWritten = try write { batch in
                while count < named.count,
                    batch.add(.release, path: named[count].folder, rootBytes: paths.root.utf8.count)
                { count += 1 }
            } noting: { state in
                for (folder, _) in named[..<count] { (state.current[folder], state.syncing[folder]) = (nil, nil) }
                state.generation += 1
                state.releasesEnd = state.ring.head.sequence
            }
            // If this batch is lost, recovery must know that the older ones may be void.
            if isWritten { try storeFront() }
            guard !isWritten || count < named.count else { return }
            try maintenance.withLock { (_) throws(FileIOError) in try checkpoint(isUrgent: true) }
        }
        planCheckpoint { $0.ring.usedShare >= Self.checkpointShares.lowerBound || Self.isIdle($0) }
    }

    // MARK: the record of the end

    @inline(never) private func planEnd() {
        options.schedule(Self.endDelay) { [self] in
            state.withLock { $0.isEndPlanned = false }
            // A checkpoint may keep the background thread for seconds, so it looks at this flag between its logs.
            guard !isEndDue.exchange(true, ordering: .relaxed) else { return }
            // The next append reports a failure.
            background { [self] in try? storeEndIfDue() }
        }
    }

    private func storeEndIfDue() throws(FileIOError) {
        if isEndDue.exchange(false, ordering: .relaxed) { try storeFront() }
    }

    /// Records the ring's end, and voids the batches before `checkpoint` if there is one; durable on return.
    /// - Complexity: two durable writes for a checkpoint. Otherwise one, or none if nothing is new.
    private func storeFront(checkpoint: UInt64? = nil) throws(FileIOError) {
        try stored.withLock { stored throws(FileIOError) in
            try checkHealth()
            let first = checkpoint ?? stored.front.checkpoint
            let (journal, front) = state.withLock {
                (
                    $0.phase.file,
                    JournalFront(checkpoint: first, end: $0.ring.head.sequence, releasesEnd: $0.releasesEnd)
                )
            }
            guard let journal, front != stored.front else { return }
            let blocks = checkpoint == nil ? stored.nextBlock...stored.nextBlock : 0...1
            try failingForGood { () throws(FileIOError) in try journal.store(front, inBlocks: blocks) }
            stored = Stored(front: front, nextBlock: 1 - blocks.upperBound)
        }
    }

    // MARK: checkpoints

    private static func isIdle(_ state: State) -> Bool { state.current.values.allSatisfy { $0.file == nil } }

    private func planCheckpoint(if isDue: (State) -> Bool) {
        let isNew = state.withLock { state in
            guard !state.isCheckpointPlanned, !state.ring.isEmpty, state.failure == nil, isDue(state) else {
                return false
            }
            state.isCheckpointPlanned = true
            return true
        }
        guard isNew else { return }
        background { [self] in
            // The next append reports a failure.
            maintenance.withLock { _ in try? checkpoint(isUrgent: false) }
            state.withLock { $0.isCheckpointPlanned = false }
            planCheckpoint(if: Self.isIdle)
        }
    }

    /// Syncs the logs that have records, and then voids those records. Appends go on meanwhile. The caller holds
    /// `maintenance`.
    private func checkpoint(isUrgent: Bool) throws(FileIOError) {
        try checkHealth()
        let (journal, ring, entries) = state.withLock { state in
            assert(state.syncing.isEmpty, "two checkpoints overlap")
            assert(state.current.isEmpty || !state.ring.isEmpty, "a log is listed without a record")
            state.syncing = exchange(&state.current, with: [:])
            state.generation += 1
            return (state.phase.file, state.ring, state.syncing)
        }
        guard journal != nil, !ring.isEmpty else { return }
        let unsynced = entries.sorted { $0.key < $1.key }.map(\.value).filter { $0.file != nil }
        for (number, entry) in unsynced.enumerated() {
            if !isUrgent, hasTime(progress: Double(number + 1) / Double(unsynced.count)) {
                options.pause(Self.checkpointPause)
            }
            try sync(entry)
            try storeEndIfDue()
        }
        try storeFront(checkpoint: ring.head.sequence)
        state.withLock { state in
            state.ring.free(before: ring.head)
            state.syncing = [:]
            state.statistics.checkpoints += 1
        }
    }

    /// Whether the ring fills more slowly than the checkpoint goes on.
    /// - Parameter progress: the share of the checkpoint that is done after the next log.
    private func hasTime(progress: Double) -> Bool {
        let shares = Self.checkpointShares
        let allowed = shares.lowerBound + progress * (shares.upperBound - shares.lowerBound)
        return state.withLock { $0.ring.usedShare } < allowed
    }

    private func sync(_ entry: Entry) throws(FileIOError) {
        guard let file = entry.file else { return }
        try failingForGood { () throws(FileIOError) in try file.sync() }
        // A write of the log itself may have got this sync's error. Wait for the log's lock: the log reports the error
        // before it unlocks.
        entry.writer.withLock { _ in }
    }

    private func checkHealth() throws(FileIOError) {
        if let failure = state.withLock({ $0.failure }) { throw failure }
    }

    private func failingForGood(_ operation: () throws(FileIOError) -> Void) throws(FileIOError) {
        do throws(FileIOError) {
            try operation()
        } catch {
            noteFailure(error)
            throw error
        }
    }
}

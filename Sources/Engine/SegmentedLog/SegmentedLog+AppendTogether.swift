// Appends to several logs at once. Small durable appends share one write of their journal. The others form one I/O
// batch, and share one submission and one wait. Each log is checked, and fails, on its own. The logs may be written in
// any order.
public import FileIO
import Synchronization

/// One log's share of ``SegmentedLog/append(together:)``.
public struct LogAppend: Sendable {
    /// The log to append to.
    public let log: SegmentedLog
    /// The frames to append; they must continue the log.
    public let batch: FrameBatch
    /// How durable the frames must be when the append returns.
    public let durability: WriteDurability
    /// The error of this append; nil if it succeeded.
    public var failure: SegmentedLogError?
    /// Whether the journal made it durable, and not a sync of its own file.
    package fileprivate(set) var isJournaled: Bool = false
    /// Set while the log's file has taken the append for the journal.
    fileprivate(set) var record: LogJournal.Record?

    // Both are inlined, because a call on an append in an array would copy it.
    @inline(__always) fileprivate var isPending: Bool {
        guard case .none = record, case .none = failure else { return false }
        return !batch.isEmpty
    }

    @inline(__always) fileprivate func suits(_ journal: LogJournal) -> Bool {
        log.journal === journal && durability == .power && isPending && batch.byteCount <= LogJournal.appendBytesMax
    }

    // The steps of an append are methods that run in place in the array, so that they borrow its log and its batch
    // without a copy.

    @inline(never) fileprivate mutating func performAlone() {
        do throws(SegmentedLogError) { try log.append(batch, durability: durability) } catch { failure = error }
    }

    @inline(never) fileprivate mutating func writeBehind() {
        do throws(SegmentedLogError) { record = try log.appendBehind(batch) } catch { failure = error }
    }

    /// Ends an append that has a record. The log syncs its own file if the journal was full.
    @inline(never) fileprivate mutating func finish(isJournaled: Bool) {
        self.isJournaled = isJournaled
        guard !isJournaled else { return log.noteDurable(through: batch.lastIndex) }
        do throws(SegmentedLogError) { try log.sync() } catch { fail(error) }
    }

    fileprivate mutating func fail(_ error: SegmentedLogError) {
        log.poison(error)
        failure = error
    }

    /// Describes an append without performing it.
    public init(_ log: SegmentedLog, _ batch: FrameBatch, durability: WriteDurability) {
        self.log = log
        self.batch = batch
        self.durability = durability
    }
}

extension SegmentedLog {
    /// The most writes in one batch. Each holds its log's lock and some stack until the batch ends.
    private static let togetherMax = 64

    /// The I/O of appends that go together. All writes are in flight at once, and then all syncs, so that the device
    /// can serve many of them with one flush of its cache.
    private struct Staged {
        var writes: [FileOperation] = []
        var syncs: [FileOperation] = []
    }

    /// Appends to distinct logs and waits for all of them. One log's failure does not affect the others.
    /// - Complexity: two submissions for up to 64 logs or 8 MiB, on a backend that takes batches.
    public static func append(together appends: inout [LogAppend]) {
        for place in appends.indices { appends[place].failure = nil }
        defer { for place in appends.indices { appends[place].record = nil } }
        if !appends.isEmpty, appends[0].log.isJournalReady, let journal = appends[0].log.journal {
            append(&appends, through: journal)
        }
        guard appends.indices.contains(where: { appends[$0].isPending }) else { return }
        guard appends.count > 1 else { return appends[0].performAlone() }
        var start = 0
        while start < appends.count {
            var (end, bytes) = (start, 0)
            while end < min(start + togetherMax, appends.count), bytes < directBytes.upperBound {
                if appends[end].isPending { bytes += appends[end].batch.byteCount }
                end += 1
            }
            var staged = Staged()
            stage(&appends, start..<end, &staged)
            start = end
        }
    }

    /// Performs the appends that gain from the journal.
    private static func append(_ appends: inout [LogAppend], through journal: LogJournal) {
        // A log that is alone would be written twice for the same single sync. It stays in the journal only until the
        // next checkpoint, which spares it a file that grows with each sync.
        guard let first = appends.indices.first(where: { appends[$0].suits(journal) }),
            (first + 1..<appends.count).contains(where: { appends[$0].suits(journal) })
                || journal.holdsUnsyncedBytes(of: appends[first].log)
        else { return }
        for place in first..<appends.count where appends[place].suits(journal) {
            appends[place].writeBehind()
        }
        let committed = Result { () throws(SegmentedLogError) in
            try onDisk { () throws(FileIOError) in try journal.commit(&appends) }
        }
        for place in first..<appends.count {
            guard case .some = appends[place].record else { continue }
            switch committed {
            case .success(let end): appends[place].finish(isJournaled: place < end)
            case .failure(let error): appends[place].fail(error)
            }
        }
    }

    fileprivate func noteDurable(through index: UInt64) { state.withLock { $0.noteDurable(through: index) } }

    /// Appends a batch without making it durable, and perhaps without writing it yet.
    /// - Returns: its record for the journal; nil, and nothing is written, if older bytes need a sync of the file.
    fileprivate func appendBehind(_ batch: FrameBatch) throws(SegmentedLogError) -> LogJournal.Record? {
        try mutate { writer throws(SegmentedLogError) in
            let append = try begin(&writer, batch, .process)
            let start = append.start
            guard start.durableIndex == start.end.lastIndex, writer.suitsJournal else { return nil }
            let file = activeFile
            try onDisk { () throws(FileIOError) in
                try file.writeBehind(append.markers, batch.bytes, at: start.position)
            }
            finish(&writer, append, batch, writtenAs: nil)
            return LogJournal.Record(
                file: file,
                written: start.position..<start.position + UInt64(append.markers.byteCount + batch.byteCount),
                markers: append.markers, isFirst: writer.noteJournaled())
        }
    }

    /// Begins the first append, recurses for the others, and finishes after the innermost call has written them all.
    /// The recursion keeps each log locked and its buffers valid. Only the logs' writer thread ever locks several logs.
    private static func stage(_ appends: inout [LogAppend], _ range: Range<Int>, _ staged: inout Staged) {
        guard let first = range.first else {
            if !staged.writes.isEmpty { appends[0].log.fileSystem.perform(&staged.writes) }
            if !staged.syncs.isEmpty { appends[0].log.fileSystem.perform(&staged.syncs) }
            return
        }
        let (log, batch, durability) = (appends[first].log, appends[first].batch, appends[first].durability)
        let rest = range.dropFirst()
        var isStaged = false
        do throws(SegmentedLogError) {
            if appends[first].isPending {
                try log.mutate { writer throws(SegmentedLogError) in
                    let append = try log.begin(&writer, batch, durability)
                    let file = try onDisk { () throws(FileIOError) in try log.activeFile.flushed() }
                    let blocks = log.blockWrite(writer, append, batch)
                    isStaged = true
                    let (write, sync) = (staged.writes.count, staged.syncs.count)
                    if append.needsSync { staged.syncs.append(FileOperation(file, .sync)) }
                    append.withBuffers(batch, &writer) { buffers in
                        let start = append.start.position
                        staged.writes.append(
                            blocks?.operation
                                ?? FileOperation(file, .write(buffers, at: start, durability: append.ownDurability)))
                        stage(&appends, rest, &staged)
                    }
                    try onDisk { () throws(FileIOError) in
                        try blocks?.check(staged.writes[write], orWriteTo: file)
                        if blocks == nil { _ = try staged.writes[write].get() }
                        if append.needsSync { _ = try staged.syncs[sync].get() }
                    }
                    log.finish(&writer, append, batch, writtenAs: blocks)
                }
            }
        } catch {
            appends[first].failure = error
        }
        if !isStaged { stage(&appends, rest, &staged) }
    }
}

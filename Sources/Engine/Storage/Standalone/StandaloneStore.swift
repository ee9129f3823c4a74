// Concurrent writes are logged and synced together (group commit). The store must never acknowledge a write before it
// has the requested durability, nor apply one that the log does not hold.
public import FileIO
internal import SegmentedLog
internal import Synchronization

/// How a ``StandaloneStore`` is set up.
public struct StandaloneOptions: Sendable, Hashable {
    /// The storage engine.
    public var engine = StorageEngineKind.lsm
    /// The storage engine's options.
    public var store = StoreOptions()
    /// Bytes of a log segment, whose space is reserved when it is begun.
    public var logSegmentBytes = 64 << 20
    /// The encoded size at which a commit group is full. Further writes wait for the next group.
    public var groupBytesMax = 1 << 20
    /// Seconds that a write waits for other writers before it fails. If its group has started, its outcome is unknown.
    public var waitSecondsMax = 30

    /// Creates the default options.
    public init() {}

    var log: SegmentedLog.Options {
        var options = SegmentedLog.Options()
        options.segmentBytes = UInt64(max(logSegmentBytes, 0))
        options.frameBytesMax = StandaloneStore.batchBytesMax + FrameHeader.byteCount
        options.naming = .index
        options.reservesSegments = true
        return options
    }
}

/// A key-value store with its own write-ahead log, for use without a cluster.
///
/// ```swift
/// let store = try StandaloneStore.open(directory: "data", fileSystem: fileSystem, options: StandaloneOptions())
/// try store.write(batch, durability: .power)
/// ```
///
/// If the disk is too full to reserve space, for example for a log segment, the write may be retried. An error later in
/// the write makes the store read-only until it is reopened. That includes a hash log that fails to apply it.
///
/// Any thread may write and read. One background thread calls ``performMaintenance()``. Under heavy writes two are
/// faster: one for ``performFlush()`` and one for ``performCompaction()``.
public final class StandaloneStore: Sendable {
    /// The largest encoded batch, in bytes.
    public static let batchBytesMax = 1 << 30

    /// The engine, for reads.
    public var engine: any KeyValueStore { storageEngine }
    let storageEngine: any StorageEngine
    private let options: StandaloneOptions
    private let log: SegmentedLog
    private let writer = Mutex(Writer())
    private let lock: any DirectoryLock
    private let gate = GroupGate()
    private let queue = Queue()

    /// The state that a group's leader uses.
    private struct Writer {
        /// The group's log frames.
        var frames = FrameBatch()
        /// Why writing stopped for good, unless the log itself knows.
        var failure: String?

        /// Empties the frames; the memory of a few large batches is not kept.
        mutating func beginGroup() {
            if frames.byteCount > 4 << 20 { frames = FrameBatch() } else { frames.removeAll() }
        }
    }

    /// Guarded by the gate.
    private final class Queue: @unchecked Sendable {
        // @unchecked: touched only between the gate's lock and unlock.
        var waiting: [Write] = []
        var hasLeader = false
    }

    /// One write on its way. The leader of its group fills in the outcome.
    private final class Write: @unchecked Sendable {
        // @unchecked: the outcome is set and read only with the gate locked.
        let batch: WriteBatch
        let durability: WriteDurability
        var outcome: Result<UInt64, StorageError>?

        init(_ batch: WriteBatch, _ durability: WriteDurability) {
            self.batch = batch
            self.durability = durability
        }
    }

    init(engine: any StorageEngine, options: StandaloneOptions, log: SegmentedLog, lock: any DirectoryLock) {
        storageEngine = engine
        self.options = options
        self.log = log
        self.lock = lock
    }

    /// Writes a batch; visible to readers and as durable as asked for on return.
    /// - Returns: the sequence of its first operation.
    /// - Throws: after an error of the disk the store is read-only, unless only reserving space failed. An error that
    ///   speaks of an unknown outcome means that the write may still happen.
    @discardableResult
    public func write(_ batch: WriteBatch, durability: WriteDurability) throws(StorageError) -> UInt64 {
        guard batch.bytes.count <= Self.batchBytesMax else {
            throw .invalidBatch("\(batch.bytes.count) bytes are more than \(Self.batchBytesMax); split it")
        }
        gate.lock()
        if !queue.hasLeader, queue.waiting.isEmpty { return try writeAlone(batch, durability) }
        let write = Write(batch, durability)
        queue.waiting.append(write)
        if queue.hasLeader {
            let isOver = gate.wait(seconds: options.waitSecondsMax) { write.outcome != nil || !queue.hasLeader }
            if !isOver {
                let isQueued = queue.waiting.contains { $0 === write }
                queue.waiting.removeAll { $0 === write }
                gate.unlock()
                throw late(isUnknown: !isQueued)
            }
        }
        // A long queue takes several groups.
        while write.outcome == nil { lead() }
        let outcome = write.outcome
        gate.unlock()
        guard let outcome else { preconditionFailure("whoever leads does so until its own write is done") }
        return try outcome.get()
    }

    /// The fast path for a lone writer, without a queue entry or a hand-off. The gate must be locked on entry.
    private func writeAlone(_ batch: WriteBatch, _ durability: WriteDurability) throws(StorageError) -> UInt64 {
        queue.hasLeader = true
        gate.unlock()
        defer {
            gate.lock()
            queue.hasLeader = false
            let isAwaited = !queue.waiting.isEmpty
            gate.unlock()
            if isAwaited { gate.wakeAll() }
        }
        return try writer.withLock { (writer) throws(StorageError) in
            let index = log.lastIndex + 1
            writer.beginGroup()
            writer.frames.append(batch, at: index)
            try commit(&writer, durability)
            return try apply(batch, index, &writer)
        }
    }

    /// Brings the writer's frames into the log.
    private func commit(_ writer: inout Writer, _ durability: WriteDurability) throws(StorageError) {
        if let failure = writer.failure { throw .readOnly(failure) }
        let frames = writer.frames
        try onLog { () throws(SegmentedLogError) in try log.append(frames, durability: durability) }
        guard durability == .power else { return }
        // The sync marker distinguishes damage to the newest entries from a torn write. The entries are already
        // durable, so the caller sees no error if this fails; the log then refuses further writes.
        _ = try? log.markEnd(durability: .process)
    }

    private func apply(
        _ batch: WriteBatch, _ index: UInt64, _ writer: inout Writer
    ) throws(StorageError) -> UInt64 {
        do throws(StorageError) {
            return try engine.apply(batch, at: LogPosition(index: index, term: 0))
        } catch {
            // The log holds it, so only reopening can make the two agree again.
            if writer.failure == nil { writer.failure = error.description }
            throw error
        }
    }

    private func late(isUnknown: Bool) -> StorageError {
        let outcome = isUnknown ? "whether the write happens is unknown" : "the write was not made"
        return .io(
            FileIOError(
                operation: .sync, path: log.path, reason: .other,
                detail: "the disk took longer than \(options.waitSecondsMax) s; \(outcome)"))
    }

    /// Commits one group of waiting writes. Unlocks the gate meanwhile.
    private func lead() {
        assert(!queue.hasLeader, "one group commits at a time")
        queue.hasLeader = true
        let group = takeGroup()
        gate.unlock()
        let outcomes = writer.withLock { writer in commit(group, &writer) }
        gate.lock()
        for (write, outcome) in zip(group, outcomes) { write.outcome = outcome }
        queue.hasLeader = false
        gate.wakeAll()
    }

    private func takeGroup() -> [Write] {
        var bytes = 0
        var count = 0
        while count < queue.waiting.count, count == 0 || bytes < options.groupBytesMax {
            bytes += queue.waiting[count].batch.bytes.count
            count += 1
        }
        let group = Array(queue.waiting.prefix(count))
        queue.waiting.removeFirst(count)
        return group
    }

    private func commit(_ group: [Write], _ writer: inout Writer) -> [Result<UInt64, StorageError>] {
        let first = log.lastIndex + 1
        writer.beginGroup()
        for (position, write) in group.enumerated() { writer.frames.append(write.batch, at: first + UInt64(position)) }
        do throws(StorageError) {
            try commit(&writer, group.contains { $0.durability == .power } ? .power : .process)
        } catch {
            return Array(repeating: .failure(error), count: group.count)
        }
        return group.enumerated().map { position, write in
            do throws(StorageError) {
                // After the engine refuses a write, no later one is applied.
                if let failure = writer.failure { throw .readOnly(failure) }
                return .success(try apply(write.batch, first + UInt64(position), &writer))
            } catch {
                return .failure(error)
            }
        }
    }

    /// Returns the newest value of `key`, or nil if there is none.
    public func get(_ key: [UInt8]) throws(StorageError) -> [UInt8]? { try engine.get(key) }

    /// Returns up to `limit` entries in key order, from `from` (included) to `to` (excluded; nil for no end).
    public func scan(from: [UInt8], to: [UInt8]?, limit: Int) throws(StorageError) -> [KeyValue] {
        try engine.scan(from: from, to: to, limit: limit)
    }

    /// True when writers should slow down; see ``KeyValueStore/needsBackpressure``.
    public var needsBackpressure: Bool { engine.needsBackpressure }

    /// Does one unit of background work of the engine or the log; false when there is nothing to do.
    public func performMaintenance() throws(StorageError) -> Bool {
        if try trim() { return true }
        return try engine.performMaintenance()
    }

    /// Writes one full memtable out; false when there is none.
    public func performFlush() throws(StorageError) -> Bool { try engine.performFlush() }

    /// Does one unit of the other background work; false when none is due.
    public func performCompaction() throws(StorageError) -> Bool {
        if try trim() { return true }
        return try engine.performCompaction()
    }

    /// Gives back log segments that the engine no longer needs; false when there is none.
    private func trim() throws(StorageError) -> Bool {
        let needed = engine.flushed.index + 1
        guard log.canTrim(before: needed) else { return false }
        try onLog { () throws(SegmentedLogError) in try log.trim(before: needed) }
        return true
    }

    /// Writes everything into the engine's files, so that opening has nothing to replay.
    public func flush() throws(StorageError) {
        try engine.flush()
    }

    /// Releases the folder. A power cut may still lose writes that did not ask for the durability `power`.
    public func close() {
        writer.withLock { writer in
            // A failure only wastes space until maintenance trims the reopened log.
            _ = try? trim()
            if writer.failure == nil { writer.failure = "the store was closed" }
        }
        engine.close()
        lock.release()
    }
}

extension FrameBatch {
    /// Adds a write as a store's log holds it.
    fileprivate mutating func append(_ batch: WriteBatch, at index: UInt64) {
        batch.bytes.withUnsafeBytes {
            append(kind: .command, index: index, term: 0, baseOffset: 0, recordCount: 0, payload: $0)
        }
    }
}

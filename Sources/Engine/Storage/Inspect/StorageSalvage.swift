// A salvage changes no file in the damaged folder, except LOCK. It reports the data that it can't read. The result may
// lack acknowledged writes, and may hold older values in their place, so a replica should rather be rebuilt from its
// peers.
public import FileIO
internal import SegmentedLog

/// The result of a salvage.
public struct SalvageReport: Sendable {
    /// The engine of both the damaged and the new store.
    public var engine: StorageEngineKind
    /// Live keys in the new store, without the rows that a node keeps for itself.
    public var keys = 0
    /// Versions that were read, older ones included.
    public var entries: UInt64 = 0
    /// A description of each part that could not be read.
    public var losses: [String] = []
}

/// Knows the rows of a store's owner, and replaces those without which the others can't be used.
package protocol SalvageMender: AnyObject {
    /// Sees the value of a row that is saved. A newer version may follow.
    func note(value: UnsafeRawBufferPointer)
    /// Returns the rows to add to a salvaged store that has lost some.
    func missingRows(in store: any StorageEngine) throws(StorageError) -> WriteBatch
}

/// Copies the readable content of a damaged store into a new store.
public enum StorageSalvage {
    /// The number of operations from which a batch of the new store may be written.
    private static let batchOperations = 1000

    /// Copies every readable key of the store in `directory`, with its log when it has one of its own, into a new store
    /// of the same kind in `destination`, which must not exist or be empty. Fails if the store is open.
    ///
    /// Holds all keys, one batch of values and at most one table in memory.
    public static func salvage(
        _ directory: String, to destination: String, fileSystem: any FileSystem, options: StoreOptions = StoreOptions(),
        logSegmentBytes: Int = StandaloneOptions().logSegmentBytes
    ) throws(StorageError) -> SalvageReport {
        let hasLog = try disk { () throws(FileIOError) in try fileSystem.exists(directory + "/log") }
        let hasWAL = try disk { () throws(FileIOError) in try fileSystem.exists(directory + "/wal") }
        let isAlone = hasLog || hasWAL
        let source = isAlone ? directory + "/store" : directory
        let outerLock = try isAlone ? lock(directory, fileSystem) : nil
        defer { outerLock?.release() }
        let storeLock = try lock(source, fileSystem)
        defer { storeLock?.release() }
        guard let engine = try StorageInspection.engine(of: source, fileSystem: fileSystem) else {
            throw .missingFile(path: "\(source)/CURRENT or CHECKPOINT")
        }
        try disk { () throws(FileIOError) in
            try fileSystem.createDirectory(destination)
            guard try fileSystem.list(destination).isEmpty else {
                throw FileIOError(
                    operation: .createDirectory, path: destination, reason: .alreadyExists, detail: "it is not empty")
            }
        }
        let target = Target()
        if isAlone {
            var alone = StandaloneOptions()
            alone.engine = engine
            alone.store = options
            alone.logSegmentBytes = logSegmentBytes
            target.alone = try StandaloneStore.open(
                directory: destination, fileSystem: fileSystem, options: alone)
            target.store = target.alone?.storageEngine
        } else {
            target.store = try openStore(
                kind: engine, directory: destination, fileSystem: fileSystem, options: options)
        }
        var report = SalvageReport(engine: engine)
        let applied = try read(source, fileSystem, orElse: nil, target, &report)
        // Versions in a log are newer than any in the store's files.
        var sequence: UInt64 = 1 << 56
        if hasWAL { try readWAL(directory + "/wal", fileSystem, above: applied.index, &sequence, target, &report) }
        if hasLog { try readLog(directory + "/log", fileSystem, above: applied.index, &sequence, target, &report) }
        try target.finish(at: applied)
        report.keys = target.keyCount
        return report
    }

    /// Copies the readable rows of a replica's store into a new store in `destination`, which must not exist.
    /// - Parameters:
    ///   - source: shows the damaged store, which must not be open.
    ///   - assumed: the entry at which the new store ends, if the damaged one no longer says where it ends.
    package static func salvage(
        _ store: ReadableStore, on source: any FileSystem, to destination: String, on fileSystem: any FileSystem,
        orElse assumed: LogPosition, mender: any SalvageMender, options: StoreOptions
    ) throws(StorageError) -> SalvageReport {
        let target = Target()
        target.mender = mender
        target.store = try openStore(
            kind: store.engine, directory: destination, fileSystem: fileSystem, options: options)
        defer { target.store?.close() }
        var report = SalvageReport(engine: store.engine)
        let applied = try read(store.folder, source, orElse: assumed, target, &report)
        if !report.losses.isEmpty { try target.mend(before: applied) }
        try target.finish(at: applied)
        report.keys = target.keyCount
        return report
    }

    /// Locks a folder that has a LOCK file. Fails only if the lock is held: a damaged disk is often read-only or full,
    /// and that must not prevent a salvage.
    private static func lock(
        _ directory: String, _ fileSystem: any FileSystem
    ) throws(StorageError) -> (any DirectoryLock)? {
        try disk { () throws(FileIOError) -> (any DirectoryLock)? in
            do throws(FileIOError) {
                return try fileSystem.exists(directory + "/LOCK") ? fileSystem.lock(directory) : nil
            } catch {
                if error.reason == .locked { throw error }
                return nil
            }
        }
    }

    /// The new store, and which version of each key it has.
    final class Target {
        var store: (any StorageEngine)?
        var mender: (any SalvageMender)?
        var alone: StandaloneStore?
        var sequences: [[UInt8]: (sequence: UInt64, isPut: Bool)] = [:]
        /// The old store's last sequence. The new one ends there too, because clients have seen these numbers.
        var lastSequence: UInt64 = 0
        private var batch = WriteBatch()
        /// The old store's applied index, if the log is external. It is reserved for the last batch.
        private var lastIndex = UInt64.max
        private var batchBytesMin: UInt64 = 0

        var keyCount: Int { sequences.count { $0.value.isPut && !$0.key.starts(with: ReservedKeys.prefix) } }

        /// Spreads the old store's bytes over its log indexes. Each batch uses one index, and replay would skip entries
        /// if the new store ended beyond the old one.
        func plan(bytes: UInt64, upTo applied: LogPosition) {
            guard alone == nil else { return }
            // The mender's rows need an index of their own.
            lastIndex = mender == nil ? applied.index : max(applied.index, 1) - 1
            batchBytesMin = bytes / max(applied.index, 1)
        }

        func add(
            _ key: [UInt8], _ sequence: UInt64, _ isPut: Bool, _ value: UnsafeRawBufferPointer
        ) throws(StorageError) {
            if let known = sequences[key], known.sequence >= sequence { return }
            // This comes first, so that a batch is left to carry the last sequence.
            if batch.count >= batchOperations, batch.bytes.count >= batchBytesMin { try push() }
            sequences[key] = (sequence, isPut)
            if isPut {
                guard value.count <= StorageLimits.valueBytesMax else { throw .valueTooLong(bytes: value.count) }
                key.withUnsafeBytes { batch.putRow(key: $0, value: value) }
                mender?.note(value: value)
            } else {
                batch.deleteRow(key: key)
            }
        }

        func removeRange(from: [UInt8], to: [UInt8], _ sequence: UInt64) throws(StorageError) {
            let none = UnsafeRawBufferPointer(start: nil, count: 0)
            let covered = sequences.keys.filter {
                !$0.lexicographicallyPrecedes(from) && $0.lexicographicallyPrecedes(to)
            }
            for key in covered.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
                try add(key, sequence, false, none)
            }
        }

        func push() throws(StorageError) {
            guard !batch.isEmpty, let store else { return }
            if let alone {
                try alone.write(batch, durability: .process)
            } else {
                guard store.applied.index + 1 < lastIndex else { return }
                _ = try store.apply(batch, at: LogPosition(index: store.applied.index + 1, term: 0))
            }
            batch.removeAll()
            while store.needsBackpressure { if try !store.performMaintenance() { break } }
        }

        /// Writes the rows that were read, and leaves the mender's rows for the last batch.
        func mend(before applied: LogPosition) throws(StorageError) {
            guard let store, let mender, store.applied.index + 1 < applied.index else { return }
            _ = try store.apply(batch, at: LogPosition(index: applied.index - 1, term: 0))
            batch = try mender.missingRows(in: store)
        }

        /// Flushes and closes the new store. If its log is external, first advances it to the old store's position.
        func finish(at applied: LogPosition) throws(StorageError) {
            guard let store else { return }
            // A skip needs an entry, and a store with a log of its own writes none for an empty batch.
            if sequences.isEmpty, alone != nil, lastSequence > 0 { batch.deleteRow(key: [0] as [UInt8]) }
            // A store that has used up its sequences is salvaged in order to begin them again.
            if lastSequence <= ReceivedStore.sequenceMax {
                try store.skipSequences(through: lastSequence - min(lastSequence, UInt64(batch.count)))
            }
            try push()
            if alone == nil, applied.index > store.applied.index {
                _ = try store.apply(batch, at: applied)
            }
            try store.flush()
            if let alone { alone.close() } else { store.close() }
            self.store = nil
        }
    }

    /// Replays what a `wal` folder still holds, on top of the store.
    private static func readWAL(
        _ directory: String, _ fileSystem: any FileSystem, above applied: UInt64, _ sequence: inout UInt64,
        _ target: Target, _ report: inout SalvageReport
    ) throws(StorageError) {
        let folder = try WALFolder(directory, fileSystem)
        var last = applied
        for number in folder.numbers {
            // Collected first, so that an error of the new store is not reported as a loss.
            var batches: [WriteBatch] = []
            do throws(StorageError) {
                try folder.scan(number) { index, batch in
                    guard index > last else { return }
                    batches.append(batch)
                    last = index
                }
            } catch {
                report.losses.append(error.description)
            }
            for batch in batches { try add(batch, &sequence, target, &report) }
        }
    }

    /// Replays what the log still holds, on top of the store.
    private static func readLog(
        _ directory: String, _ fileSystem: any FileSystem, above applied: UInt64, _ sequence: inout UInt64,
        _ target: Target, _ report: inout SalvageReport
    ) throws(StorageError) {
        let names = try disk { () throws(FileIOError) in try fileSystem.list(directory) }
        var last = applied
        for name in names where name.hasSuffix(".log") {
            let path = directory + "/" + name
            let file = try disk { () throws(FileIOError) in try fileSystem.open(path, .read) }
            let segment = try onLog { () throws(SegmentedLogError) in
                try SegmentedLog.dump(segment: path, fileSystem: fileSystem, limit: .max)
            }
            if let fault = segment.fault { report.losses.append(fault) }
            for frame in segment.frames where frame.header.kind == .command && frame.header.index > last {
                let position = frame.position + UInt64(FrameHeader.byteCount)
                let payload = try disk { () throws(FileIOError) in
                    try file.read(count: Int(frame.header.payloadCount), at: position)
                }
                last = frame.header.index
                try add(WriteBatch(validating: payload), &sequence, target, &report)
            }
        }
    }

    private static func add(
        _ batch: WriteBatch, _ sequence: inout UInt64, _ target: Target, _ report: inout SalvageReport
    ) throws(StorageError) {
        for operation in batch {
            sequence += 1
            target.lastSequence += 1
            report.entries += 1
            if operation.kind == .deleteRange {
                try target.removeRange(from: operation.key, to: operation.value, sequence)
                continue
            }
            try operation.value.withRawBytes { (value) throws(StorageError) in
                try target.add(operation.key, sequence, operation.kind == .put, value)
            }
        }
    }
}

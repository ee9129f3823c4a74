// A salvage changes no file in the damaged folder, except LOCK. It needs a readable manifest or checkpoint, and reports
// the data that it can't read. The result may lack acknowledged writes, so a cluster node should rather start empty and
// catch up from its peers.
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

/// Copies the readable content of a damaged store into a new store.
public enum StorageSalvage {
    /// The number of operations from which a batch of the new store may be written.
    private static let batchOperations = 1000

    /// Copies every readable key of the store in `directory`, with its log when it has one of its own, into a new store
    /// of the same kind in `destination`, which must not exist or be empty. Fails if the store is open.
    ///
    /// Skips a table or data file that can't be opened. Holds all keys and one batch of values in memory.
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
            target.store = target.alone?.engine
        } else {
            target.store = try openStore(
                kind: engine, directory: destination, fileSystem: fileSystem, options: options)
        }
        var report = SalvageReport(engine: engine)
        var applied = LogPosition.zero
        switch engine {
        case .lsm: applied = try readTree(source, fileSystem, target, &report)
        case .hashlog: applied = try readHashLog(source, fileSystem, target, &report)
        }
        // Versions in a log are newer than any in the store's files.
        var sequence: UInt64 = 1 << 56
        if hasWAL { try readWAL(directory + "/wal", fileSystem, above: applied.index, &sequence, target, &report) }
        if hasLog { try readLog(directory + "/log", fileSystem, above: applied.index, &sequence, target, &report) }
        try target.finish(at: applied)
        report.keys = target.sequences.count { $0.value.isPut && !$0.key.starts(with: ReservedKeys.prefix) }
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
    private final class Target {
        var store: (any KeyValueStore)?
        var alone: StandaloneStore?
        var sequences: [[UInt8]: (sequence: UInt64, isPut: Bool)] = [:]
        /// The old store's last sequence. The new one ends there too, because clients have seen these numbers.
        var lastSequence: UInt64 = 0
        private var batch = WriteBatch()
        /// The old store's applied index, if the log is external. It is reserved for the last batch.
        private var lastIndex = UInt64.max
        private var batchBytesMin: UInt64 = 0

        /// Spreads the old store's bytes over its log indexes. Each batch uses one index, and replay would skip entries
        /// if the new store ended beyond the old one.
        func plan(bytes: UInt64, upTo applied: LogPosition) {
            guard alone == nil else { return }
            lastIndex = applied.index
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

        /// Flushes and closes the new store. If its log is external, first advances it to the old store's position.
        func finish(at applied: LogPosition) throws(StorageError) {
            guard let store else { return }
            // A skip needs an entry, and a store with a log of its own writes none for an empty batch.
            if sequences.isEmpty, alone != nil, lastSequence > 0 { batch.deleteRow(key: [0] as [UInt8]) }
            // A store that has used up its sequences is salvaged in order to begin them again.
            if lastSequence <= ReceivedStore.sequenceMax, let store = store as? any SequenceSkipping {
                try store.skipSequences(through: lastSequence - min(lastSequence, UInt64(batch.count)))
            }
            try push()
            if alone == nil, applied.index > store.applied.index {
                _ = try store.apply(batch, at: applied)
            }
            try store.flush()
            if let alone { alone.close() } else { store.close() }
        }
    }

    private static func readTree(
        _ directory: String, _ fileSystem: any FileSystem, _ target: Target, _ report: inout SalvageReport
    ) throws(StorageError) -> LogPosition {
        let state = try StorageInspection.manifest(directory, fileSystem)
        target.plan(bytes: state.tables.reduce(0) { $0 &+ $1.fileSize }, upTo: state.applied)
        target.lastSequence = state.lastSequence
        var tables: [Table] = []
        for metadata in state.tables {
            let path = directory + "/" + StoreFile.table(metadata.number).name
            do throws(StorageError) {
                let file = try disk { () throws(FileIOError) in try fileSystem.open(path, .read) }
                tables.append(try Table(file, metadata: metadata, store: state.store))
            } catch {
                report.losses.append(error.description)
            }
        }
        // All are open before the first is read: a range delete hides entries of other tables.
        for table in tables {
            for block in 0..<table.blockCount { try read(table, block, hiddenBy: tables, target, &report) }
        }
        return state.applied
    }

    /// Reads one block. A bad one is a loss; an error of the new store ends the salvage.
    private static func read(
        _ table: Table, _ block: Int, hiddenBy tables: [Table], _ target: Target, _ report: inout SalvageReport
    ) throws(StorageError) {
        var found: [(key: [UInt8], sequence: UInt64, isPut: Bool, value: [UInt8])] = []
        do throws(StorageError) {
            try StorageInspection.forEachEntry(of: table, block: block) { key, sequence, isPut, value in
                found.append((key, sequence, isPut, [UInt8](value)))
            }
        } catch {
            report.losses.append(error.description)
        }
        for entry in found {
            report.entries += 1
            let covered = entry.key.withUnsafeBytes { key in
                tables.map { $0.rangeDeletes?.newest(over: key, upTo: SkipList.sequenceMax) ?? 0 }.max() ?? 0
            }
            if covered > entry.sequence { continue }
            try entry.value.withRawBytes { (value) throws(StorageError) in
                try target.add(entry.key, entry.sequence, entry.isPut, value)
            }
        }
    }

    private static func readHashLog(
        _ directory: String, _ fileSystem: any FileSystem, _ target: Target, _ report: inout SalvageReport
    ) throws(StorageError) -> LogPosition {
        guard let checkpoint = try HashLogCheckpoint.read(directory: directory, fileSystem: fileSystem) else {
            throw .missingFile(path: directory + "/" + HashLogCheckpoint.name)
        }
        target.plan(bytes: checkpoint.files.reduce(0) { $0 &+ $1.bytes }, upTo: checkpoint.applied)
        target.lastSequence = checkpoint.lastSequence
        for entry in checkpoint.files {
            let file: FileState
            do throws(StorageError) {
                file = try HashLogStore.openFile(entry, directory, fileSystem, store: checkpoint.store, cutting: false)
            } catch {
                report.losses.append(error.description)
                continue
            }
            var scanner = RecordScanner(file.data, end: file.bytes)
            while true {
                var failure: StorageError?
                var isMore = false
                do throws(StorageError) {
                    isMore = try scanner.next { (_, header, record) throws(StorageError) in
                        let none = UnsafeRawBufferPointer(start: nil, count: 0)
                        do throws(StorageError) {
                            try target.add(
                                [UInt8](header.key(record)), file.data.sequence(header.timestamp),
                                !header.isTombstone, header.value(record) ?? none)
                        } catch {
                            failure = error
                        }
                        report.entries += 1
                    }
                } catch {
                    report.losses.append(error.description)
                    isMore = scanner.skipToNextRecord()
                }
                if let failure { throw failure }
                if !isMore { break }
            }
        }
        return checkpoint.applied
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

extension RecordScanner {
    /// Moves over damage to the next place where a whole good record begins; false when there is none.
    fileprivate mutating func skipToNextRecord() -> Bool {
        while advanceOneByte() {
            var attempt = self
            if (try? attempt.next { _, _, _ in }) == true { return true }
        }
        return false
    }
}

// A partition's snapshot: the producer table and the position where the log starts, and the cleaned records of a
// compacted partition. A follower receives it when it needs entries the log no longer has. Methods block, and may run
// on the host's thread only if their comment says so.
package import Base
package import Cluster
package import FileIO
package import Raft
import Records
package import SegmentedLog
import Synchronization

/// Stores a partition's producer table in the file `producers` of its log folder. ``SnapshotFolder`` names the other
/// files there.
package final class PartitionSnapshots: SnapshotStore {
    /// The file system that holds the log folder.
    package let fileSystem: any FileSystem
    /// The file that stores the group's membership.
    package let membershipFile: MembershipFile
    private let partition: Partition
    private let blocking: any BlockingExecutor
    private let damaged: @Sendable (SegmentedLogError) -> Void
    private let allows: @Sendable (_ featureLevel: UInt32) -> Bool
    let searches: ProducerSearches
    private let saved = Mutex(SnapshotPoint(index: 0, term: 0))
    /// Held while files are read or written.
    private let files = Mutex(())
    /// A task of ``readInBackground()`` or ``saveInBackground()`` is under way.
    private let isBusy = Atomic<Bool>(false)

    /// The first entries that backups have yet to read.
    private let holds: Mutex<[LogIndex]> = Mutex([])

    private static let tableName = "producers"

    /// Creates the snapshot store of a partition.
    ///
    /// Background loads and saves run on `blocking`. `damaged` is called when a load finds log damage.
    /// - Parameter allows: whether the cluster has reached a feature level.
    package init(
        partition: Partition, membershipFile: MembershipFile, fileSystem: any FileSystem,
        allows: @escaping @Sendable (UInt32) -> Bool, blocking: any BlockingExecutor,
        damaged: @escaping @Sendable (SegmentedLogError) -> Void
    ) {
        self.allows = allows
        searches = ProducerSearches(log: partition.log, blocking: blocking, damaged: damaged)
        self.partition = partition
        self.membershipFile = membershipFile
        self.fileSystem = fileSystem
        self.blocking = blocking
        self.damaged = damaged
    }

    private var folder: SnapshotFolder { Self.folder(partition.log.path, fileSystem) }
    private var group: GroupID { partition.group }
    private static func folder(_ path: String, _ fileSystem: any FileSystem) -> SnapshotFolder {
        SnapshotFolder(path: path, fileName: tableName, fileSystem: fileSystem)
    }

    /// The name of the snapshot format.
    package var format: String { "partition" }
    /// The folder for received snapshot files.
    package var incomingFolder: String { folder.incoming }
    /// Always false: ``SnapshotFolder/recover(_:fileSystem:)`` removes leftovers at startup.
    package var mayHaveLeftovers: Bool { false }
    /// The last entry covered by a table saved since startup; index 0 if none was saved.
    package var flushed: SnapshotPoint { saved.withLock { $0 } }
    /// The entry that holds the first retained record. Log compaction must keep it.
    package var firstIndexKept: LogIndex? {
        let retained = partition.firstOffsetKept
        let kept = partition.log.index(holdingOffset: retained)
        guard let base = partition.base, base.exists else { return kept }
        let cleaned = partition.log.index(holdingOffset: base.firstOffsetInLog(retained: retained))
        return min(cleaned, max(kept, holds.withLock { $0.min() } ?? .max))
    }

    /// Whether the log holds the whole partition, from its first entry on.
    package var isLogWhole: Bool { partition.log.firstIndex == 1 && partition.baseEnd == 0 }

    /// Keeps cleaning from trimming the log until the returned closure is called. Retention still trims it.
    package func holdLog() -> @Sendable () -> Void {
        let first = partition.log.firstIndex
        holds.withLock { $0.append(first) }
        return { [self] in
            holds.withLock { holds in _ = holds.firstIndex(of: first).map { holds.remove(at: $0) } }
        }
    }

    // MARK: the table

    private func encoded(_ table: ProducerTable) -> [UInt8] {
        table.encoded(for: group, withEvicted: allows(FeatureLevel.evictedProducers))
    }

    /// Starts loading the producer table. Returns at once; safe on the host's thread.
    func readInBackground() {
        inBackground { () throws(SnapshotFailure) in
            _ = try self.exclusively { () throws(SnapshotFailure) in try self.known() }
        }
    }

    /// Starts saving the producer table. Returns at once; safe on the host's thread.
    /// - Returns: false if a load or save is running, or the executor refuses the task.
    func saveInBackground() -> Bool { inBackground { () throws(SnapshotFailure) in try self.flush() } }

    @discardableResult
    private func inBackground(_ work: @escaping @Sendable () throws(SnapshotFailure) -> Void) -> Bool {
        guard !isBusy.exchange(true, ordering: .acquiringAndReleasing) else { return false }
        let isTaken = blocking.offer { [self] in
            // Log damage was already reported. A failed save only costs time after the next start.
            try? work()
            isBusy.store(false, ordering: .releasing)
        }
        if !isTaken { isBusy.store(false, ordering: .releasing) }
        return isTaken
    }

    private func exclusively<Value: Sendable>(
        _ body: () throws(SnapshotFailure) -> Value
    ) throws(SnapshotFailure) -> Value {
        try files.withLock { (_) throws(SnapshotFailure) in try body() }
    }

    /// Returns the table for all applied entries, loading it first if needed.
    private func known() throws(SnapshotFailure) -> (table: ProducerTable, point: SnapshotPoint) {
        var read: ProducerTable?
        while true {
            // A saved table takes the place of the entries that announce transactions.
            if partition.log.hasCommands { partition.expectTransactions() }
            if let known = partition.producers { return known }
            guard let end = partition.beginReadingProducers() else { continue }
            var table = ProducerTable()
            do throws(SegmentedLogError) {
                if let known = read {
                    table = known
                } else if let saved = try stored() {
                    table = saved
                }
                try follow(&table, through: end)
            } catch {
                let failure = unreadable(error)
                partition.failReadingProducers(error.isDamage ? failure.description : nil)
                if error.isUnreadable { damaged(error) }
                throw failure
            }
            partition.finishReadingProducers(table)
            read = table
        }
    }

    /// Makes the partition know its transactions. The log is read only if it may have some.
    func readTransactions() throws(SnapshotFailure) {
        let doubts = partition.transactionDoubts
        // The log comes first: it loses its announcement only after the file has it.
        if !partition.log.hasCommands {
            let table: ProducerTable?
            do throws(SegmentedLogError) { table = try stored() } catch { throw unreadable(error) }
            if table.map({ !$0.transactions.isUsed }) ?? (partition.log.firstIndex == 1) {
                return partition.noteNoTransactions(at: doubts)
            }
        }
        _ = try exclusively { () throws(SnapshotFailure) in try known() }
    }

    private func unreadable(_ error: SegmentedLogError) -> SnapshotFailure {
        SnapshotFailure("the producers of \(partition.title) can't be read: \(error)")
    }

    /// Returns the saved table; nil if the file is missing or damaged.
    private func stored() throws(SegmentedLogError) -> ProducerTable? {
        let (path, bytesMax) = (folder.file, SnapshotFolder.fileBytesMax)
        if let bytes = try? fileSystem.readFile(path, bytesMax: bytesMax),
            let table = ProducerTable(encoded: bytes, for: group)
        {
            return table
        }
        // The log may lack what the file knows, so only the device can show that the file is lost.
        let bytes = try onDisk { () throws(FileIOError) in try fileSystem.scrubFile(path, bytesMax: bytesMax) }
        return bytes.flatMap { ProducerTable(encoded: $0, for: group) }
    }

    /// Copies the saved table of a damaged folder, if it is whole, to the log that was salvaged from that folder.
    package static func copyTable(
        from damaged: String, to log: SegmentedLog, of group: GroupID, _ fileSystem: any FileSystem
    ) throws {
        let file = folder(damaged, fileSystem).file
        guard let bytes = try fileSystem.scrubFile(file, bytesMax: SnapshotFolder.fileBytesMax),
            ProducerTable(encoded: bytes, for: group) != nil
        else { return }
        try fileSystem.replaceFile(folder(log.path, fileSystem).file, with: bytes)
    }

    /// Removes a saved table that covers more than a restored log has. The table is then made from the log.
    package static func removeTable(ahead log: SegmentedLog, of group: GroupID, _ fileSystem: any FileSystem) throws {
        let file = folder(log.path, fileSystem).file
        guard let bytes = try fileSystem.readFile(file, bytesMax: SnapshotFolder.fileBytesMax),
            let table = ProducerTable(encoded: bytes, for: group), table.endOffset > log.nextOffset
        else { return }
        try fileSystem.remove(file)
    }

    /// The last entry before the first commit that follows a backup's cut; nil if there is no such commit.
    package func lastIndex(before cut: UInt64) throws(SnapshotFailure) -> LogIndex? {
        do {
            let cuts = try partition.withTransactions { $0.cuts }
            guard let first = cuts.firstIndex(where: { $0.number >= cut }) else { return nil }
            guard first > 0 || cuts[0].number == cut || cuts.count < TransactionTable.cutsMax else {
                throw SnapshotFailure(
                    "\(cuts.count) later backups have begun, so the partition has forgotten where this backup ends")
            }
            let log = partition.log
            guard cuts[first].markerOffset >= log.firstOffset else { return log.head.index }
            return try log.entry(holdingOffset: cuts[first].markerOffset) - 1
        } catch {
            throw SnapshotFailure("\(error)")
        }
    }

    /// Adds the log's batches from the table's end offset on.
    private func follow(_ table: inout ProducerTable, through end: UInt64) throws(SegmentedLogError) {
        while table.endOffset < end {
            let first = partition.log.firstOffset
            // A table that ends before the log starts would mistake the removed batches for sequence gaps.
            if table.endOffset < first { table = ProducerTable(endOffset: first) }
            do throws(SegmentedLogError) {
                try partition.log.visitRecords(
                    from: table.endOffset, belowOffset: end, payloadBytes: TransactionMarker.byteCount
                ) { header, head in
                    table.note(
                        RecordBatchView.producer(ofHead: head), as: BatchRole(ofHead: head), count: header.recordCount,
                        at: header.baseOffset, time: RecordBatchView.baseTimestamp(ofHead: head))
                }
                table.advance(to: end)
            } catch {
                // Retention may have taken away the segment that was just being read.
                if partition.log.firstOffset == first { throw error }
            }
        }
    }

    /// Saves the producer table durably if entries were applied since the last save.
    package func flush() throws(SnapshotFailure) { try save(isForced: false) }

    private func save(isForced: Bool) throws(SnapshotFailure) {
        try exclusively { () throws(SnapshotFailure) in
            let (table, point) = try known()
            guard isForced || point.index > flushed.index else { return }
            do {
                // The file must never cover entries that a power cut could remove from the log.
                if partition.log.durableIndex < point.index { try partition.log.sync() }
                try fileSystem.replaceFile(folder.file, with: encoded(table))
                // The log may now lose the entries that say where the partition starts, and which round is due.
                if let base = partition.base, base.exists { try base.commit { partition.logStartOffset } }
            } catch {
                throw SnapshotFailure("\(error)")
            }
            saved.withLock { $0 = point }
        }
    }

    // MARK: to another member

    /// Writes the producer table to a checkpoint folder, as a snapshot at the log's head or the base's end.
    package func checkpoint(_ number: UInt64) throws(SnapshotFailure) -> SnapshotCheckpoint {
        try exclusively { () throws(SnapshotFailure) in
            if let base = partition.base, base.exists {
                return try folder.checkpoint(number) { try checkpoint(of: base, in: $0) }
            }
            let head = partition.log.head
            guard head.index > 0 else {
                throw SnapshotFailure(
                    "the log of \(partition.title) begins with its first entry, so no snapshot is needed")
            }
            return try folder.checkpoint(
                number, encoded(try known().table), at: SnapshotPoint(index: head.index, term: head.term),
                nextOffset: head.offset)
        }
    }

    private func checkpoint(
        of base: PartitionBase, in target: String
    ) throws -> (state: [UInt8], checkpoint: SnapshotCheckpoint) {
        let log = partition.log
        // The log begins at or before the end of any later manifest that holds offsets.
        var (head, manifest) = (log.head, try base.link(into: target, start: partition.logStartOffset))
        let (table, applied) = try known()
        guard table.endOffset >= manifest.end else {
            throw SnapshotFailure("\(partition.title) has not caught up with its cleaned records")
        }
        if manifest.end > head.offset {
            let boundary = min(log.index(holdingOffset: manifest.end) - 1, applied.index)
            let last = manifest.end > log.firstOffset ? try log.entry(holdingOffset: manifest.end - 1) : 0
            (head.index, head.offset) = (max(boundary, last), manifest.end)
            head.term = log.term(at: head.index) ?? 0
        }
        guard head.index > 0, head.term > 0 else {
            throw SnapshotFailure("the log of \(partition.title) has no entry at which a snapshot could begin")
        }
        manifest.note(start: min(partition.logStartOffset, head.offset), round: manifest.round)
        try base.folder.write(manifest, to: target)
        var files = [try SnapshotManifest.File(BaseFolder.manifestName, in: target, fileSystem)]
        for file in manifest.files {
            files.append(try SnapshotManifest.File(file.name, in: target, fileSystem))
            guard files.last?.checksum != file.checksum else { continue }
            let damage = BaseFile.damage("its checksum does not match", "\(log.path)/\(file.name)")
            damaged(damage)
            throw damage
        }
        let point = SnapshotPoint(index: head.index, term: head.term)
        return (
            encoded(table),
            SnapshotCheckpoint(folder: target, point: point, nextOffset: head.offset, files: files)
        )
    }

    /// Does nothing: a transfer only reads its checkpoint.
    package func sending(_ isUnderWay: Bool) {}

    // MARK: from another member

    /// Validates the received files, and deletes them if they are unusable.
    package func check(_ manifest: SnapshotManifest) throws(SnapshotFailure) {
        do throws(SnapshotFailure) {
            _ = try Self.received(manifest, of: group, in: folder)
            try checkBase(of: manifest)
        } catch {
            // The same files would fail again.
            try? fileSystem.removeTree(incomingFolder)
            throw error
        }
    }

    private func checkBase(of snapshot: SnapshotManifest) throws(SnapshotFailure) {
        let files = snapshot.files.filter { BaseFolder.owns($0.name) }
        guard !files.isEmpty else { return }
        let manifest: BaseManifest?
        do throws(SegmentedLogError) {
            manifest = try partition.base?.folder.read(in: incomingFolder)
        } catch {
            throw SnapshotFailure("the received files are refused: \(error)")
        }
        let listed = manifest?.files.map {
            SnapshotManifest.File(name: $0.name, byteCount: $0.byteCount, checksum: $0.checksum)
        }
        guard let manifest, listed == files.filter({ $0.name != BaseFolder.manifestName }),
            manifest.holdsOffsets ? manifest.end == snapshot.nextOffset : manifest.end <= snapshot.nextOffset
        else {
            throw SnapshotFailure("the received files are refused: their cleaned records don't fit the log")
        }
    }

    private static func received(
        _ manifest: SnapshotManifest, of group: GroupID, in folder: SnapshotFolder
    ) throws(SnapshotFailure) -> ProducerTable {
        guard
            let table = try folder.received(manifest, isFurther: BaseFolder.owns).flatMap({
                ProducerTable(encoded: $0, for: group)
            }),
            table.endOffset >= manifest.nextOffset
        else {
            throw SnapshotFailure(
                "the received files are refused: \(folder.incoming) holds no table of producers that fits the log")
        }
        return table
    }

    /// Replaces the producer table, the base, the membership and the log with a received snapshot.
    package func install(_ manifest: SnapshotManifest, log: SegmentedLog) throws(SnapshotFailure) {
        try exclusively { () throws(SnapshotFailure) in
            let table = try Self.received(manifest, of: group, in: folder)
            try folder.decide(manifest)
            func finish() throws(SnapshotFailure) {
                try folder.finish(manifest, with: table.encoded(for: group), log: log, membershipFile: membershipFile)
                saved.withLock { $0 = manifest.point }
                partition.install(table, at: manifest.point, nextOffset: manifest.nextOffset)
            }
            guard let base = partition.base else { return try finish() }
            try base.install(from: incomingFolder, rest: finish)
        }
    }

    /// Completes a snapshot installation that a crash interrupted. May be repeated.
    package static func finishInstall(
        _ manifest: SnapshotManifest, of group: GroupID, log: SegmentedLog, membershipFile: MembershipFile,
        fileSystem: any FileSystem
    ) throws(SnapshotFailure) {
        let folder = folder(log.path, fileSystem)
        let table = try received(manifest, of: group, in: folder)
        do throws(SegmentedLogError) {
            _ = try BaseFolder(log.path, of: group, beside: membershipFile, on: fileSystem).install(
                from: folder.incoming)
        } catch {
            throw SnapshotFailure("\(error)")
        }
        try folder.finish(manifest, with: table.encoded(for: group), log: log, membershipFile: membershipFile)
    }
}

extension PartitionSnapshots {
    private var baseFiles: [BaseFile] { partition.base?.view.manifest.files ?? [] }
    package var duplicatesLog: Bool { false }
    package var stateBytes: UInt64 { baseFiles.reduce(0) { $0 + $1.byteCount } }
    package var stateFolder: String? { nil }

    package func mendMetadata() throws -> [String] {
        // The scrub has just judged the log. If the damage that a load has met is still there, the next one meets it.
        partition.forgetProducersFailure()
        return try [partition.base?.mendManifest(), mendTable()].compactMap(\.self)
    }

    private func mendTable() throws -> String? {
        // The file is replaced atomically, so reading it needs no lock.
        let wasSaved = flushed.index > 0
        let bytes = try fileSystem.scrubFile(folder.file, bytesMax: SnapshotFolder.fileBytesMax)
        guard bytes.map({ ProducerTable(encoded: $0, for: group) == nil }) ?? wasSaved else { return nil }
        try save(isForced: true)
        return folder.file
    }

    package func scrub(_ position: inout ScrubPosition, bytesMax: Int) throws(SnapshotFailure) -> Int? {
        do throws(SegmentedLogError) {
            return try partition.base?.scrub(&position, bytesMax: bytesMax)
        } catch {
            throw SnapshotFailure("\(error)", isDamage: error.isUnreadable, mayPass: !error.isDamage)
        }
    }
}

extension SegmentedLog {
    /// The index of the entry that holds an offset. Blocks.
    fileprivate func entry(holdingOffset offset: UInt64) throws(SegmentedLogError) -> LogIndex {
        guard let header = try readOffsets(from: offset, belowOffset: .max, maxBytes: 0).headers.first else {
            throw SegmentedLogError(.outOfRange, "no entry holds offset \(offset)", path: path)
        }
        return header.index
    }
}

// The state machine of a partition's group. The log is the data: applying an entry moves the high watermark and records
// its producer. On the leader it also detects batches of idempotent producers that are already stored or proposed. It
// must never admit such a batch twice, nor one outside its transaction.
package import Cluster
import Raft
import Records
package import SegmentedLog

/// The state machine of a partition's group.
package final class PartitionMachine: StateMachine {
    private let partition: Partition
    private let files: PartitionSnapshots
    /// The entry before the log's first one when the node started.
    private let start: UInt64
    private var before: UInt64
    private var proposed = ProposedBatches()
    /// The markers that are proposed in the term of `proposed` and not yet applied; at most one of each producer.
    private var markers: [Int64: (index: LogIndex, marker: TransactionMarker)] = [:]
    /// Bytes of batches applied since the table of producers was last written to its file.
    private var bytesSinceSave = 0
    /// Removals that the log held when it was opened, and that are not known to be committed.
    private var recordedTrims: [RecordedTrim]

    /// The producer table is saved after this many bytes of batches, which bounds the log scan after a restart.
    static let bytesPerSave = 64 * 1024 * 1024

    /// Creates a partition's state machine. `trims` are the prefix trims found when its log was opened.
    package init(partition: Partition, files: PartitionSnapshots, trims: [RecordedTrim] = []) {
        recordedTrims = trims
        self.partition = partition
        self.files = files
        start = partition.log.head.index
        before = partition.highWatermark
        partition.setProducersFile(files)
    }

    /// A partition's entries are record frames.
    package var frameKind: FrameKind { .records }
    /// The index just before the log's first entry at startup.
    package var appliedAtStart: UInt64 { start }
    /// Replay needs only the last entry, because the log is the data.
    package var replay: ReplayMode { .lastEntry }
    /// The store that saves and transfers the producer table.
    package var snapshotStore: (any SnapshotStore)? { files }

    // MARK: before a batch is proposed

    /// Writes the base offset and the leader epoch into a batch, and counts it as produced.
    package func stamp(framed payload: UnsafeMutableRawBufferPointer, records: UInt32, baseOffset: UInt64, term: UInt64)
    {
        RecordBatchView.stamp(
            payload, baseOffset: Int64(baseOffset), leaderEpoch: Int32(truncatingIfNeeded: term & 0x7fff_ffff))
        guard !BatchRole(ofHead: UnsafeRawBufferPointer(payload)).isMarker else { return }
        partition.counters.countProduced(records: records, bytes: payload.count)
    }

    /// Refuses a batch that is too large or malformed.
    package func validate(_ payload: [UInt8]) -> RequestError? {
        // Only nodes propose markers: a client's batch is checked before it is proposed.
        if TransactionMarker(validating: payload) != nil { return nil }
        do throws(RequestError) {
            _ = try BrokerLimits.check(batch: payload)
            return nil
        } catch {
            return error
        }
    }

    /// True except for the marker of a transaction, which must end on a full disk too. Prefix trims use another frame
    /// kind.
    package func grows(by payload: [UInt8]) -> Bool { !BatchRole(of: payload[...]).isMarker }

    /// Reads the number of records from a batch's header.
    package func recordCount(of payload: [UInt8]) -> UInt32 {
        RecordBatchView.recordCount(of: payload)
    }

    /// Checks an idempotent producer's batch for duplicates, sequence gaps, a stale epoch and its transaction.
    package func admit(_ payload: [UInt8], at place: LogPlace) -> Admission {
        let producer = payload.withUnsafeBytes { RecordBatchView.producer(ofHead: $0) }
        let role = BatchRole(of: payload[...])
        guard producer.isIdempotent || role.isMarker else { return .propose }
        // Once an entry of this term is applied, so are all entries of earlier leaders.
        guard partition.appliedTerm == place.term else { return .wait }
        if proposed.term != place.term { (proposed, markers) = (ProposedBatches(term: place.term), [:]) }
        var known = role == .plain ? proposed.history(of: producer.id) : nil
        if known == nil {
            switch partition.history(of: producer.id) {
            case .known(let history): known = proposed.history(of: producer.id) ?? history
            case .unread:
                files.readInBackground()
                return .wait
            case .unreadable(let why): return .answer(.failure(.storage(why)))
            }
        }
        if case .marker(let marker) = role { return admit(marker, at: place) }
        let count = recordCount(of: payload)
        var verdict = known?.verdict(for: producer, count: count) ?? .write
        if known?.mayLack(producer) ?? true, let trace = partition.trace(ofEvicted: producer.id) {
            // Unsafe: the bytes are read only during the call.
            let time = payload.withUnsafeBytes(RecordBatchView.baseTimestamp(ofHead:))
            let question = ProducerSearches.Question(producer: producer, count: count, trace: trace, time: time)
            switch files.searches.answer(question) {
            case .wait: return .wait
            case .failure(let error): return .answer(.failure(error))
            case .verdict(.refuse(let error)) where known == nil: return .refuse(error)
            // After the refusal of a gap, clients would send the batch again in a new epoch.
            case .verdict(.refuse(.invalid(.forgottenProducer, let why))):
                return .refuse(.invalid(.forgottenProducer, why))
            case .verdict(.duplicate(let baseOffset)): verdict = .duplicate(baseOffset: baseOffset)
            // What the producer has written since its eviction decides.
            case .verdict: break
            }
        }
        switch verdict {
        case .write:
            if let other = check(producer, isTransactional: role == .transactional, term: place.term) { return other }
            proposed.append(producer, count: count, at: place, after: known)
            return .propose
        case .duplicate(let baseOffset):
            return proposed.index(ofBatchAt: baseOffset).map { .follow($0) } ?? .answer(.success(baseOffset))
        case .refuse(let error):
            // This refusal says that the batch is stored, so the first copy must be committed.
            if case .invalid(.duplicateSequence, _) = error, !isApplied(producer, count: count) { return .wait }
            return .refuse(error)
        }
    }

    /// Nil if the producer's transactions allow a new batch.
    private func check(_ producer: RecordBatch.Producer, isTransactional: Bool, term: Term) -> Admission? {
        guard isTransactional || partition.hasHadTransactions else { return nil }
        let ending = markers.isEmpty ? nil : markers[producer.id]?.marker
        return partition.withGrants { grants, table in
            guard let table else { return isTransactional ? .wait : nil }
            guard isTransactional || table.isUsed else { return nil }
            return grants.refusal(
                of: ProducerIdentity(id: producer.id, epoch: producer.epoch), isTransactional: isTransactional,
                in: table, ending: ending, term: term
            ).map { .answer(.failure($0)) }
        }
    }

    private func admit(_ marker: TransactionMarker, at place: LogPlace) -> Admission {
        if let (index, other) = markers[marker.producerID] { return other == marker ? .follow(index) : .wait }
        let instead: Admission? = partition.withGrants { grants, table in
            guard let table else { return .wait }
            if grants.isRepeated(marker, in: table) { return .answer(.success(0)) }
            guard grants.doubts(marker, in: table) else { return nil }
            return .answer(.failure(.unavailable("the partition is asking which transaction is open; try again")))
        }
        if let instead { return instead }
        if TransactionMutant.isOn(.lostMarker), place.index.isMultiple(of: 8) { return .answer(.success(0)) }
        markers[marker.producerID] = (place.index, marker)
        return .propose
    }

    private func isApplied(_ producer: RecordBatch.Producer, count: UInt32) -> Bool {
        guard case .known(let history?) = partition.history(of: producer.id) else { return false }
        return history.covers(producer, count: count)
    }

    /// Forgets the admitted batches from `index` on, which were not proposed after all.
    package func withdraw(from index: UInt64) {
        markers = markers.filter { $0.value.index < index }
        proposed.withdraw(from: index) { id in
            if case .known(let history) = partition.history(of: id) { history } else { nil }
        }
    }

    // MARK: once it is committed

    /// Moves the high watermark past a batch and returns the batch's base offset.
    package func apply(_ entry: CommittedEntry) throws(StateMachineFailure) -> Result<UInt64, RequestError> {
        let (producer, time) = entry.payload.withUnsafeBytes {
            (RecordBatchView.producer(ofHead: $0), RecordBatchView.baseTimestamp(ofHead: $0))
        }
        if !recordedTrims.isEmpty { carryOutTrims(through: entry.header) }
        let role = BatchRole(of: entry.payload)
        partition.recent.append(entry)
        let isUnread = partition.append(entry.header, by: producer, as: role, time: time)
        if role.isMarker, markers[producer.id]?.index ?? .max <= entry.index { markers[producer.id] = nil }
        if producer.isIdempotent || role.isMarker {
            proposed.removeApplied(through: entry.index)
            // Load the table now, so that this replica is ready if it becomes the leader.
            if isUnread { files.readInBackground() }
        }
        bytesSinceSave += entry.payload.count
        return .success(entry.header.baseOffset)
    }

    /// Moves past an entry that is not a batch, and applies it if it is a prefix trim or a round of cleaning.
    package func observe(_ entry: CommittedEntry) {
        if entry.header.kind == .prefixTrim, let removal = Removal(payload: entry.payload) {
            carryOut(removal, by: entry.header)
        }
        advance(to: entry.header)
    }

    /// Call it before the partition moves to `header`. From then on a flush may let the log lose the entry.
    private func carryOut(_ removal: Removal, by header: FrameHeader) {
        switch removal {
        case .trim(let trim): partition.discard(beforeCommitted: min(trim.offset, header.endOffset))
        case .round(let round): partition.base?.note(round)
        }
    }

    /// Moves to an entry without reading its payload.
    package func advance(to header: FrameHeader) {
        if !recordedTrims.isEmpty { carryOutTrims(through: header) }
        if !markers.isEmpty { markers = markers.filter { $0.value.index > header.index } }
        partition.advance(to: header)
    }

    /// Applies the trims found at startup that are now committed, unless another leader overwrote them. A trim whose
    /// entry was compacted away is not needed: the log starts after its offset, or the base has noted it.
    private func carryOutTrims(through header: FrameHeader) {
        for recorded in recordedTrims where recorded.index <= header.index {
            if partition.log.term(at: recorded.index) == recorded.term { carryOut(recorded.removal, by: header) }
        }
        recordedTrims.removeAll { $0.index <= header.index }
    }

    /// Always false: consumers normally read from the leader.
    package var isReadOnFollowers: Bool { false }

    /// The partition's first readable offset.
    package var startOffset: UInt64 { partition.logStartOffset }

    /// Discards records only if `offset` covers all of them. If only a little space were freed, the leader would send
    /// much more than fits.
    package func discard(before offset: UInt64) {
        if offset >= partition.highWatermark { partition.discard(before: offset) }
    }

    /// Wakes waiting consumers, and saves the producer table when that is due.
    package func didApply(through index: UInt64) {
        if bytesSinceSave >= Self.bytesPerSave, files.saveInBackground() { bytesSinceSave = 0 }
        let now = partition.highWatermark
        assert(now >= before, "the high watermark never falls")
        if now > before {
            before = now
            partition.base?.counters.countApply()
            partition.wake()
        }
    }

    /// Wakes waiting consumers if the snapshot moved the high watermark.
    package func didInstallSnapshot(through index: UInt64) { didApply(through: index) }
}

// Applies the commands of one entry to a store that keeps revisions. It turns each command's changes into records,
// derived rows and events. It depends only on the rows and on the entry, so all replicas write the same batch.
import Storage

/// The keys while one entry is applied.
struct KeyspaceEntry {
    /// A request's revision, and its encoded ``KeyspaceAnswer``.
    typealias Answer = (revision: UInt64, bytes: [UInt8])

    private(set) var state: KeyspaceState
    /// The entry's changes, for the watches.
    private(set) var events: ChangeList
    /// The entry's changes to leases, in order, for ``KeyspaceStatus``.
    private(set) var changedLeases: [LeaseChange] = []
    /// The `due` rows that the entry has written.
    private(set) var deadlineCount: UInt64 = 0

    private let time: KeyTime
    private var now: Int64 { time.now }
    private let index: UInt64
    private let rows: EntryRows
    private let writer: CommandWriter
    private let limits: ApplyLimits
    private var history: HistoryWriter
    /// Whether changes of this entry are missing from the history.
    private var hasLostHistory: Bool = false
    /// Memory for the keys of `due` rows.
    private var dueRow: [UInt8] = []

    init(
        state: KeyspaceState, stamp: CommandList.Stamp, index: UInt64, payloadBytes: Int, writer: CommandWriter,
        limits: ApplyLimits
    ) {
        self.state = state
        self.state.clusterTime = max(state.clusterTime, stamp.time)
        self.index = index
        self.writer = writer
        self.limits = limits
        time = stamp.keyspace.map { KeyTime($0.unixMilliseconds, holdsExpiry: $0.holdsExpiry) } ?? .unstamped
        rows = writer.rows
        history = HistoryWriter(rows: writer.rows, limits: limits)
        // With history, an event also holds the value that it replaces.
        let eventBytes = (payloadBytes + payloadBytes / 4) * (state.hasHistory ? 2 : 1)
        events = ChangeList(after: state.revision, reserving: eventBytes + 16)
    }

    /// When the next sweep of the history is due, as far as this entry can tell.
    var sweepNews: SweepNews { history.news }

    /// Ends the entry. The caller writes ``state``.
    mutating func finish() {
        history.flush(state: &state)
        if hasLostHistory { startHistoryAgain() }
        assert(
            max(state.base, state.oldestRevision, state.deletedAllAt, state.sweptThrough) <= state.revision,
            "the state names no revision above the store's")
    }

    // MARK: plain writes

    /// Applies puts whose keys end after a time, and returns the first one's revision.
    mutating func write(_ batch: WriteBatch, endingIn milliseconds: Int64) throws(KeyspaceError) -> UInt64 {
        let (deadline, overflow) = now.addingReportingOverflow(milliseconds)
        return try write(batch, deadline: overflow ? .max : deadline)
    }

    mutating func write(_ batch: WriteBatch, deadline: Int64?) throws(KeyspaceError) -> UInt64 {
        try batch.lend { (batch) throws(KeyspaceError) in try write(batch, deadline: deadline) }
    }

    /// Applies puts and deletes, each under a revision of its own, and returns the first of those.
    mutating func write(_ batch: BorrowedBatch, deadline: Int64?) throws(KeyspaceError) -> UInt64 {
        let first = state.revision + 1
        try batch.forEachOperation { (kind, key, value) throws(KeyspaceError) in
            guard kind != .deleteRange, KeyValueLimits.check(key: key, valueBytes: value.count) == nil else {
                throw Self.forbidden
            }
            if kind == .put, !state.hasHistory { return putBlind(key: key, value: value, deadline: deadline) }
            begin()
            if kind == .put {
                try writer.put(key: key, value: .lent(value), lease: 0, deadline: deadline)
            } else if let record = try writer.record(of: key, withValue: true) {
                try writer.delete(key: key, record)
            }
            if !commit() { state.revision += 1 }
        }
        return first
    }

    /// Writes a record and its event under the next revision, without reading. History must be off.
    private mutating func putBlind(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, deadline: Int64?) {
        state.revision += 1
        let header = ValueHeader(modRevision: state.revision, deadline: deadline)
        rows.batch.putRecord(key: key, header: header, marker: state.marker, value: value)
        events.add(key: key, HeldRecord(header, .lent(value)), previous: nil, at: state.revision)
        if let deadline { putDue(key, deadline: deadline, isBlind: true) }
    }

    /// Runs `body`, and commits its changes to the writer under one revision.
    mutating func edit(_ body: (KeyTime) throws(KeyspaceError) -> Void) throws(KeyspaceError) {
        begin()
        try body(time)
        commit()
    }

    /// The error for a plain write that a leader's validation would have refused, such as a reserved key or the
    /// deletion of a range. The entry is then skipped.
    static var forbidden: KeyspaceError { .refused(.invalid("the write is not allowed")) }

    // MARK: requests

    /// Performs a request, and returns its encoded answer.
    /// - Returns: nil if the entry has no capacity left for the request or its answer. No live key has changed then.
    mutating func perform(
        _ request: KeyspaceRequest, countsValuesOnce: Bool, answerCapacity: Int
    ) throws(KeyspaceError) -> Answer? {
        try perform(readsStore: request.readsStore, isWhole: request.isWhole, answerCapacity: answerCapacity) {
            (entry) throws(KeyspaceError) in
            if let problem = request.problem { throw .refused(problem) }
            return try entry.evaluate(request, countsValuesOnce: countsValuesOnce)
        }
    }

    mutating func perform(
        _ steps: EncodedSteps, countsValuesOnce: Bool, answerCapacity: Int
    ) throws(KeyspaceError) -> Answer? {
        try perform(readsStore: steps.traits.contains(.reads), isWhole: steps.isWhole, answerCapacity: answerCapacity) {
            (entry) throws(KeyspaceError) in
            let keys = LiveKeys(
                entry.writer, writer: entry.writer, time: entry.time, countsValuesOnce: countsValuesOnce)
            return try steps.lend { all in
                Result { () throws(KeyspaceError) in try all.apply(to: keys, isWhole: steps.isWhole) }
            }.get()
        }
    }

    @inline(__always)  // two callers, each with its closure
    private mutating func perform(
        readsStore: Bool, isWhole: Bool, answerCapacity: Int,
        evaluate: (inout KeyspaceEntry) throws(KeyspaceError) -> KeyspaceAnswer.Outcome
    ) throws(KeyspaceError) -> Answer? {
        let work = rows.work
        let isCrowded = work.exceeds(limits.entry)
        if isCrowded, work.exceeds(limits.entry + limits.entry), readsStore || state.hasHistory { return nil }
        rows.allow(isCrowded ? limits.smallRequest : limits.request)
        defer { rows.allow(nil) }
        begin(countsOnlyPasses: isWhole)
        var outcome: KeyspaceAnswer.Outcome
        do throws(KeyspaceError) {
            outcome = try evaluate(&self)
        } catch {
            guard case .refused(let refusal) = error else { throw error }
            if isCrowded, case .tooLarge = refusal { return nil }
            writer.keepOnlyExpiries()
            outcome = .refused(refusal)
        }
        let revision = state.revision + (writer.isCleared ? 2 : writer.hasChanges ? 1 : 0)
        let bytes = KeyspaceAnswer(revision: revision, now: now, outcome: outcome).encoded
        // Only a transaction's answer can be large, and its changes are all in the writer.
        guard bytes.count <= answerCapacity else { return nil }
        commit()
        assert(state.revision == revision, "an answer names the revision of its changes")
        return (revision, bytes)
    }

    /// A refusal is thrown before anything but the writer has changed.
    private mutating func evaluate(
        _ request: KeyspaceRequest, countsValuesOnce: Bool
    ) throws(KeyspaceError) -> KeyspaceAnswer.Outcome {
        switch request {
        case .transaction(let transaction):
            return try transaction.apply(to: writer, time: time, countsValuesOnce: countsValuesOnce)
        case .grantLease(let id, let seconds):
            return describe(try leases.grant(id: id, seconds: seconds), isNew: true)
        case .renewLease(let id): return describe(try leases.renew(id), isNew: false)
        case .revokeLease(let id, let within): note(try leases.revoke(id, within: within))
        case .compact(let revision): try history.compact(to: revision, state: &state)
        case .setHistory(let isOn):
            guard isOn != state.hasHistory else { break }
            state.hasHistory = isOn
            if isOn { startHistoryAgain() } else { history.removeAll(state: &state) }
        case .describeLease, .listLeases: throw .refused(.invalid("leases are read without the log"))
        }
        return .done
    }

    // MARK: maintenance

    /// Returns the entry's Unix time.
    mutating func perform(_ maintenance: KeyMaintenance) throws(KeyspaceError) -> UInt64 {
        // A full entry skips maintenance. The proposer sees that it is still needed, and proposes it again.
        guard !rows.work.exceeds(limits.entry + limits.entry) else { return UInt64(bitPattern: now) }
        begin()
        switch maintenance {
        case .tick: break
        case .expire(let keys): try expire(keys)
        case .expireLease(let id, let renewal):
            if let change = try leases.expire(id, renewal: renewal) { note(change) }
            commit()
        case .sweepHistory: try history.sweep(state: &state)
        case .dropDeadlines(let keys):
            for due in keys where !writer.hasFilledStep {
                guard KeyValueLimits.check(key: KeyDatabase.key(ofRow: due.key)) == nil else { throw Self.forbidden }
                if !due.isNeeded(by: try writer.record(of: due.key)) { rows.batch.deleteRow(key: due.row) }
            }
        }
        return UInt64(bitPattern: now)
    }

    private mutating func expire(_ keys: [DueKey]) throws(KeyspaceError) {
        for due in keys where !writer.hasFilledStep {
            guard KeyValueLimits.check(key: KeyDatabase.key(ofRow: due.key)) == nil else { throw Self.forbidden }
            let record = try writer.record(of: due.key)
            if let record, record.isExpired(at: time.expiry) { try writer.delete(record) }
            // The row of the record's own deadline goes with the record.
            guard due.deadline < time.expiry, due.deadline != record?.deadline else { continue }
            rows.batch.deleteRow(key: due.row)
            guard let deadline = record?.deadline, deadline >= time.expiry, due.position.mayStand(for: deadline) else {
                continue
            }
            // The buffer is copied.
            due.key.withUnsafeBytes { putDue($0, deadline: deadline, isBlind: false) }
        }
        commit()
        state.firstDue = try StoredKeyspace(rows: rows, state: state).nextDue()
    }

    // MARK: leases

    private var leases: LeaseWriter {
        LeaseWriter(keys: StoredKeyspace(rows: rows, state: state), writer: writer, index: index, limits: limits)
    }

    private mutating func describe(_ lease: LeaseRow, isNew: Bool) -> KeyspaceAnswer.Outcome {
        if isNew { state.leaseCount += 1 }
        assert(!isNew || state.leaseCount <= limits.leases, "no lease is granted beyond the limit")
        note(.stored(lease))
        return .lease(lease.description(at: state.clusterTime))
    }

    private mutating func note(_ change: LeaseChange) {
        switch change {
        case .stored(let lease): rows.batch.putRow(key: KeyspaceRows.lease(lease.id), value: lease.encoded)
        case .ended(let id):
            rows.batch.deleteRow(key: KeyspaceRows.lease(id))
            state.leaseCount -= min(1, state.leaseCount)
        }
        changedLeases.append(change)
    }

    // MARK: from changes to rows

    private func begin(countsOnlyPasses: Bool = false) {
        writer.begin(at: state, now: time.expiry, limits: limits, countsOnlyPasses: countsOnlyPasses)
    }

    /// Gives the writer's changes the next revision. Returns false if there are none.
    @discardableResult
    private mutating func commit() -> Bool {
        guard writer.hasChanges else { return false }
        state.revision += 1
        let (writer, isCleared) = (writer, writer.isCleared)
        for database in writer.cleared { deleteAllRows(of: database) }
        for change in writer.changes {
            change.key.withBytes { key in
                store(change, at: key)
                if !isCleared { report(change, at: key) }
            }
        }
        if isCleared { startHistoryAgain() }
        history.endRevision(state: &state)
        writer.removeAll()
        return true
    }

    /// Writes a record with its `due` and `attached` rows. Those of the replaced record go, if it was read.
    private mutating func store(_ change: CommandWriter.Change, at key: UnsafeRawBufferPointer) {
        let (old, new): (ValueHeader?, ValueHeader?) = (change.previous?.header, change.record?.header)
        if let record = change.record, let new {
            assert(new.modRevision == state.revision, "a record has the revision of the command that writes it")
            assert(
                state.hasHistory
                    ? new.createRevision == new.modRevision || new.createRevision == old?.createRevision
                    : new.createRevision == 0, "with history, a put creates a key or keeps its create revision")
            rows.batch.putRecord(record, as: key, marker: state.marker)
        } else {
            if old != nil { rows.batch.deleteRow(key: key) }
            rows.batch.putRow(
                key: KeyspaceRows.deleted(bucket: KeyspaceRows.deletionBucket(of: key)),
                value: KeyspaceRows.deletedValue(state.revision))
        }
        if old?.deadline != new?.deadline {
            if let deadline = old?.deadline {
                KeyspaceRows.due(key, at: DuePosition(key, deadline: deadline), into: &dueRow)
                rows.batch.deleteRow(key: dueRow)
            }
            if let deadline = new?.deadline { putDue(key, deadline: deadline, isBlind: !change.wasRead) }
        }
        let (oldLease, newLease): (Int64, Int64) = (old?.lease ?? 0, new?.lease ?? 0)
        guard oldLease != newLease else { return }
        if oldLease != 0 { rows.batch.deleteRow(key: KeyspaceRows.attached(Array(key), to: oldLease)) }
        if newLease != 0 { rows.batch.putRow(key: KeyspaceRows.attached(Array(key), to: newLease), value: []) }
    }

    private mutating func putDue(_ key: UnsafeRawBufferPointer, deadline: Int64, isBlind: Bool) {
        var position = DuePosition(key, deadline: deadline)
        if isBlind { position = position.rounded(at: now) }
        KeyspaceRows.due(key, at: position, into: &dueRow)
        rows.batch.putRow(key: dueRow, value: [])
        state.noteDue(position)
        deadlineCount += 1
    }

    /// Adds a change to the history and to the events.
    private mutating func report(_ change: CommandWriter.Change, at key: UnsafeRawBufferPointer) {
        guard change.record != nil || change.previous != nil, KeyDatabase(ofRow: key) == .zero else { return }
        if state.hasHistory, !history.add(change, state: state) {
            hasLostHistory = true
            state.oldestRevision = state.revision
            return events.interrupt(at: state.revision)
        }
        events.add(key: key, change.record, previous: state.hasHistory ? change.previous : nil, at: state.revision)
    }

    /// The `due` and `attached` rows of all databases lie together. They are hints, so they may stay.
    private mutating func deleteAllRows(of database: KeyDatabase) {
        state.deletedAllAt = state.revision
        if database != .zero, case (let from, let to?) = database.rows(from: [], to: nil) {
            return rows.batch.deleteRows(from: from, to: to)
        }
        let hints = writer.hasOtherDatabases ? [] : [KeyspaceRows.dueRows, KeyspaceRows.attachedRows]
        for span in KeyspaceRows.userSpans + hints { rows.batch.deleteRows(from: span.from, to: span.to) }
        if state.hasHistory { history.removeAll(state: &state) }
        if !hints.isEmpty { state.firstDue = nil }
        events.interrupt(at: state.revision)
    }

    /// Begins the history with a revision without changes, because all events of the oldest revision must be known.
    private mutating func startHistoryAgain() {
        state.revision += 1
        history.raiseOldestRevision(to: state.revision, state: &state)
    }
}

extension WriteBatch {
    /// Adds a row that holds a record with its header.
    mutating func putRecord(_ record: HeldRecord, as row: UnsafeRawBufferPointer, marker: UInt64) {
        record.value.withBytes { putRecord(key: row, header: record.header, marker: marker, value: $0) }
    }
}

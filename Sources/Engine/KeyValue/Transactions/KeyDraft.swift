// Runs transactions on this node's keys without changing them, for a caller that chooses each by the results of the
// last. The draft notes what was read and written. Its `effects` then write the same through the log, on the condition
// that all it has read is unchanged. That makes the whole atomic and linearizable, however stale the reads were.

/// Some writes on top of a node's keys. One thread uses it.
package final class KeyDraft {
    /// The Unix time in milliseconds by which deadlines are judged. It stands still.
    package var now: Int64 { time.now }
    private let time: KeyTime

    /// Whether a step has compared a given time with ``now``. Only the leader's clock may decide that.
    package private(set) var hasJudgedTime: Bool = false

    private let rows: DraftRows
    private let isUnchanged: () -> Bool
    /// The deadlines that came from a time to live. The leader's clock must count those.
    private var relativeDeadlines: Set<Int64> = []

    /// - Parameters:
    ///   - bytesMax: of the keys and values that the draft holds.
    ///   - isUnchanged: whether `keys` still show the moment at which the draft was made.
    init(
        on keys: any KeyspaceReader, now: Int64, holdsExpiry: Bool = false, bytesMax: Int,
        isUnchanged: @escaping () -> Bool
    ) {
        let time = KeyTime(now, holdsExpiry: holdsExpiry)
        rows = DraftRows(base: keys, now: time.expiry, bytesMax: bytesMax)
        (self.time, self.isUnchanged) = (time, isUnchanged)
    }

    /// Runs a transaction without a ``KeyspaceRequest/problem``. After an error, drop the draft.
    package func run(_ transaction: KeyTransaction) throws(KeyspaceError) -> KeyspaceAnswer.Outcome {
        for step in transaction.success { step.bare.withKeyStep(note) }
        rows.begin(reading(of: transaction))
        let outcome = try transaction.apply(toDraft: rows, time: time)
        if rows.reading == .nothing, case .transaction(_, let results) = outcome {
            try noteChoice(results[0], of: transaction.success[0])
        }
        return outcome
    }

    /// Runs valid steps as their transaction.
    package func run(_ steps: KeySteps) throws(KeyspaceError) -> KeyspaceAnswer.Outcome {
        for step in steps.all { note(step) }
        rows.begin(steps.all.allSatisfy(\.readsOnlyExistence) ? .existence : .records)
        return try steps.all.apply(to: LiveKeys(rows, writer: rows, time: time, countsValuesOnce: true, place: .draft))
    }

    /// The parts of the visited keys that the transaction's steps use.
    private func reading(of transaction: KeyTransaction) -> DraftReading {
        guard transaction.comparisons.isEmpty, let first = transaction.success.first?.reading,
            transaction.success.allSatisfy({ $0.reading == first })
        else { return .records }
        return first == .nothing && transaction.success.count > 1 ? .records : first
    }

    /// Any key could have been chosen, so it only has to exist. Without one, the database has to be empty.
    private func noteChoice(_ result: StepResult, of step: TransactionStep) throws(KeyspaceError) {
        guard case .bytes(let key) = result else { return }
        let counting = TransactionStep.range(RangeQuery(key.map(KeyRange.key) ?? .all, content: .count))
        let database = if case .inDatabase(let named, _) = step { named } else { KeyDatabase.zero }
        _ = try run(KeyTransaction(then: [counting.inside(database)]))
    }

    package var hasWrites: Bool { !rows.changes.isEmpty || !rows.cleared.isEmpty }
    /// About the memory that the draft and its ``effects`` hold.
    package var memoryBytes: Int { rows.memoryBytes }
    package var hasReads: Bool { rows.readCount > 0 }
    /// Whether all reads saw the same state of the store. Then a draft without writes needs no condition.
    package var isOfOneMoment: Bool { rows.readCount <= 1 || isUnchanged() }

    /// The writes, on the condition that the reads would find the same.
    package var effects: KeyTransaction {
        var steps: [TransactionStep] =
            rows.cleared.count == KeyDatabase.all.count
            ? [.deleteEveryDatabase] : rows.cleared.map(TransactionStep.deleteAll.inside)
        steps.reserveCapacity(steps.count + rows.changes.count)
        for (held, record) in rows.changes {
            let row = held.array
            let key = KeyDatabase.key(ofRow: row)
            if record == nil, rows.shortLived.contains(row) {
                // The deletion of a missing key is no change, so a transaction that watches it would not notice.
                steps.append(TransactionStep.put(KeyPut(key: key, value: [])).inside(KeyDatabase(ofRow: row)))
            }
            let put = record.map { KeyPut(key: key, value: $0.value, expiry: expiry(of: $0), lease: $0.lease) }
            steps.append((put.map(TransactionStep.put) ?? .delete(.key(key))).inside(KeyDatabase(ofRow: row)))
        }
        return KeyTransaction(if: rows.comparisons + rows.conditions, then: steps)
    }

    /// Holds if the keys that the draft took for expired are gone, and deletes them; nil if there were none. A writer
    /// may have deleted them, so the other keys must be unchanged too, if they are few enough to tell.
    package var expiries: KeyTransaction? {
        guard !rows.expired.isEmpty else { return nil }
        let others = rows.revisions.count <= KeyspaceLimits.expiredKeysMax ? rows.comparisons : []
        let gone = rows.expired.map(DraftRows.Read(revision: 0).comparison)
        return KeyTransaction(if: gone + others, then: [])
    }

    /// Whether the draft has met more expired keys than ``expiries`` names.
    package var hasMoreExpiries: Bool { rows.hasMoreExpired }

    private func note(_ step: KeyStep) {
        switch step.action {
        case .put(let put): note(put.expiry)
        case .expire(let expiry, let conditions):
            note(expiry)
            if case .after = expiry, !conditions.isDisjoint(with: [.becomesLater, .becomesEarlier]) {
                hasJudgedTime = true
            }
        default: break
        }
    }

    private func note(_ expiry: KeyExpiry) {
        if case .after(let milliseconds) = expiry, milliseconds > 0 { relativeDeadlines.insert(now &+ milliseconds) }
        if case .at(let time) = expiry, time <= now { hasJudgedTime = true }
    }

    private func expiry(of record: KeyRecord) -> KeyExpiry {
        guard let deadline = record.deadline else { return .never }
        guard relativeDeadlines.contains(deadline) else { return .at(unixMilliseconds: deadline) }
        return .after(milliseconds: deadline &- now)
    }
}

extension TransactionStep {
    fileprivate var reading: DraftReading {
        switch bare {
        case .range(let query) where query.range.isSpan:
            (query.content == .count ? [UInt8(ascii: "*")] : query.usedNames).map(DraftReading.names) ?? .records
        case .range(let query): query.content == .count && query.part == nil ? .existence : .records
        case .anyKey: .nothing
        case let step: step.withKeyStep { $0.readsOnlyExistence } == true ? .existence : .records
        }
    }
}

extension KeyStep {
    fileprivate var readsOnlyExistence: Bool {
        switch action {
        case .read(let content, let part): content == .count && part == nil
        case .delete(let returnsPrevious): compared == nil && !returnsPrevious
        case .put(let put):
            compared == nil && !put.returnsPrevious && !put.keepsValue && put.lease != nil && put.expiry != .unchanged
        default: false
        }
    }
}

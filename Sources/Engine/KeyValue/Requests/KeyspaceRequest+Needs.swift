// Tells what a request needs: the log, the order of keys, reads of the store, memory, permissions. Both branches of a
// transaction count, because nobody knows which one will run.
package import Cluster

/// The keys that a request may reveal and change, in whatever database.
package struct KeyAccesses: Hashable, Sendable {
    package var read: [KeyRange] = []
    package var written: [KeyRange] = []
}

extension KeyspaceRequest {
    /// Whether the request has to go through the log.
    package var canWrite: Bool {
        switch self {
        case .transaction(let transaction): transaction.reservation != nil || transaction.traits.contains(.writes)
        case .describeLease, .listLeases: false
        case .grantLease, .renewLease, .revokeLease, .compact, .setHistory: true
        }
    }

    /// Whether the request needs the order or the history of keys, which the hash log lacks.
    package var needsOrder: Bool {
        switch self {
        case .transaction(let transaction):
            transaction.contains(comparison: { $0.range.isSpan || $0.needsHistory }, step: { $0.needsOrder })
        case .compact: true
        case .setHistory(let isOn): isOn
        case .grantLease, .renewLease, .revokeLease, .describeLease, .listLeases: false
        }
    }

    /// See ``KeyTransaction/isWhole``.
    package var isWhole: Bool {
        if case .transaction(let transaction) = self { transaction.isWhole } else { false }
    }

    /// The request as members below ``FeatureLevel/wholeTransactions`` can read it.
    package var allowingParts: KeyspaceRequest {
        guard case .transaction(var transaction) = self else { return self }
        transaction.isWhole = false
        return .transaction(transaction)
    }

    /// Whether ``allowingParts`` could delete keys that a cut range has not returned.
    var mayDeleteUnread: Bool {
        guard case .transaction(let transaction) = self, transaction.isWhole else { return false }
        return transaction.contains(step: { if case .delete(let range, _, _) = $0 { range.isSpan } else { false } })
            && transaction.contains(step: { step in
                guard case .range(let query) = step else { return false }
                return query.range.isSpan && query.limit != 1 && query.content != .count
            })
    }

    /// Checks the answer that ``allowingParts`` got. One with a failed step or a cut range is never a success.
    package func checkingWhole(_ answer: KeyspaceAnswer) -> Result<KeyspaceAnswer, RequestError> {
        guard case .transaction(let transaction) = self, transaction.isWhole,
            case .transaction(let succeeded, let results) = answer.outcome,
            let shortfall = transaction.shortfall(succeeded, results)
        else { return .success(answer) }
        let ran = KeyTransaction(then: succeeded ? transaction.success : transaction.failure)
        guard ran.traits.contains(.writes) else {
            let refusal = KeyspaceRefusal.tooLarge("\(shortfall); give it a limit")
            return .success(KeyspaceAnswer(revision: answer.revision, now: answer.now, outcome: .refused(refusal)))
        }
        return .failure(
            .invalid(
                .appliedInPart,
                "\(shortfall), but the other steps were applied at revision \(answer.revision); don't send the "
                    + "transaction again. Finish the upgrade: from feature level \(FeatureLevel.wholeTransactions) "
                    + "on, such a transaction changes nothing"))
    }

    /// The lease whose end the answer may report.
    package var namedLease: Int64? {
        switch self {
        case .revokeLease(let id, _), .renewLease(let id), .describeLease(let id, _): id
        case .transaction, .grantLease, .listLeases, .compact, .setHistory: nil
        }
    }

    /// The lease of which an answer says that it has ended.
    package func lease(endedIn answer: KeyspaceAnswer) -> Int64? {
        switch answer.outcome {
        case .done, .refused(.leaseNotFound): namedLease
        default: nil
        }
    }

    /// Whether the request may delete all keys at once.
    var mayDeleteAll: Bool {
        guard case .transaction(let transaction) = self else { return false }
        return transaction.traits.contains(.deletesAll)
    }

    /// False for a transaction of blind puts, which reads nothing while history is off.
    package var readsStore: Bool {
        guard case .transaction(let transaction) = self else { return true }
        return transaction.traits.contains(.reads)
    }

    /// Whether the request stores nothing new, so that a node with a full disk may accept it.
    package var onlyDeletes: Bool {
        switch self {
        case .transaction(let transaction): !transaction.traits.contains(.stores)
        case .revokeLease, .compact, .describeLease, .listLeases: true
        case .setHistory(let isOn): !isOn
        case .grantLease, .renewLease: false
        }
    }

    /// An upper bound of the encoded size.
    package var byteCount: Int {
        var total = Self.fieldBytesMax
        switch self {
        case .transaction(let transaction): total += transaction.byteCount
        case .revokeLease(_, let within?): for range in within { total += Self.fieldBytesMax + range.byteCount }
        default: break
        }
        return total
    }

    /// The most that the numbers, flags and lengths of one comparison or step take when they are encoded.
    static let fieldBytesMax: Int = 80
    /// The bytes that a ``ValuePart`` adds to `fieldBytesMax`.
    static let partBytesMax: Int = 21

    /// The ranges that need permission. As with a plain increment, a write may learn how its own edit went.
    package var accesses: KeyAccesses {
        switch self {
        case .transaction(let transaction):
            var accesses = KeyAccesses()
            transaction.addAccesses(to: &accesses)
            return accesses
        case .revokeLease(_, let within): return KeyAccesses(written: within ?? [.all])
        case .grantLease, .renewLease, .describeLease, .listLeases, .compact, .setHistory: return KeyAccesses()
        }
    }
}

extension KeyTransaction {
    /// The transaction, to be applied whole or not at all. It needs no mark if no step can fail or be cut short.
    package var whole: KeyTransaction {
        var transaction = self
        transaction.isWhole = traits.contains(.fallsShort)
        return transaction
    }

    /// Names the first step that has failed or was cut short; nil if there is none.
    fileprivate func shortfall(_ succeeded: Bool, _ results: [StepResult]) -> String? {
        for (place, (step, result)) in zip(succeeded ? success : failure, results).enumerated() {
            switch (step, result) {
            case (_, .failed): return "step \(place + 1) failed"
            case (.range(let query), .range(let page)) where query.isCutShort(page):
                return "the range of step \(place + 1) was cut short"
            case (.transaction(let nested), .transaction(let succeeded, let results)):
                if let inner = nested.shortfall(succeeded, results) { return "inside step \(place + 1), \(inner)" }
            default: break
            }
        }
        return nil
    }

    /// Whether a comparison or a step matches, at any depth and in any database. Transactions are entered, not tested.
    fileprivate func contains(
        comparison: (KeyComparison) -> Bool = { _ in false }, step: (TransactionStep) -> Bool
    ) -> Bool {
        if comparisons.contains(where: comparison) { return true }
        for index in 0..<success.count + failure.count {
            let own = (index < success.count ? success[index] : failure[index - success.count]).bare
            if case .transaction(let nested) = own {
                if nested.contains(comparison: comparison, step: step) { return true }
            } else if step(own) {
                return true
            }
        }
        return false
    }

    fileprivate func addAccesses(to accesses: inout KeyAccesses) {
        for comparison in comparisons { accesses.read.append(comparison.range) }
        for step in success { step.addAccesses(to: &accesses) }
        for step in failure { step.addAccesses(to: &accesses) }
    }

    static func summary(
        of comparisons: [KeyComparison], _ success: [TransactionStep], _ failure: [TransactionStep]
    ) -> (traits: StepTraits, byteCount: Int) {
        var traits: StepTraits = comparisons.isEmpty ? StepTraits(rawValue: 0) : .reads
        var total: Int = (comparisons.count + success.count + failure.count) * KeyspaceRequest.fieldBytesMax
        for comparison in comparisons {
            total += comparison.range.byteCount
            if case .value(let value) = comparison.target { total += value.count }
        }
        for step in success { (traits, total) = (traits.union(step.traits), total + step.byteCount) }
        for step in failure { (traits, total) = (traits.union(step.traits), total + step.byteCount) }
        return (traits, total)
    }
}

extension KeyRange {
    var isSpan: Bool {
        if case .span = self { true } else { false }
    }

    fileprivate var byteCount: Int {
        switch self {
        case .key(let key): key.count
        case .span(let from, let to): from.count + (to?.count ?? 0)
        }
    }
}

extension KeyComparison {
    var needsHistory: Bool {
        switch target {
        case .createRevision, .version: true
        case .value, .modRevision, .lease, .lastChange, .names: false
        }
    }
}

extension RangeQuery {
    var needsHistory: Bool {
        revision != 0 || createRevisions != 0...UInt64.max || sortTarget == .version || sortTarget == .createRevision
    }
}

extension TransactionStep {
    fileprivate var needsOrder: Bool {
        switch self {
        // Either engine can count all its keys.
        case .range(let query):
            query.needsHistory || (query.range.isSpan && (query.range != .all || query.content != .count))
        case .delete(let range, _, _): range.isSpan
        case .anyKey: true
        default: false
        }
    }

    /// The bytes of the step's keys and values.
    fileprivate var byteCount: Int {
        switch self {
        case .range(let query): return query.range.byteCount + (query.part == nil ? 0 : KeyspaceRequest.partBytesMax)
        case .put(let put):
            let compared: Int = if case .value(let value) = put.condition { value.count } else { 0 }
            return put.key.count + (put.value?.count ?? 0) + compared
        case .delete(let range, let ifValue, _): return range.byteCount + (ifValue?.count ?? 0)
        case .increment(let key, _), .expire(let key, _, _): return key.count
        case .incrementDecimal(let key, let bytes), .append(let key, let bytes), .overwrite(let key, _, let bytes),
            .copy(let key, let bytes, _, _), .copyToDatabase(_, let key, let bytes, _, _):
            return key.count + bytes.count
        case .deleteAll, .deleteEveryDatabase, .anyKey: return 0
        case .inDatabase(_, let step): return 2 + step.byteCount
        case .transaction(let nested): return nested.byteCount
        }
    }

    fileprivate func addAccesses(to accesses: inout KeyAccesses) {
        switch self {
        case .range(let query):
            accesses.read.append(query.range)
        case .put(let put):
            let comparesValue: Bool = if case .value = put.condition { true } else { false }
            if comparesValue || put.returnsPrevious { accesses.read.append(.key(put.key)) }
            accesses.written.append(.key(put.key))
        case .delete(let range, let ifValue, let returnsPrevious):
            if ifValue != nil || returnsPrevious { accesses.read.append(range) }
            accesses.written.append(range)
        case .deleteAll, .deleteEveryDatabase:
            accesses.written.append(.all)
        case .increment(let key, _), .incrementDecimal(let key, _), .append(let key, _), .overwrite(let key, _, _),
            .expire(let key, _, _):
            accesses.written.append(.key(key))
        case .copy(let source, let target, _, let deletesSource),
            .copyToDatabase(_, let source, let target, _, let deletesSource):
            accesses.read.append(.key(source))
            if deletesSource { accesses.written.append(.key(source)) }
            accesses.written.append(.key(target))
        case .anyKey:
            accesses.read.append(.all)
        case .transaction(let nested):
            nested.addAccesses(to: &accesses)
        case .inDatabase(_, let step):
            step.addAccesses(to: &accesses)
        }
    }
}

// Evaluates a transaction. As in etcd, all comparisons on its path, nested ones too, are judged before the first step
// runs, unless a nested transaction asks to see earlier steps. The result depends only on the keys and the given time,
// so every replica gets the same.

/// The result of a read outside the log.
enum LocalRead {
    case answered(KeyspaceAnswer.Outcome)
    /// There is no answer until an entry of the log has deleted these keys.
    case metExpired(keys: [[UInt8]])
}

extension KeyTransaction {
    /// Runs the transaction as a command of the log. After an error, the caller drops its writes.
    func apply(
        to keys: some KeyspaceWriter, time: KeyTime, countsValuesOnce: Bool = false
    ) throws(KeyspaceError) -> KeyspaceAnswer.Outcome {
        var run = TransactionRun(LiveKeys(keys, writer: keys, time: time, countsValuesOnce: countsValuesOnce))
        return try run.outcome(of: self)
    }

    /// Runs the transaction on a draft. That is outside the log, so it may walk as far as a read.
    func apply(toDraft rows: DraftRows, time: KeyTime) throws(KeyspaceError) -> KeyspaceAnswer.Outcome {
        var run = TransactionRun(LiveKeys(rows, writer: rows, time: time, countsValuesOnce: true, place: .draft))
        return try run.outcome(of: self)
    }

    /// Runs a transaction that can't write.
    /// - Parameter collectsExpired: whether to go on among expired keys, and report as many as an entry can delete.
    func read(
        from keys: some KeyspaceReader, now: Int64, collectsExpired: Bool = false
    ) throws(KeyspaceError) -> LocalRead {
        let live = LiveKeys(
            keys, writer: nil, time: KeyTime(now), countsValuesOnce: true, place: collectsExpired ? .longRead : .usual)
        var run = TransactionRun(live)
        do {
            let outcome = try run.outcome(of: self)
            if run.keys.expired.isEmpty { return .answered(outcome) }
        } catch {
            guard case .refused = error, !run.keys.expired.isEmpty else { throw error }
        }
        return .metExpired(keys: run.keys.expired)
    }
}

extension UnsafeBufferPointer<KeyStep> {
    /// Runs the steps as the transaction that has them.
    func apply<Keys>(to keys: LiveKeys<Keys>, isWhole: Bool = false) throws(KeyspaceError) -> KeyspaceAnswer.Outcome {
        var run = TransactionRun(keys)
        return try run.outcome(of: self, isWhole: isWhole)
    }
}

private struct TransactionRun<Keys: KeyspaceReader> {
    private(set) var keys: LiveKeys<Keys>
    /// Whether the comparisons held, for each nested transaction that has yet to run, in the order of running.
    private var verdicts: ArraySlice<Bool> = []
    /// The bytes that the results may still take, after the answer's own fields.
    private var answerBytesLeft: Int = KeyspaceLimits.answerBytesMax - 64
    /// See ``KeyTransaction/isWhole``.
    private var isWhole: Bool = false

    init(_ keys: LiveKeys<Keys>) { self.keys = keys }

    mutating func outcome(of transaction: KeyTransaction) throws(KeyspaceError) -> KeyspaceAnswer.Outcome {
        isWhole = transaction.isWhole
        let (succeeded, results) = try judgeAndRun(transaction)
        return .transaction(succeeded: succeeded, results: results)
    }

    mutating func outcome(
        of steps: UnsafeBufferPointer<KeyStep>, isWhole: Bool
    ) throws(KeyspaceError) -> KeyspaceAnswer.Outcome {
        self.isWhole = isWhole
        var results: [StepResult] = []
        results.reserveCapacity(steps.count)
        for step in steps { try add(perform(step), to: &results) }
        return .transaction(succeeded: true, results: results)
    }

    private mutating func judgeAndRun(_ transaction: KeyTransaction) throws(KeyspaceError) -> (Bool, [StepResult]) {
        let enclosing = verdicts
        defer { verdicts = enclosing }
        verdicts = []
        let succeeded = try holds(transaction.comparisons)
        try judgeNested(in: transaction.steps(if: succeeded))
        return (succeeded, try run(transaction.steps(if: succeeded)))
    }

    private mutating func holds(_ comparisons: [KeyComparison]) throws(KeyspaceError) -> Bool {
        for comparison in comparisons {
            guard try keys.holds(comparison) else { return false }
        }
        return true
    }

    private mutating func judgeNested(in steps: [TransactionStep]) throws(KeyspaceError) {
        for case .transaction(let nested) in steps where !nested.seesEarlierSteps {
            let succeeded = try holds(nested.comparisons)
            verdicts.append(succeeded)
            try judgeNested(in: nested.steps(if: succeeded))
        }
    }

    private mutating func run(_ steps: [TransactionStep]) throws(KeyspaceError) -> [StepResult] {
        var results: [StepResult] = []
        results.reserveCapacity(steps.count)
        for step in steps { try add(perform(step), to: &results) }
        return results
    }

    @inline(__always)  // a call would copy the result
    private mutating func add(_ result: consuming StepResult, to results: inout [StepResult]) throws(KeyspaceError) {
        if isWhole, case .failed(let failure) = copy result {
            throw .refused(.stepFailed(number: results.count + 1, failure))
        }
        answerBytesLeft -= result.answerBytes
        guard answerBytesLeft >= 0 else { throw Self.answersTooMuch }
        results.append(result)
    }

    private static var answersTooMuch: KeyspaceError {
        let limit = KeyspaceLimits.answerBytesMax
        return .refused(.tooLarge("the answer would have more than \(limit) bytes; ask for fewer keys at a time"))
    }

    private mutating func perform(
        _ step: TransactionStep, in database: KeyDatabase
    ) throws(KeyspaceError) -> StepResult {
        let former = keys.select(database)
        defer { keys.select(former) }
        guard case .transaction(let nested) = step else { return try perform(step) }
        let (succeeded, results) = try judgeAndRun(nested)
        return .transaction(succeeded: succeeded, results: results)
    }

    private mutating func perform(_ step: KeyStep) throws(KeyspaceError) -> StepResult {
        switch step.action {
        case .read: return try perform(step.owned)
        case .put(let put): return try keys.put(step, put)
        case .delete(let returnsPrevious):
            guard let record = try keys.delete(step) else { return .deleted(count: 0, previous: []) }
            return .deleted(count: 1, previous: returnsPrevious ? [record.named(Array(step.key))] : [])
        case .increment(let amount): return try keys.increment(step.key, by: amount)
        case .incrementDecimal: return try keys.increment(step.key, byDecimal: Array(step.operand))
        case .append: return try keys.append(step.operand, to: step.key)
        case .overwrite(let offset): return try keys.overwrite(step.key, at: offset, with: step.operand)
        case .expire(let expiry, let conditions): return try keys.expire(step.key, expiry, if: conditions)
        case .copy(let replaces, let deletesSource):
            let own = keys.database
            return try keys.copy(step.key, to: step.operand, in: own, replaces: replaces, deletesSource: deletesSource)
        }
    }

    private mutating func perform(_ step: TransactionStep) throws(KeyspaceError) -> StepResult {
        if let result = try step.withKeyStep({ (own) throws(KeyspaceError) in try perform(own) }) { return result }
        switch step {
        case .range(let query):
            if let length = try keys.length(for: query) { return .number(Int64(length)) }
            let page = try keys.page(query, capacity: answerBytesLeft, isWhole: isWhole)
            if isWhole, query.isCutShort(page) { throw Self.answersTooMuch }
            return query.part?.result(for: page.records.first?.value ?? []) ?? .range(page)
        case .delete(.span(let from, let to), _, let returnsPrevious):
            let records = try keys.delete(from: from, to: to, withValues: returnsPrevious)
            return .deleted(count: records.count, previous: returnsPrevious ? records : [])
        case .deleteAll:
            try keys.deleteAll()
            return .done(true)
        case .copyToDatabase(let database, let source, let target, let replaces, let deletesSource):
            return try source.lend { (source) throws(KeyspaceError) in
                try target.lend { (target) throws(KeyspaceError) in
                    try keys.copy(source, to: target, in: database, replaces: replaces, deletesSource: deletesSource)
                }
            }
        case .deleteEveryDatabase:
            for database in KeyDatabase.all { _ = try perform(.deleteAll, in: database) }
            return .done(true)
        case .inDatabase(let database, let inner):
            return try perform(inner, in: database)
        case .anyKey(let seed):
            return .bytes(try keys.anyKey(seed: seed))
        case .transaction(let nested) where nested.seesEarlierSteps:
            let (succeeded, results) = try judgeAndRun(nested)
            return .transaction(succeeded: succeeded, results: results)
        case .transaction(let nested):
            let succeeded = verdicts.removeFirst()
            return .transaction(succeeded: succeeded, results: try run(nested.steps(if: succeeded)))
        case .put, .delete(.key, _, _), .increment, .incrementDecimal, .append, .overwrite, .expire, .copy:
            preconditionFailure("a step on one key is performed above")
        }
    }
}

extension KeyTransaction {
    fileprivate func steps(if succeeded: Bool) -> [TransactionStep] { succeeded ? success : failure }
}

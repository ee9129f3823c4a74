// Requests about keys with revisions. Those that can write go through the log. The others are read from this node's
// store, unless they meet a key past its deadline: only an entry may decide that a key is gone, so they are proposed.
// A long read would meet the log's lower limits there, so it proposes only the deletions, and reads again.
package import Cluster
import ReplicatedStore
import Storage
import Synchronization

extension ReplicatedKeyValue {
    /// The size of the largest request that counts as a read of a few keys.
    static let fewKeysBytesMax: Int = 8192
    /// The most records of a page that is read on the threads of point reads.
    static let shortPageRecordsMax: Int = 1000
    /// How often a request is proposed again after entries have deferred it; then it fails as unavailable. Also how
    /// often a long read has expired keys deleted and starts again; then it goes through the log.
    static let deferralsMax: Int = 256
    /// The total size of the expired keys that a long read proposes for deletion before it starts again.
    static let expiredBytesMax: Int = 8 << 20
    /// The entries that one request proposes to end a lease. Then its outcome is unknown, and the keeper goes on alone.
    private static let leaseStepsMax: Int = 256
    private static let abandoned: RequestError = .unavailable("the read did not end in time; try again, or read less")

    package func finishEnd(
        ofLease id: Int64, _ answer: KeyspaceAnswer,
        completion: @escaping @Sendable (Result<KeyspaceAnswer, RequestError>) -> Void
    ) {
        finishEnd(ofLease: id, answer, steps: 0, completion: completion)
    }

    /// One entry deletes a bounded number of a lease's keys. This proposes the further entries, as the keeper does.
    private func finishEnd(
        ofLease id: Int64, _ answer: KeyspaceAnswer, steps: Int,
        completion: @escaping @Sendable (Result<KeyspaceAnswer, RequestError>) -> Void
    ) {
        let unfinished = RequestError.unknown("lease \(id) has ended, but some of its keys may be left; ask again")
        confirm(.stale, reads: 1) { [self] applied in
            guard case .success = applied else { return completion(.failure(unfinished)) }
            guard let step = status.nextStep(ofLease: id) else {
                let revision = steps == 0 ? answer.revision : status.state?.revision ?? answer.revision
                return completion(
                    .success(KeyspaceAnswer(revision: revision, now: answer.now, outcome: answer.outcome)))
            }
            guard steps < Self.leaseStepsMax else { return completion(.failure(unfinished)) }
            let proposal = WriteRun(KeyValueCommand(action: .maintenance(step))).proposal {
                [self] (result: Result<UInt64, RequestError>) in
                guard case .success = result else { return completion(.failure(unfinished)) }
                finishEnd(ofLease: id, answer, steps: steps + 1, completion: completion)
            }
            inbox.post(.propose(.keyValue, proposal))
        }
    }

    package func refusal(of request: KeyspaceRequest) -> KeyspaceAnswer? {
        (request.problem ?? engineRefusal(of: request)).map {
            KeyspaceAnswer(revision: status.state?.revision ?? 0, now: wallClock.now(), outcome: .refused($0))
        }
    }

    private func engineRefusal(of request: KeyspaceRequest) -> KeyspaceRefusal? {
        if store?.keepsOrder == false, request.needsOrder { return .needsOrder }
        if request.isWhole, lacksWholeTransactions, request.mayDeleteUnread {
            return .invalid(
                "a transaction that reads a range and deletes one needs feature level "
                    + "\(FeatureLevel.wholeTransactions); finish the upgrade, or ask the delete for the previous values"
            )
        }
        guard request.mayDeleteAll, store?.canDeleteEveryKey == false else { return nil }
        return .tooLarge("the hash log has too many keys to delete at once; delete them by name, or use the LSM engine")
    }

    package func answerInMemory(_ request: KeyspaceRequest) -> KeyspaceAnswer? {
        guard let store = readable, case .transaction = request, request.byteCount <= Self.fewKeysBytesMax else {
            return nil
        }
        // The rows are read one by one. They are a consistent view if no entry was applied meanwhile.
        let sequence = store.lastSequence
        guard let keys = try? StoredKeyspace(rows: RowsInMemory(store: store)),
            case .answered(let answer)? = try? evaluate(request, on: keys, now: wallClock.now()),
            store.lastSequence == sequence
        else { return nil }
        return answer
    }

    package func read(
        _ request: KeyspaceRequest, unless isAbandoned: @escaping @Sendable () -> Bool,
        completion: @escaping @Sendable (Result<KeyspaceAnswer, RequestError>) -> Void
    ) {
        guard let store = readable else { return completion(.failure(Self.outOfService)) }
        guard status.state != nil else {
            return beginRevisions(orFail: completion) {
                self.read(request, from: store, unless: isAbandoned, completion: completion)
            }
        }
        read(request, from: store, unless: isAbandoned, completion: completion)
    }

    package func draftInMemory(now: Int64?, bytesMax: Int) -> KeyDraft? {
        guard let store = readable else { return nil }
        let sequence = store.lastSequence
        guard let keys = try? StoredKeyspace(rows: RowsInMemory(store: store)) else { return nil }
        let time = wallClock.read()
        return KeyDraft(
            on: keys, now: now ?? time.milliseconds, holdsExpiry: time.standing == .disputed, bytesMax: bytesMax
        ) { store.lastSequence == sequence }
    }

    package func draft(now: Int64?, unless isAbandoned: @escaping () -> Bool) -> KeyDraft? {
        guard let store = readable,
            let keys = try? StoredKeyspace(rows: AbandonableRows(StoreRows(store), unless: isAbandoned))
        else { return nil }
        let time = wallClock.read()
        return KeyDraft(
            on: keys, now: now ?? time.milliseconds, holdsExpiry: time.standing == .disputed,
            bytesMax: KeyspaceLimits.requestBytesMax
        ) { true }
    }

    package func prepareWatch(
        _ consistency: ReadConsistency, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard store != nil else { return completion(.failure(Self.outOfService)) }
        afterConfirming(consistency, orFail: completion) { [self] in
            guard status.state == nil else { return completion(.success(())) }
            beginRevisions(orFail: completion) { completion(.success(())) }
        }
    }

    /// Proposes requests together, and completes with one result for each. They may apply in any order.
    func propose(
        requests: [KeyspaceRequest], deferrals: Int = 0,
        completion: @escaping @Sendable ([Result<KeyspaceAnswer, RequestError>]) -> Void
    ) {
        var list = CommandList.Builder()
        for request in requests {
            let request = request.isWhole && lacksWholeTransactions ? request.allowingParts : request
            list.append(KeyValueCommand(request, session: nil))
        }
        let proposal = WriteRun(list).proposal(each: { [self] result in
            switch result {
            case .success(let answers):
                let deferred = answers.indices.filter { answers[$0].deferral != nil }
                let results = zip(requests, answers).map { $1.keyspaceAnswer.flatMap($0.checkingWhole) }
                guard !deferred.isEmpty, deferrals < Self.deferralsMax else { return completion(results) }
                propose(requests: deferred.map { requests[$0] }, deferrals: deferrals + 1) { later in
                    var results = results
                    for (place, result) in zip(deferred, later) { results[place] = result }
                    completion(results)
                }
            case .failure(let error): completion(Array(repeating: .failure(error), count: requests.count))
            }
        })
        inbox.post(.propose(.keyValue, proposal))
    }

    /// Reads through the log. It completes once this node has applied the entry, so that no later read here is older.
    func propose(
        reads: [KeyspaceRequest], completion: @escaping @Sendable ([Result<KeyspaceAnswer, RequestError>]) -> Void
    ) {
        propose(requests: reads) { [self] answers in
            confirm(.stale, reads: reads.count) { applied in
                completion(answers.map { answer in applied.flatMap { answer.mapError(\.ofRead) } })
            }
        }
    }

    /// Makes the store keep revisions, and runs `body` once this node has applied that.
    private func beginRevisions<Value>(
        orFail fail: @escaping @Sendable (Result<Value, RequestError>) -> Void, _ body: @escaping @Sendable () -> Void
    ) {
        let proposal = WriteRun(KeyValueCommand(action: .maintenance(.tick))).proposal {
            [self] (result: Result<UInt64, RequestError>) in
            if case .failure(let error) = result { return fail(.failure(error.ofRead)) }
            afterConfirming(.linearizable, orFail: fail, body)
        }
        inbox.post(.propose(.keyValue, proposal))
    }

    /// A request does not tell how many keys its ranges have. So while the threads for long reads have work, a read
    /// that may be long is first tried as a short one, and only queues there if it is not.
    /// - Parameter earlier: the time of the last attempt, so that no further keys expire; and the number of attempts.
    private func read(
        _ request: KeyspaceRequest, from store: any StorageEngine, after earlier: (now: Int64, count: Int)? = nil,
        wasTried: Bool = false, unless isAbandoned: @escaping @Sendable () -> Bool,
        completion: @escaping @Sendable (Result<KeyspaceAnswer, RequestError>) -> Void
    ) {
        let (isLong, attempts) = (Self.mayTakeLong(request), (earlier?.count ?? 0) + 1)
        let isTrial =
            isLong && !wasTried && scanCount.load(ordering: .relaxed) > 0
            && request.byteCount <= MemoryBudget.smallBytesMax
        let isScan = isLong && !isTrial
        if isScan { scanCount.add(1, ordering: .relaxed) }
        let isAccepted: Bool = (isScan ? scanning : blocking).offer { [self] in
            defer { if isScan { scanCount.subtract(1, ordering: .relaxed) } }
            guard !isAbandoned() else { return completion(.failure(Self.abandoned)) }
            store.prefetch(request.accesses.read.compactMap { if case .key(let key) = $0 { key } else { nil } })
            let rows = AbandonableRows(StoreRows(store), isShort: isTrial, unless: isAbandoned)
            do throws(KeyspaceError) {
                guard var keys = try StoredKeyspace(rows: rows) else {
                    return completion(.failure(.unavailable("this node's store is being replaced; try again")))
                }
                keys.counts = counts
                let now = earlier?.now ?? wallClock.now()
                let collects = isLong && request.needsOrder && attempts <= Self.deferralsMax
                switch try evaluate(request, on: keys, now: now, collectsExpired: collects) {
                case .answered(let answer):
                    guard let lease = request.lease(endedIn: answer) else { return completion(.success(answer)) }
                    finishEnd(ofLease: lease, answer) { completion($0.mapError(\.ofRead)) }
                case .metExpired(let rows) where collects:
                    delete(expired: rows, orFail: completion) { [self] time in
                        read(
                            request, from: store, after: (min(now, time), attempts), unless: isAbandoned,
                            completion: completion)
                    }
                case .metExpired: propose(reads: [request]) { completion($0[0]) }
                }
            } catch {
                if isTrial, rows.wasAbandoned {
                    return read(
                        request, from: store, after: earlier, wasTried: true, unless: isAbandoned,
                        completion: completion)
                }
                if case .storage(let failure) = error { inbox.noteReadFailure(failure, of: .keyValue) }
                completion(.failure(rows.wasAbandoned ? Self.abandoned : .storage(error.reason)))
            }
        }
        guard !isAccepted else { return }
        if isScan { scanCount.subtract(1, ordering: .relaxed) }
        completion(.failure(.tooManyReads))
    }

    /// Proposes a read of some keys. Applying it deletes the keys that have expired by the leader's clock. Calls `body`
    /// with that time, once this node has applied the entry.
    private func delete<Value>(
        expired rows: [[UInt8]], orFail fail: @escaping @Sendable (Result<Value, RequestError>) -> Void,
        _ body: @escaping @Sendable (Int64) -> Void
    ) {
        var bytes = 0
        let steps = rows.prefix { row in
            bytes += row.count
            return bytes <= Self.expiredBytesMax
        }.map { row in
            TransactionStep.range(RangeQuery(.key(KeyDatabase.key(ofRow: row)), content: .count))
                .inside(KeyDatabase(ofRow: row))
        }
        propose(requests: [.transaction(KeyTransaction(then: steps))]) { [self] results in
            switch results[0] {
            case .success(let answer): afterConfirming(.linearizable, orFail: fail) { body(answer.now) }
            case .failure(let error): fail(.failure(error.ofRead))
            }
        }
    }

    /// Whether a read may walk so many rows that point reads should not wait behind it.
    private static func mayTakeLong(_ request: KeyspaceRequest) -> Bool {
        guard case .transaction(let transaction) = request else { return request.walksLeases }
        guard request.byteCount <= fewKeysBytesMax else { return true }
        guard request.needsOrder || request.accesses.read.contains(where: \.isSpan) else { return false }
        guard transaction.comparisons.isEmpty, transaction.success.count == 1,
            case .range(let page) = transaction.success[0]
        else { return true }
        return page.content == .count || page.countsAll || page.sortTarget != .key || page.isDescending
            || !(1...shortPageRecordsMax).contains(page.limit)
    }

    private enum Evaluation {
        case answered(KeyspaceAnswer)
        case metExpired(rows: [[UInt8]])
    }

    /// Answers a request that can't write.
    /// - Throws: only if the rows can't be read.
    private func evaluate(
        _ request: KeyspaceRequest, on keys: StoredKeyspace<some RowSource>, now: Int64, collectsExpired: Bool = false
    ) throws(KeyspaceError) -> Evaluation {
        let outcome: KeyspaceAnswer.Outcome
        do throws(KeyspaceError) {
            switch request {
            case .transaction(let transaction):
                switch try transaction.read(from: keys, now: now, collectsExpired: collectsExpired) {
                case .answered(let found): outcome = found
                case .metExpired(let rows): return .metExpired(rows: rows)
                }
            case .describeLease(let id, let withKeys):
                outcome = try keys.describeLease(id, withKeys: withKeys, at: status.clusterTime)
            case .listLeases: outcome = try keys.listLeases()
            case .grantLease, .renewLease, .revokeLease, .compact, .setHistory: return .metExpired(rows: [])
            }
        } catch {
            guard case .refused(let refusal) = error else { throw error }
            return .answered(KeyspaceAnswer(revision: keys.revision, now: now, outcome: .refused(refusal)))
        }
        return .answered(KeyspaceAnswer(revision: keys.revision, now: now, outcome: outcome))
    }
}

/// The rows that a store has in memory, each as it is when it is read. Any other read throws.
private struct RowsInMemory: RowSource {
    /// A larger row is not copied on the caller's thread. Copying this much costs less than waking a reader.
    private static let rowBytesMax: Int = 64 * 1024
    private static let needsReader: KeyspaceError = .storage(.damagedRow("a row that is not in memory"))

    let store: any StorageEngine

    func withRow(
        _ key: UnsafeRawBufferPointer, isCopied: Bool, _ body: (UnsafeRawBufferPointer) -> Void
    ) throws(KeyspaceError) {
        var isCheap = true
        let isKnown = store.withValueInMemory(of: key) { value in
            isCheap = !isCopied || (value?.count ?? 0) <= Self.rowBytesMax
            if isCheap, let value { body(value) }
        }
        guard isKnown, isCheap else { throw Self.needsReader }
    }

    func forEachRow(
        from: [UInt8], to: [UInt8]?,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) throws(KeyspaceError) -> Bool
    ) throws(KeyspaceError) {
        throw Self.needsReader
    }
}

extension KeyspaceRequest {
    fileprivate var walksLeases: Bool {
        if case .describeLease(_, let withKeys) = self { withKeys } else { true }
    }
}

extension KeyspaceError {
    fileprivate var reason: String {
        switch self {
        case .refused(let refusal): refusal.description
        case .storage(let error): "\(error)"
        }
    }
}

extension RequestError {
    /// The failure of a proposal that a read made. The read may be repeated, whatever became of the proposal.
    package var ofRead: RequestError {
        if case .unknown(let why) = self { .unavailable(why) } else { self }
    }
}

// The key-value service of one node: turns requests into proposals and confirmed reads. Holds no state of its own.
// A read that may touch the disk happens on the executor for blocking work, never on the host's thread.
import Base
package import Cluster
import ReplicatedStore
package import Storage
import Synchronization

/// The key-value service of one node, backed by a Raft group.
package final class ReplicatedKeyValue: Sendable {
    let inbox: HostInbox
    private let counters: HostCounters
    package let store: SwitchableStore?
    let blocking: any BlockingExecutor
    /// Runs reads that walk many keys.
    let scanning: any BlockingExecutor
    /// The reads that `scanning` runs or holds.
    let scanCount: Atomic<Int> = Atomic(0)
    let status: KeyspaceStatus
    let counts: RangeCounts
    /// Whether a state machine keeps `status` up to date.
    private let followsMachine: Bool
    let wallClock: AgreedClock
    package let watches: WatchHub?
    package let census: KeyCensus?

    /// Creates the service of a node, which also serves keys with revisions.
    /// - Parameters:
    ///   - store: nil if the group's files could not be opened on this node.
    ///   - status: that of the store's state machine.
    ///   - scanning: runs reads that walk many keys, so that they don't delay those on `blocking`.
    package init(
        inbox: HostInbox, store: SwitchableStore?, status: KeyspaceStatus?, watches: WatchHub?,
        blocking: any BlockingExecutor, scanning: any BlockingExecutor, wallClock: AgreedClock
    ) {
        self.inbox = inbox
        counters = inbox.counters
        self.store = store
        self.status = status ?? KeyspaceStatus(clock: { 0 })
        followsMachine = status != nil
        self.watches = watches
        census = store.map { KeyCensus(of: $0, on: scanning, wallClock: wallClock.now) }
        counts = RangeCounts(following: watches?.ring)
        self.blocking = blocking
        self.scanning = scanning
        self.wallClock = wallClock
    }

    /// The store for a read of a client; nil while it is rebuilt. A read may have been confirmed before that began.
    var readable: (any StorageEngine)? { store?.readable }

    /// Runs `body` once the local store is fresh enough for one read.
    func afterConfirming<Value>(
        _ consistency: ReadConsistency, orFail fail: @escaping @Sendable (Result<Value, RequestError>) -> Void,
        _ body: @escaping @Sendable () -> Void
    ) {
        guard store != nil else { return fail(.failure(Self.outOfService)) }
        if confirmAtOnce(consistency) { return body() }
        confirm(consistency, reads: 1) { confirmation in
            if case .failure(let error) = confirmation { fail(.failure(error)) } else { body() }
        }
    }

    static let outOfService = RequestError.unavailable(
        "keyvalue is out of service on this node; its status says why")
}

extension ReplicatedKeyValue: KeyValueBatchService {
    package var keepsHistory: Bool { status.state?.hasHistory == true }
    package var lacksWholeTransactions: Bool { inbox.isKnownToLack(FeatureLevel.wholeTransactions) }

    package func propose(
        _ runs: [WriteRun], completion: @escaping @Sendable (Int, Result<RunAnswer, RequestError>) -> Void
    ) {
        func event(_ place: Int) -> HostEvent {
            .propose(
                .keyValue,
                runs[place].isAnsweredEach
                    ? runs[place].proposal(each: { completion(place, $0.map(RunAnswer.each)) })
                    : runs[place].proposal { completion(place, $0.map(RunAnswer.first)) })
        }
        if runs.count == 1 { inbox.deliver(event(0)) } else { inbox.deliver(runs.indices.map(event)) }
    }

    /// In a cluster the loop does not wait, because that was measured to gain nothing.
    package func finishShortWrite(maySync: Bool, after propose: () -> Void) {
        guard inbox.holdsKeysAlone.load(ordering: .relaxed) else { return propose() }
        inbox.finishShortWrite(maySync: maySync, after: propose)
    }

    package func confirmAtOnce(_ consistency: ReadConsistency) -> Bool {
        if case .stale = consistency {
            return store != nil && !inbox.lagsAnswers.load(ordering: .sequentiallyConsistent)
        }
        guard inbox.holdsKeysAlone.load(ordering: .sequentiallyConsistent) else { return false }
        counters.reads.add(1, ordering: .relaxed)
        return true
    }

    package func confirm(
        _ consistency: ReadConsistency, reads: Int,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard store != nil else { return completion(.failure(Self.outOfService)) }
        let mode: ReadRequest.Mode
        switch consistency {
        case .stale:
            if confirmAtOnce(.stale) { return completion(.success(())) }
            mode = .local
        case .linearizable: mode = .confirmed
        case .lease: mode = .lease
        case .bounded(let milliseconds): mode = .heard(within: UInt64(milliseconds) * 1_000_000)
        }
        var request = ReadRequest(mode, completion: completion)
        request.count = UInt64(reads)
        inbox.deliver(.read(.keyValue, request))
    }

    package func withValueInMemory(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        var isLive = true
        let isKnown = readable?.withValueInMemory(of: key) { stored in
            guard let stored else { return body(nil) }
            guard let value = liveValue(in: stored)?.bytes else { return isLive = false }
            #if KEYSPACE_MUTANTS
            if KeyspaceMutant.isOn(.staleRead),
                let earlier = KeyspaceMutant.earlierValue(of: Array(key), now: Array(value))
            {
                return earlier.withUnsafeBytes { body($0) }
            }
            #endif
            body(value)
        }
        return isKnown == true && isLive
    }

    package var readsAtOnce: Bool { inbox.holdsKeysAlone.load(ordering: .sequentiallyConsistent) }

    package func withValuesAtOnce(
        of keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, _ body: (BorrowedValue?) -> Bool
    ) -> Int {
        guard readsAtOnce, let store = readable else { return 0 }
        let valid = keys.prefix { KeyValueLimits.check(key: $0, valueBytes: 0) == nil }
        let count = store.withValuesInMemory(of: UnsafeBufferPointer(rebasing: valid)) { stored in
            guard let stored else { return body(nil) }
            guard let value = liveValue(in: stored) else { return false }
            return body(value)
        }
        counters.reads.add(UInt64(count), ordering: .relaxed)
        return count
    }

    package func read(
        _ keys: [[UInt8]], bytesMax: Int, completion: @escaping @Sendable ([Result<[UInt8]?, RequestError>]) -> Void
    ) {
        guard let store = readable else { return completion(keys.map { _ in .failure(Self.outOfService) }) }
        let isAccepted = blocking.offer { [self] in
            var results: [Result<[UInt8]?, RequestError>] = []
            var (expired, later, bytes): (Int, [[UInt8]], Int) = (0, [], 0)
            store.prefetch(keys)
            // The keys are read in their order. Those past their deadline are read later, so no other may follow them.
            for (place, key) in keys.enumerated() where place == 0 || bytes < bytesMax {
                if let result = value(of: key, in: store, counting: &bytes) {
                    if expired == 0 { results.append(result) }
                } else if !results.isEmpty {
                    break
                } else if place == expired {
                    expired += 1
                } else {
                    later.append(key)
                }
            }
            if expired > 0 {
                readThroughLog(Array(keys[..<expired]), deleting: later, completion: completion)
            } else {
                completion(results)
            }
        }
        if !isAccepted { completion(keys.map { _ in .failure(.tooManyReads) }) }
    }

    /// Reads keys that seem to be past their deadline. The leader's clock decides, and the entry deletes them, so that
    /// no later read finds them.
    /// - Parameter later: further such keys, which the caller will read next. They share the entry, and get no result.
    private func readThroughLog(
        _ keys: [[UInt8]], deleting later: [[UInt8]],
        completion: @escaping @Sendable ([Result<[UInt8]?, RequestError>]) -> Void
    ) {
        let queries = keys.map { RangeQuery(.key($0)) } + later.map { RangeQuery(.key($0), content: .count) }
        propose(reads: queries.map { .transaction(KeyTransaction(then: [.range($0)])) }) { answers in
            completion(answers.prefix(keys.count).map { $0.flatMap(\.onlyValue) })
        }
    }

    /// Reads a key, and adds its stored size to `bytes`. Nil if it is past its deadline. Blocks.
    private func value(
        of key: [UInt8], in store: any StorageEngine, counting bytes: inout Int
    ) -> Result<[UInt8]?, RequestError>? {
        do throws(StorageError) {
            guard var value = try store.get(key) else { return .success(nil) }
            bytes += value.count
            if !followsMachine, status.marker == nil { try status.learnMarker(from: store) }
            // The buffer is only read during the call.
            guard let count = value.withUnsafeBytes({ liveValue(in: $0)?.bytes.count }) else { return nil }
            if count < value.count { value.removeFirst(value.count - count) }
            return .success(value)
        } catch {
            inbox.noteReadFailure(error, of: .keyValue)
            return .failure(.storage("\(error)"))
        }
    }

    /// The user's part of a value that was just read; nil if it is past its deadline by this node's time.
    private func liveValue(in stored: UnsafeRawBufferPointer) -> BorrowedValue? {
        // The marker is known before the first header can be read, so it must be loaded after the value.
        guard let marker = status.marker, let found = ValueHeader.parse(stored, marker: marker) else {
            return BorrowedValue(stored)
        }
        let bytes = UnsafeRawBufferPointer(rebasing: stored[found.valueStart...])
        guard let deadline = found.header.deadline else { return BorrowedValue(bytes) }
        let now = wallClock.now()
        return now > deadline ? nil : BorrowedValue(bytes, expiry: (deadline, now))
    }
}

extension KeyspaceAnswer {
    /// The value that a transaction with a read of one key has found.
    fileprivate var onlyValue: Result<[UInt8]?, RequestError> {
        if case .transaction(_, let results) = outcome, case .range(let page)? = results.first {
            return .success(page.records.first?.value)
        }
        guard case .refused(let refusal) = outcome else { return .failure(.unavailable("the key could not be read")) }
        return .failure(.unavailable(refusal.description))
    }
}

extension WriteRun {
    func proposal(_ completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void) -> Proposal {
        checked(
            Proposal(payload: payload, operations: UInt32(count), requiredLevel: requiredLevel, completion: completion))
    }

    func proposal(each answers: @escaping @Sendable (Result<[CommandAnswer], RequestError>) -> Void) -> Proposal {
        checked(Proposal(payload: payload, operations: UInt32(count), requiredLevel: requiredLevel, answers: answers))
    }

    private func checked(_ proposal: consuming Proposal) -> Proposal {
        (proposal.isChecked, proposal.arrival, proposal.place) = (true, arrival, place)
        return consume proposal
    }
}

extension KeyValueLimits {
    /// Returns an error if the key is empty, too long or reserved, or if the value is too long.
    package static func check(key: [UInt8], value: [UInt8] = []) -> RequestError? {
        // The buffer is only read during the call.
        key.withUnsafeBytes { check(key: $0, valueBytes: value.count) }
    }

    package static func check(key: UnsafeRawBufferPointer, valueBytes: Int) -> RequestError? {
        if key.isEmpty { return .invalid(.emptyKey, "the key is empty; give one of 1 to \(keyBytesMax) bytes") }
        if key.count > keyBytesMax {
            return .invalid(
                .keyTooLong, "the key has \(key.count) bytes; at most \(keyBytesMax) are allowed")
        }
        if valueBytes > valueBytesMax {
            return .invalid(
                .valueTooLong, "the value has \(valueBytes) bytes; at most \(valueBytesMax) are allowed")
        }
        if key[0] == 0, key.starts(with: reservedPrefix) {
            return .invalid(.reservedKey, "keys that begin with 00 FF \"strata\" 00 are reserved; use another key")
        }
        return nil
    }

    static func check(_ write: KeyValueWrite) -> RequestError? {
        switch write {
        case .put(let key, let value): return check(key: key, value: value)
        case .delete(let key), .increment(let key, _): return check(key: key)
        case .deleteCounting(let keys): return check(deleting: keys)
        }
    }

    /// The validation error for the keys of a deletion, if any.
    static func check(deleting keys: [[UInt8]]) -> RequestError? {
        guard (1...keysPerDeleteMax).contains(keys.count) else {
            return .invalid(
                .keyTooLong, "a deletion takes 1 to \(keysPerDeleteMax) keys at a time, not \(keys.count); send several"
            )
        }
        for key in keys {
            if let error = check(key: key) { return error }
        }
        return nil
    }
}

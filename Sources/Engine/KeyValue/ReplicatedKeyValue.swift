// The key-value service of one node: turns requests into proposals and confirmed reads. Holds no state of its own.
// A read that may touch the disk happens on the executor for blocking work, never on the host's thread.
public import Cluster
public import Storage
import Synchronization

/// The key-value service of one node, backed by a Raft group.
public final class ReplicatedKeyValue: KeyValueService {
    private let inbox: HostInbox
    private let store: (any KeyValueStore)?
    private let blocking: any BlockingExecutor

    /// Creates the service. `store` is nil if the group's files could not be opened on this node.
    public init(inbox: HostInbox, store: (any KeyValueStore)?, blocking: any BlockingExecutor) {
        self.inbox = inbox
        self.store = store
        self.blocking = blocking
    }

    /// Validates and proposes a write. With a `session`, a retry is applied only once.
    public func write(
        _ write: KeyValueWrite, session: WriteSequence?,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        propose(.write(write, session: session), completion)
    }

    /// Opens a session without an owner, and completes with its client number.
    public func openSession(completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void) {
        openSession(of: nil, completion: completion)
    }

    /// Opens a session whose client number names its owner, if there is one.
    public func openSession(
        of owner: SessionOwner?, completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        propose(.openSession(owner), completion)
    }

    /// Closes a session. Closing an unknown session succeeds.
    public func closeSession(_ client: UInt64, completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void) {
        propose(.closeSession(client: client), completion)
    }

    /// Reads a key from the local store once it meets the requested consistency; nil if the key does not exist.
    public func get(
        key: [UInt8], consistency: ReadConsistency,
        completion: @escaping @Sendable (Result<[UInt8]?, RequestError>) -> Void
    ) {
        if let error = KeyValueLimits.check(key: key) { return completion(.failure(error)) }
        guard let store else { return completion(.failure(Self.outOfService)) }
        let read: @Sendable (Result<Void, RequestError>) -> Void = { [blocking] confirmation in
            if case .failure(let error) = confirmation { return completion(.failure(error)) }
            if !blocking.offer({ completion(store.read(key)) }) { completion(.failure(.tooManyReads)) }
        }
        if confirmAtOnce(consistency) { return read(.success(())) }
        if let event = confirmation(consistency, reads: 1, completion: read) { inbox.post(event) }
    }

    private static let outOfService = RequestError.unavailable(
        "keyvalue is out of service on this node; its status says why")

    private func propose(
        _ change: KeyValueChange, _ completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        do throws(RequestError) {
            inbox.post(.propose(.keyValue, try WriteRun(change).proposal(completion)))
        } catch {
            completion(.failure(error))
        }
    }
}

extension ReplicatedKeyValue: KeyValueBatchService {
    package func propose(
        _ runs: [WriteRun], completion: @escaping @Sendable (Int, Result<UInt64, RequestError>) -> Void
    ) {
        inbox.deliver(runs.indices.map { place in .propose(.keyValue, runs[place].proposal { completion(place, $0) }) })
    }

    package func confirmAtOnce(_ consistency: ReadConsistency) -> Bool {
        if case .stale = consistency { return store != nil }
        guard inbox.holdsKeysAlone.load(ordering: .sequentiallyConsistent) else { return false }
        inbox.counters.reads.add(1, ordering: .relaxed)
        return true
    }

    package func confirm(
        _ consistency: ReadConsistency, reads: Int,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard store != nil else { return completion(.failure(Self.outOfService)) }
        if let event = confirmation(consistency, reads: reads, completion: completion) { inbox.deliver([event]) }
    }

    /// The event that asks the host; nil if `completion` was called, because there is nothing to ask.
    private func confirmation(
        _ consistency: ReadConsistency, reads: Int,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) -> HostEvent? {
        let mode: ReadRequest.Mode
        switch consistency {
        case .stale:
            completion(.success(()))
            return nil
        case .linearizable: mode = .confirmed
        case .lease: mode = .lease
        case .bounded(let milliseconds): mode = .heard(within: UInt64(milliseconds) * 1_000_000)
        }
        var request = ReadRequest(mode, completion: completion)
        request.count = UInt64(reads)
        return .read(.keyValue, request)
    }

    package func withValueInMemory(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        store?.withValueInMemory(of: key, body) ?? false
    }

    package func read(
        _ keys: [[UInt8]], bytesMax: Int, completion: @escaping @Sendable ([Result<[UInt8]?, RequestError>]) -> Void
    ) {
        guard let store else { return completion(keys.map { _ in .failure(Self.outOfService) }) }
        let isAccepted = blocking.offer {
            var results: [Result<[UInt8]?, RequestError>] = []
            var bytes = 0
            for key in keys where results.isEmpty || bytes < bytesMax {
                let result = store.read(key)
                if case .success(let value?) = result { bytes += value.count }
                results.append(result)
            }
            completion(results)
        }
        if !isAccepted { completion(keys.map { _ in .failure(.tooManyReads) }) }
    }
}

extension KeyValueStore {
    fileprivate func read(_ key: [UInt8]) -> Result<[UInt8]?, RequestError> {
        do throws(StorageError) {
            return .success(try get(key))
        } catch {
            return .failure(.storage("\(error)"))
        }
    }
}

extension WriteRun {
    fileprivate func proposal(_ completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void) -> Proposal {
        var proposal = Proposal(
            payload: payload, operations: UInt32(count), requiredLevel: requiredLevel, completion: completion)
        proposal.isChecked = true
        return proposal
    }
}

extension KeyValueLimits {
    /// Returns an error if the key is empty, too long or reserved, or if the value is too long.
    public static func check(key: [UInt8], value: [UInt8] = []) -> RequestError? {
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

    /// What is wrong with the keys of a deletion, if anything.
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

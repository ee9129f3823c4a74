// The requests of front ends to the key-value store. Neither type says how a write is encoded in the log;
// ``KeyValueWrites`` decides that.

/// Anything that a client can ask of the key-value store.
package enum KeyOperation: Sendable {
    case get(key: [UInt8], ReadConsistency)
    case write(KeyValueWrite, session: WriteSequence?)
    /// The request layer makes the caller its owner.
    case openSession(SessionOwner? = nil)
    case closeSession(client: UInt64)
    /// `session` is for a request that can write, `consistency` for one that can't.
    case keyspace(KeyspaceRequest, session: WriteSequence?, consistency: ReadConsistency)

    /// The size of the keys and the value.
    package var byteCount: Int {
        switch self {
        case .write(.put(let key, let value), _): key.count + value.count
        case .get(let key, _), .write(.delete(let key), _), .write(.increment(let key, _), _): key.count
        case .write(.deleteCounting(let keys), _): keys.reduce(0) { $0 + $1.count }
        case .openSession, .closeSession: 0
        case .keyspace(let request, _, _): request.byteCount
        }
    }

    /// Whether the operation has to go through the log.
    package var canWrite: Bool {
        switch self {
        case .get: false
        case .write, .openSession, .closeSession: true
        case .keyspace(let request, _, _): request.canWrite
        }
    }

    /// The client number of the session that it uses.
    package var sessionClient: UInt64? {
        switch self {
        case .write(_, let session): session?.client
        case .keyspace(let request, let session, _): request.canWrite ? session?.client : nil
        case .closeSession(let client): client
        case .get, .openSession: nil
        }
    }

    /// Whether an entry may defer the write, which must then be proposed again.
    /// - Parameter guardsHistory: whether deletes count too. They copy their values to the history, and an entry with
    ///   too many of them would lose that.
    package func mayBeDeferred(guardsHistory: @autoclosure () -> Bool) -> Bool {
        switch self {
        case .keyspace: true
        case .write(.delete, _), .write(.deleteCounting, _): guardsHistory()
        case .get, .write(.put, _), .write(.increment, _), .openSession, .closeSession: false
        }
    }
}

/// A put without a session. Unsafe: its bytes belong to the caller, and are read only during the call that gets it.
package struct BorrowedPut {
    /// See ``KeyCondition``.
    package enum Condition {
        case always, absent, present
        case value(UnsafeRawBufferPointer)
    }

    /// The longest time to live, in milliseconds.
    package static let timeToLiveMax: Int64 = KeyValueCommand.timeToLiveMax

    package let key: UnsafeRawBufferPointer
    package let value: UnsafeRawBufferPointer
    /// The time to live, from 1 to ``timeToLiveMax``; nil if the key does not expire.
    package let milliseconds: Int64?
    package let condition: Condition

    package init(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, milliseconds: Int64? = nil,
        condition: Condition = .always
    ) {
        (self.key, self.value, self.milliseconds, self.condition) = (key, value, milliseconds, condition)
    }

    /// If true, it is answered like a transaction, and an entry may defer it.
    package var isConditional: Bool { if case .always = condition { false } else { true } }

    /// The size of the key and the values.
    package var byteCount: Int {
        guard case .value(let compared) = condition else { return key.count + value.count }
        return key.count + value.count + compared.count
    }

    /// Whether the key, the value and the size of the whole are allowed.
    package var isWithinLimits: Bool {
        byteCount <= KeyValueLimits.valueBytesMax && KeyValueLimits.check(key: key, valueBytes: value.count) == nil
    }

    /// The same put with bytes of its own.
    package var owned: KeyOperation {
        guard isConditional || milliseconds != nil else {
            return .write(.put(key: Array(key), value: Array(value)), session: nil)
        }
        return .keyspace(.transaction(KeyTransaction(then: [.put(step)])), session: nil, consistency: .linearizable)
    }

    /// The put as the step of a transaction.
    package var step: KeyPut {
        let condition: KeyCondition =
            switch condition {
            case .always: .always
            case .absent: .absent
            case .present: .present
            case .value(let compared): .value(Array(compared))
            }
        return KeyPut(
            key: Array(key), value: Array(value), expiry: milliseconds.map { .after(milliseconds: $0) } ?? .never,
            condition: condition)
    }

    /// A put that needs the same permissions, and is cheap to copy.
    package var withoutValues: BorrowedPut {
        let empty = UnsafeRawBufferPointer(start: nil, count: 0)
        guard case .value = condition else { return BorrowedPut(key: key, value: empty, condition: condition) }
        return BorrowedPut(key: key, value: empty, condition: .value(empty))
    }
}

/// A live key's value. Unsafe: its bytes belong to the store, and are valid only during the call that gets it.
package struct BorrowedValue {
    package let bytes: UnsafeRawBufferPointer
    /// The key's deadline, and the time by which it was judged, in Unix milliseconds.
    package let expiry: (deadline: Int64, now: Int64)?

    package init(_ bytes: UnsafeRawBufferPointer, expiry: (deadline: Int64, now: Int64)? = nil) {
        (self.bytes, self.expiry) = (bytes, expiry)
    }
}

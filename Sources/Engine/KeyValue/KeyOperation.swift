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

/// A put without a session or a condition. Unsafe: its bytes belong to the caller, and are read only during the call
/// that gets it.
package struct BorrowedPut {
    /// The longest time to live, in milliseconds.
    package static let timeToLiveMax: Int64 = KeyValueCommand.timeToLiveMax

    package let key: UnsafeRawBufferPointer
    package let value: UnsafeRawBufferPointer
    /// The time to live, from 1 to ``timeToLiveMax``; nil if the key does not expire.
    package let milliseconds: Int64?

    package init(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, milliseconds: Int64? = nil) {
        (self.key, self.value, self.milliseconds) = (key, value, milliseconds)
    }

    /// The size of the key and the value.
    package var byteCount: Int { key.count + value.count }

    /// The same put with bytes of its own.
    package var owned: KeyOperation {
        guard let milliseconds else { return .write(.put(key: Array(key), value: Array(value)), session: nil) }
        let put = KeyPut(key: Array(key), value: Array(value), expiry: .after(milliseconds: milliseconds))
        return .keyspace(.transaction(KeyTransaction(then: [.put(put)])), session: nil, consistency: .linearizable)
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

// The key-value store as its front ends (HTTP, RESP, gRPC) see it: keys and values, no sockets, no Raft. Completions
// run on an engine thread or inside the call: they must not block, and hop elsewhere before doing real work.
package import Cluster

/// How fresh a read has to be.
package enum ReadConsistency: Hashable, Sendable {
    /// Sees every write acknowledged before the read began (ReadIndex).
    case linearizable
    /// As linearizable, answered by the leader alone while its lease holds. Rests on clocks of nearly equal speed.
    case lease
    /// Reads this node's applied state, however old.
    case stale
    /// Bounded staleness: reads the local state if the last contact with the leader is at most this old.
    case bounded(milliseconds: UInt32)
}

/// Bounds of keys and values.
package enum KeyValueLimits {
    /// The maximum size of a key.
    package static let keyBytesMax = 64 * 1024
    /// The maximum size of a value, which must fit in one Raft entry.
    package static let valueBytesMax = 16 * 1024 * 1024
    /// The maximum number of keys in a counting delete. Applying it costs one store read per key. A longer list is
    /// refused as invalid.
    package static let keysPerDeleteMax = 1024
    /// The prefix of internal keys (client sessions). User keys must not start with it.
    package static let reservedPrefix: [UInt8] = [0x00, 0xFF] + Array("strata".utf8) + [0x00]
}

/// A change of one key.
package enum KeyValueWrite: Hashable, Sendable {
    /// Stores a value. Success carries the store's revision: it grows with every write, from 1.
    case put(key: [UInt8], value: [UInt8])
    /// Removes a key; removing a missing key is a success. Success carries the revision.
    case delete(key: [UInt8])
    /// Adds to the decimal number that the key holds, 0 when there is none. Success carries the new number as the bits
    /// of an Int64; a value that is no number is refused and stays.
    case increment(key: [UInt8], by: Int64)
    /// Removes keys, all at one moment. Success carries how many of them existed; a key that is named twice counts
    /// once. At most ``KeyValueLimits/keysPerDeleteMax`` keys.
    case deleteCounting(keys: [[UInt8]])

    /// The key; the first one of several.
    package var key: [UInt8] {
        switch self {
        case .put(let key, _), .delete(let key), .increment(let key, _): key
        case .deleteCounting(let keys): keys.first ?? []
        }
    }
}

/// The replicated key-value store. A follower forwards writes to the leader and serves reads from its own store.
package protocol KeyValueService: AnyObject, Sendable {
    /// Changes a key.
    ///
    /// With a `session`, retries are safe: the write is applied at most once, and a retry gets the first answer while
    /// the session keeps it. Without one, an attempt whose answer was lost may have been applied.
    func write(
        _ write: KeyValueWrite, session: WriteSequence?,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void)

    /// Opens a session. Success carries its client number. A session that nobody uses ends after an hour, or earlier
    /// when more than ``SessionLimits/sessionsMax`` are open.
    func openSession(completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void)

    /// Opens a session whose client number names its owner, if there is one. The default implementation ignores it.
    func openSession(of owner: SessionOwner?, completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void)

    /// Closes a session. Closing an unknown session succeeds.
    func closeSession(_ client: UInt64, completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void)

    /// Reads a key; nil when it does not exist.
    func get(
        key: [UInt8], consistency: ReadConsistency,
        completion: @escaping @Sendable (Result<[UInt8]?, RequestError>) -> Void)
}

extension KeyValueService {
    /// Stores a value, without a session.
    package func put(
        key: [UInt8], value: [UInt8], completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        write(.put(key: key, value: value), session: nil, completion: completion)
    }

    /// Removes a key, without a session.
    package func delete(key: [UInt8], completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void) {
        write(.delete(key: key), session: nil, completion: completion)
    }
}

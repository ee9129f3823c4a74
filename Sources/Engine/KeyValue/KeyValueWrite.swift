// The plain reads and writes of keys, and their bounds.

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

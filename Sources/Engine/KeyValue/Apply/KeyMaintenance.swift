// Commands that nodes propose by themselves, so that time passes in the log. Each is only a hint: the state machine
// checks it against the rows and the entry's stamp, so a late or repeated one does no harm.
import Base

/// A step of the store's own maintenance. Each does a bounded amount of work.
enum KeyMaintenance: Hashable, Sendable {
    /// Only brings the leader's clocks into the log.
    case tick
    /// Deletes those of the keys whose deadline has passed, under one revision, and their `due` rows.
    case expire([DueKey])
    /// Ends a lease whose time has passed, unless it was renewed after the renewal that is named.
    case expireLease(id: Int64, renewal: UInt64)
    /// Raises the oldest revision of a history that is too large or too old, and deletes rows before that revision.
    case sweepHistory
    /// Deletes those of the `due` rows that their keys no longer need.
    case dropDeadlines([DueKey])

    /// The most keys in one ``expire(_:)`` or ``dropDeadlines(_:)``. The other keys follow in later commands. No read
    /// returns an expired key meanwhile.
    static let keysMax: Int = 1024

    private enum Kind: UInt8 { case tick, expire, expireLease, sweepHistory, dropDeadlines }

    /// Whether an encoded command reads the store when it is applied.
    static func readsStore(encoded: ArraySlice<UInt8>) -> Bool { encoded.first != Kind.tick.rawValue }

    func encode(into bytes: inout [UInt8]) {
        switch self {
        case .tick: bytes.append(Kind.tick.rawValue)
        case .expire(let keys), .dropDeadlines(let keys):
            let kind = if case .expire = self { Kind.expire } else { Kind.dropDeadlines }
            bytes.append(kind.rawValue)
            for due in keys {
                bytes.append(littleEndian: due.deadline)
                bytes.append(littleEndian: UInt32(due.key.count))
                bytes.append(contentsOf: due.key)
            }
        case .expireLease(let id, let renewal):
            bytes.append(Kind.expireLease.rawValue)
            bytes.append(littleEndian: id)
            bytes.append(littleEndian: renewal)
        case .sweepHistory: bytes.append(Kind.sweepHistory.rawValue)
        }
    }

    /// Nil if the bytes are malformed.
    static func decode(_ bytes: ArraySlice<UInt8>) -> KeyMaintenance? {
        var reader = ByteReader(bytes)
        guard let kind = reader.read(UInt8.self).flatMap(Kind.init(rawValue:)) else { return nil }
        switch kind {
        case .tick: return reader.isAtEnd ? .tick : nil
        case .expire, .dropDeadlines:
            var keys: [DueKey] = []
            while !reader.isAtEnd {
                guard keys.count < keysMax, let deadline = reader.read(Int64.self), let key = reader.readCounted()
                else { return nil }
                keys.append(DueKey(key: Array(key), deadline: deadline))
            }
            return kind == .expire ? .expire(keys) : .dropDeadlines(keys)
        case .expireLease:
            guard let id = reader.read(Int64.self), let renewal = reader.read(UInt64.self), reader.isAtEnd else {
                return nil
            }
            return .expireLease(id: id, renewal: renewal)
        case .sweepHistory: return reader.isAtEnd ? .sweepHistory : nil
        }
    }
}

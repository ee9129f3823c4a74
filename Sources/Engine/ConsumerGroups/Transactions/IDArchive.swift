// Transactional ids that have left a coordinator's memory stay in its store until they expire. Each has two records:
// its value under its name, and an empty one under the time of its last use, by which the oldest are found.
import Base

package struct IDArchive: Sendable {
    /// The records of archived ids. A coordinator does not load them.
    package static let keys: (from: [UInt8], to: [UInt8]) = ([UInt8(ascii: "e")], [UInt8(ascii: "g")])
    /// The keys from here to the end of ``keys`` are in the order of last use.
    package static let firstAgeKey: [UInt8] = [UInt8(ascii: "f")]
    /// The ids that one entry of the log deletes.
    package static let sweptIDsMax: Int = 4096
    static let voidBeforeKey: [UInt8] = [UInt8(ascii: "d")]

    /// Ids that were last used before this time are void.
    private var voidBefore: UInt64 = 0
    /// No archived id was last used before this time; nil if there is none.
    private var oldestUse: UInt64?

    package static func key(of name: String) -> [UInt8] { keys.from + name.utf8 }

    private static func ageKey(of id: TransactionalID) -> [UInt8] {
        firstAgeKey + (0..<8).map { UInt8(truncatingIfNeeded: id.usedAt >> (56 - 8 * $0)) } + id.producer.id.utf8
    }

    private static func lastUse(in ageKey: [UInt8]) -> UInt64 {
        ageKey.dropFirst().prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }

    private static func isExpired(_ lastUse: UInt64, at time: UInt64) -> Bool {
        lastUse.after(TransactionLimits.idRetentionMs) <= time
    }

    /// Loads the record of `voidBefore`, or the first record in the order of last use. Returns false if it can't be
    /// read.
    mutating func load(key: [UInt8], value: [UInt8]) -> Bool {
        guard key == Self.voidBeforeKey else {
            oldestUse = Self.lastUse(in: key)
            return key.count > 9
        }
        var reader = ByteReader(value[...])
        guard let stored = reader.read(UInt64.self), reader.isAtEnd else { return false }
        voidBefore = stored
        return true
    }

    /// Whether some archived id may have expired.
    package func needsSweep(at time: UInt64) -> Bool { oldestUse.map { Self.isExpired($0, at: time) } ?? false }

    /// Whether an archived id still counts.
    package func holds(_ id: TransactionalID, at time: UInt64) -> Bool {
        id.usedAt >= voidBefore && !Self.isExpired(id.usedAt, at: time)
    }

    mutating func add(_ id: TransactionalID) -> [GroupChange] {
        assert(!id.isUnfinished, "an id stays in memory until its markers are written")
        oldestUse = min(oldestUse ?? .max, id.usedAt)
        return [
            GroupChange(key: Self.key(of: id.producer.id), value: id.record),
            GroupChange(key: Self.ageKey(of: id), value: []),
        ]
    }

    func remove(_ id: TransactionalID) -> [GroupChange] {
        [Self.key(of: id.producer.id), Self.ageKey(of: id)].map { GroupChange(key: $0, value: nil) }
    }

    /// Deletes the ids that have expired.
    /// - Parameters:
    ///   - stored: the store's first keys in the order of last use: one more than ``sweptIDsMax``, if it has them.
    ///   - unwritten: the changes that the store does not have yet.
    mutating func sweep(_ stored: [[UInt8]], beside unwritten: [GroupChange], at time: UInt64) -> [GroupChange] {
        let expired = stored.prefix(Self.sweptIDsMax).prefix { Self.isExpired(Self.lastUse(in: $0), at: time) }
        let added = unwritten.filter { $0.key.starts(with: Self.firstAgeKey) && $0.value != nil }.map(\.key)
        oldestUse = (stored.dropFirst(expired.count).prefix(1) + added).map(Self.lastUse(in:)).min()
        return expired.flatMap { [$0, Self.keys.from + $0.dropFirst(9)] }.map { GroupChange(key: $0, value: nil) }
    }

    /// Makes all ids void that were used up to this time. There may be too many to delete at once.
    mutating func forget(through time: UInt64) -> [GroupChange] {
        guard oldestUse != nil else { return [] }
        voidBefore = time.after(1)
        var writer = ByteWriter()
        writer.write(voidBefore)
        return [GroupChange(key: Self.voidBeforeKey, value: writer.bytes)]
    }
}

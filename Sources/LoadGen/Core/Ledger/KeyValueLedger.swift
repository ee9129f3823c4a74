// Records each key's newest acknowledged version and all versions with an unknown outcome. Uses 8 bytes of memory per
// key, 4 more once it is written, plus the rare unknowns. It must never forget an acknowledgement.

/// The acknowledged state of a range of keys. Concurrent writes of a key may be applied in any order, so their caller
/// must pass `oldest` with each acknowledgement.
package struct KeyValueLedger: Sendable {
    /// The key numbers that this ledger covers.
    package let keys: Range<UInt32>
    /// Versions count from 1; 0 means never.
    private var issued: [UInt32]
    private var acknowledged: [UInt32]
    private var unknown: [UInt32: [UInt32]] = [:]
    private(set) var unknownCount = 0
    /// For keys with concurrent writes: the newest acknowledged version that the key may hold.
    private var contended: [UInt32: UInt32] = [:]
    /// For keys that expire: the time before which each must still be there.
    private var expiries: [UInt64] = []
    /// For keys that are deleted: the newest version of each that is a deletion, or 0.
    private var deletions: [UInt32] = []
    /// Keys in the order of their first acknowledgement.
    package private(set) var written: [UInt32] = []

    /// The number of writes without a known outcome at which a closed loop stops the run. The ledger itself keeps more.
    static let unknownMax = 200_000

    /// The reason why a load on these keys must end, if there is one.
    package var failure: LoadGenError? {
        unknownCount < Self.unknownMax ? nil : .cluster("too many writes ended without an answer; the run stops")
    }

    package init(keys: Range<UInt32>) {
        self.keys = keys
        issued = Array(repeating: 0, count: keys.count)
        acknowledged = Array(repeating: 0, count: keys.count)
    }

    /// The version to write next to `key`.
    package mutating func issue(_ key: UInt32) -> UInt32 {
        let index = Int(key - keys.lowerBound)
        issued[index] += 1
        return issued[index]
    }

    /// - Parameter oldest: the oldest version in flight when this write began, if there was one. Older versions are
    ///   overwritten; `oldest` or any newer version may have been applied last.
    package mutating func acknowledge(_ key: UInt32, version: UInt32, oldest: UInt32? = nil) {
        let index = Int(key - keys.lowerBound)
        precondition(version > 0 && version <= issued[index], "only an issued version can be acknowledged")
        if acknowledged[index] == 0 {
            written.append(key)
        }
        let before = contended.isEmpty ? 0 : contended[key] ?? 0
        let newest = max(before, acknowledged[index], version)
        acknowledged[index] = max(acknowledged[index], min(oldest ?? version, version))
        if newest > acknowledged[index] { contended[key] = newest } else if before > 0 { contended[key] = nil }
    }

    /// Notes that a write lets the key expire, at `time` or later. Call it after `acknowledge` or `markUnknown`.
    package mutating func allowExpiry(_ key: UInt32, from time: UInt64) {
        if expiries.isEmpty { expiries = Array(repeating: 0, count: keys.count) }
        let index = Int(key - keys.lowerBound)
        // A write of unknown outcome may be applied after any later one, with its earlier deadline.
        expiries[index] = !unknown.isEmpty && unknown[key] != nil ? min(expiries[index], time) : time
    }

    /// The time before which the key must still be there.
    package func expiry(of key: UInt32) -> UInt64 { expiries.isEmpty ? .max : expiries[Int(key - keys.lowerBound)] }

    /// Notes that a version is a deletion. The key may be absent until a newer version is acknowledged.
    package mutating func allowAbsence(_ key: UInt32, since version: UInt32) {
        if deletions.isEmpty { deletions = Array(repeating: 0, count: keys.count) }
        deletions[Int(key - keys.lowerBound)] = max(deletion(of: key), version)
    }

    package func wasDeleted(_ key: UInt32) -> Bool { deletion(of: key) > 0 }

    private func deletion(of key: UInt32) -> UInt32 { deletions.isEmpty ? 0 : deletions[Int(key - keys.lowerBound)] }

    /// The write may or may not have been applied, now or later.
    package mutating func markUnknown(_ key: UInt32, version: UInt32) {
        unknown[key, default: []].append(version)
        unknownCount += 1
    }

    /// The newest acknowledged version, or the oldest that concurrent writes may have left; 0 if there is none.
    package func acknowledgedVersion(_ key: UInt32) -> UInt32 {
        acknowledged[Int(key - keys.lowerBound)]
    }

    /// The verdict on one read.
    package enum Finding: Hashable {
        /// The newest acknowledged version, one that concurrent writes may have left, or nothing where nothing was
        /// promised.
        case expected
        /// A version of unknown outcome: it was applied after all.
        case unknownApplied
        /// Absent or older than what was acknowledged.
        case lost
        /// Bytes that this run never wrote to the key, or a write that the cluster said it had refused.
        case corrupt
    }

    /// Judges a read.
    /// - Parameters:
    ///   - present: whether the key was found.
    ///   - version: the version that the value turned out to be; nil if it is not a value of this key.
    ///   - before: the key's acknowledged version when the read began; nil if every write had ended by then.
    package func judge(_ key: UInt32, present: Bool, version: UInt32?, since before: UInt32? = nil) -> Finding {
        let promised = before ?? acknowledgedVersion(key)
        guard present else { return promised <= deletion(of: key) ? .expected : .lost }
        guard let version, version > 0, version <= issued[Int(key - keys.lowerBound)] else { return .corrupt }
        if version >= promised, before != nil || version <= max(promised, contended[key] ?? 0) { return .expected }
        if unknown[key]?.contains(version) == true { return .unknownApplied }
        return version < promised ? .lost : .corrupt
    }

    /// Every key that was acknowledged or may have been written.
    package var touched: [UInt32] {
        written + unknown.keys.filter { acknowledgedVersion($0) == 0 }.sorted()
    }
}

// A key with its value and revisions, and ranges of keys. Keys are ordered as unsigned bytes.

/// A key as a reader sees it.
package struct KeyRecord: Hashable, Sendable {
    package var key: [UInt8]
    package var value: [UInt8]
    /// The revision of the last change.
    package var modRevision: UInt64
    /// The revision that created the key; 0 if it is unknown, because history is off.
    package var createRevision: UInt64
    /// The number of changes since the key was created, from 1; 0 if it is unknown, because history is off.
    package var version: UInt64
    /// The lease with which the key ends; 0 for none.
    package var lease: Int64
    /// The Unix time in milliseconds after which the key is gone.
    package var deadline: Int64?

    package init(
        key: [UInt8], value: [UInt8] = [], modRevision: UInt64 = 0, createRevision: UInt64 = 0, version: UInt64 = 0,
        lease: Int64 = 0, deadline: Int64? = nil
    ) {
        self.key = key
        self.value = value
        self.modRevision = modRevision
        self.createRevision = createRevision
        self.version = version
        self.lease = lease
        self.deadline = deadline
    }

    /// Whether the deadline has passed at a Unix time in milliseconds.
    package func isExpired(at now: Int64) -> Bool { deadline.map { now > $0 } ?? false }
}

/// One key, or the users' keys in an interval.
package enum KeyRange: Hashable, Sendable {
    case key([UInt8])
    /// `from` is included and may be empty. `to` is excluded; nil means no end.
    case span(from: [UInt8], to: [UInt8]?)

    /// All keys.
    package static let all: KeyRange = .span(from: [], to: nil)

    /// The keys that begin with `prefix`.
    package static func prefix(_ prefix: [UInt8]) -> KeyRange {
        guard let last = prefix.lastIndex(where: { $0 != 0xFF }) else { return .span(from: prefix, to: nil) }
        return .span(from: prefix, to: prefix[..<last] + [prefix[last] + 1])
    }

    /// Whether `key` lies in the range.
    package func contains(_ key: [UInt8]) -> Bool {
        switch self {
        case .key(let own): own == key
        case .span(let from, let to):
            !key.lexicographicallyPrecedes(from) && to.map(key.lexicographicallyPrecedes) ?? true
        }
    }
}

// Redis's numbered databases. Database 0 holds the keys that every protocol sees. The keys of the others are reserved
// rows, so no range, watch or history of database 0 can reach them. See Docs/Formats/key-value-rows.md.
import Storage

/// One of the separate sets of keys in a store.
package struct KeyDatabase: RawRepresentable, Hashable, Sendable {
    package static let all: [KeyDatabase] = (0..<16).map { KeyDatabase(number: $0) }
    package static var zero: KeyDatabase { KeyDatabase(number: 0) }

    private static let prefix: [UInt8] = ReservedKeys.prefix + Array("db/".utf8)
    /// The rows of all databases but 0.
    static let rows: KeyspaceRows.Span = (prefix + [1], prefix + [UInt8(all.count)])

    package let rawValue: UInt8

    package init?(rawValue: UInt8) {
        guard Int(rawValue) < Self.all.count else { return nil }
        self.rawValue = rawValue
    }

    private init(number: UInt8) { rawValue = number }

    /// The database of a key's row; 0 for every row outside ``rows``.
    init(ofRow row: [UInt8]) { self = row.withUnsafeBytes { KeyDatabase(ofRow: $0) } }

    init(ofRow row: UnsafeRawBufferPointer) {
        let isNumbered = row.first == 0 && row.count > Self.prefix.count && row.starts(with: Self.prefix)
        self = isNumbered ? KeyDatabase(rawValue: row[Self.prefix.count]) ?? .zero : .zero
    }

    /// The user's key in a row.
    static func key(ofRow row: [UInt8]) -> [UInt8] {
        KeyDatabase(ofRow: row) == .zero ? row : Array(row[(prefix.count + 1)...])
    }

    /// The row of a key.
    func row(of key: [UInt8]) -> [UInt8] { self == .zero ? key : Self.prefix + [rawValue] + key }

    /// Lends the row of a key.
    @inline(__always)  // database 0 only forwards
    func withRow<Value>(
        of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) throws(KeyspaceError) -> Value
    ) throws(KeyspaceError) -> Value {
        self == .zero ? try body(key) : try row(of: Array(key)).lend(body)
    }

    /// The rows of the keys from `from` to `to` (excluded; nil for no end). The first bound lies in this database.
    func rows(from: [UInt8], to: [UInt8]?) -> (from: [UInt8], to: [UInt8]?) {
        guard self != .zero else { return (KeyDatabase(ofRow: from) == .zero ? from : ReservedKeys.end, to) }
        return (row(of: from), to.map(row(of:)) ?? Self.prefix + [rawValue + 1])
    }
}

extension TransactionStep {
    /// The step that this one runs in another database, or else this one.
    package var bare: TransactionStep {
        if case .inDatabase(_, let step) = self { step } else { self }
    }

    /// The step as it runs in a database.
    package func inside(_ database: KeyDatabase) -> TransactionStep {
        database == .zero || self == .deleteEveryDatabase ? self : .inDatabase(database, self)
    }
}

// Ends a long read for which nobody waits any more, so that its thread can serve others.
import Storage

/// The rows of a store for one read on one thread. Once the read is abandoned, they throw.
final class AbandonableRows: RowSource {
    /// The rows that are read between two questions whether the read is abandoned.
    static let rowsPerCheck: Int = 1024
    /// Not a refusal, which an evaluation may catch.
    private static let end: KeyspaceError = .storage(.damagedRow("a row of an abandoned read"))

    private let rows: StoreRows
    private let isAbandoned: () -> Bool
    private var count: Int = 0
    /// If true, the error that was thrown says nothing about the store.
    private(set) var wasAbandoned: Bool = false

    init(_ rows: StoreRows, unless isAbandoned: @escaping () -> Bool) {
        self.rows = rows
        self.isAbandoned = isAbandoned
    }

    var userKeyCount: Int? { rows.userKeyCount }

    func row(_ key: [UInt8]) throws(KeyspaceError) -> [UInt8]? {
        try countRow()
        return try rows.row(key)
    }

    func forEachRow(
        from: [UInt8], to: [UInt8]?,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) throws(KeyspaceError) -> Bool
    ) throws(KeyspaceError) {
        try countRow()
        try rows.forEachRow(from: from, to: to) { (key, value) throws(KeyspaceError) in
            try countRow()
            return try body(key, value)
        }
    }

    private func countRow() throws(KeyspaceError) {
        count += 1
        guard count.isMultiple(of: Self.rowsPerCheck), isAbandoned() else { return }
        wasAbandoned = true
        throw Self.end
    }
}

// Ends a long read for which nobody waits any more, or that was tried as a short one. Its thread can then serve others.
import Storage

/// The rows of a store for one read on one thread. Once the read is abandoned, they throw.
final class AbandonableRows: RowSource {
    /// The rows that are read between two checks whether the read is abandoned. A read past its deadline ends at the
    /// next check, as unavailable.
    static let rowsPerCheck: Int = 1024
    /// A read that is tried as a short one ends after this many bytes of keys and values, or at its first check. It
    /// then waits behind the other long reads.
    static let shortBytesMax: Int = 256 << 10
    /// Not a refusal, which an evaluation may catch.
    private static let end: KeyspaceError = .storage(.damagedRow("a row of an abandoned read"))

    private let rows: StoreRows
    private let isAbandoned: () -> Bool
    private let isShort: Bool
    private var count: Int = 0
    private var bytesLeft: Int
    /// If true, the error that was thrown says nothing about the store.
    private(set) var wasAbandoned: Bool = false

    init(_ rows: StoreRows, isShort: Bool = false, unless isAbandoned: @escaping () -> Bool) {
        (self.isShort, bytesLeft) = (isShort, isShort ? Self.shortBytesMax : .max)
        self.rows = rows
        self.isAbandoned = isAbandoned
    }

    var userKeyCount: Int? { rows.userKeyCount }

    func withRow(
        _ key: UnsafeRawBufferPointer, isCopied: Bool, _ body: (UnsafeRawBufferPointer) -> Void
    ) throws(KeyspaceError) {
        try countRow()
        try rows.withRow(key, isCopied: isCopied) { value in
            bytesLeft -= value.count
            body(value)
        }
    }

    func forEachRow(
        from: [UInt8], to: [UInt8]?,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) throws(KeyspaceError) -> Bool
    ) throws(KeyspaceError) {
        try countRow()
        try rows.forEachRow(from: from, to: to) { (key, value) throws(KeyspaceError) in
            bytesLeft -= key.count + value.count
            try countRow()
            return try body(key, value)
        }
    }

    /// This walk can't be abandoned. The caller reads the same rows next, which can.
    func start(ofLast count: Int, from: [UInt8], to: [UInt8]?) throws(KeyspaceError) -> [UInt8] {
        isShort && count > Self.rowsPerCheck ? from : try rows.start(ofLast: count, from: from, to: to)
    }

    private func countRow() throws(KeyspaceError) {
        count += 1
        guard bytesLeft < 0 || count.isMultiple(of: Self.rowsPerCheck) && (isShort || isAbandoned()) else { return }
        wasAbandoned = true
        throw Self.end
    }
}

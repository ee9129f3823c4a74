// The rows of a store, as the readers of keys need them. A view of the store is one source; an entry that is being
// applied, with its own writes on top, is another.
import Storage

/// Rows at one moment: the users' records and the reserved rows.
protocol RowSource {
    /// Lends the value of a row, if there is one. The bytes are valid until `body` returns.
    /// - Parameter isCopied: whether `body` copies the value.
    func withRow(
        _ key: UnsafeRawBufferPointer, isCopied: Bool, _ body: (UnsafeRawBufferPointer) -> Void
    ) throws(KeyspaceError)

    /// Visits the rows from `from` to `to` (excluded; nil for no end) in ascending order, until `body` returns false.
    /// The bytes are valid until `body` returns. It may read other rows.
    func forEachRow(
        from: [UInt8], to: [UInt8]?,
        _ body: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws(KeyspaceError) -> Bool
    ) throws(KeyspaceError)

    /// See ``StoreView/start(ofLast:from:to:)``. `from` is always a valid answer.
    func start(ofLast count: Int, from: [UInt8], to: [UInt8]?) throws(KeyspaceError) -> [UInt8]

    /// The number of the users' keys, if it is known without a walk.
    var userKeyCount: Int? { get }
}

extension RowSource {
    var userKeyCount: Int? { nil }

    func start(ofLast count: Int, from: [UInt8], to: [UInt8]?) throws(KeyspaceError) -> [UInt8] { from }

    /// The value of a row, or nil.
    func row(_ key: [UInt8]) throws(KeyspaceError) -> [UInt8]? {
        var value: [UInt8]?
        try key.lend { (key) throws(KeyspaceError) in try withRow(key, isCopied: true) { value = Array($0) } }
        return value
    }
}

/// The rows of a store as they were when this was made. It keeps memory and files alive, so drop it soon.
struct StoreRows: RowSource, Sendable {
    private let view: any StoreView

    init(_ store: any StorageEngine) {
        view = store.view()
    }

    var userKeyCount: Int? { view.unreservedKeyCount }

    func withRow(
        _ key: UnsafeRawBufferPointer, isCopied: Bool, _ body: (UnsafeRawBufferPointer) -> Void
    ) throws(KeyspaceError) {
        do throws(StorageError) {
            try view.get(Array(key))?.withUnsafeBytes(body)
        } catch {
            throw .storage(error)
        }
    }

    func forEachRow(
        from: [UInt8], to: [UInt8]?,
        _ body: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws(KeyspaceError) -> Bool
    ) throws(KeyspaceError) {
        var failure: KeyspaceError?
        do throws(StorageError) {
            try view.forEach(from: from, to: to) { key, value in
                do throws(KeyspaceError) {
                    return try body(key, value)
                } catch {
                    failure = error
                    return false
                }
            }
        } catch {
            throw .storage(error)
        }
        if let failure { throw failure }
    }

    func start(ofLast count: Int, from: [UInt8], to: [UInt8]?) throws(KeyspaceError) -> [UInt8] {
        do throws(StorageError) {
            return try view.start(ofLast: count, from: from, to: to)
        } catch {
            throw .storage(error)
        }
    }
}

extension StorageError {
    /// A row passed the store's checksums, but can't be decoded.
    static func damagedRow(_ name: String) -> StorageError {
        .corruption(path: "keyvalue", position: 0, detail: "\(name) is damaged")
    }
}

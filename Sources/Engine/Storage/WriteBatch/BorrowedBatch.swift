// A write batch where it lies, such as in an entry of the log, so that applying it needs no copy.

/// A valid encoded ``WriteBatch``. Unsafe: its bytes belong to the caller, and are valid only while it is lent.
package struct BorrowedBatch {
    let bytes: UnsafeRawBufferPointer
    let count: Int

    /// Lends the batch that is encoded in `bytes`; nil if they are malformed.
    package static func validating<Value, Failure: Error>(
        _ bytes: ArraySlice<UInt8>, _ body: (BorrowedBatch) throws(Failure) -> Value?
    ) throws(Failure) -> Value? {
        try bytes.span.bytes.withUnsafeBytes { (bytes) throws(Failure) in
            guard let count = try? WriteBatch.validate(bytes) else { return nil }
            return try body(BorrowedBatch(bytes: bytes, count: count))
        }
    }

    /// Visits the operations in order.
    package func forEachOperation<Failure: Error>(
        _ body: (OperationKind, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws(Failure) -> Void
    ) throws(Failure) {
        var cursor = BatchCursor(bytes)
        while let operation = cursor.next() { try body(operation.kind, operation.key, operation.value) }
    }
}

extension BatchOperation {
    var isEmptyPut: Bool { value.isEmpty && kind == .put }
}

extension WriteBatch {
    /// Lends the batch until `body` returns.
    package func lend<Value, Failure: Error>(_ body: (BorrowedBatch) throws(Failure) -> Value) throws(Failure) -> Value
    {
        try bytes.span.bytes.withUnsafeBytes { (bytes) throws(Failure) in
            try body(BorrowedBatch(bytes: bytes, count: count))
        }
    }
}

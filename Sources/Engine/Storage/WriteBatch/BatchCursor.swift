// Iterates over the operations of an encoded WriteBatch without copying. It must be safe on any input, and it stops at
// the first malformed operation.

/// One operation, whose key and value point into the batch's buffer.
package struct BatchOperation {
    package var kind: OperationKind
    package var key: UnsafeRawBufferPointer
    package var value: UnsafeRawBufferPointer
}

package struct BatchCursor {
    private var reader: BufferReader
    /// Operations as the header counts them.
    let count: Int
    /// Operations walked so far.
    private(set) var seen = 0

    package init(_ buffer: UnsafeRawBufferPointer, from position: Int = WriteBatch.headerBytes) {
        var header = BufferReader(buffer, from: 8)
        count = Int(header.read(UInt32.self) ?? 0)
        reader = BufferReader(buffer, from: position)
    }

    var position: Int { reader.position }
    var isAtEnd: Bool { reader.remaining == 0 }

    /// The next operation; nil at the end or at malformed bytes (`isAtEnd` tells which).
    @inline(__always)  // a memtable reads each operation three times, and a call returns it through memory
    package mutating func next() -> BatchOperation? {
        var attempt = reader
        guard let byte = attempt.read(UInt8.self), let kind = OperationKind(rawValue: byte),
            let key = attempt.readLengthPrefixed()
        else { return nil }
        var value = UnsafeRawBufferPointer(start: nil, count: 0)
        if kind != .delete {
            guard let found = attempt.readLengthPrefixed() else { return nil }
            value = found
        }
        reader = attempt
        seen += 1
        return BatchOperation(kind: kind, key: key, value: value)
    }
}

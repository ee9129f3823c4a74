// A put with a condition stands in the log as a transaction of one step. It is written and applied without building
// that transaction, and must give the same bytes and rows as if it had been built.
import Storage

/// A request that is exactly one valid ``BorrowedPut`` with a condition, where it lies in its entry.
struct EncodedPut {
    /// The largest put that is kept in this form. A larger one would gain nothing.
    private static let bytesMax: Int = 64 * 1024

    let bytes: ArraySlice<UInt8>

    /// Nil for any other request.
    init?(_ bytes: ArraySlice<UInt8>) {
        // Nothing is kept of the buffer.
        guard bytes.count <= Self.bytesMax, bytes.withUnsafeBytes({ BorrowedPut(decoding: $0)?.isWithinLimits }) == true
        else { return nil }
        self.bytes = bytes
    }

    var request: KeyspaceRequest? { KeyspaceRequest.decode(bytes) }

    /// The put is valid until `body` returns.
    func withPut<Value>(_ body: (BorrowedPut) -> Value?) -> Value? {
        bytes.withUnsafeBytes { BorrowedPut(decoding: $0).flatMap(body) }
    }
}

extension BorrowedPut {
    /// Appends the bytes of the request that has ``step`` as its only step. The put must have a condition.
    func encode(into bytes: inout [UInt8]) {
        KeyspaceFieldWriter.append(to: &bytes) { writer in
            writer.choice(RequestKind.transaction)
            writer.number(0)
            writer.number(1)
            writer.choice(StepKind.put)
            writer.string(key)
            writer.flag(true)
            writer.string(value)
            writer.choice(milliseconds == nil ? ExpiryKind.never : ExpiryKind.after)
            if let milliseconds { writer.signed(milliseconds) }
            writer.flag(true)
            writer.signed(0)
            switch condition {
            case .always: writer.choice(ConditionKind.always)
            case .absent: writer.choice(ConditionKind.absent)
            case .present: writer.choice(ConditionKind.present)
            case .value(let compared):
                writer.choice(ConditionKind.value)
                writer.string(compared)
            }
            writer.flag(false)
            writer.number(0)
            writer.flag(false)
        }
    }

    /// Reads what ``encode(into:)`` wrote; nil for all other bytes.
    fileprivate init?(decoding bytes: UnsafeRawBufferPointer) {
        var reader = BufferReader(bytes)
        func next(is byte: UInt8) -> Bool { reader.readVarint() == UInt64(byte) }
        guard next(is: RequestKind.transaction.rawValue), next(is: 0), next(is: 1), next(is: StepKind.put.rawValue),
            let key = reader.readLengthPrefixed(), next(is: 1), let value = reader.readLengthPrefixed(),
            let expiry = reader.readVarint()
        else { return nil }
        var milliseconds: Int64?
        if expiry != ExpiryKind.never.rawValue {
            // A positive number is stored as its double.
            guard expiry == ExpiryKind.after.rawValue, let double = reader.readVarint(), double.isMultiple(of: 2),
                (1...Self.timeToLiveMax).contains(Int64(double / 2))
            else { return nil }
            milliseconds = Int64(double / 2)
        }
        guard next(is: 1), next(is: 0), let kind = reader.readVarint().flatMap({ UInt8(exactly: $0) }) else {
            return nil
        }
        let condition: Condition
        switch ConditionKind(rawValue: kind) {
        case .absent: condition = .absent
        case .present: condition = .present
        case .value:
            guard let compared = reader.readLengthPrefixed() else { return nil }
            condition = .value(compared)
        case .always, nil: return nil
        }
        guard next(is: 0), next(is: 0), next(is: 0), reader.remaining == 0 else { return nil }
        self.init(key: key, value: value, milliseconds: milliseconds, condition: condition)
    }
}

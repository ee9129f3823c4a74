// Writes the results of steps as RangeResponse, PutResponse, DeleteRangeResponse and TxnResponse.
import Base
import KeyValue

extension ProtobufWriter {
    /// Writes the fields that follow the header of a step's response.
    /// - Parameter revision: that of the store after the outermost transaction.
    mutating func write(_ result: StepResult, endingAt revision: UInt64) {
        var current = result.hasWritten ? revision - min(revision, 1) : revision
        write(result, current: &current, last: revision)
    }

    /// Writes the fields that end a `RangeResponse`.
    mutating func endRange(hasMore: Bool, count: Int) {
        write(3, flag: hasMore)
        write(4, integer: Int64(count))
    }

    /// An operation's header has the revision before the transaction until one has written. That of a nested
    /// transaction is empty.
    private mutating func write(_ result: StepResult, current: inout UInt64, last: UInt64) {
        switch result {
        case .range(let page):
            for record in page.records { write(2, record: record) }
            endRange(hasMore: page.next != nil, count: page.count)
        case .put(_, let previous):
            if let previous { write(2, record: previous) }
        case .deleted(let count, let previous):
            write(2, integer: Int64(count))
            for record in previous { write(3, record: record) }
        case .transaction(let succeeded, let results):
            write(2, flag: succeeded)
            for part in results {
                let field = part.responseField
                if field != StepResult.transactionField, part.hasWritten { current = last }
                let header = EtcdResponseHeader(
                    revision: field == StepResult.transactionField ? 0 : current)
                write(3) { operation in
                    operation.write(field) { response in
                        response.write(header)
                        response.write(part, current: &current, last: last)
                    }
                }
            }
        // No request of etcd's API has a step that gives these.
        case .number, .bytes, .done, .failed: break
        }
    }
}

extension StepResult {
    fileprivate static var transactionField: UInt8 { 4 }

    /// An upper bound of the size of the step's response, with its header.
    var responseBytes: Int {
        var bytes = EtcdResponseHeader.bytesMax + 24
        switch self {
        case .range(let page): for record in page.records { bytes += record.responseBytes }
        case .put(_, let previous): bytes += previous?.responseBytes ?? 0
        case .deleted(_, let previous): for record in previous { bytes += record.responseBytes }
        case .transaction(_, let results): for result in results { bytes += result.responseBytes }
        case .number, .bytes, .done, .failed: break
        }
        return bytes
    }

    /// The member of `ResponseOp`.
    fileprivate var responseField: UInt8 {
        switch self {
        case .range: 1
        case .put: 2
        case .deleted: 3
        case .transaction, .number, .bytes, .done, .failed: Self.transactionField
        }
    }

    fileprivate var hasWritten: Bool {
        switch self {
        case .put(let isWritten, _): isWritten
        case .deleted(let count, _): count > 0
        case .transaction(_, let results): results.contains { $0.hasWritten }
        case .range, .number, .bytes, .done, .failed: false
        }
    }
}

extension KeyRecord {
    /// The size as a field of a response.
    var responseBytes: Int { ProtobufWriter.fieldSize(length: ProtobufWriter.size(of: self)) }
}

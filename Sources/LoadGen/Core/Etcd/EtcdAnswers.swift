// The fields of etcd's answers that a load checks. Unsafe: they point into the message, and must not outlive it.
import Base

/// A `mvccpb.KeyValue`.
struct EtcdRecord {
    var key: UnsafeRawBufferPointer = .empty
    var modRevision: UInt64 = 0
    var version: UInt64 = 0
    var value: UnsafeRawBufferPointer = .empty

    init(_ bytes: UnsafeRawBufferPointer) throws(LoadGenError) {
        var reader = ProtobufReader(bytes)
        while let field = try reader.next() {
            switch field {
            case 1: key = reader.content
            case 3: modRevision = reader.number
            case 4: version = reader.number
            case 5: value = reader.content
            default: break
            }
        }
    }
}

/// A `RangeResponse`.
struct EtcdPage {
    var revision: UInt64 = 0
    var records: [EtcdRecord] = []
    var hasMore: Bool = false
    var count: UInt64 = 0

    init(_ bytes: UnsafeRawBufferPointer) throws(LoadGenError) {
        var reader = ProtobufReader(bytes)
        while let field = try reader.next() {
            switch field {
            case 1: revision = try ProtobufReader.find(3, in: reader.content).number
            case 2: records.append(try EtcdRecord(reader.content))
            case 3: hasMore = reader.number != 0
            case 4: count = reader.number
            default: break
            }
        }
    }
}

/// A `PutResponse`, or the `TxnResponse` of a compare-and-set.
struct EtcdWriteResult {
    var revision: UInt64
    var succeeded: Bool = true
    /// The key's current record, which a failed compare-and-set reads instead of writing.
    var current: EtcdRecord?

    init(_ bytes: UnsafeRawBufferPointer, isTransaction: Bool) throws(LoadGenError) {
        revision = try ProtobufReader.find(3, in: ProtobufReader.find(1, in: bytes).content).number
        guard isTransaction, try ProtobufReader.find(2, in: bytes).number == 0 else { return }
        succeeded = false
        let response = try ProtobufReader.find(3, in: bytes).content
        current = try EtcdPage(ProtobufReader.find(1, in: response).content).records.first
    }
}

/// A `mvccpb.Event`.
struct EtcdEvent {
    var isPut: Bool = true
    var record: EtcdRecord?
    var previous: EtcdRecord?

    init(_ bytes: UnsafeRawBufferPointer) throws(LoadGenError) {
        var reader = ProtobufReader(bytes)
        while let field = try reader.next() {
            switch field {
            case 1: isPut = reader.number == 0
            case 2: record = try EtcdRecord(reader.content)
            case 3: previous = try EtcdRecord(reader.content)
            default: break
            }
        }
    }
}

/// A `WatchResponse`, without its events.
struct EtcdWatchNotice {
    static let eventField: UInt64 = 11

    var watch: UInt64 = 0
    var isCreated: Bool = false
    var isCanceled: Bool = false
    var reason: UnsafeRawBufferPointer = .empty

    init(_ bytes: UnsafeRawBufferPointer) throws(LoadGenError) {
        var reader = ProtobufReader(bytes)
        while let field = try reader.next() {
            switch field {
            case 2: watch = reader.number
            case 3: isCreated = reader.number != 0
            case 4: isCanceled = reader.number != 0
            case 6: reason = reader.content
            default: break
            }
        }
    }
}

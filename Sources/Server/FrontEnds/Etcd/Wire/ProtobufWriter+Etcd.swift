// The parts that many of etcd's answers have.
import Base
import KeyValue

/// The `ResponseHeader` that begins each answer.
struct EtcdResponseHeader: Hashable, Sendable {
    /// An upper bound of the encoded size, as a field.
    static let bytesMax: Int = 46

    var clusterID: UInt64 = 0
    var memberID: UInt64 = 0
    var revision: UInt64
    var term: UInt64 = 0
}

extension ProtobufWriter {
    /// Writes field 1 of an answer.
    mutating func write(_ header: EtcdResponseHeader) {
        write(1) {
            $0.write(1, number: header.clusterID)
            $0.write(2, number: header.memberID)
            $0.write(3, number: header.revision)
            $0.write(4, number: header.term)
        }
    }

    /// Writes an `mvccpb.KeyValue`.
    mutating func write(_ field: UInt8, record: KeyRecord) {
        begin(field, length: Self.size(of: record))
        write(1, bytes: record.key)
        write(2, number: record.createRevision)
        write(3, number: record.modRevision)
        write(4, number: record.version)
        write(5, bytes: record.value)
        write(6, integer: record.lease)
    }

    /// The size of an `mvccpb.KeyValue`, without its tag and length.
    static func size(of record: KeyRecord) -> Int {
        func run(_ count: Int) -> Int { count == 0 ? 0 : fieldSize(length: count) }
        func number(_ value: UInt64) -> Int { value == 0 ? 0 : 1 + size(ofVarint: value) }
        let revisions = number(record.createRevision) + number(record.modRevision) + number(record.version)
        return run(record.key.count) + run(record.value.count) + revisions + number(UInt64(bitPattern: record.lease))
    }
}

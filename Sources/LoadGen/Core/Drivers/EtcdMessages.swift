// The few fields of etcd's v3 API that a put and a read of one key need, written by hand. The decoder keeps all other
// fields as unknown ones.
import Foundation
import SwiftProtobuf

/// A `PutRequest`. Without a value it is also the `RangeRequest` for one key: both have the key in field 1.
struct EtcdRequest: Message, Hashable {
    static let protoMessageName = "etcdserverpb.PutRequest"

    var key = Data()
    var value = Data()
    var unknownFields = UnknownStorage()

    mutating func decodeMessage(decoder: inout some SwiftProtobuf.Decoder) throws {
        while let field = try decoder.nextFieldNumber() {
            if field == 1 { try decoder.decodeSingularBytesField(value: &key) }
            if field == 2 { try decoder.decodeSingularBytesField(value: &value) }
        }
    }

    func traverse(visitor: inout some Visitor) throws {
        try visitor.visitSingularBytesField(value: key, fieldNumber: 1)
        if !value.isEmpty { try visitor.visitSingularBytesField(value: value, fieldNumber: 2) }
    }

    func isEqualTo(message: any Message) -> Bool { self == message as? Self }
}

/// The keys that a read found.
struct EtcdRangeResponse: Message, Hashable {
    static let protoMessageName = "etcdserverpb.RangeResponse"

    var entries: [EtcdEntry] = []
    var unknownFields = UnknownStorage()

    var answer: KeyAnswer { entries.first.map { .found($0.value) } ?? .missing }

    mutating func decodeMessage(decoder: inout some SwiftProtobuf.Decoder) throws {
        while let field = try decoder.nextFieldNumber() {
            if field == 2 { try decoder.decodeRepeatedMessageField(value: &entries) }
        }
    }

    func traverse(visitor: inout some Visitor) throws {
        if !entries.isEmpty { try visitor.visitRepeatedMessageField(value: entries, fieldNumber: 2) }
    }

    func isEqualTo(message: any Message) -> Bool { self == message as? Self }
}

/// One key that a read found.
struct EtcdEntry: Message, Hashable {
    static let protoMessageName = "mvccpb.KeyValue"

    var value = Data()
    var unknownFields = UnknownStorage()

    mutating func decodeMessage(decoder: inout some SwiftProtobuf.Decoder) throws {
        while let field = try decoder.nextFieldNumber() {
            if field == 5 { try decoder.decodeSingularBytesField(value: &value) }
        }
    }

    func traverse(visitor: inout some Visitor) throws {
        try visitor.visitSingularBytesField(value: value, fieldNumber: 5)
    }

    func isEqualTo(message: any Message) -> Bool { self == message as? Self }
}

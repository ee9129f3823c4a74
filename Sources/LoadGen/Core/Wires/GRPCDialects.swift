// Keys and records over gRPC, without a client library and without Strata's sessions. Reads are linearizable, the
// default of both Strata and etcd.
import Base
import Foundation
import StrataProtocol
import SwiftProtobuf

/// Unary calls of Strata's `KeyValue` service or of etcd's v3 API.
package final class GRPCDialect: Dialect {
    private enum Expectation {
        case write, value, values, message
    }

    /// A part of etcd's error for a full quota. etcd may apply a write and then answer with this error.
    static let quotaExceeded: String = "database space exceeded"

    private let isEtcd: Bool
    private var session: GRPCSession = GRPCSession(answerBytesMax: RESPParser.bulkBytesMax)
    /// The open calls, by stream.
    private var calls: [Int: (client: Int, expects: Expectation)] = [:]

    /// - Parameter credentials: etcd's token, or the value of Strata's `authorization`.
    init(isEtcd: Bool, credentials: String? = nil) {
        self.isEtcd = isEtcd
        if let credentials { session.sendWithEachCall(isEtcd ? "token" : "authorization", credentials) }
    }

    /// The method and the message of a request; nil if the service has none for it.
    package static func call(_ request: Request, isEtcd: Bool) -> (path: String, message: [UInt8])? {
        func message(_ key: UnsafeRawBufferPointer, _ second: UnsafeRawBufferPointer? = nil) -> ProtobufWriter {
            var writer = ProtobufWriter(capacity: key.count + (second?.count ?? 0) + 16)
            writer.write(1, count: key.count) { $0.copyMemory(from: key) }
            if let second { writer.write(2, count: second.count) { $0.copyMemory(from: second) } }
            return writer
        }
        switch request {
        case .get(let key): return (isEtcd ? "/etcdserverpb.KV/Range" : "/strata.v1.KeyValue/Get", message(key).bytes)
        case .put(let key, let value, 0):
            return (isEtcd ? "/etcdserverpb.KV/Put" : "/strata.v1.KeyValue/Put", message(key, value).bytes)
        case .scan(let key, let end, let limit) where isEtcd:
            var range = message(key, end)
            range.write(3, number: UInt64(limit))
            return ("/etcdserverpb.KV/Range", range.bytes)
        case .delete(let key, let keyBytes) where key.count == keyBytes:
            return (isEtcd ? "/etcdserverpb.KV/DeleteRange" : "/strata.v1.KeyValue/Delete", message(key).bytes)
        case .delete(let keys, let keyBytes) where isEtcd:
            let first = UnsafeRawBufferPointer(rebasing: keys.prefix(keyBytes))
            let end = Array(keys.suffix(keyBytes)) + [0]
            return ("/etcdserverpb.KV/DeleteRange", end.withUnsafeBytes { message(first, $0).bytes })
        case .increment(let key) where !isEtcd: return ("/strata.v1.KeyValue/Increment", message(key).bytes)
        case .call(let path, let message): return (path, message)
        default: return nil
        }
    }

    func send(_ request: Request, of client: Int, on connection: Connection) throws {
        guard let (path, message) = Self.call(request, isEtcd: isEtcd) else { throw unsupported(by: "gRPC") }
        let stream = try session.open(path, isUnary: true)
        session.send(message, on: stream)
        switch request {
        case .get: calls[stream] = (client, .value)
        case .scan: calls[stream] = (client, .values)
        case .call: calls[stream] = (client, .message)
        default: calls[stream] = (client, .write)
        }
    }

    func drain(to connection: Connection) { session.drain(to: connection) }

    func receive(_ bytes: UnsafeRawBufferPointer, answer: (Int, Reply) -> Void) throws -> Int {
        try session.receive(bytes) { stream, received in
            guard let call = calls[stream] else { return }
            let reply = try reply(received, call.expects)
            calls[stream] = nil
            answer(call.client, reply)
        }
    }

    private func reply(_ answer: GRPCSession.Answer, _ expects: Expectation) throws -> Reply {
        switch (answer, expects) {
        case (.refusal(let status, let reason), _):
            if isEtcd, reason.contains(Self.quotaExceeded) { return .unknown(reason) }
            // Any other RESOURCE_EXHAUSTED did nothing. UNAVAILABLE did nothing only in Strata's own service.
            if status == "8" || (status == "14" && !isEtcd) { return .tryAgain(reason) }
            // INVALID_ARGUMENT, PERMISSION_DENIED, FAILED_PRECONDITION, UNIMPLEMENTED, UNAUTHENTICATED.
            return ["3", "7", "9", "12", "16"].contains(status) ? .refused(reason) : .unknown(reason)
        case (.message, .write): return .stored()
        case (.message(let bytes), .message): return .value(bytes)
        case (.message(let bytes), .values): return .values(try EtcdPage(bytes).records.map(\.value))
        case (.message(let bytes), .value):
            if isEtcd { return try EtcdPage(bytes).records.first.map { .value($0.value) } ?? .missing }
            guard try ProtobufReader.find(1, in: bytes).number != 0 else { return .missing }
            return .value(try ProtobufReader.find(2, in: bytes).content)
        }
    }
}

/// Records to partition 0 of a topic, on one `ProduceStream` of Strata. Those that are due together share a request.
final class ProduceStreamDialect: Dialect {
    private var session: GRPCSession = GRPCSession()
    private var stream: Int?
    /// The next request, and the clients whose records it holds.
    private var next: Strata_V1_ProduceRequest = Strata_V1_ProduceRequest()
    private var clients: [Int] = []
    /// The clients of the open requests, by request id.
    private var open: [UInt64: [Int]] = [:]

    init(topic: String) { next.topic = topic }

    func send(_ request: Request, of client: Int, on connection: Connection) throws {
        guard case .append(let bytes) = request else { throw unsupported(by: "a produce stream") }
        var record = Strata_V1_Record()
        record.value = Data(bytes)
        next.records.append(record)
        clients.append(client)
    }

    func drain(to connection: Connection) throws {
        if !clients.isEmpty {
            let id = try stream ?? session.open("/strata.v1.LogBroker/ProduceStream", isUnary: false)
            stream = id
            next.requestID += 1
            session.send(try next.serializedBytes(), on: id)
            open[next.requestID] = clients
            next.records.removeAll(keepingCapacity: true)
            clients = []
        }
        session.drain(to: connection)
    }

    func receive(_ bytes: UnsafeRawBufferPointer, answer: (Int, Reply) -> Void) throws -> Int {
        try session.receive(bytes) { _, received in
            let response = try Strata_V1_ProduceResponse(serializedBytes: Array(try received.message()))
            guard response.error.rawValue == 0 else {
                throw LoadGenError.cluster("error \(response.error.rawValue): \(response.errorMessage)")
            }
            guard let senders = open.removeValue(forKey: response.requestID), senders.count == response.recordCount
            else { throw LoadGenError.cluster("the server acknowledged other records than were sent") }
            for client in senders { answer(client, .stored()) }
        }
    }
}

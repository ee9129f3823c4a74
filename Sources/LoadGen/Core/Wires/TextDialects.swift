// The protocols whose replies come in the order of the requests: RESP, NATS and HTTP/1.1.
import Foundation

/// The requests in flight on one connection, oldest first.
private struct OrderedRequests {
    /// The kind of reply that a request expects.
    enum Expectation {
        case write, read, anything
    }

    private var open: [(client: Int, expects: Expectation)] = []

    mutating func add(_ client: Int, _ expects: Expectation) { open.append((client, expects)) }

    /// Calls `handle` with each whole reply, its bytes and its request.
    /// - Returns: the number of bytes that it has consumed.
    mutating func receive(
        _ bytes: UnsafeRawBufferPointer, _ handle: (RESPReply, UnsafeRawBufferPointer, Int, Expectation) -> Void
    ) throws -> Int {
        var (consumed, answered) = (0, 0)
        defer {
            if answered == open.count { open.removeAll(keepingCapacity: true) } else { open.removeFirst(answered) }
        }
        while consumed < bytes.count {
            let rest = UnsafeRawBufferPointer(rebasing: bytes[consumed...])
            switch RESPParse.first(in: rest) {
            case .incomplete: return consumed
            case .malformed(let what): throw LoadGenError.cluster("the server sent \(what)")
            case .reply(let reply):
                guard answered < open.count else { throw LoadGenError.cluster("the server answered twice") }
                handle(reply, rest, open[answered].client, open[answered].expects)
                answered += 1
                consumed += reply.byteCount
            }
        }
        return consumed
    }
}

extension RESPReply {
    fileprivate var text: String { String(decoding: payload, as: UTF8.self) }
}

/// Redis's protocol. Appended records go to a Redis stream.
final class RESPDialect: Dialect {
    private let stream: [UInt8]
    private var requests: OrderedRequests = OrderedRequests()

    init(stream: String = "") { self.stream = Array(stream.utf8) }

    func send(_ request: Request, of client: Int, on connection: Connection) throws {
        let framing = RESPRequest.overheadBytes
        switch request {
        case .get(let key):
            connection.write(bytesMax: key.count + framing) { RESPRequest.get(key, into: $0) }
            requests.add(client, .read)
        case .put(let key, let value, let seconds):
            connection.write(bytesMax: key.count + value.count + framing) {
                RESPRequest.set(key, value, expirySeconds: seconds, into: $0)
            }
            requests.add(client, .write)
        case .delete(let keys, let keyBytes):
            connection.write(bytesMax: 2 * keys.count + framing) { RESPRequest.delete(keys, of: keyBytes, into: $0) }
            requests.add(client, .write)
        case .append(let record):
            connection.write(bytesMax: stream.count + record.count + framing) { buffer in
                stream.withUnsafeBytes { RESPRequest.append(record, to: $0, into: buffer) }
            }
            requests.add(client, .anything)
        case .text(let bytes):
            connection.write(bytes)
            requests.add(client, .anything)
        case .scan, .increment, .produce, .call, .step: throw unsupported(by: "RESP")
        }
    }

    func receive(_ bytes: UnsafeRawBufferPointer, answer: (Int, Reply) -> Void) throws -> Int {
        try requests.receive(bytes) { reply, _, client, expects in
            switch reply.kind {
            case .tryAgain: answer(client, .tryAgain(reply.text))
            case .unknown: answer(client, .unknown(reply.text))
            case .error: answer(client, .refused(reply.text))
            case .null: answer(client, .missing)
            case .bulk: answer(client, .value(reply.payload))
            case .status, .integer: answer(client, expects == .anything ? .value(reply.payload) : .stored())
            }
        }
    }
}

/// Publishes records to a subject of NATS JetStream, which acknowledges them to an inbox of this connection's own.
final class NATSDialect: Dialect {
    private let subject: String
    private let inbox: Int = Int.random(in: 0..<1 << 48)
    private var isGreeted: Bool = false
    /// The `PUB` line that precedes a record, and the record size for which it was built.
    private var head: (bytes: [UInt8], recordBytes: Int) = ([], -1)
    private var requests: OrderedRequests = OrderedRequests()

    init(subject: String) { self.subject = subject }

    func send(_ request: Request, of client: Int, on connection: Connection) throws {
        guard case .append(let record) = request else { throw unsupported(by: "NATS") }
        if !isGreeted { connection.write(PeerRequest.nats(subject, client: inbox, []).greeting) }
        isGreeted = true
        if head.recordBytes != record.count {
            head = (Array("PUB \(subject) _INBOX.\(inbox) \(record.count)\r\n".utf8), record.count)
        }
        connection.write(head.bytes)
        connection.write(bytesMax: record.count + 2) { buffer in
            buffer.copyMemory(from: record)
            (buffer[record.count], buffer[record.count + 1]) = (13, 10)
            return record.count + 2
        }
        requests.add(client, .write)
    }

    func receive(_ bytes: UnsafeRawBufferPointer, answer: (Int, Reply) -> Void) throws -> Int {
        try requests.receive(bytes) { reply, _, client, _ in
            answer(client, reply.kind == .error ? .refused(reply.text) : .stored())
        }
    }
}

/// Keys over HTTP/1.1, to Strata and to etcd's JSON gateway. Both get a POST with Base64 in JSON. Only the paths and
/// the names of the fields differ.
final class HTTPDialect: Dialect {
    private let isEtcd: Bool
    private let authorization: String?
    private var requests: OrderedRequests = OrderedRequests()

    init(isEtcd: Bool, authorization: String?) {
        self.isEtcd = isEtcd
        self.authorization = authorization
    }

    func send(_ request: Request, of client: Int, on connection: Connection) throws {
        func field(_ name: String, _ bytes: UnsafeRawBufferPointer) -> String {
            "\"\(name)\(isEtcd ? "" : "Base64")\":\"\(Data(bytes).base64EncodedString())\""
        }
        let (path, json): (String, String)
        switch request {
        case .put(let key, let value, 0):
            (path, json) = (isEtcd ? "/v3/kv/put" : "/set", "{\(field("key", key)),\(field("value", value))}")
            requests.add(client, .write)
        case .get(let key):
            (path, json) = (isEtcd ? "/v3/kv/range" : "/get", "{\(field("key", key))}")
            requests.add(client, .read)
        case .delete(let key, let keyBytes) where key.count == keyBytes:
            (path, json) = (isEtcd ? "/v3/kv/deleterange" : "/delete", "{\(field("key", key))}")
            requests.add(client, .write)
        case .text(let bytes):
            requests.add(client, .anything)
            return connection.write(bytes)
        default: throw unsupported(by: "HTTP")
        }
        connection.write(PeerRequest.post(path, json: json, authorization: authorization).bytes)
    }

    func receive(_ bytes: UnsafeRawBufferPointer, answer: (Int, Reply) -> Void) throws -> Int {
        try requests.receive(bytes) { reply, response, client, expects in
            switch response.end(of: " ").flatMap({ response.number(at: $0) }) ?? 0 {
            case 200 where expects == .write: answer(client, .stored())
            case 200 where expects == .anything: answer(client, .value(reply.payload))
            case 200:
                guard let value = value(in: reply.payload) else { return answer(client, .missing) }
                value.withUnsafeBytes { answer(client, .value($0)) }
            case 404 where expects == .read && reply.payload.end(of: "\"found\":false") != nil: answer(client, .missing)
            case 429 where isEtcd && reply.text.contains(GRPCDialect.quotaExceeded):
                answer(client, .unknown(reply.text))
            // Only Strata promises that nothing was done.
            case 503 where !isEtcd, 429: answer(client, .tryAgain(reply.text))
            case 400..<500: answer(client, .refused(reply.text))
            default: answer(client, .unknown(reply.text))
            }
        }
    }

    private func value(in body: UnsafeRawBufferPointer) -> Data? {
        if let start = body.end(of: isEtcd ? "\"value\":\"" : "\"valueBase64\":\"") {
            let end = body[start...].firstIndex(of: UInt8(ascii: "\"")) ?? start
            return Data(base64Encoded: Data(body[start..<end])) ?? Data()
        }
        // Strata sends a value as text if it is valid UTF-8.
        struct Text: Decodable { var value: String }
        return (try? JSONDecoder().decode(Text.self, from: Data(body))).map { Data($0.value.utf8) }
    }
}

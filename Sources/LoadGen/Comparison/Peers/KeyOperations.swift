// The rows of the table of operations on keys, as requests of each interface. Reads come first, so that they find the
// values that were prepared.
import Base
import Foundation
import LoadCore

/// What one side is sent.
struct KeyLoad {
    struct Operation {
        let name: String
        let requests: [RequestTemplate]
        var keys: Int = KeyInterface.keys
        var choice: TemplateSender.Choice = .oneAtRandom
        var clients: Int = PeerRuns.clients
        /// Nil for the protocol's default.
        var connections: Int?

        init(_ name: String, _ requests: RequestTemplate...) { (self.name, self.requests) = (name, requests) }

        func among(_ keys: Int, _ choice: TemplateSender.Choice = .oneAtRandom) -> Operation {
            var operation = self
            (operation.keys, operation.choice) = (keys, choice)
            return operation
        }

        var ofSeveralKeys: Operation { among(keys, .eachAtRandom) }

        var pipelined: Operation {
            var operation = self
            (operation.clients, operation.connections) = (16 * clients, clients)
            return operation
        }
    }

    let language: Route.Language
    var preparation: [Operation]
    var operations: [Operation]
}

enum KeyInterface: String, CaseIterable, Sendable {
    case resp = "RESP"
    case etcd = "etcd's API"
    case grpc = "gRPC"
    case http = "HTTP"
    case swiftClient = "Swift client"

    static let keys: Int = 30_000
    private static let large: (keys: Int, bytes: Int) = (500, 16 << 10)
    private static let bytes: Int = PeerRuns.valueBytes
    private static let pageKeys: Int = 100

    /// The keys of the small values, of the large ones, and of each operation that changes them in its own way.
    private static func key(_ prefix: String = "key:") -> String { prefix + RequestTemplate.placeholder }
    private static func value(_ count: Int = bytes) -> String { String(repeating: "v", count: count) }

    /// Both sides have the same operations in the same order.
    func load(onPeer: Bool) -> KeyLoad {
        switch self {
        case .resp: Self.respLoad
        case .etcd: Self.etcdLoad
        case .http: Self.plainLoad(onPeer ? .etcdHTTP : .http, onPeer ? Self.gatewayRequest : Self.httpRequest)
        case .grpc, .swiftClient:
            Self.plainLoad(onPeer ? .etcd : self == .grpc ? .grpc : .swiftClient) { verb, key in
                if onPeer, case .increment = verb { return Self.compareAndPut(key, bytes: 4) }
                return Self.keyRequest(verb, key)
            }
        }
    }

    // MARK: what every interface has

    private enum Verb {
        case get(bytes: Int), put(bytes: Int)
        case delete, increment
    }

    private static func plainLoad(
        _ language: Route.Language, increments: Bool = true, _ request: (Verb, _ key: String) -> RequestTemplate
    ) -> KeyLoad {
        let (put, putLarge) = (request(.put(bytes: bytes), key()), request(.put(bytes: large.bytes), key("big:")))
        let (get, increment) = (request(.get(bytes: bytes), key()), request(.increment, key("num:")))
        var load = KeyLoad(
            language: language,
            preparation: [
                .init("fill", put).among(keys, .oneInOrder), .init("fill", putLarge).among(large.keys, .oneInOrder),
            ],
            operations: [
                .init("get", get), .init("get of a hot key", get).among(1),
                .init("get of 16 KiB", request(.get(bytes: large.bytes), key("big:"))).among(large.keys),
                .init("put", put), .init("put of a hot key", put).among(1),
                .init("put of 16 KiB", putLarge).among(large.keys),
                .init("put and delete", request(.put(bytes: bytes), key("del:")), request(.delete, key("del:"))),
            ])
        if increments {
            load.operations += [.init("increment", increment), .init("increment of a hot key", increment).among(1)]
        }
        return load
    }

    private static func keyRequest(_ verb: Verb, _ key: String) -> RequestTemplate {
        switch verb {
        case .get(let bytes): RequestTemplate(.get, Array(key.utf8), replyBytesMin: bytes)
        case .put(let bytes): RequestTemplate(.put(valueBytes: bytes), Array((key + value(bytes)).utf8))
        case .delete: RequestTemplate(.delete, Array(key.utf8))
        case .increment: RequestTemplate(.increment, Array(key.utf8))
        }
    }

    // MARK: RESP

    private static func command(_ line: String, replyBytesMin: Int = 0, last: String...) -> RequestTemplate {
        let words = line.split(separator: " ").map(String.init) + last
        return RequestTemplate(.text, PeerRequest.resp(words: words).bytes, replyBytesMin: replyBytesMin)
    }

    private static var respLoad: KeyLoad {
        var load = plainLoad(.resp) { verb, key in
            if case .increment = verb { command("INCR \(key)") } else { keyRequest(verb, key) }
        }
        func times(_ count: Int, _ words: String) -> String {
            Array(repeating: words, count: count).joined(separator: " ")
        }
        let (small, counter, value) = (key(), key("num:"), value())
        let limiter =
            "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 600) end return n"
        let script = command("EVAL", last: limiter, "1", key("rate:"))
        load.operations.insert(
            contentsOf: [
                .init("GET in pipelines of 16", command("GET \(small)", replyBytesMin: bytes)).pipelined,
                .init("MGET of 20", command("MGET \(times(20, small))", replyBytesMin: 20 * bytes)).ofSeveralKeys,
                .init("EXISTS", command("EXISTS \(small)")), .init("TTL", command("TTL \(small)")),
                .init("STRLEN of 16 KiB", command("STRLEN \(key("big:"))", replyBytesMin: 5)).among(large.keys),
                .init("GETRANGE", command("GETRANGE \(small) 10 41", replyBytesMin: 32)),
                .init("SCAN of 100", command("SCAN 0 COUNT \(pageKeys)", replyBytesMin: 16 * pageKeys / 2)),
            ], at: 0)
        load.operations += [
            .init("SET in pipelines of 16", command("SET \(small) \(value)")).pipelined,
            .init("INCR in pipelines of 16", command("INCR \(counter)")).pipelined,
            .init("MSET of 10", command("MSET \(times(10, "\(small) \(value)"))")).ofSeveralKeys,
            .init("MSETNX of 2", command("MSETNX \(times(2, "\(key("new:")) 1"))")).among(1 << 36, .eachAtRandom),
            .init("SET EX", command("SET \(key("ttl:")) \(value) EX 600")),
            .init("SET NX PX", command("SET \(key("lock:")) owner NX PX 500")),
            .init("GETSET", command("GETSET \(small) \(value)", replyBytesMin: bytes)),
            .init("COPY", command("COPY \(small) \(key("copy:")) REPLACE")),
            .init("SETRANGE", command("SETRANGE \(small) 10 patch")),
            .init("APPEND", command("APPEND \(key("log:")) 0123456789")),
            .init("INCRBYFLOAT", command("INCRBYFLOAT \(key("real:")) 0.25")),
            .init("EXPIRE", command("EXPIRE \(small) 600")),
            .init("GETEX", command("GETEX \(small) EX 600", replyBytesMin: bytes)),
            .init("SET and GETDEL", command("SET \(key("del:")) \(value)"), command("GETDEL \(key("del:"))")),
            .init(
                "MULTI, INCR, EXPIRE and EXEC", command("MULTI"), command("INCR \(counter)"),
                command("EXPIRE \(counter) 600"), command("EXEC", replyBytesMin: 8)),
            .init("script", script), .init("script on a hot key", script).among(1),
        ]
        return load
    }

    // MARK: etcd's API

    private static func call(_ method: String, _ fill: (inout ProtobufWriter) -> Void) -> RequestTemplate {
        var message = ProtobufWriter()
        fill(&message)
        return RequestTemplate(.call(path: "/etcdserverpb." + method), message.bytes)
    }

    private static func writePut(_ key: String, bytes: Int, to request: inout ProtobufWriter) {
        request.write(1, bytes: Array(key.utf8))
        request.write(2, bytes: Array(value(bytes).utf8))
    }

    /// A transaction that puts if the key's mod revision is not that of a time to come, so that it always does.
    private static func compareAndPut(_ key: String, bytes: Int) -> RequestTemplate {
        call("KV/Txn") { transaction in
            transaction.write(1) { compare in
                // The result LESS, and the target MOD.
                compare.write(1, number: 2)
                compare.write(2, number: 2)
                compare.write(3, bytes: Array(key.utf8))
                compare.write(6, number: 1 << 60)
            }
            transaction.write(2) { step in step.write(2) { writePut(key, bytes: bytes, to: &$0) } }
        }
    }

    private static var etcdLoad: KeyLoad {
        var load = plainLoad(.etcd, increments: false, keyRequest)
        let lease: UInt64 = 7
        let grant = call("Lease/LeaseGrant") { request in
            request.write(1, number: 3600)
            request.write(2, number: lease)
        }
        load.preparation.append(.init("grant", grant).among(1, .oneInOrder))
        // The range ends behind the key's own thousand, because etcd counts all its keys.
        let page = RequestTemplate(
            .scan(endBytes: 16, limit: pageKeys), Array((key() + "key:000000001000").utf8),
            replyBytesMin: pageKeys * bytes)
        load.operations.insert(.init("range of 100", page).among(1000 - pageKeys), at: 0)
        let puts = call("KV/Txn") { transaction in
            for place in 0..<10 {
                transaction.write(2) { step in step.write(2) { writePut(key("txn\(place):"), bytes: bytes, to: &$0) } }
            }
        }
        let leased = call("KV/Put") { request in
            writePut(key("ttl:"), bytes: bytes, to: &request)
            request.write(3, number: lease)
        }
        let swap = call("KV/Put") { request in
            writePut(key(), bytes: bytes, to: &request)
            request.write(4, flag: true)
        }
        load.operations += [
            .init("compare and put", compareAndPut(key(), bytes: bytes)), .init("transaction of 10 puts", puts),
            .init("put with a lease", leased), .init("put with the previous value", swap),
        ]
        return load
    }

    // MARK: HTTP

    private static func post(_ path: String, _ json: String, replyBytesMin: Int = 0) -> RequestTemplate {
        RequestTemplate(.text, PeerRequest.post(path, json: json).bytes, replyBytesMin: replyBytesMin)
    }

    private static func httpRequest(_ verb: Verb, _ key: String) -> RequestTemplate {
        switch verb {
        case .get(let bytes): post("/get", #"{"key":"\#(key)"}"#, replyBytesMin: bytes)
        case .put(let bytes): post("/set", #"{"key":"\#(key)","value":"\#(value(bytes))"}"#)
        case .delete: post("/delete", #"{"key":"\#(key)"}"#)
        case .increment: post("/increment", #"{"key":"\#(key)"}"#)
        }
    }

    /// The gateway takes Base64, which three letters, a plus and twelve digits are.
    private static func gatewayRequest(_ verb: Verb, _ name: String) -> RequestTemplate {
        let key = #""key":"\#(name.replacing(":", with: "+"))""#
        func put(_ bytes: Int) -> String { #"{\#(key),"value":"\#(Data(value(bytes).utf8).base64EncodedString())"}"# }
        switch verb {
        case .get(let bytes): return post("/v3/kv/range", "{\(key)}", replyBytesMin: bytes)
        case .put(let bytes): return post("/v3/kv/put", put(bytes))
        case .delete: return post("/v3/kv/deleterange", "{\(key)}")
        case .increment:
            let compare = #"{\#(key),"result":"LESS","target":"MOD","mod_revision":"\#(1 << 60)"}"#
            return post("/v3/kv/txn", #"{"compare":[\#(compare)],"success":[{"request_put":\#(put(4))}]}"#)
        }
    }
}

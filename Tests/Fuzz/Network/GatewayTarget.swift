// Bodies of etcd's JSON gateway: cut into objects, whole and in chunks, and each translated to its message.
import NIOCore

@testable import EtcdFrontEnd

func gatewayTargets() -> [FuzzTarget] {
    [
        FuzzTarget(name: "etcd-gateway") { mutator in
            let (path, text) = mutator.pick(bodies)
            var bytes = Array(text.utf8)
            mutator.reshape(&bytes, donor: Array(mutator.pick(bodies).1.utf8))
            let whole = try objects(of: bytes, step: max(bytes.count, 1))
            let chunks = try? objects(of: bytes, step: 1 + mutator.below(7))
            precondition(whole == chunks, "the objects depend on how the bytes arrive")
            guard let route = GatewayRoute.named(path[...]) else { preconditionFailure("a path has no route") }
            for object in whole { _ = try route.message(fromJSON: object, bytesMax: 4096) }
        }
    ]
}

private let bodies: [(String, String)] = [
    ("kv/put", #"{"key":"YQ==","value":"Yg","lease":"7","other":[{"a":"}\"\\"},null,-1.5e3]}"#),
    ("kv/put", #"{"k\u0065y":"YQ\u003d\u003D","value":"Pj4\u002B\r\nPz8\/"}"#),
    ("kv/range", #" {"key":"AA==","rangeEnd":"AA==","limit":10,"sort_order":"DESCEND","sort_target":3}"#),
    ("kv/txn", #"{"compare":[{"target":"MOD","mod_revision":"0"}],"success":[{"request_txn":{"failure":[{}]}}]}"#),
    ("watch", #"{"create_request":{"key":"YQ==","filters":["NOPUT",1]}} {"progress_request":{}}"#),
]

private func objects(of bytes: [UInt8], step: Int) throws -> [[UInt8]] {
    var splitter = JSONSplitter(bytesMax: 4096, partsMax: 1024)
    var objects: [[UInt8]] = []
    for start in stride(from: 0, to: bytes.count, by: step) {
        var chunk = ByteBuffer(bytes: bytes[start...].prefix(step))
        while let object = try splitter.next(from: &chunk) { objects.append(object) }
        precondition(chunk.readableBytes == 0 && splitter.heldBytes <= 4096)
    }
    return objects
}

// The requests of the keyspace workload as calls of the HTTP routes, and their answers as the checker's outcomes.
// Nothing is sent twice: a request without an answer has an unknown outcome.
import AsyncHTTPClient
import Foundation
import LabCluster
import LabKit
import LoadCore
import NIOCore
import NIOHTTP1

/// The routes below `/v1` of one node.
struct KeyspaceEndpoint: Sendable {
    typealias Outcome = KeyspaceHistory.Outcome

    /// The fields of all answers that the workload reads.
    private struct Answer: Decodable {
        struct Record: Decodable {
            var key: String
            var value: String?
            var modRevision: UInt64
        }
        struct Step: Decodable { var records: [Record]? }
        var revision: UInt64?
        var succeeded: Bool?
        var results: [Step]?
        var records: [Record]?
        var code: String?
        var floor: UInt64?
    }

    private struct Transaction: Encodable {
        struct Comparison: Encodable {
            var key: String
            var modRevision: UInt64
        }
        struct Step: Encodable {
            var op: String
            var key: String
            var value: String?
            var ttl: String?
            var lease: String?
        }
        var `if`: [Comparison] = []
        var then: [Step]
        var `else`: [Step] = []
    }

    /// How a request for a watch was answered.
    enum Watch {
        case stream(HTTPClientResponse.Body)
        case compacted(oldestRevision: UInt64)
        case failed
    }

    let client: HTTPClient
    let node: NodeProbe
    /// All keys begin with this. It needs no escaping in a URL.
    let prefix: String

    private static let answerBytesMax: Int = 1 << 20

    func perform(_ request: KeyspaceHistory.Request, timeout: TimeAmount) async -> Outcome {
        guard let call = try? encode(request), let response = try? await client.execute(call, timeout: timeout),
            let body = try? await response.body.collect(upTo: Self.answerBytesMax)
        else { return .unknown }
        let answer = try? JSONDecoder().decode(Answer.self, from: Data(body.readableBytesView))
        if case .read(let keys) = request, keys.count == 1, let found = Self.found(keys[0], response, body) {
            return found
        }
        guard response.status == .ok else {
            if answer?.code == "leaseNotFound" { return .leaseNotFound }
            return response.status.code < 500 || response.status == .serviceUnavailable ? .notApplied : .unknown
        }
        guard let answer, let revision = answer.revision else { return .unknown }
        switch request {
        case .read, .list: break
        case .transaction where answer.succeeded == false: break
        default: return .done(revision: revision)
        }
        let records = answer.records ?? (answer.results ?? []).flatMap { $0.records ?? [] }
        return .found(
            records.map { KeyspaceHistory.Record($0.key, $0.value ?? "", revision: $0.modRevision) }, revision: revision
        )
    }

    /// Opens a watch of all keys, from a revision on.
    func watch(from revision: UInt64, timeout: TimeAmount) async -> Watch {
        let request = node.request(.GET, "/v1/watch?prefix=\(prefix)&revision=\(revision)")
        guard let response = try? await client.execute(request, timeout: timeout) else { return .failed }
        if response.status == .ok { return .stream(response.body) }
        guard let body = try? await response.body.collect(upTo: Self.answerBytesMax),
            let oldest = try? JSONDecoder().decode(Answer.self, from: Data(body.readableBytesView)).floor
        else { return .failed }
        return .compacted(oldestRevision: oldest)
    }

    /// The answer of `GET /v1/kv/{key}`, whose revisions are in its headers.
    private static func found(_ key: String, _ response: HTTPClientResponse, _ body: ByteBuffer) -> Outcome? {
        guard let revision = response.headers.first(name: "Strata-Revision").flatMap({ UInt64($0) }) else { return nil }
        if response.status == .notFound { return .found([], revision: revision) }
        guard response.status == .ok, let tag = response.headers.first(name: "ETag"),
            let changed = UInt64(tag.dropFirst().dropLast())
        else { return nil }
        return .found([KeyspaceHistory.Record(key, String(buffer: body), revision: changed)], revision: revision)
    }

    private func encode(_ request: KeyspaceHistory.Request) throws -> HTTPClientRequest {
        switch request {
        case .list: return node.request(.GET, "/v1/kv?prefix=\(prefix)")
        case .read(let keys) where keys.count == 1: return node.request(.GET, "/v1/kv/\(keys[0])")
        case .read(let keys): return try encode(Transaction(then: keys.map { Transaction.Step(op: "get", key: $0) }))
        case .grant(let id, let seconds): return post("/v1/leases", json: "{\"id\":\"\(id)\",\"ttl\":\(seconds)}")
        case .renew(let id): return node.request(.POST, "/v1/leases/\(id)/renew")
        case .revoke(let id): return node.request(.DELETE, "/v1/leases/\(id)")
        case .transaction(let writes):
            let steps = writes.map(Self.step)
            if steps.count == 1, writes[0].expected == nil, steps[0].lease == nil, let value = steps[0].value {
                var put = node.request(
                    .PUT, "/v1/kv/\(steps[0].key)" + (steps[0].ttl.map { "?ttl=\($0)" } ?? ""))
                put.body = .bytes(ByteBuffer(string: value))
                return put
            }
            let comparisons = writes.compactMap { write in
                write.expected.map { Transaction.Comparison(key: write.key, modRevision: $0) }
            }
            return try encode(
                Transaction(if: comparisons, then: steps, else: writes.map { Transaction.Step(op: "get", key: $0.key) })
            )
        }
    }

    private static func step(_ write: KeyspaceHistory.Write) -> Transaction.Step {
        var step = Transaction.Step(
            op: write.value == nil ? "delete" : "put", key: write.key, value: write.value)
        switch write.lifetime {
        case .forever: break
        case .milliseconds(let milliseconds): step.ttl = "\(milliseconds)ms"
        case .lease(let id): step.lease = "\(id)"
        }
        return step
    }

    private func encode(_ transaction: Transaction) throws -> HTTPClientRequest {
        post("/v1/txn", json: String(decoding: try JSONEncoder().encode(transaction), as: UTF8.self))
    }

    private func post(_ path: String, json: String) -> HTTPClientRequest {
        var request = node.request(.POST, path)
        request.headers.add(name: "Content-Type", value: "application/json")
        request.body = .bytes(ByteBuffer(string: json))
        return request
    }
}

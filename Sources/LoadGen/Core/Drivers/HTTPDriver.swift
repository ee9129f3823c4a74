// Keys over HTTP/1.1, to etcd's JSON gateway and to Strata. Both get a POST with Base64 in JSON, from the closed loop
// that also drives RESP: one connection for each client. Only the paths and the names of the fields differ.
import Foundation
import LabKit

/// The JSON interface of one system.
package enum HTTPDriver: KeyValueDriver {
    case etcd
    case strata

    package func run<Workload: ClosedLoopWorkload>(
        _ plan: ClosedLoopPlan, _ workload: Workload
    ) throws(LoadGenError) -> ClosedLoopOutcome<Workload> {
        let outcome = try ClosedLoop.run(plan, HTTPWorkload(workload, driver: self), live: LiveCounters())
        return ClosedLoopOutcome(
            workload: outcome.workload.inner, counts: outcome.counts, service: outcome.service,
            firstError: outcome.firstError, window: outcome.window)
    }

    fileprivate func encode(_ request: KeyRequest) -> PeerRequest {
        func field(_ name: String, _ bytes: Data) -> String {
            "\"\(name)\(self == .etcd ? "" : "Base64")\":\"\(bytes.base64EncodedString())\""
        }
        return switch request {
        case .put(let key, let value):
            .post(self == .etcd ? "/v3/kv/put" : "/set", json: "{\(field("key", key)),\(field("value", value))}")
        case .get(let key):
            .post(self == .etcd ? "/v3/kv/range" : "/get", json: "{\(field("key", key))}")
        }
    }

    /// Reads the body of a response with status 200; nil when its value is not Base64.
    ///
    /// A body without a value counts as the answer to a put, so a read that gets one fails. Strata sends a value as
    /// text if it is valid UTF-8, which hundreds of random bytes never are.
    fileprivate func decode(_ body: UnsafeRawBufferPointer) -> KeyAnswer? {
        guard let start = body.end(of: self == .etcd ? "\"value\":\"" : "\"valueBase64\":\"") else { return .stored }
        guard let end = body[start...].firstIndex(of: UInt8(ascii: "\"")) else { return nil }
        return Data(base64Encoded: Data(body[start..<end])).map(KeyAnswer.found)
    }
}

/// A key-value workload whose requests and replies are translated to and from HTTP.
struct HTTPWorkload<Inner: ClosedLoopWorkload>: ClosedLoopWorkload {
    private(set) var inner: Inner
    private let driver: HTTPDriver

    init(_ inner: Inner, driver: HTTPDriver) {
        self.inner = inner
        self.driver = driver
    }

    /// Base64 takes four bytes for three; the head and JSON take the rest.
    var requestBytesMax: Int { inner.requestBytesMax * 4 / 3 + 256 }
    var payloadBytes: Int { inner.payloadBytes }
    var mustStop: Bool { inner.mustStop }
    var isExhausted: Bool { inner.isExhausted }

    mutating func begin(_ client: Int) { inner.begin(client) }

    func compose(_ client: Int, into buffer: UnsafeMutableRawBufferPointer) -> Int {
        let bytes = driver.encode(inner.keyRequest(client)).bytes
        buffer.copyBytes(from: bytes)
        return bytes.count
    }

    mutating func complete(_ client: Int, _ reply: RESPReply) -> Bool {
        guard reply.kind == .bulk, let answer = driver.decode(reply.payload) else { return false }
        return inner.complete(client, with: answer)
    }

    mutating func abandon(_ client: Int, mayBeApplied: Bool) { inner.abandon(client, mayBeApplied: mayBeApplied) }
}

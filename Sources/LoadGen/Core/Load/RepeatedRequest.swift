// Polls a server with one request until its reply is accepted.
import Base
import LabKit

/// A request in a text protocol.
package struct PeerRequest: Sendable {
    /// The bytes to send before the first request on a connection, as NATS requires.
    var greeting: [UInt8]
    package var bytes: [UInt8]

    package init(greeting: [UInt8] = [], bytes: [UInt8]) {
        self.greeting = greeting
        self.bytes = bytes
    }

    /// A command of Redis.
    package static func resp(_ words: String...) -> PeerRequest { resp(words: words) }

    package static func resp(words: [String]) -> PeerRequest {
        let text = "*\(words.count)\r\n" + words.map { "$\($0.utf8.count)\r\n\($0)\r\n" }.joined()
        return PeerRequest(bytes: Array(text.utf8))
    }

    /// A message whose receiver answers to an inbox of this client's own.
    package static func nats(_ subject: String, client: Int, _ message: [UInt8]) -> PeerRequest {
        let greeting = "CONNECT {\"verbose\":false,\"pedantic\":false}\r\nSUB _INBOX.\(client) 1\r\n"
        return PeerRequest(
            greeting: Array(greeting.utf8),
            bytes: Array("PUB \(subject) _INBOX.\(client) \(message.count)\r\n".utf8) + message + [13, 10])
    }

    /// `POST` with a JSON body, on a connection that is kept.
    package static func post(_ path: String, json: String, authorization: String? = nil) -> PeerRequest {
        let user = authorization.map { "Authorization: \($0)\r\n" } ?? ""
        let head = "POST \(path) HTTP/1.1\r\nHost: localhost\r\n\(user)Content-Length: \(json.utf8.count)\r\n\r\n"
        return PeerRequest(bytes: Array((head + json).utf8))
    }
}

/// One client that repeats a request until `isAnswer` accepts a reply.
package struct RepeatedRequest: LoopWorkload {
    private let repeated: PeerRequest
    private let isAnswer: @Sendable (String) -> Bool
    private var isGreeted: Bool = false
    private var greets: Bool = false
    /// The reply that `isAnswer` accepted.
    private var answer: String?
    private var attempts: Int = 0

    /// The polling interval.
    private static let pauseSeconds: Double = 0.05

    init(_ request: PeerRequest, isAnswer: @escaping @Sendable (String) -> Bool) {
        repeated = request
        self.isAnswer = isAnswer
    }

    package var scratchBytes: Int { 0 }
    package var isExhausted: Bool { answer != nil }

    package mutating func begin(_ client: Int, due: UInt64) -> Int {
        (greets, isGreeted) = (!isGreeted, true)
        if attempts > 0 { MonotonicClock.sleep(seconds: Self.pauseSeconds) }
        attempts += 1
        return 0
    }

    package func request(_ client: Int, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        .text((greets ? repeated.greeting : []) + repeated.bytes)
    }

    package mutating func complete(_ client: Int, _ reply: Reply) -> Completion {
        guard case .value(let bytes) = reply else { return .mismatch }
        let text = String(decoding: bytes, as: UTF8.self)
        guard isAnswer(text) else { return .mismatch }
        answer = text
        return .done
    }

    /// The connection may have broken, so the next request repeats the greeting.
    package mutating func abandon(_ client: Int, mayBeApplied: Bool) {
        if mayBeApplied { isGreeted = false }
    }

    /// Repeats the request until `isAnswer` accepts a reply. It also waits for a server that does not listen yet.
    package static func ask(
        _ address: SocketAddress, _ request: PeerRequest, seconds: Double,
        until isAnswer: @escaping @Sendable (String) -> Bool
    ) throws(LoadGenError) -> String {
        var plan = LoopPlan(clients: 1, windowSeconds: seconds)
        (plan.giveUpSeconds, plan.budget) = (2, nil)
        var polling = RepeatedRequest(request, isAnswer: isAnswer)
        let result = try LoadLoop.run(plan, &polling, to: Route(.resp, [address]))
        guard let answer = polling.answer else {
            throw .cluster(
                "no good answer from \(address) within \(NumberText.fixed(seconds, 0)) s"
                    + (result.firstError.map { ": \($0)" } ?? ""))
        }
        return answer
    }
}

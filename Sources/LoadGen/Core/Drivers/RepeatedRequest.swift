// Clients that repeat one request: to append records to a log, or to poll until a reply is accepted.
import Base
import LabKit

/// What a client sends; it never changes during a load.
package struct PeerRequest: Sendable {
    /// Before the first request on a connection, as NATS wants it.
    var greeting: [UInt8]
    package var bytes: [UInt8]

    package init(greeting: [UInt8] = [], bytes: [UInt8]) {
        self.greeting = greeting
        self.bytes = bytes
    }

    /// `XADD stream * v record`
    package static func redisAppend(_ stream: String, record: [UInt8]) -> PeerRequest {
        let head = "*5\r\n$4\r\nXADD\r\n$\(stream.utf8.count)\r\n\(stream)\r\n$1\r\n*\r\n$1\r\nv\r\n"
        return PeerRequest(bytes: Array((head + "$\(record.count)\r\n").utf8) + record + [13, 10])
    }

    /// A message whose receiver answers to an inbox of this client's own.
    package static func nats(_ subject: String, client: Int, _ message: [UInt8]) -> PeerRequest {
        let greeting = "CONNECT {\"verbose\":false,\"pedantic\":false}\r\nSUB _INBOX.\(client) 1\r\n"
        return PeerRequest(
            greeting: Array(greeting.utf8),
            bytes: Array("PUB \(subject) _INBOX.\(client) \(message.count)\r\n".utf8) + message + [13, 10])
    }

    /// `POST` with a JSON body, on a connection that is kept.
    package static func post(_ path: String, json: String) -> PeerRequest {
        let head = "POST \(path) HTTP/1.1\r\nHost: localhost\r\nContent-Length: \(json.utf8.count)\r\n\r\n"
        return PeerRequest(bytes: Array((head + json).utf8))
    }
}

/// Repeats each client's request until the time is up or `isAnswer` accepts a reply.
package struct RepeatedRequest: ClosedLoopWorkload {
    private let requests: [PeerRequest]
    private let firstClient: Int
    /// Nil for a load, which takes every answer that is no error.
    private let isAnswer: (@Sendable (String) -> Bool)?
    private var isGreeted: [Bool]
    private var greets: [Bool]
    /// The reply that `isAnswer` accepted.
    package private(set) var answer: String?
    private var attempts = 0

    /// The polling interval.
    private static let pauseSeconds = 0.05

    /// - Parameter requests: one for each client from `firstClient` on.
    package init(_ requests: [PeerRequest], firstClient: Int = 0, isAnswer: (@Sendable (String) -> Bool)? = nil) {
        self.requests = requests
        self.firstClient = firstClient
        self.isAnswer = isAnswer
        isGreeted = Array(repeating: false, count: requests.count)
        greets = isGreeted
    }

    package var requestBytesMax: Int { requests.map { $0.greeting.count + $0.bytes.count }.max() ?? 0 }
    package var payloadBytes: Int { 0 }
    package var mustStop: Bool { false }
    package var isExhausted: Bool { answer != nil }

    package mutating func begin(_ client: Int) {
        greets[client - firstClient] = !isGreeted[client - firstClient]
        isGreeted[client - firstClient] = true
        if isAnswer != nil, attempts > 0 { MonotonicClock.sleep(seconds: Self.pauseSeconds) }
        attempts += 1
    }

    package func compose(_ client: Int, into buffer: UnsafeMutableRawBufferPointer) -> Int {
        let request = requests[client - firstClient]
        let greeting = greets[client - firstClient] ? request.greeting : []
        buffer.copyBytes(from: greeting)
        UnsafeMutableRawBufferPointer(rebasing: buffer[greeting.count...]).copyBytes(from: request.bytes)
        return greeting.count + request.bytes.count
    }

    package mutating func complete(_ client: Int, _ reply: RESPReply) -> Bool {
        guard let isAnswer else { return true }
        let text = String(decoding: reply.payload, as: UTF8.self)
        guard isAnswer(text) else { return false }
        answer = text
        return true
    }

    /// The connection may have broken, so the next request repeats the greeting.
    package mutating func abandon(_ client: Int, mayBeApplied: Bool) {
        if mayBeApplied { isGreeted[client - firstClient] = false }
    }

    /// Asks until the answer is good; a server that does not listen yet is waited for.
    package static func ask(
        _ address: SocketAddress, _ request: PeerRequest, seconds: Double,
        until isAnswer: @escaping @Sendable (String) -> Bool
    ) throws(LoadGenError) -> String {
        let plan = ClosedLoopPlan(
            endpoints: [address], clients: 0..<1, warmupSeconds: 0, windowSeconds: seconds, giveUpSeconds: 2)
        let outcome = try ClosedLoop.run(
            plan, RepeatedRequest([request], isAnswer: isAnswer), live: LiveCounters())
        guard let answer = outcome.workload.answer else {
            throw .cluster(
                "no good answer from \(address) within \(NumberText.fixed(seconds, 0)) s"
                    + (outcome.firstError.map { ": \($0)" } ?? ""))
        }
        return answer
    }
}

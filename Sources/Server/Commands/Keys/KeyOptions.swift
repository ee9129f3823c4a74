// What the commands for keys share: the node to ask, the keys to name, and requests to the routes below `/v1`.
import ArgumentParser
import AsyncHTTPClient
import Foundation
import NIOCore
import NIOHTTP1
import ServerConfig
import UserInput

/// The node to ask, and how keys are typed.
struct KeyOptions: ParsableArguments {
    @Flag(help: #"Read \\, \t, \n, \r and \xFF in keys as escapes, as scan and watch print them."#)
    var escaped: Bool = false
    @OptionGroup var node: ClusterCommand.Options

    static func check(key: String) throws {
        guard !key.isEmpty else { throw ValidationError("The key is empty.") }
    }

    static func condition(revision: UInt64?) -> HTTPHeaders { revision.map { ["If-Match": "\"\($0)\""] } ?? [:] }

    func bytes(of key: String) throws(CommandError) -> [UInt8] {
        guard escaped else { return Array(key.utf8) }
        return try EscapedText.bytes(of: key)
    }

    /// A parameter of a query that names a key or a bound.
    func parameter(_ name: String, _ text: String) throws(CommandError) -> String {
        "\(name)Base64=" + Data(try bytes(of: text)).base64EncodedString().replacing("+", with: "%2B")
    }

    /// Sends a request. Retries while the node answers 503 (nothing was done), as during an election.
    /// - Throws: `CommandError` with the node's message unless the request succeeds.
    func ask(
        _ method: String, _ path: String = "/v1/kv", query: [String] = [], headers: HTTPHeaders = [:],
        body: [UInt8]? = nil, isRead: Bool = false
    ) async throws -> KeyDocument {
        let request = HTTPCall.Request(
            method: method, path: path, query: query.joined(separator: "&"), headers: headers,
            body: body.map { ByteBuffer(bytes: $0) }, isRead: isRead)
        let deadline: ContinuousClock.Instant = .now + BrokerOptions.timeout
        while true {
            let call = try await HTTPCall.toAny(of: node.endpoint, security: node.security)
            let (status, content): (HTTPResponseStatus, [UInt8]) = try await call.send(request) { response in
                (
                    response.status,
                    Array(try await response.body.collect(upTo: HTTPCall.answerBytesMax).readableBytesView)
                )
            }
            if status == .ok {
                guard let document = KeyDocument(content) else { throw call.unreadable }
                return document
            }
            guard status == .serviceUnavailable, ContinuousClock.now < deadline else {
                throw call.refusal(status, Data(content), path: "/v1")
            }
            try await Task.sleep(for: Self.pause)
        }
    }

    /// The time between two attempts.
    static let pause: Duration = .milliseconds(200)
}

/// The keys that a command is about.
struct RangeOptions: ParsableArguments {
    @Option(help: "The keys that begin with this.")
    var prefix: String?
    @Option(help: "The keys from this one on.")
    var from: String?
    @Option(help: "The keys before this one.")
    var to: String?

    var isGiven: Bool { prefix != nil || from != nil || to != nil }

    func validate() throws {
        guard prefix == nil || from == nil && to == nil else {
            throw ValidationError("Give --prefix, or --from and --to, not both.")
        }
    }

    func query(_ options: KeyOptions) throws(CommandError) -> [String] {
        var parameters: [String] = []
        for (name, text) in [("prefix", prefix), ("from", from), ("to", to)] {
            if let text { parameters.append(try options.parameter(name, text)) }
        }
        return parameters
    }
}

/// The `--consistency` argument.
enum ConsistencyArgument: String, ExpressibleByArgument, CaseIterable {
    case linearizable, lease, stale

    static let help: ArgumentHelp = "linearizable and lease see the newest write; stale may return older data."

    init?(argument: String) { self.init(typed: argument) }
}

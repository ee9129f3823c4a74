// One HTTP request of a command to a node, and its JSON answer.
import AsyncHTTPClient
import Foundation
import FrontEndKit
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
import ServerConfig
import StrataClient

struct HTTPCall {
    static let connectTimeout = TimeAmount.seconds(3)
    /// A change may have to wait for a leader.
    static let answerTimeout = TimeAmount.seconds(10)
    static let answerBytesMax = 16 * 1024 * 1024

    let address: ListenAddress
    private let options: ClientOptions
    /// Whether the request goes on to an HTTP listener if `address` is a node's gRPC or RESP listener.
    private let mayRedirect: Bool

    init(address: ListenAddress, options: ClientOptions, mayRedirect: Bool = true) {
        self.address = address
        self.options = options
        self.mayRedirect = mayRedirect
    }

    /// - Throws: `CommandError` with the server's own sentence when it refuses.
    func send<Answer: Decodable & Sendable>(
        _ method: String, _ path: String, query: String = "", body: Data?
    ) async throws -> Answer {
        let (status, content): (HTTPResponseStatus, Data)
        do {
            (status, content) = try await exchange(method, path, query, body)
        } catch let error as ClientError {
            throw CommandError.usage(error.description)
        } catch {
            let isLate = [.deadlineExceeded, .readTimeout, .connectTimeout].contains(error as? HTTPClientError)
            if !isLate, !(error is NIOConnectionError), let call = try await redirected(method, path) {
                return try await call.send(method, path, query: query, body: body)
            }
            if let refusal = ClientError.tlsRefusal(error, by: "\(address)") {
                throw CommandError.failed(refusal.description)
            }
            if options.tls == nil, !isLate, !(error is NIOConnectionError), await EndpointProbe.needsTLS(address) {
                throw CommandError.needsTLS(address)
            }
            if error is HTTPParserError {
                throw CommandError.failed("what answers at \(address) is not a node's HTTP listener")
            }
            let isUnsent = error is NIOConnectionError || error as? HTTPClientError == .connectTimeout
            let doubt =
                method == "GET" || isUnsent ? "" : "the change may have been made, so look before you repeat it; "
            throw CommandError.failed(
                "no answer from \(address) (\(EndpointProbe.reason(error, at: address))); \(doubt)"
                    + "check that a node's --http is there, or give another with --endpoint")
        }
        guard (200..<300).contains(status.code) else {
            let problem = try? JSONDecoder().decode(ChangeAnswer.self, from: content)
            let text = problem?.error ?? "\(address) answered with status \(status.code)"
            // The bootstrap takes no credentials.
            let lacksCredentials = status == .unauthorized && path != "/bootstrap"
            throw CommandError.failed(lacksCredentials ? "\(text); \(SecurityOptions.credentialsAdvice)" : text)
        }
        do {
            return try JSONDecoder().decode(Answer.self, from: content)
        } catch {
            throw CommandError.failed("the answer of \(address) can't be read; use the same version as the node's")
        }
    }

    /// Returns a call to an HTTP listener if `address` is a node's gRPC or RESP listener. Such a listener has not
    /// carried out the request, so it is safe to send it again.
    private func redirected(_ method: String, _ path: String) async throws -> HTTPCall? {
        guard mayRedirect, let listener = await NodeListener.at(address, options: options), listener.kind != .http
        else { return nil }
        // The one-time token belongs to one node, and the caller has no credentials yet to ask with.
        guard path != "/bootstrap" else {
            throw CommandError.failed(
                "\(address) speaks \(listener.kind.rawValue); give the node's HTTP address with --endpoint")
        }
        let found: ListenAddress = try await listener.httpAddress()
        let mayCarrySecret: Bool = method != "GET" && path.hasPrefix("/users")
        guard !mayCarrySecret || options.tls != nil || found.isLoopback else { throw CommandError.secretInPlainText }
        return HTTPCall(address: found, options: options, mayRedirect: false)
    }

    private func exchange(
        _ method: String, _ path: String, _ query: String, _ body: Data?
    ) async throws -> (HTTPResponseStatus, Data) {
        let path = path.addingPercentEncoding(withAllowedCharacters: .urlPathAllowed) ?? path
        let target = query.isEmpty ? path : "\(path)?\(query)"
        var request = HTTPClientRequest(url: "\(options.tls == nil ? "http" : "https")://\(address)\(target)")
        request.method = HTTPMethod(rawValue: method)
        if let credentials = options.credentials {
            try credentials.checkSending(to: address.host, isEncrypted: options.tls != nil)
            let field = credentials.authorization(passwordBytes: options.passwordBytes)
            request.headers.add(name: "Authorization", value: field)
        }
        if let body {
            request.headers.add(name: "Content-Type", value: "application/json")
            request.body = .bytes(ByteBuffer(bytes: body))
        }
        // The library looks the name up again, within its time to connect.
        let begun = ContinuousClock.now
        _ = try? await HostNames.shared.addresses(of: address.host)
        let lookupTime = TimeAmount(.now - begun)
        var configuration = HTTPClient.Configuration(
            timeout: .init(connect: Self.connectTimeout + lookupTime, read: Self.answerTimeout))
        configuration.tlsConfiguration = options.tls?.configuration
        configuration.httpVersion = .http1Only
        configuration.connectionPool.retryConnectionEstablishment = false
        return try await HTTPClient.withHTTPClient(configuration: configuration) { client in
            let response = try await client.execute(request, timeout: Self.answerTimeout + lookupTime)
            let body = try await response.body.collect(upTo: Self.answerBytesMax)
            return (response.status, Data(body.readableBytesView))
        }
    }
}

extension CommandError {
    /// A request or its answer has a secret, and the connection would be neither encrypted nor on loopback.
    static var secretInPlainText: CommandError {
        .usage("a password or a token would cross the network in plain text; give --ca-file or --tls")
    }
}

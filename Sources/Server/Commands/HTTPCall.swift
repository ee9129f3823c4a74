// One HTTP request of a command to a node, and its answer.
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
    /// The largest answer. The longest value fits, even if JSON has escaped each of its bytes.
    static let answerBytesMax = 128 * 1024 * 1024

    let address: ListenAddress
    private let options: ClientOptions
    /// Whether the request is sent again to an HTTP listener if `address` is a node's gRPC or RESP listener.
    private let mayRedirect: Bool

    init(address: ListenAddress, options: ClientOptions, mayRedirect: Bool = true) {
        self.address = address
        self.options = options
        self.mayRedirect = mayRedirect
    }

    /// A request. Its query is escaped already; its path is not.
    struct Request: Sendable {
        var method: String
        var path: String
        var query: String = ""
        var headers: HTTPHeaders = [:]
        var body: ByteBuffer?
        /// Whether the request is a read, although its method is not GET.
        var isRead: Bool = false
        /// The longest silence within the answer.
        var readTimeout: TimeAmount = HTTPCall.answerTimeout
    }

    /// - Throws: `CommandError` with the server's own message when it refuses.
    @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    func send<Answer: Decodable & Sendable>(
        _ method: String, _ path: String, query: String = "", body: Data?
    ) async throws -> Answer {
        let request = Request(
            method: method, path: path, query: query, headers: body == nil ? [:] : ["Content-Type": "application/json"],
            body: body.map { ByteBuffer(bytes: $0) })
        let (status, content) = try await send(request) { response in
            (response.status, Data(try await response.body.collect(upTo: Self.answerBytesMax).readableBytesView))
        }
        guard (200..<300).contains(status.code) else { throw refusal(status, content, path: path) }
        do {
            return try JSONDecoder().decode(Answer.self, from: content)
        } catch {
            throw unreadable
        }
    }

    /// Sends a request, and lets `read` take the answer, whatever its status.
    /// - Throws: `CommandError` if no whole answer arrives.
    @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    func send<Answer: Sendable>(
        _ request: Request, read: @escaping @Sendable (HTTPClientResponse) async throws -> Answer
    ) async throws -> Answer {
        let (method, path) = (request.method, request.path)
        do {
            return try await exchange(request, read: read)
        } catch let error as ClientError {
            throw CommandError.usage(error.description)
        } catch {
            let isLate = [.deadlineExceeded, .readTimeout, .connectTimeout].contains(error as? HTTPClientError)
            if !isLate, !(error is NIOConnectionError), let call = try await redirected(method, path) {
                return try await call.send(request, read: read)
            }
            if let refusal = ClientError.tlsRefusal(error, by: "\(address)") {
                throw CommandError.failed(refusal.description)
            }
            if options.tls == nil, !isLate, !(error is NIOConnectionError), await EndpointProbe.needsTLS(address) {
                throw CommandError.needsTLS(address)
            }
            if error is HTTPParserError || error is Misdirected {
                throw CommandError.failed("the server at \(address) is not a node's HTTP listener")
            }
            let isUnsent = error is NIOConnectionError || error as? HTTPClientError == .connectTimeout
            let doubt =
                method == "GET" || request.isRead || isUnsent
                ? "" : "the change may have been made, so check before you repeat it; "
            throw CommandError.failed(
                "no answer from \(address) (\(EndpointProbe.reason(error, at: address))); \(doubt)"
                    + "check that a node's --http is there, or give another with --endpoint")
        }
    }

    /// The error for an answer whose status is no success.
    func refusal(_ status: HTTPResponseStatus, _ content: Data, path: String) -> CommandError {
        let problem = try? JSONDecoder().decode(ChangeAnswer.self, from: content)
        let text = problem?.error ?? "\(address) answered with status \(status.code)"
        // The bootstrap takes no credentials.
        let lacksCredentials = status == .unauthorized && path != "/bootstrap"
        return .failed(lacksCredentials ? "\(text); \(SecurityOptions.credentialsAdvice)" : text)
    }

    var unreadable: CommandError {
        .failed("the answer of \(address) can't be read; use the same version as the node's")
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
        let found = try await listener.httpAddress()
        let mayCarrySecret = method != "GET" && path.hasPrefix("/users")
        guard !mayCarrySecret || options.tls != nil || found.isLoopback else { throw CommandError.secretInPlainText }
        return HTTPCall(address: found, options: options, mayRedirect: false)
    }

    @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    private func exchange<Answer: Sendable>(
        _ wanted: Request, read: @escaping @Sendable (HTTPClientResponse) async throws -> Answer
    ) async throws -> Answer {
        let path = wanted.path.addingPercentEncoding(withAllowedCharacters: .urlPathAllowed) ?? wanted.path
        let target = wanted.query.isEmpty ? path : "\(path)?\(wanted.query)"
        var request = HTTPClientRequest(url: "\(options.tls == nil ? "http" : "https")://\(address)\(target)")
        request.method = HTTPMethod(rawValue: wanted.method)
        request.headers = wanted.headers
        if let credentials = options.credentials {
            try credentials.checkSending(to: address.host, isEncrypted: options.tls != nil)
            let field = credentials.authorization(passwordBytes: options.passwordBytes)
            request.headers.add(name: "Authorization", value: field)
        }
        request.body = wanted.body.map { .bytes($0) }
        // The library looks the name up again, within its time to connect.
        let begun = ContinuousClock.now
        _ = try? await HostNames.shared.addresses(of: address.host)
        let lookupTime = TimeAmount(.now - begun)
        var configuration = HTTPClient.Configuration(
            timeout: .init(connect: Self.connectTimeout + lookupTime, read: wanted.readTimeout))
        configuration.tlsConfiguration = options.tls?.configuration
        configuration.httpVersion = .http1Only
        configuration.connectionPool.retryConnectionEstablishment = false
        return try await HTTPClient.withHTTPClient(configuration: configuration) { client in
            let response = try await client.execute(
                request, timeout: Self.answerTimeout + lookupTime)
            guard response.status != .misdirectedRequest else { throw Misdirected() }
            return try await read(response)
        }
    }

    /// The answer of a node's gRPC listener, which speaks HTTP only for etcd's paths.
    private struct Misdirected: Error {}
}

extension CommandError {
    /// A request or its answer has a secret, and the connection would be neither encrypted nor on loopback.
    static var secretInPlainText: CommandError {
        .usage("a password or a token would cross the network in plain text; give --ca-file or --tls")
    }
}

// A gRPC connection to one server of etcd's API. It only reads, so every call may be repeated.
import Foundation
import GRPCCore
import GRPCNIOTransportHTTP2
import GRPCProtobuf
import NIOCore
import NIOSSL
import ServerConfig
import StrataClient
import StrataProtocol
import Synchronization

final class EtcdConnection: EtcdSource {
    private typealias Transport = HTTP2ClientTransport.Posix

    /// The two sides of a move. They have different flags.
    enum Side {
        case etcd, strata

        fileprivate var title: String { self == .etcd ? "etcd" : "the cluster" }
        fileprivate var flagPrefix: String { self == .etcd ? "--etcd-" : "--" }
    }

    /// The largest answer. If a page is larger, the command asks for it again with fewer keys.
    static let answerBytesMax: Int = 64 << 20
    /// How long a call may take after the first answer. A call that times out fails the command.
    static let callTimeout: Duration = .seconds(60)
    /// How long an address may take for its first answer. The command then tries the next address.
    static let firstTimeout: Duration = .seconds(10)
    /// How often a call is made while the server is unavailable, with a second in between.
    static let attemptsMax: Int = 10

    let name: String
    private let side: Side
    private let credentials: Credentials?
    private let client: GRPCClient<Transport>
    private let running: Task<Void, Never>
    private let token: Mutex<String?> = Mutex(nil)

    /// Connects to the first of the addresses that answers, and signs in.
    static func open(_ side: Side, at addresses: [ListenAddress], options: ClientOptions) async throws -> EtcdConnection
    {
        guard options.passwordBytes == nil else {
            throw CommandError.usage("etcd's API takes only passwords in UTF-8; use a certificate instead")
        }
        var problems: [String] = []
        for address in addresses {
            do throws(ClientError) {
                try options.credentials?.checkSending(to: address.host, isEncrypted: options.tls != nil)
            } catch {
                throw CommandError.usage(error.description)
            }
            var problem = "the name \(address.host) is not known"
            for host in (try? await HostNames.shared.addresses(of: address.host)) ?? [] {
                let connection = try EtcdConnection(side, address, host: host, options: options)
                do {
                    try await connection.greet()
                    return connection
                } catch let error as RPCError {
                    connection.close()
                    guard error.isPassing else { throw connection.failure(error) }
                    // The transport words a refused connection in several ways, depending on a race.
                    problem =
                        await EndpointProbe.connectionProblem(with: address, at: host) ?? reason(of: error, side: side)
                }
            }
            problems.append("\(address): \(problem)")
        }
        throw CommandError.failed("\(side.title) can't be read at \(problems.joined(separator: "; nor at "))")
    }

    /// - Parameter host: an IP address of `address`.
    private init(_ side: Side, _ address: ListenAddress, host: String, options: ClientOptions) throws {
        var config = Transport.Config.defaults
        config.connection.flushCoalescing = nil
        config.http2.authority = address.description
        config.backoff.max = .seconds(1)
        if var configuration = options.tls?.configuration {
            // etcd 3.4 has no TLS 1.3.
            if side == .etcd { configuration.minimumTLSVersion = .tlsv12 }
            configuration.applicationProtocols = ["h2"]
            let tls = ClientTLS(context: try NIOSSLContext(configuration: configuration))
            config.channelDebuggingCallbacks.onCreateTCPConnection = { channel in
                channel.eventLoop.makeCompletedFuture { _ = try tls.secure(channel, host: address.host) }
            }
        }
        let target: any ResolvableTarget =
            host.contains(":") ? .ipv6(address: host, port: address.port) : .ipv4(address: host, port: address.port)
        let client = GRPCClient(
            transport: try Transport(
                target: target, transportSecurity: options.tls == nil ? .plaintext : .customSecure, config: config))
        name = "\(side.title) at \(address)"
        self.side = side
        credentials = options.credentials
        self.client = client
        // An error shows up in the calls.
        running = Task { _ = try? await client.runConnections() }
    }

    func close() {
        client.beginGracefulShutdown()
        running.cancel()
    }

    // MARK: calls

    func range(_ request: Etcdserverpb_RangeRequest) async throws -> Etcdserverpb_RangeResponse? {
        do {
            let service = Etcdserverpb_KV.Client(wrapping: client)
            let answer: Etcdserverpb_RangeResponse = try await call {
                try await service.range(request, metadata: $0, options: $1)
            }
            return answer
        } catch let error as RPCError {
            if error.isTooLarge { return nil }
            guard error.code == .outOfRange, error.message.contains("compacted") else { throw failure(error) }
            throw CommandError.failed(
                "\(name) has compacted revision \(request.revision) while it was read; stop the programs that write "
                    + "to it or compact it, and run the command again")
        }
    }

    func leaseIDs() async throws -> [Int64] {
        do {
            let service = Etcdserverpb_Lease.Client(wrapping: client)
            let answer: Etcdserverpb_LeaseLeasesResponse = try await call {
                try await service.leaseLeases(Etcdserverpb_LeaseLeasesRequest(), metadata: $0, options: $1)
            }
            return answer.leases.map(\.id)
        } catch let error as RPCError {
            throw failure(error)
        }
    }

    func timeToLive(of lease: Int64) async throws -> Etcdserverpb_LeaseTimeToLiveResponse {
        var request = Etcdserverpb_LeaseTimeToLiveRequest()
        request.id = lease
        do {
            let service = Etcdserverpb_Lease.Client(wrapping: client)
            return try await call { try await service.leaseTimeToLive(request, metadata: $0, options: $1) }
        } catch let error as RPCError {
            // A member that asks its leader may report an ended lease in this way.
            guard error.code == .notFound else { throw failure(error) }
            var answer = Etcdserverpb_LeaseTimeToLiveResponse()
            answer.ttl = -1
            return answer
        }
    }

    /// Signs in and makes one linearizable read, without a second attempt.
    private func greet() async throws {
        let options = Self.options(timeout: Self.firstTimeout)
        try await signIn(options)
        var request = Etcdserverpb_RangeRequest()
        request.key = Data([0])
        request.countOnly = true
        let _: Etcdserverpb_RangeResponse = try await Etcdserverpb_KV.Client(wrapping: client)
            .range(request, metadata: metadata, options: options)
    }

    private func signIn(_ options: CallOptions) async throws {
        switch credentials {
        case nil: break
        case .token(let given)?: token.withLock { $0 = given }
        case .password(let user, let password)?:
            var request = Etcdserverpb_AuthenticateRequest()
            request.name = user
            request.password = password
            do {
                let answer: Etcdserverpb_AuthenticateResponse = try await Etcdserverpb_Auth.Client(wrapping: client)
                    .authenticate(request, options: options)
                token.withLock { $0 = answer.token }
            } catch let error as RPCError where error.code == .failedPrecondition {
                // The server has no users. etcd's own client goes on too.
            }
        }
    }

    /// Repeats a call while the server is unavailable, and once with a new token if the old one has expired.
    private func call<Answer>(_ send: (Metadata, CallOptions) async throws -> Answer) async throws -> Answer {
        let options = Self.options(timeout: Self.callTimeout)
        var hasSignedIn = false
        for _ in 1..<Self.attemptsMax {
            do {
                return try await send(metadata, options)
            } catch let error as RPCError where error.code == .unauthenticated && !hasSignedIn {
                try await signIn(options)
                hasSignedIn = true
            } catch let error as RPCError where error.isPassing && error.code != .deadlineExceeded {
                try await Task.sleep(for: .seconds(1))
            }
        }
        return try await send(metadata, options)
    }

    private var metadata: Metadata {
        var metadata = Metadata()
        if let token = token.withLock({ $0 }) { metadata.addString(token, forKey: "token") }
        return metadata
    }

    private static func options(timeout: Duration) -> CallOptions {
        var options = CallOptions.defaults
        options.timeout = timeout
        // The transport applies the limit of requests to answers too.
        options.maxRequestMessageBytes = answerBytesMax
        options.maxResponseMessageBytes = answerBytesMax
        return options
    }

    // MARK: failures

    private func failure(_ error: RPCError) -> CommandError {
        let flag = side.flagPrefix
        switch error.code {
        // etcd refuses a wrong password and a missing user as invalid arguments.
        case .unauthenticated, .permissionDenied, .invalidArgument:
            return .failed(
                "\(name) refuses the call (\(error.message)); give a user who may read all keys, with \(flag)user and "
                    + "\(flag)password-file, or with \(flag)cert-file and \(flag)key-file")
        default:
            let advice = error.isPassing ? "; check that it runs, and run the command again" : ""
            return .failed("\(name) can't be read (\(error.message))\(advice)")
        }
    }

    /// Why the first call got no answer. The transport tells its cases apart only by their messages.
    private static func reason(of error: RPCError, side: Side) -> String {
        var last = error
        while let cause = last.cause as? RPCError { last = cause }
        let flag = side.flagPrefix
        if let cause = last.cause, let refusal = ClientError.tlsRefusal(cause, by: "the server") {
            return refusal.description
        }
        if error.code == .deadlineExceeded { return "no answer came; check that it has a leader" }
        guard last.cause != nil || last.message.hasPrefix("The server accepted") else { return last.message }
        return "the connection was closed; check the port, and for TLS give \(flag)ca-file, \(flag)cert-file and "
            + "\(flag)key-file"
    }
}

extension RPCError {
    /// Whether another attempt or another member may succeed.
    fileprivate var isPassing: Bool {
        code == .unavailable || code == .deadlineExceeded || code == .resourceExhausted && !isTooLarge
    }

    /// Whether the server or the transport refused an answer for its size. The transport has no code for that.
    fileprivate var isTooLarge: Bool {
        code == .resourceExhausted && !message.contains("too many requests")
            || code == .internalError && message.hasPrefix("Failed to decode message")
    }
}

// Checks that a gRPC server listens at one of the given addresses. If none does, a command fails early instead of
// retrying until its request times out. The probe doesn't check that the server can serve requests.
import Glibc
import NIOCore
import NIOPosix
import NIOSSL
import ServerConfig
import StrataClient

enum EndpointProbe {
    /// How long to wait for a listener. A script may have started the server just before this command.
    private static let timeout = Duration.milliseconds(600)
    private static let pause = Duration.milliseconds(50)
    static let notGRPC: String = "the server there does not speak gRPC"

    /// Returns as soon as an address accepts a connection. Without `tls`, it must also answer in HTTP/2 or stay silent,
    /// as a busy server may.
    /// - Returns: how long the lookup of that address's name took; nil if only other protocols answer.
    /// - Throws: `CommandError` with the reason, if no address did so in time.
    static func check(
        _ addresses: [ListenAddress], tls: ClientTLS? = nil, names: HostNames = .shared
    ) async throws(CommandError) -> Duration? {
        let (answers, answer) = AsyncStream<(problem: String?, lookupTime: Duration)>.makeStream()
        // The tasks aren't awaited: one address that answers is enough.
        for address in addresses {
            Task.detached { answer.yield(await Self.lastingProblem(with: address, tls: tls, names: names)) }
        }
        var reason = "no answer"
        for await (problem, lookupTime) in answers.prefix(addresses.count) {
            guard let problem else { return lookupTime }
            if reason != notGRPC { reason = problem }
        }
        if tls == nil {
            for address in addresses where reason == notGRPC {
                if await needsTLS(address) { throw .needsTLS(address) }
            }
        }
        if reason == notGRPC { return nil }
        throw .notServed(by: addresses.map(\.description), reason)
    }

    /// Looks up an address's name, and then probes it for `timeout`. The problem is nil if an attempt succeeds.
    ///
    /// Gives up only after two or more finished attempts, because a stall of this process can use up the whole time.
    private static func lastingProblem(
        with address: ListenAddress, tls: ClientTLS?, names: HostNames
    ) async -> (problem: String?, lookupTime: Duration) {
        let begun = ContinuousClock.now
        let hosts: [String]
        do {
            hosts = try await names.addresses(of: address.host)
        } catch HostNames.Failure.slow {
            return ("the lookup of the name \(address.host) gets no answer", .zero)
        } catch {
            return ("the name \(address.host) is not known", .zero)
        }
        let found = ContinuousClock.now
        var (reason, attempts) = ("", 0)
        while attempts < 2 || (reason != notGRPC && .now + pause < found + timeout) {
            if attempts > 0 { try? await Task.sleep(for: pause) }
            attempts += 1
            for host in hosts {
                guard let next = await problem(with: address, at: host, tls: tls) else {
                    names.prefer(host, for: address.host)
                    return (nil, found - begun)
                }
                if reason != notGRPC { reason = next }
            }
        }
        return (reason, found - begun)
    }

    /// Why no gRPC server is at one IP address of an endpoint; nil when one may be.
    private static func problem(with address: ListenAddress, at host: String, tls: ClientTLS?) async -> String? {
        do {
            let channel = try await connect(to: host, port: address.port)
            defer { channel.close(promise: nil) }
            // The client itself says at once why a handshake fails.
            if tls != nil { return nil }
            return try await HTTP2Greeting.isAnswered(on: channel) ? nil : notGRPC
        } catch {
            return reason(error, at: address)
        }
    }

    /// Why one IP address of an endpoint accepts no connection; nil if it does.
    static func connectionProblem(with address: ListenAddress, at host: String) async -> String? {
        do {
            try await connect(to: host, port: address.port).close(promise: nil)
            return nil
        } catch {
            return reason(error, at: address)
        }
    }

    /// Connects to an IP address.
    private static func connect(to host: String, port: Int) async throws -> any Channel {
        try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .connectTimeout(.milliseconds(500)).connect(to: SocketAddress(ipAddress: host, port: port)).get()
    }

    /// Whether a listener that has failed a request in plain text begins a TLS handshake. The probe trusts no
    /// authority, so the handshake ends at the server's certificate.
    static func needsTLS(_ address: ListenAddress) async -> Bool {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.trustRoots = .certificates([])
        configuration.applicationProtocols = ["h2", "http/1.1"]
        guard let context = try? NIOSSLContext(configuration: configuration),
            let hosts = try? await HostNames.shared.addresses(of: address.host)
        else { return false }
        var connected: (any Channel)?
        for host in hosts where connected == nil {
            connected = try? await connect(to: host, port: address.port)
        }
        guard let channel = connected else { return false }
        defer { channel.close(promise: nil) }
        let answer = channel.eventLoop.makePromise(of: Bool.self)
        channel.eventLoop.scheduleTask(in: TimeAmount(timeout)) { answer.succeed(false) }
        channel.closeFuture.whenComplete { _ in answer.succeed(false) }
        channel.eventLoop.execute {
            let verify: NIOSSLCustomVerificationCallback = { _, verdict in
                answer.succeed(true)
                verdict.succeed(.failed)
            }
            try? channel.pipeline.syncOperations.addHandler(
                NIOSSLClientHandler(context: context, serverHostname: nil, customVerificationCallback: verify))
        }
        return (try? await answer.futureResult.get()) ?? false
    }

    /// Why a connection to an address failed, in a few words.
    static func reason(_ error: any Error, at address: ListenAddress) -> String {
        switch error {
        case let error as NIOConnectionError:
            error.connectionErrors.first.map { reason($0.error, at: address) }
                ?? "the name \(address.host) is not known"
        case let error as IOError: String(cString: strerror(error.errnoCode)).lowercased()
        case ChannelError.connectTimeout: "no answer"
        default: "\(error)"
        }
    }
}

/// Sends the HTTP/2 connection preface, which a server answers with a SETTINGS frame (RFC 9113, section 3.4).
final class HTTP2Greeting: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private static let timeout = TimeAmount.milliseconds(300)
    private static let settings: UInt8 = 4
    /// The length and the type of a frame.
    static let headBytes: Int = 4
    /// The preface and an empty SETTINGS frame.
    static let bytes: [UInt8] = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + [0, 0, 0, settings, 0, 0, 0, 0, 0]

    private let answer: EventLoopPromise<Bool>
    private var head: [UInt8] = []

    private init(_ answer: EventLoopPromise<Bool>) {
        self.answer = answer
    }

    /// Returns false if the server sends something else or closes the connection. Silence counts as an answer.
    static func isAnswered(on channel: any Channel) async throws -> Bool {
        let answer = channel.eventLoop.makePromise(of: Bool.self)
        channel.eventLoop.scheduleTask(in: timeout) { answer.succeed(true) }
        try await channel.eventLoop.submit {
            try channel.pipeline.syncOperations.addHandler(HTTP2Greeting(answer))
            channel.writeAndFlush(ByteBuffer(bytes: bytes), promise: nil)
        }.get()
        return try await answer.futureResult.get()
    }

    /// Whether an answer begins with a SETTINGS frame.
    static func isSettings(_ head: [UInt8]) -> Bool { head.count >= headBytes && head[headBytes - 1] == settings }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        head += unwrapInboundIn(data).readableBytesView.prefix(Self.headBytes)
        if head.count >= Self.headBytes { answer.succeed(Self.isSettings(head)) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        answer.succeed(false)
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }
}

// A connection to one broker that speaks Kafka's protocol: TLS, the choice of versions, SASL PLAIN, and pipelined
// requests. A broker answers in the order of the requests.
import KafkaProtocol
import NIOCore
import NIOPosix
import NIOSSL
import StrataClient

/// An open connection, on which the user is signed in.
struct KafkaConnection: Sendable {
    private let channel: any Channel
    private let address: SocketAddress
    /// The versions that the broker supports, by API key.
    private var versions: [Int16: ClosedRange<Int16>] = [KafkaAPIKey.apiVersions.rawValue: 0...0]

    private static let connectTime: TimeAmount = .seconds(5)
    /// Lets one read take a whole answer to a fetch.
    private static let readBytesMax: Int = 2 * 1024 * 1024

    init(to address: SocketAddress, access: ClusterAccess) async throws {
        guard access.mayConnect(to: address) else {
            throw LoadGenError.usage("the credentials would go to \(address) in plain text; add --tls or --ca-file")
        }
        self.address = address
        let isName: Bool = (try? NIOCore.SocketAddress(ipAddress: address.host, port: 0)) == nil
        let reads = AdaptiveRecvByteBufferAllocator(
            minimum: 1024, initial: 2048, maximum: Self.readBytesMax)
        channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .connectTimeout(Self.connectTime)
            .channelOption(.recvAllocator, value: reads)
            .channelInitializer { (channel: any Channel) in
                channel.eventLoop.makeCompletedFuture {
                    if let context = access.context {
                        try channel.pipeline.syncOperations.addHandler(
                            NIOSSLClientHandler(context: context, serverHostname: isName ? address.host : nil))
                    }
                    try channel.pipeline.syncOperations.addHandler(KafkaExchanges(address))
                }
            }
            .connect(host: address.host, port: Int(address.port)).get()
        do {
            for api in try await ask(ApiVersionsRequest()).apis where api.minVersion <= api.maxVersion {
                versions[api.key] = api.minVersion...api.maxVersion
            }
            if let credentials = access.credentials { try await signIn(credentials) }
        } catch {
            close()
            throw error
        }
    }

    private func signIn(_ credentials: Credentials) async throws {
        var handshake = SaslHandshakeRequest()
        handshake.mechanism = "PLAIN"
        guard try await ask(handshake).errorCode == .none else {
            throw LoadGenError.usage("\(address) does not offer SASL PLAIN; use a certificate, or no credentials")
        }
        var request = SaslAuthenticateRequest()
        switch credentials {
        case .password(let user, let password): request.authBytes = Array("\0\(user)\0\(password)".utf8)
        case .token(let token): request.authBytes = Array("\0token\0\(token)".utf8)
        }
        let answer: SaslAuthenticateResponse = try await ask(request)
        guard answer.errorCode == .none else {
            throw LoadGenError.usage(
                "\(address) refuses the credentials: \(answer.errorCode.text(answer.errorMessage))")
        }
    }

    var isOpen: Bool { channel.isActive }

    /// Fails the requests that are not answered yet.
    func close() { channel.close(promise: nil) }

    /// Sends a request in the newest version that both sides know, without waiting for earlier ones.
    func send<Request: KafkaRequest>(_ request: Request) throws -> EventLoopFuture<Request.Response> {
        guard let served = versions[Request.key.rawValue], served.overlaps(Request.versions) else {
            throw LoadGenError.usage("\(address) serves no version of \(Request.key.name) that LoadGen knows")
        }
        let version = min(served.upperBound, Request.versions.upperBound)
        let exchange = KafkaExchanges.Exchange(
            frame: try KafkaFrame.request(request, version: version, correlationID: 0, clientID: "LoadGen"),
            answer: channel.eventLoop.makePromise())
        channel.writeAndFlush(exchange).cascadeFailure(to: exchange.answer)
        return exchange.answer.futureResult.flatMapThrowing { (rest: ByteBuffer) in
            try KafkaFrame.readResponse(to: Request.self, version: version, from: rest)
        }
    }

    func ask<Request: KafkaRequest>(_ request: Request) async throws -> Request.Response {
        try await send(request).get()
    }
}

/// Cuts the broker's bytes into frames, and gives each to the oldest request. It needs no correlation ids for that.
private final class KafkaExchanges: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = Exchange
    typealias OutboundOut = ByteBuffer

    struct Exchange: Sendable {
        let frame: ByteBuffer
        /// Receives the answer's bytes after the correlation id.
        let answer: EventLoopPromise<ByteBuffer>
    }

    private static let frameBytesMax: Int = 64 * 1024 * 1024
    private static let correlationBytes: Int = 4
    /// Longer than the time-out in any request.
    private static let answerSeconds: Int64 = 40

    private let address: SocketAddress
    private var waiting: CircularBuffer<(answer: EventLoopPromise<ByteBuffer>, timer: Scheduled<Void>)> = []
    /// The part of a length or of a frame that has arrived.
    private var received: ByteBuffer = ByteBuffer()
    /// Nil until the length of the next frame is complete.
    private var frameBytes: Int?

    init(_ address: SocketAddress) { self.address = address }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        let exchange: Exchange = unwrapOutboundIn(data)
        let timer: Scheduled<Void> = context.eventLoop.assumeIsolated().scheduleTask(in: .seconds(Self.answerSeconds)) {
            self.end(context, "gave no answer in \(Self.answerSeconds) s")
        }
        waiting.append((exchange.answer, timer))
        context.write(wrapOutboundOut(exchange.frame), promise: promise)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes: ByteBuffer = unwrapInboundIn(data)
        while bytes.readableBytes > 0 {
            let missing: Int = (frameBytes ?? KafkaFrame.lengthBytes) - received.readableBytes
            guard let chunk = bytes.readSlice(length: min(missing, bytes.readableBytes)) else { return }
            received.writeImmutableBuffer(chunk)
            guard chunk.readableBytes == missing else { return }
            if frameBytes == nil {
                let length = Int(received.readInteger(as: Int32.self) ?? 0)
                guard (Self.correlationBytes...Self.frameBytesMax).contains(length), !waiting.isEmpty else {
                    return end(context, "does not answer in Kafka's protocol; check the port, and whether it needs TLS")
                }
                received.clear(minimumCapacity: length)
                frameBytes = length
            } else if let oldest = waiting.popFirst() {
                frameBytes = nil
                oldest.timer.cancel()
                received.moveReaderIndex(forwardBy: Self.correlationBytes)
                oldest.answer.succeed(received)
                received.clear()
            }
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { end(context, "failed: \(error)") }

    func channelInactive(context: ChannelHandlerContext) {
        end(context, "closed the connection; it may need TLS or credentials")
    }

    private func end(_ context: ChannelHandlerContext, _ reason: String) {
        while let oldest = waiting.popFirst() {
            oldest.timer.cancel()
            oldest.answer.fail(LoadGenError.cluster("\(address) \(reason)"))
        }
        context.close(promise: nil)
    }
}

extension KafkaErrorCode {
    /// The request changed nothing, and may succeed once the client has asked for the leader again.
    var asksForAnotherLeader: Bool {
        [
            .unknownTopicOrPartition, .leaderNotAvailable, .notLeaderOrFollower, .notEnoughReplicas, .notController,
            .offsetNotAvailable,
        ].contains(self)
    }

    /// The same for a request to a coordinator.
    var asksForAnotherCoordinator: Bool {
        [.coordinatorLoadInProgress, .coordinatorNotAvailable, .notCoordinator, .concurrentTransactions].contains(self)
    }

    /// Describes the code for an error message.
    func text(_ message: String? = nil) -> String { "Kafka error \(rawValue)" + (message.map { ", \($0)" } ?? "") }
}

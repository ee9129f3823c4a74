// The gate on embedded channels, with real TLS and a clock that the test moves.
import NIOCore
import NIOEmbedded
import NIOSSL
import SuiteTraits
import Testing

@testable import FrontEndKit
@testable import ServerConfig

@Suite(.shared) struct ConnectionGateTests {
    /// Stands in for the socket, and counts how often it is asked to read.
    private final class Reads: ChannelOutboundHandler {
        typealias OutboundIn = ByteBuffer
        var count = 0

        func read(context: ChannelHandlerContext) { count += 1 }
    }

    /// An accepted connection and its client.
    private final class Link {
        let server = EmbeddedChannel()
        let client = EmbeddedChannel()
        let accepted: AcceptedConnection

        init(_ gate: ConnectionGate, on listener: Advertised.Listener = .grpc, from host: String = "10.0.0.1") throws {
            let address = try SocketAddress(ipAddress: host, port: 1)
            server.remoteAddress = address
            accepted = try gate.accept(server, on: listener)
            server.connect(to: address, promise: nil)
            client.connect(to: address, promise: nil)
        }

        deinit {
            for channel in [server, client] {
                channel.close(promise: nil)
                channel.embeddedEventLoop.advanceTime(by: .hours(1))
            }
        }

        var isActive: Bool { withExtendedLifetime(self) { server.isActive } }

        @discardableResult
        func shakeHands(as files: TLSSettings? = nil, version: TLSVersion = .tlsv13) throws -> Link {
            var configuration = TLSConfiguration.makeClientConfiguration()
            configuration.certificateVerification = .none
            configuration.maximumTLSVersion = version
            if let files {
                configuration.certificateChain = try NIOSSLCertificate.fromPEMFile(files.certificate).map {
                    .certificate($0)
                }
                configuration.privateKey = .privateKey(try NIOSSLPrivateKey(file: files.key, format: .pem))
            }
            try client.pipeline.syncOperations.addHandler(
                NIOSSLClientHandler(context: NIOSSLContext(configuration: configuration), serverHostname: nil))
            exchange()
            return self
        }

        func exchange() {
            for (from, to) in [(client, server), (server, client), (client, server), (server, client)] {
                while let bytes = try? from.readOutbound(as: ByteBuffer.self), to.isActive {
                    _ = try? to.writeInbound(bytes)
                }
                to.embeddedEventLoop.run()
            }
        }

        /// Returns what reaches the front end.
        func send(_ text: String) -> String? {
            client.writeAndFlush(ByteBuffer(string: text), promise: nil)
            exchange()
            return (try? server.readInbound(as: ByteBuffer.self)).map { String(buffer: $0) }
        }

        var answer: String? { (try? client.readInbound(as: ByteBuffer.self)).map { String(buffer: $0) } }
    }

    private let authority: IssuingAuthority
    private let foreign: IssuingAuthority

    init() throws { (authority, foreign) = (try IssuingAuthority(), try IssuingAuthority()) }

    private func gate(_ mode: TLSMode = .require, limits: ConnectionLimits = .init()) throws -> ConnectionGate {
        var files = try authority.issue("n1")
        files.mode = mode
        return ConnectionGate(certificates: try NodeCertificates(files, node: "n1"), isSecured: true, limits: limits)
    }

    @Test(arguments: TLSMode.allCases, [true, false])
    func theModeDecidesAboutPlainText(mode: TLSMode, isTLS: Bool) throws {
        let link = try Link(gate(mode))
        link.server.writeAndFlush(ByteBuffer(string: "settings"), promise: nil)
        link.exchange()
        #expect(link.answer == nil)
        if isTLS { try link.shakeHands(as: authority.issue("ada", unit: "people")) }
        let isServed = isTLS || mode != .require
        // A peer's hello of 790 bytes begins almost as TLS does.
        #expect((link.send("\u{16}\u{3}\0\0") != nil) == isServed)
        #expect(link.answer == (isServed ? "settings" : nil))
        #expect(link.isActive == isServed)
        #expect(link.accepted.certificate == (isTLS ? .user("ada") : nil))
    }

    @Test func badHandshakesEndTheConnection() throws {
        let gate = try gate()
        let links = [
            try Link(gate).shakeHands(version: .tlsv12), try Link(gate).shakeHands(as: foreign.issue("n2")),
            try Link(gate).shakeHands(as: authority.issue("n2", days: -1)),
        ]
        for link in links { #expect(!link.isActive && link.accepted.certificate == nil) }
        #expect(gate.dropped(for: .handshake) == links.count)
    }

    @Test(arguments: [true, false])
    func aStrangerHasFewBytesAndLittleTime(isAuthenticated: Bool) throws {
        let (link, reads) = (try Link(gate()).shakeHands(), Reads())
        try link.server.pipeline.syncOperations.addHandler(reads, position: .first)
        _ = link.send(String(repeating: "x", count: ConnectionLimits.unauthenticatedBytesMax))
        link.server.read()
        if isAuthenticated { link.accepted.markAuthenticated() }
        #expect(reads.count == (isAuthenticated ? 1 : 0))
        link.server.embeddedEventLoop.advanceTime(by: ConnectionLimits.unauthenticatedTimeMax)
        #expect(link.isActive == isAuthenticated)
    }

    @Test func aFloodDisplacesOnlyItself() throws {
        let gate = try gate(limits: .init(silentUnauthenticatedMax: 3))
        let others = [try Link(gate, from: "10.0.0.2"), try Link(gate).shakeHands()]
        let flood = try (0..<4).map { _ in try Link(gate) }
        #expect((others + flood).map(\.isActive) == [true, true, false, false, true, true])
    }

    @Test func aFullNodeEvictsStrangersAndAdmitsPeers() throws {
        let gate = try gate(limits: .init(connectionsMax: 1))
        var links = [try Link(gate).shakeHands(), try Link(gate).shakeHands()]
        links[1].accepted.markAuthenticated()
        links += [try Link(gate).shakeHands(), try Link(gate).shakeHands(as: authority.issue("n2"))]
        #expect(links.map(\.isActive) == [false, true, false, true])
    }

    @Test func aClientAtItsLimitIsToldSo() throws {
        let gate = ConnectionGate(limits: .init(clientConnectionsMax: 1))
        let (first, second) = (try Link(gate), try Link(gate, on: .resp))
        #expect(second.send("PING\r\n") == nil && second.answer == "-ERR max number of clients reached\r\n")
        #expect(try Link(gate, from: "10.0.0.2").isActive)
        _ = try first.server.finish()
        #expect(try Link(gate).isActive && gate.connection(of: first.server) == nil)
    }

    @Test func answersFollowAHalfCloseAndClosingWaitsForNobody() throws {
        let link = try Link(gate()).shakeHands()
        link.server.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        link.server.writeAndFlush(ByteBuffer(string: "late"), promise: nil)
        try link.server.throwIfErrorCaught()
        link.exchange()
        #expect(link.answer == "late")
        link.accepted.close()
        link.server.embeddedEventLoop.run()
        let silent = try Link(gate(), on: .resp)
        silent.server.pipeline.fireUserInboundEventTriggered(ConnectionDrain())
        #expect(!link.isActive && !silent.isActive)
    }

    @Test func onlyAReaderWithoutProgressIsEnded() throws {
        let link = try Link(gate()).shakeHands()
        link.accepted.markAuthenticated()
        link.server.isWritable = false
        link.server.pipeline.fireChannelWritabilityChanged()
        link.server.writeAndFlush(ByteBuffer(repeating: 0, count: ConnectionLimits.readerBytesMin), promise: nil)
        for isActive in [true, false] {
            link.server.embeddedEventLoop.advanceTime(by: ConnectionLimits.readerPeriod)
            #expect(link.isActive == isActive)
        }
    }

    @Test func onlyTheSameRequestBecomesOverdue() {
        var (unfinished, now) = (UnfinishedRequest(), NIODeadline.uptimeNanoseconds(0))
        let verdicts = ([nil, nil, 1, 2, nil, 2, 2] as [UInt64?]).map { request in
            now = now + ConnectionLimits.requestTimeMax
            return unfinished.isOverdue(request, now: now)
        }
        #expect(verdicts == [false, false, false, false, false, false, true])
    }
}

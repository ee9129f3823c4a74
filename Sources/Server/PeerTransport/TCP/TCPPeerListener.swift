// The receiving side of the TCP transport. The handshake advertises its port, which the kernel chooses unless it is
// configured. A connection's first frame identifies the caller, whom `PeerDirectory` must admit; an unauthenticated
// connection is disconnected and logged. The listener sends no frames. Where TLS is required, it reads no frame from a
// caller without a node certificate.
import Base
package import Cluster
package import FrontEndKit
package import Logging
import NIOCore
import Raft
import ServerConfig
import ServiceLifecycle
import StrataClient
import StrataProtocol
import SwiftProtobuf

package struct TCPPeerListener: Service {
    private let channel: any Channel
    private let snapshots: SnapshotReceivers

    /// The bound port.
    package var port: Int { channel.localAddress?.port ?? 0 }

    /// Binds on the host of the node's gRPC address.
    package init(
        host: String, port: Int, directory: PeerDirectory, inbox: HostInbox, connections: ConnectionGate,
        group: SocketLoopGroup, logger: Logger
    ) async throws {
        let snapshots = SnapshotReceivers(inbox: inbox, logger: logger)
        self.snapshots = snapshots
        let refused = RefusedPeers()
        // A connection keeps a few buffers of its last size.
        let readBytesMax = min(max(inbox.memory.shareBytes(of: .peers) / 64, 1 << 16), 1 << 20)
        let setUp: ListeningChannel.SetUp = { channel in
            try channel.syncOptions?.setOption(
                .recvAllocator,
                value: AdaptiveRecvByteBufferAllocator(minimum: 4096, initial: 4096, maximum: readBytesMax))
            PeerNetwork.liveness.apply(to: channel)
            let accepted = try connections.accept(channel, on: .peers)
            try channel.pipeline.syncOperations.addHandler(
                PeerFrameReceiver(
                    directory: directory, inbox: inbox, snapshots: snapshots, accepted: accepted, gate: connections,
                    refused: refused, logger: logger))
        }
        do {
            channel = try await ListeningChannel.bind(
                host: host, port: port, on: group, name: "peer", diagnostics: inbox.diagnostics, setUp: setUp)
        } catch {
            throw ListenAddress(host: host, port: port).unusable(by: "peer", because: error, option: "--peer-port")
        }
    }

    package func run() async throws {
        try? await gracefulShutdown()
        try? await channel.close()
        snapshots.stop()
    }
}

/// Posts the frames of one incoming connection to the host. Runs on the connection's event loop. An unencrypted
/// snapshot lane leaves the event loop after the hello. A bulk lane is not read while the host is backlogged.
final class PeerFrameReceiver: ChannelDuplexHandler, SocketReader {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = NIOAny

    private let directory: PeerDirectory
    private let inbox: HostInbox
    private let snapshots: SnapshotReceivers
    private let accepted: AcceptedConnection?
    private let gate: ConnectionGate?
    private let refused: RefusedPeers
    private let logger: Logger
    private var cutter = PeerFrameCutter(frameBytesMax: PeerLimits.helloBytesMax)
    private var decoder: PeerDecoder = PeerDecoder()
    /// Empty; it keeps its capacity between reads.
    private var spareEvents: [HostEvent] = []
    private var connection: IncomingConnection?
    /// Nil once the handler is removed. The loop is kept because asking the context for it is slow.
    private var context: ChannelHandlerContext?
    private var loop: (any EventLoop)?
    private var hasLeft = false
    /// TLS may deliver decrypted bytes after the connection was closed.
    private var isClosed = false
    /// Closes a connection that sends no hello in time.
    private var helloDeadline: Scheduled<Void>?
    /// Repeats a read that was postponed.
    private var heldRead: Scheduled<Void>?
    /// Counts the unfinished frame.
    private let grant: MemoryGrant

    init(
        directory: PeerDirectory, inbox: HostInbox, snapshots: SnapshotReceivers, accepted: AcceptedConnection? = nil,
        gate: ConnectionGate? = nil, refused: RefusedPeers = RefusedPeers(), logger: Logger
    ) {
        grant = MemoryGrant(for: .peers, in: inbox.memory)
        self.accepted = accepted
        self.gate = gate
        self.refused = refused
        self.directory = directory
        self.inbox = inbox
        self.snapshots = snapshots
        self.logger = logger
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        (self.context, loop) = (context, context.eventLoop)
        gate?.bypassPipeline(of: channel, to: self)
        helloDeadline = context.eventLoop.scheduleTask(in: .seconds(PeerLimits.helloSecondsMax)) {
            channel.closeAtOnce()
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        (self.context, loop) = (nil, nil)
        helloDeadline?.cancel()
        heldRead?.cancel()
        grant.resize(to: 0)
    }

    private var takesInput: Bool { connection?.lane != .bulk || !inbox.isBacklogged }

    func completeReads() -> Bool { takesInput }

    func read(context: ChannelHandlerContext) {
        if takesInput { return context.read() }
        guard heldRead == nil else { return }
        let pause = TimeAmount.milliseconds(PeerLimits.backlogCheckMilliseconds)
        heldRead = context.eventLoop.assumeIsolated().scheduleTask(in: pause) { [self] in
            heldRead = nil
            read(context: context)
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { take(unwrapInboundIn(data)) }

    func take(_ received: ByteBuffer) {
        guard !isClosed, let context else { return }
        var bytes = received
        var events = exchange(&spareEvents, with: [])
        defer { swap(&spareEvents, &events) }
        do {
            if connection == nil, case .unauthenticated(let why) = directory.trust(in: accepted) {
                throw Refusal(description: why)
            }
            while !hasLeft, let frame = try cutter.next(&bytes) {
                guard let connection else {
                    let connection = try admit(frame, context.channel)
                    if connection.lane == .snapshot, accepted?.isEncrypted != true {
                        hasLeft = true
                        snapshots.receive(
                            from: connection.peer, over: try FrameSocket.take(from: context.channel), rest: bytes)
                    }
                    continue
                }
                connection.note()
                events.append(.received(from: connection.peer, decoder.decode(frame)))
            }
            grant.resize(to: cutter.heldBytes)
            deliver(&events)
        } catch {
            deliver(&events)
            // Framing errors name different lengths; rate-limit them as one reason.
            let kind = (error as? Refusal)?.description ?? "framing"
            if refused.isWorthALine("\(accepted?.host ?? "?") \(kind)", kind, now: MonotonicClock.now()) {
                let from = context.remoteAddress.map { "\($0)" } ?? "?"
                logger.warning("refused a peer's connection", metadata: ["from": "\(from)", "why": "\(error)"])
            }
            if connection == nil, let accepted { gate?.recordRefusal(of: accepted, why: "\(error)") }
            isClosed = true
            context.channel.closeAtOnce()
        }
    }

    /// Nothing behind this handler needs to know.
    func channelReadComplete(context: ChannelHandlerContext) {}

    private func deliver(_ events: inout [HostEvent]) {
        guard let connection, !events.isEmpty else { return }
        if events.indices.contains(where: { events[$0].rousesHost }), let loop {
            inbox.holdTurn(untilEndOfPassOn: loop)
        }
        inbox.deliver(draining: &events, lane: connection.lane)
    }

    func channelInactive(context: ChannelHandlerContext) {
        isClosed = true
        // Post on the same lane, after the messages: a dead leader's last entries must not make it the leader again.
        if let connection, !hasLeft, connection.end() {
            inbox.post(.disconnected(connection.peer), lane: connection.lane)
        }
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.channel.closeAtOnce()
    }

    /// Reads the hello. Throws when its sender may not talk.
    private func admit(_ hello: [UInt8], _ channel: any Channel) throws(Refusal) -> IncomingConnection {
        guard let lane = hello.first.flatMap(PeerLane.init(rawValue:)),
            let identity = try? Strata_V1_PeerIdentity(serializedBytes: Array(hello.dropFirst()))
        else { throw Refusal(description: "it does not speak the peer protocol") }
        let view = identity.view
        if let why = directory.trust(in: accepted).refusal(ofLaneFrom: view.member, in: directory.cluster) {
            throw Refusal(description: why)
        }
        if let reason = identity.formRefusal ?? directory.hear(view) { throw Refusal(description: reason.why) }
        let number = directory.connections.add(view.member.id) { channel.closeAtOnce() }
        channel.closeFuture.whenComplete { [directory] _ in directory.connections.forget(number) }
        let admitted = directory.arrivals.begin(from: view.member.id, run: view.run, lane: lane) {
            channel.closeAtOnce()
        }
        connection = admitted
        cutter.frameBytesMax = PeerLimits.frameBytesMax
        helloDeadline?.cancel()
        accepted?.markAuthenticated()
        return admitted
    }

    private struct Refusal: Error, CustomStringConvertible {
        var description: String
    }
}

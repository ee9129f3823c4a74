// A node's connections to its peers. One task per address connects, shakes hands over gRPC, and keeps a channel of the
// chosen transport open. When a connection breaks, the task tells the host at once that the peer may be dead, and
// reconnects after a short random pause. When a peer falls silent, the task keeps the connection and dials a second one
// until either works. That way a healed network need not wait for the old connection's TCP timers.
import Base
package import Cluster
import GRPCCore
import GRPCNIOTransportHTTP2
import Glibc
package import Logging
import NIOCore
import NIOPosix
package import Raft
package import ServerConfig
package import StrataClient
import StrataProtocol
import SwiftProtobuf
import Synchronization

package final class PeerNetwork: PeerTransport {
    static let reconnectMilliseconds = 20...80
    static let refusedPause = Duration.seconds(1)
    /// The interval between checks of a connection for messages.
    static let silenceCheck = Duration.milliseconds(100)
    /// After this many checks without a message, a connection is silent and the node dials a second one.
    /// `fewestSilentChecks` raises the count for longer time-outs.
    static let silentChecks = 5
    /// The back-off limit for redialing a peer that accepts connections but sends nothing (it may be starting).
    /// `fewestSilentChecks` applies if it is larger.
    static let silentChecksMax = 80
    /// The interval of the last checks of a silent connection, after a new handshake with its peer.
    static let graceCheckInterval = Duration.milliseconds(10)
    /// The number of those checks. A connection on which TCP is retransmitting gets none.
    static let graceChecks = 20
    /// The connect time-out is short, so that peers reconnect quickly after a network partition heals.
    package static let liveness = SocketLiveness(connectTimeout: .milliseconds(500), unacknowledgedMax: .seconds(10))

    /// A class, because every send looks one up.
    private final class Connection: Sendable {
        let link: PeerLink
        let channel: any PeerChannel
        let route: Route

        init(link: PeerLink, channel: any PeerChannel, route: Route) {
            (self.link, self.channel, self.route) = (link, channel, route)
        }
    }

    /// A peer's address as it was given, and with the IP address that was dialled for it.
    private struct Route {
        var given: ListenAddress
        var located: ListenAddress
    }

    private let kind: PeerTransportKind
    private let directory: PeerDirectory
    private let handshake: PeerHandshake
    private let inbox: HostInbox
    private let logger: Logger
    private let connections = Mutex<[NodeID: Connection]>([:])
    private let connecting = Mutex<Set<ListenAddress>>([])
    /// The reason for each address whose last link failed, except in `dialBeside`. It stays while a newer link runs.
    private let failures = Mutex<[ListenAddress: String]>([:])
    /// The pause before the next dial of each address that has no link.
    private let pauses: Mutex<[ListenAddress: Task<Void, any Error>]> = Mutex([:])
    /// Counts the bytes that wait on the lanes that the host does not watch.
    private let backlog: PeerBacklog
    private let refusedCertificates = RefusedPeers()
    private let sends = Atomic<UInt64>(0)
    private let droppedBefore = Atomic<UInt64>(0)
    /// Called when a formed cluster refuses this node permanently.
    private let refused: @Sendable (String) -> Void

    package init(
        kind: PeerTransportKind, directory: PeerDirectory, inbox: HostInbox, logger: Logger,
        refused: @escaping @Sendable (String) -> Void
    ) {
        self.kind = kind
        self.directory = directory
        handshake = PeerHandshake(directory: directory, liveness: Self.liveness)
        self.inbox = inbox
        backlog = PeerBacklog(memory: inbox.memory)
        self.logger = logger
        self.refused = refused
    }

    package func send(_ messages: PeerBatch, lane: PeerLane, to peer: NodeID) {
        connections.withLock { $0[peer] }?.channel.push(messages, lane: lane)
        if sends.wrappingAdd(1, ordering: .relaxed).newValue.isMultiple(of: Self.sendsPerCheck) { reportDrops() }
    }

    /// The number of sends between checks for dropped batches. Checking on every send would cost a lock each time.
    private static let sendsPerCheck: UInt64 = 64

    private func reportDrops() {
        let now = dropped
        let before = droppedBefore.exchange(now, ordering: .relaxed)
        guard now > before else { return }
        inbox.diagnostics.report(
            .droppedPeerMessage, "queues to peers were full: \(now - before) batches of messages were dropped")
    }

    /// Whether a message sent now is expected to arrive. False for a silent connection, even if the peer's own
    /// connection works again: a write sent there would have an unknown outcome.
    package func canReach(_ peer: NodeID) -> Bool {
        connections.withLock { $0[peer].map { !$0.link.isSilent } ?? false }
    }

    /// Batches dropped on the connections that are open.
    var dropped: UInt64 {
        connections.withLock { $0.values.reduce(0) { $0 + $1.channel.dropped } }
    }

    /// Keeps connections to the given addresses, and to those of the members as they come and go, until cancelled.
    /// For a member in `named`, the address given there replaces the one in the membership.
    package func run(addresses given: [ListenAddress], named: [String: ListenAddress]) async {
        await withDiscardingTaskGroup { group in
            for await _ in directory.changes() {
                // A member that has just started holds its clients' writes until the leader has dialled it.
                for pause in pauses.withLock({ $0.values }) { pause.cancel() }
                for address in wanted(given, named) where claim(address) {
                    group.addTask {
                        await self.keepConnected(to: address) { self.wanted(given, named).contains(address) }
                        self.connecting.withLock { _ = $0.remove(address) }
                    }
                }
            }
        }
    }

    /// Lists the addresses in `failures`, each with its reason.
    package var obstacles: [String] {
        failures.withLock { $0 }.map { "\($0.key): \($0.value)" }.sorted()
    }

    /// An error of a connection in words that an operator can use.
    private static func reason(of error: any Error) -> String {
        switch error {
        case let error as NIOConnectionError:
            if let first = error.connectionErrors.first { return reason(of: first.error) }
            return "its name can't be resolved"
        case let error as IOError: return String(cString: strerror(error.errnoCode)).lowercased()
        case ChannelError.connectTimeout: return "it does not answer"
        case let error as RPCError: return error.message
        default: return "\(error)"
        }
    }

    private func claim(_ address: ListenAddress) -> Bool {
        connecting.withLock { $0.insert(address).inserted }
    }

    /// Returns the configured addresses and those from the membership. A configured address may differ from the
    /// member's advertised one; the handshake checks the identity either way.
    private func wanted(_ given: [ListenAddress], _ named: [String: ListenAddress]) -> [ListenAddress] {
        var addresses = given
        for (name, text) in directory.addresses where named[name] == nil && text != directory.member.address {
            if let address = try? ListenAddress(parsing: text), !addresses.contains(address) {
                addresses.append(address)
            }
        }
        return addresses
    }

    // MARK: One address

    private func keepConnected(to address: ListenAddress, while isWanted: () -> Bool) async {
        var lastRefusal: String?
        var isSure = true
        while !Task.isCancelled, isWanted() {
            let failure = await follow(dial(address, isSure: isSure), to: address)
            isSure = failure == nil
            failures.withLock { $0[address] = failure.map(Self.reason) }
            if let refusal = failure as? PeerRefusal {
                if refusal.reason != lastRefusal, !refusal.isAboutCertificate {
                    logger.warning("a peer refuses this node", metadata: ["peer": "\(address)", "why": "\(refusal)"])
                }
                lastRefusal = refusal.reason
                if refusal.isFinal { refused("\(address) refuses this node: \(refusal.reason)") }
                try? await Task.sleep(for: Self.refusedPause)
            } else if let failure {
                let why = Self.reason(of: failure)
                logger.debug("connection to a peer ended", metadata: ["peer": "\(address)", "why": "\(why)"])
            } else {
                lastRefusal = nil
            }
            await pause(beforeDialling: address)
        }
    }

    /// Waits a short random time, or until the directory has news.
    private func pause(beforeDialling address: ListenAddress) async {
        let pause = Task { try await Task.sleep(for: .milliseconds(Int.random(in: Self.reconnectMilliseconds))) }
        pauses.withLock { $0[address] = pause }
        _ = await withTaskCancellationHandler(operation: { await pause.result }, onCancel: { pause.cancel() })
        pauses.withLock { $0[address] = nil }
    }

    /// Starts a link. Pass false for `isSure` after a failure, to probe the address before the handshake.
    private func dial(_ address: ListenAddress, isSure: Bool) -> PeerLink {
        let link = PeerLink()
        link.start { [self] link in
            let route = Route(given: address, located: try await handshake.locate(address, isSure: isSure))
            let dial = PeerDial(directory)
            do {
                try await connect(by: route, as: link, dial: dial)
            } catch {
                throw explain(error, of: dial, to: address)
            }
        }
        return link
    }

    /// Converts a dial's certificate failure to a refusal, and logs it with back-off.
    private func explain(_ error: any Error, of dial: PeerDial, to address: ListenAddress) -> any Error {
        var refusal = error as? PeerRefusal ?? dial.refusal
        if (error as? RPCError)?.code == .unauthenticated {
            refusal = .certificate(
                "it refuses this node, which needs a certificate with OU=strata-node and CN=\(directory.member.name)")
        }
        guard let refusal, refusal.isAboutCertificate else { return error }
        if refusedCertificates.isWorthALine("\(address)", refusal.reason, now: MonotonicClock.now()) {
            logger.warning("mutual TLS with a peer failed", metadata: ["peer": "\(address)", "why": "\(refusal)"])
        }
        return refusal
    }

    /// Follows a link and its replacements until the last one ends.
    /// - Returns: why it ended.
    private func follow(_ first: PeerLink, to address: ListenAddress) async -> (any Error)? {
        var link = first
        while true {
            let outcome = await next(of: link, at: address)
            link.cancel()
            switch outcome {
            case .ended(let failure): return failure
            case .replaced(let newer): link = newer
            }
        }
    }

    private enum Outcome {
        case ended((any Error)?)
        case replaced(by: PeerLink)
    }

    private func next(of link: PeerLink, at address: ListenAddress) async -> Outcome {
        for await event in link.events {
            switch event {
            case .established, .heard: break
            case .silent: if let newer = await dialBeside(link, at: address) { return .replaced(by: newer) }
            case .ended(let failure): return .ended(failure)
            }
        }
        // Cancelled.
        return .ended(nil)
    }

    /// Dials a replacement while `link` is silent.
    private func dialBeside(_ link: PeerLink, at address: ListenAddress) async -> PeerLink? {
        while link.isSilent, !Task.isCancelled {
            let newer = dial(address, isSure: false)
            var events = newer.events.makeAsyncIterator()
            let event = await events.next()
            if case .established = event { return newer }
            newer.cancel()
            if case .ended(let failure) = event, (failure as? PeerRefusal)?.isAboutCertificate == true {
                try? await Task.sleep(for: Self.refusedPause)
            }
            try? await Task.sleep(for: .milliseconds(Int.random(in: Self.reconnectMilliseconds)))
        }
        return nil
    }

    private func connect(by route: Route, as link: PeerLink, dial: PeerDial) async throws {
        let address = route.located
        if kind == .tcp {
            let greeted = try await handshake.shakeHands(at: address, dial: dial)
            if greeted.tcpPort != 0 {
                guard try await mayReplaceConnection(to: greeted.member.id) else { return }
                let identity = Strata_V1_PeerIdentity(directory, .itself)
                let host = ["", route.given.host].contains(greeted.tcpHost) ? address.host : greeted.tcpHost
                let lanes = try await handshake.locate(ListenAddress(host: host, port: greeted.tcpPort))
                let channel = try await TCPPeerChannel(
                    host: lanes.host, port: lanes.port, identity: identity, dial: dial, group: PeerLoops.group,
                    liveness: Self.liveness, backlog: backlog)
                return try await serve(channel, to: greeted.member, by: route, as: link)
            }
        }
        let connection = ClientConnection()
        try await withGRPCClient(
            transport: handshake.clientTransport(to: address, dial: dial, connection: connection)
        ) { client in
            let peer = Strata_V1_Peer.Client(wrapping: client)
            let member = try await handshake.shakeHands(with: peer, dial: dial).member
            guard try await mayReplaceConnection(to: member.id) else { return }
            let identity = Strata_V1_PeerIdentity(directory, .itself)
            try await withGRPCClient(transport: handshake.clientTransport(to: address, dial: dial)) { snapshotClient in
                // A client connects with its first call. A later failure would end the link with entries on it.
                let snapshotPeer = Strata_V1_Peer.Client(wrapping: snapshotClient)
                guard try await handshake.shakeHands(with: snapshotPeer, dial: dial).member.id == member.id else {
                    throw PeerRefusal(reason: "two nodes answer at this address", isFinal: false)
                }
                let channel = GRPCPeerChannel(
                    peer: peer, snapshotPeer: snapshotPeer, identity: identity, connection: connection,
                    backlog: backlog)
                try await serve(channel, to: member, by: route, as: link)
            }
        }
    }

    /// Whether a silent connection still needs replacing after a new handshake. A peer that was only paused soon
    /// answers on the old connection too, and the messages in flight there must not be sent again.
    private func mayReplaceConnection(to id: NodeID) async throws -> Bool {
        guard let current = connections.withLock({ $0[id] }), current.link.isSilent else { return true }
        if await current.channel.isStuck() { return true }
        let arrivals = directory.arrivals.counter(of: id)
        let heard = arrivals.value
        for _ in 0..<Self.graceChecks {
            try await Task.sleep(for: Self.graceCheckInterval)
            if arrivals.value != heard { return false }
        }
        return true
    }

    // MARK: One peer

    /// Runs a channel until it breaks or is replaced. Reports the connect and the disconnect to the host.
    private func serve(
        _ channel: any PeerChannel, to member: Member, by route: Route, as link: PeerLink
    ) async throws {
        let address = route.given
        guard claim(member.id, Connection(link: link, channel: channel, route: route)) else {
            // Another address of the same node has the connection.
            await endIfMisrouted(member.id)
            try await Task.sleep(for: Self.refusedPause)
            return
        }
        logger.info("connected to a peer", metadata: ["peer": "\(member.name)", "address": "\(address)"])
        inbox.post(.connected(member.id), lane: .control)
        link.tell(.established)
        var why = "its connection was closed"
        let number = directory.connections.add(member.id) { link.cancel() }
        defer {
            directory.connections.forget(number)
            if release(member.id, link) {
                inbox.post(.disconnected(member.id), lane: .control)
                // Losing peers is expected while this node stops.
                logger.log(
                    level: Task.isCancelled ? .debug : .warning, "lost a peer",
                    metadata: ["peer": "\(member.name)", "address": "\(address)", "why": "\(why)"])
            }
        }
        do {
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { try await channel.run() }
                group.addTask { try await self.listen(for: member, on: channel, link) }
                try await group.next()
                group.cancelAll()
            }
        } catch {
            why = Self.reason(of: error)
            throw error
        }
    }

    /// Ends a peer's connection if it was made for a name that now leads elsewhere. The peer may have taken over the
    /// old IP address of another one, which nobody would dial while this connection lasts.
    private func endIfMisrouted(_ id: NodeID) async {
        guard let current = connections.withLock({ $0[id] }),
            let hosts = try? await directory.names.addresses(of: current.route.given.host)
        else { return }
        if !hosts.contains(current.route.located.host) { current.link.cancel() }
    }

    /// Tells `link` when the peer falls silent or resumes. Counts checks instead of elapsed time, so that a pause of
    /// this process doesn't make all peers look silent.
    private func listen(for member: Member, on channel: any PeerChannel, _ link: PeerLink) async throws {
        let peer = member.id
        let arrivals = directory.arrivals.counter(of: peer)
        var heard = arrivals.value
        var checks = 0
        let timeout = max(fewestSilentChecks, silence.withLock { $0[peer] ?? 0 })
        while true {
            try await Task.sleep(for: Self.silenceCheck)
            let value = arrivals.value
            if value != heard {
                // After a partition the peer's new connection may work while this outgoing one is still stuck.
                if checks >= timeout, await channel.isStuck() { continue }
                heard = value
                if checks >= timeout { link.tell(.heard) }
                checks = 0
                silence.withLock { $0[peer] = nil }
            } else {
                checks += 1
                guard checks == timeout else { continue }
                silence.withLock { $0[peer] = min(2 * timeout, Self.silentChecksMax) }
                link.tell(.silent)
                logger.notice(
                    "nothing is heard from a peer; it is dialled again",
                    metadata: ["peer": "\(member.name)", "for": "\(Self.silenceCheck * timeout)"])
            }
        }
    }

    /// The checks that span twice the current election time-out, which grows on slow networks.
    private var fewestSilentChecks: Int {
        max(Self.silentChecks, Int(inbox.counters.lossMilliseconds.load(ordering: .relaxed) / 50))
    }

    /// For each peer whose last connection fell silent: the checks after which its next one counts as silent.
    private let silence = Mutex<[NodeID: Int]>([:])

    /// Registers the connection if the peer has none, or only a silent one. Returns whether it did.
    private func claim(_ id: NodeID, _ connection: Connection) -> Bool {
        let (isOurs, replaced) = connections.withLock { connections -> (Bool, PeerLink?) in
            let current = connections[id]
            guard current?.link.isSilent ?? true else { return (false, nil) }
            connections[id] = connection
            return (true, current?.link)
        }
        if let replaced {
            // The messages in flight on the old connection are lost.
            inbox.post(.disconnected(id), lane: .control)
            replaced.cancel()
        }
        return isOurs
    }

    /// Unregisters the link's connection. Returns false if it was already replaced.
    private func release(_ id: NodeID, _ link: PeerLink) -> Bool {
        connections.withLock { connections in
            guard connections[id]?.link === link else { return false }
            connections[id] = nil
            return true
        }
    }
}

// Decides when this node offers itself to clients that use Redis Sentinel's discovery.
//
// Every node serves all commands, so a node names only itself, and only while it is healthy. A change of the leader
// then moves no client. That matters, because go-redis closes its connections when it hears of another master, and
// sends their commands again.
//
// A machine to which the node has named itself has other nodes to go to. So the node is the master for its clients,
// and sends them away when it can't serve. Any other client may have only this address, and waits for the cluster.
import Cluster
import FrontEndKit
import NIOCore
import Synchronization

/// One listener's part in the failover of its clients. Any thread may use it.
final class RESPFailover: Sendable {
    /// Whether the node may name itself.
    enum Standing {
        case serving
        /// The node can't serve now, but an ordinary election may be the reason.
        case undecided
        case away(problem: String)
    }

    /// What has happened since the last check.
    struct News {
        /// The node has begun or ceased to send its clients away.
        var hasTurned: Bool = false
        /// Another member has fallen silent, and this node can take its clients.
        var hasLostPeer: Bool = false
    }

    private struct Peer {
        var messages: UInt64
        /// Nil while the peer counts as lost.
        var lastContact: NIODeadline?
    }

    private struct State {
        /// The IP addresses to which the node has named itself.
        var hosts: Set<String> = []
        var troubleSince: NIODeadline?
        var isOut: Bool = false
        var peers: [String: Peer] = [:]
        var owesAnnouncement: Bool = false
    }

    /// The name under which clients ask for the master.
    static let masterName: String = "strata"
    static let checkPeriod: TimeAmount = .milliseconds(100)
    /// Once the node has named itself to this many addresses, it treats all addresses as if it had.
    static let hostsMax: Int = 16_384

    private let node: any NodeStatusService
    private let outlook: NodeOutlook
    private let state: Mutex<State> = Mutex(State())

    init(node: any NodeStatusService, outlook: NodeOutlook) { (self.node, self.outlook) = (node, outlook) }

    /// How long the node may be unhealthy before it sends clients away. An election with a split vote fits in it.
    var graceTime: TimeAmount { outlook.electionTimeout * 5 }

    var standing: Standing {
        if outlook.isStopping() { return .away(problem: "the node stops") }
        let status = node.status()
        if status.isHealthy, !status.isLeader, let lag = status.lag { return .away(problem: lag) }
        if status.takesClients { return .serving }
        guard status.isStarting || state.withLock({ $0.isOut }) else { return .undecided }
        return .away(problem: status.problem ?? status.state)
    }

    /// Notes that the node has named itself to a client.
    func noteNamed(to client: SocketAddress?) {
        let host = client?.ipAddress ?? ""
        state.withLock { if $0.hosts.count < Self.hostsMax { $0.hosts.insert(host) } }
    }

    private func hasNamed(to client: SocketAddress?) -> Bool {
        let host = client?.ipAddress ?? ""
        return state.withLock { $0.hosts.count == Self.hostsMax || $0.hosts.contains(host) }
    }

    /// The role in ROLE, INFO and HELLO. Libraries check it on the node that the discovery has given them.
    func isMaster(for client: SocketAddress?) -> Bool {
        guard hasNamed(to: client) else { return node.status().isLeader }
        return if case .away = standing { false } else { true }
    }

    /// Whether a client should go to another node now.
    func dismisses(_ client: SocketAddress?) -> Bool { state.withLock { $0.isOut } && hasNamed(to: client) }

    /// Call it once in each ``checkPeriod``.
    func check(now: NIODeadline) -> News {
        let (status, peers) = (node.status(), outlook.peers())
        return state.withLock { state in
            state.troubleSince = status.takesClients || status.isStarting ? nil : state.troubleSince ?? now
            let isOut = state.troubleSince.map { now - $0 >= graceTime } ?? false
            state.peers = state.peers.filter { peers[$0.key] != nil || $0.value.lastContact != nil }
            for (name, messages) in peers where messages != state.peers[name]?.messages ?? 0 {
                state.peers[name] = Peer(messages: messages, lastContact: now)
            }
            for (name, peer) in state.peers where peer.lastContact.map({ now - $0 >= graceTime }) == true {
                state.peers[name]?.lastContact = nil
                state.owesAnnouncement = true
            }
            // A node that was cut off has lost all peers, and must not call their clients back when it returns.
            if isOut { state.owesAnnouncement = false }
            let hasTurned = exchange(&state.isOut, with: isOut) != isOut
            let hasLostPeer = status.takesClients && exchange(&state.owesAnnouncement, with: false)
            return News(hasTurned: hasTurned && !state.hosts.isEmpty, hasLostPeer: hasLostPeer)
        }
    }
}

extension NodeStatus {
    /// A leader that is unhealthy hands over if another node is better off. While it leads, its trouble is that of all
    /// nodes, and clients have nowhere else to go.
    /// A follower with a full disk counts as healthy, but it falls behind and then refuses reads.
    fileprivate var takesClients: Bool { isHealthy && disk != .full || isLeader && state != "failed" }

    var isStarting: Bool { state == "starting" || state == "forming" }
}

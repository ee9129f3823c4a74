// Clients that count one key up, and read it with every consistency at every node. The key only grows, so each answer
// has a least value, which follows from the answers that came before the read began.
import KeyValue
import Raft
import StrataNode

@testable import Cluster

final class ReadOracle: SimulatedLoad {
    private enum Reply {
        case written(UInt64, at: NodeID, epoch: Int)
        case read(UInt64, at: NodeID, ReadConsistency, least: UInt64, promise: String)
    }

    private static let key: [UInt8] = Array("rising".utf8)
    /// What a read may be older than its bound: a message's way, and the time until a cut-off leader resigns.
    private static let stalenessSlack: UInt64 = 700 * SimulatedTime.millisecond

    private let site: ClusterSite
    private let mailbox: Mailbox<Reply>
    /// Each value that was higher than all before, with the time of its answer.
    private var newest: [(time: UInt64, value: UInt64)] = [(0, 0)]
    /// The highest value that each node has shown, and has acknowledged since its start.
    private var shown: [NodeID: UInt64] = [:]
    private var acknowledged: [NodeID: (value: UInt64, epoch: Int)] = [:]
    /// When each node's disk was last seen to be nearly full.
    private var lastFull: [NodeID: UInt64] = [:]
    private(set) var progress: [String: Int] = ["a writer": 0, "a reader": 0]

    init(_ site: ClusterSite) { (self.site, mailbox) = (site, Mailbox(site.world)) }

    func advance() {
        for server in site.running {
            // A disk that is nearly full may also be too small for one large entry.
            let host = server.node.node?.host
            let dropsEntries = host?.groups[.keyValue].map { host?.disks.lacksEntries($0) == true } ?? false
            if dropsEntries || server.status?.status().disk != .enough { lastFull[server.id] = site.world.now }
        }
        for (reply, time) in mailbox.drain() { take(reply, at: time) }
        if let server = site.pick(site.running) {
            let (id, epoch) = (server.id, server.node.epoch)
            server.node.requests?.write(.increment(key: Self.key, by: 1), session: nil) { [mailbox] in
                if case .success(let value) = $0 { mailbox.post(.written(value, at: id, epoch: epoch)) }
            }
        }
        let bounded = ReadConsistency.bounded(milliseconds: site.pick([100, 1000]) ?? 0)
        guard let server = site.pick(site.running),
            let consistency = site.pick([.linearizable, .lease, .stale, .stale, bounded])
        else { return }
        // Now and then many clients ask at once.
        for _ in 0..<(site.chance(0.03) ? 100 : 1) { read(consistency, at: server) }
    }

    func finish() {
        for (reply, time) in mailbox.drain() { take(reply, at: time) }
    }

    private func read(_ consistency: ReadConsistency, at server: SimulatedServer) {
        var floors = [(shown[server.id] ?? 0, "no read goes back on one node")]
        if let own = acknowledged[server.id], own.epoch == server.node.epoch {
            floors.append((own.value, "a node shows the writes that it has acknowledged"))
        }
        switch consistency {
        case .linearizable, .lease:
            floors.append((newest[newest.count - 1].value, "a linearizable read shows the newest write"))
        case .bounded(let milliseconds):
            let age = UInt64(milliseconds) * SimulatedTime.millisecond + Self.stalenessSlack
            let value = newest.last { $0.time + age <= site.world.now }?.value ?? 0
            floors.append((value, "a read is no older than its bound"))
        case .stale: break
        }
        guard let (least, promise) = floors.max(by: { $0.0 < $1.0 }) else { return }
        server.node.requests?.get(key: Self.key, consistency: consistency) { [mailbox, id = server.id] in
            guard case .success(let bytes) = $0 else { return }
            let value = UInt64(String(decoding: bytes ?? [], as: UTF8.self)) ?? 0
            mailbox.post(.read(value, at: id, consistency, least: least, promise: promise))
        }
    }

    private func take(_ reply: Reply, at time: UInt64) {
        switch reply {
        case .written(let value, let id, let epoch):
            progress["a writer", default: 0] += 1
            note(value, at: time)
            // A follower with a full disk takes no entries, and serves what it has.
            guard lastFull[id].map({ time > $0 + site.plan.pace }) ?? true else { return }
            acknowledged[id] = (max(value, acknowledged[id]?.value ?? 0), epoch)
        case .read(let value, let id, let consistency, let least, let promise):
            if consistency == .linearizable { progress["a reader", default: 0] += 1 }
            if value < least {
                let name = site.servers.first { $0.id == id }?.name ?? "\(id)"
                site.story.fail(promise, "a \(consistency) read at \(name) gave \(value), and not \(least) or more")
            }
            shown[id] = max(value, shown[id] ?? 0)
            note(value, at: time)
        }
    }

    private func note(_ value: UInt64, at time: UInt64) {
        if value > newest[newest.count - 1].value { newest.append((time, value)) }
    }
}

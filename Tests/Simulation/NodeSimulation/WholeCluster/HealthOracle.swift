// Asks each node for its health, as a load balancer does, and tries whether it can write and read a key. A node lies if
// it calls itself healthy for long while it serves nothing, although others do or it has no others. A leader
// lies if it does so while it commits nothing.
import Cluster
import KeyValue
import Raft
import StrataNode

final class HealthOracle {
    /// How long a node may take to notice that it can't serve.
    static let noticeTime: UInt64 = 7 * SimulatedTime.second
    private static let interval: UInt64 = 250 * SimulatedTime.millisecond
    private static let key: [UInt8] = Array("probe".utf8)

    private let site: ClusterSite
    private let served: Mailbox<NodeID>
    /// Since when each node has called itself healthy without serving, and what all nodes have served meanwhile.
    private var doubts: [NodeID: (since: UInt64, servedCount: Int, epoch: Int)] = [:]
    /// Since when each healthy leader has had entries after its commit index, and that index.
    private var standstills: [NodeID: (since: UInt64, commitIndex: LogIndex)] = [:]
    private var excused: Set<NodeID> = []
    private var nextProbe: UInt64 = 0
    private(set) var servedCount: Int = 0

    init(_ site: ClusterSite) { (self.site, served) = (site, Mailbox(site.world)) }

    /// Whether a node calls itself healthy, and has served nothing for a second.
    var hasDoubts: Bool { doubts.values.contains { site.world.now > $0.since + SimulatedTime.second } }

    /// The node has called itself stalled, if only between two probes. Another fault may follow, and takes its own time
    /// to notice. That excuses it once until it serves again.
    func noteStall(of server: SimulatedServer) { if excused.insert(server.id).inserted { doubts[server.id] = nil } }

    func advance() {
        let now = site.world.now
        guard now >= nextProbe else { return }
        nextProbe = now + Self.interval
        for (id, _) in served.drain() {
            (doubts[id], servedCount) = (nil, servedCount + 1)
            excused.remove(id)
        }
        doubts = doubts.filter { doubt in site.servers.contains { $0.id == doubt.key } }
        for server in site.servers {
            watchCommits(of: server)
            // A node with a full disk says so in another field, and still serves reads and deletions.
            guard let health = server.health, health.isHealthy, health.disk == .enough else {
                doubts[server.id] = nil
                continue
            }
            // A new process can't know how long the last one served nothing. Until it notices, it must not be ready.
            if doubts[server.id]?.epoch != server.node.epoch, !health.isReady { doubts[server.id] = nil }
            let doubt = doubts[server.id] ?? (now, servedCount, server.node.epoch)
            doubts[server.id] = doubt
            if now > doubt.since + Self.noticeTime {
                doubts[server.id] = nil
                if servedCount > doubt.servedCount + 20 || site.servers.count == 1 {
                    site.story.fail("a healthy node serves", "\(server.name) does not: \(site.describe(.keyValue))")
                }
            }
            probe(server)
        }
    }

    private func watchCommits(of server: SimulatedServer) {
        let before = standstills.removeValue(forKey: server.id)
        guard let keys = server.node.node?.statuses.status(of: .keyValue), keys.role == .leader,
            keys.lastIndex > keys.commitIndex, let health = server.health, health.isHealthy, health.disk == .enough
        else { return }
        let since = before.flatMap { $0.commitIndex == keys.commitIndex ? $0.since : nil } ?? site.world.now
        standstills[server.id] = (since, keys.commitIndex)
        guard site.world.now > since + Self.noticeTime else { return }
        site.story.fail("a leader that can't commit is not healthy", "\(server.name) is: \(site.describe(.keyValue))")
    }

    private func probe(_ server: SimulatedServer) {
        guard let keys = server.node.requests else { return }
        keys.put(key: Self.key, value: [1]) { [served, weak keys, id = server.id] in
            guard case .success = $0 else { return }
            keys?.get(key: Self.key, consistency: .linearizable) { if case .success = $0 { served.post(id) } }
        }
    }
}

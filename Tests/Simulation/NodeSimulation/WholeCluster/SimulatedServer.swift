// What the server adds to a node: its status for probes, the store's maintenance, and the members that it stores for
// its next start. It also has the faults of one machine that the node itself can't see.
import Raft
import ReplicatedStore
import SimulatedIO
import Storage
import StrataNode
import Synchronization

@testable import Cluster

final class SimulatedServer {
    let node: SimulatedNode
    /// Nil while the node is down.
    private(set) var status: NodeStatusReader?
    var flushesSlowly: Bool = false
    /// Whether the operator's command works on the files, and not the node.
    private(set) var isInRepair: Bool = false
    private var snapshotsCounted: UInt64 = 0

    var name: String { node.member.name }
    var id: NodeID { node.member.id }
    private var world: SimulatedWorld { node.cluster.world }

    init(_ node: SimulatedNode) {
        self.node = node
        node.maintainsAtRandom = false
        node.didStart = { [unowned self] in begin() }
        if node.isUp { begin() }
    }

    /// What `/status` would say; nil if it would not answer.
    var health: NodeStatus? { node.isUp && node.pausedUntil <= world.now ? status?.status() : nil }

    var scrubPasses: UInt64 { node.counters?.scrubPasses.load(ordering: .relaxed) ?? 0 }

    /// Whether each replica was found whole since `time`, in a round or in a check. Rounds wait while checks run.
    func hasReadAllReplicas(since time: UInt64) -> Bool {
        node.node?.host.groups.withSnapshots.allSatisfy { $0.evidence.isWhole(since: time) } ?? false
    }

    /// The snapshots that the node has installed since the last call.
    func drainSnapshots() -> Int {
        guard let received = node.node?.host.snapshotCounters.received else { return 0 }
        return Int(received - exchange(&snapshotsCounted, with: received))
    }

    /// Stops the node, and runs a command of the operator on its disk.
    func repair(_ command: (SimulatedFileSystem) throws -> Void) rethrows {
        node.stop()
        isInRepair = true
        defer { isInRepair = false }
        try command(node.fileSystem)
    }

    private func begin() {
        guard let running = node.node else { return }
        (snapshotsCounted, node.maintenanceStuck) = (0, nil)
        status = NodeStatusReader(node: running, cluster: node.formed, member: node.member)
        status?.catchUp.start()
        running.host.membershipObserver = { [unowned node] in
            guard $0.version >= node.formed.membership.version else { return }
            node.formed = FormedCluster(id: node.formed.id, founders: node.formed.founders, membership: $0)
        }
        maintain(epoch: node.epoch, progressedAt: world.now)
    }

    private func maintain(epoch: Int, progressedAt: UInt64) {
        world.after(20 * SimulatedTime.millisecond) { [weak self] in
            guard let self, node.epoch == epoch, let store = node.node?.store else { return }
            let isWaiting = flushesSlowly && world.now < progressedAt + 8 * SimulatedTime.second
            node.maintenanceStuck = isWaiting && store.needsBackpressure ? progressedAt : nil
            guard !isWaiting, node.pausedUntil <= world.now else {
                return maintain(epoch: epoch, progressedAt: progressedAt)
            }
            do throws(StorageError) {
                for _ in 0..<20 { guard try store.performMaintenance() else { break } }
            } catch {
                if !error.isOnlyLackOfSpace { node.node?.host.inbox.noteMaintenanceFailure(error, of: .keyValue) }
            }
            maintain(epoch: epoch, progressedAt: world.now)
        }
    }
}

// A watcher of the keyspace workload. It begins on a member of its own, and resumes by revision on the next one after a
// failure, after a silence, and now and then without a reason.
import Base
import Cluster
import KeyValue
import LabKit
import StrataNode

final class SimulatedWatcher {
    private enum Reply {
        case opened(Watcher)
        case batch(WatchBatch)
        case ended(WatchEnd)
    }

    private let cluster: SimulatedCluster
    /// One for each opening, so that a watch that was given up is not heard.
    private var mailbox: Mailbox<Reply>
    private var watch: Watcher?
    private var member: Int
    /// When to move to the next member.
    private var due: UInt64 = 0
    private(set) var told: KeyspaceWatcher
    private(set) var problems: [String] = []
    /// The batches with events, and the answers that the wanted revision is gone.
    private(set) var newsCount: Int = 0
    /// Whether a disk was nearly full, so that the cluster may have dropped its history (decision 22).
    var mayLackHistory: Bool = false

    init(_ cluster: SimulatedCluster, member: Int, from revision: UInt64) {
        self.cluster = cluster
        self.member = member
        mailbox = Mailbox(cluster.world)
        told = KeyspaceWatcher(from: revision)
    }

    func advance() {
        for (reply, time) in mailbox.drain() { take(reply, at: time) }
        if cluster.world.now >= due { open() }
        if cluster.world.random.chance(0.05) { watch?.requestProgress() }
    }

    private func open() {
        let world = cluster.world
        let mailbox = Mailbox<Reply>(world)
        (self.mailbox, watch) = (mailbox, nil)
        member = (member + 1) % cluster.nodes.count
        guard let node = cluster.nodes[member].node else { return }
        due = world.now + UInt64.random(in: 200_000_000...1_500_000_000, using: &world.random)
        let query = WatchQuery(.prefix(Array(KeyspaceOracle.prefix.utf8)), from: told.next)
        // A member that lags must wait for the revision.
        node.keyValue.watch(query, consistency: world.random.chance(0.5) ? .stale : .linearizable) { result in
            switch result {
            case .success(let watch): mailbox.post(.opened(watch))
            case .failure(let end): mailbox.post(.ended(end))
            }
        }
    }

    private func take(_ reply: Reply, at time: UInt64) {
        switch reply {
        case .opened(let opened): watch = opened
        case .batch(let batch):
            let events = batch.events.map { event in
                let record = KeyspaceHistory.Record(event.record)
                return KeyspaceWatcher.Event(
                    record.key, event.kind == .put ? record.value : nil, revision: record.revision, time: time)
            }
            told.receive(events, through: batch.revision)
            if !events.isEmpty { newsCount += 1 }
        case .ended(let end):
            due = time
            guard case .refused(let refusal) = end else { return }
            if case .compacted(let floor) = refusal, cluster.history != true || mayLackHistory {
                newsCount += 1
                return told.noteCompacted(oldestRevision: floor, members: cluster.nodes.count)
            }
            return problems.append("a watch from \(told.next) on member \(member) was refused: \(refusal)")
        }
        watch?.next { [mailbox] result in
            switch result {
            case .success(let batch): mailbox.post(.batch(batch))
            case .failure(let end): mailbox.post(.ended(end))
            }
        }
    }
}

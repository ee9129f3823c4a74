// Finds out when a node has caught up after its start, so that a rolling restart can wait before it stops the next one.
// A replica has caught up once it can serve a linearizable read. The controller comes first, because it says which
// partitions the node holds. A group that can't catch up through no fault of this node must never be awaited for good.
import Cluster
import Raft
import Synchronization

/// Watches a node's replicas until each has caught up once. Safe from every thread.
package final class CatchUp: Sendable {
    /// The least time for one read, in nanoseconds. A replica that needs longer is asked again, for a newer index.
    private static let readTime: UInt64 = 1_000_000_000
    /// A group is not awaited after this many reads in a row have ended without a leader.
    private static let leaderlessReadsMax = 2
    /// Nanoseconds before a failed read is repeated, and between two checks of partitions that are being opened.
    private static let pause: UInt64 = 20_000_000

    private enum Stage: Equatable {
        case controller
        case opening
        /// The number of replicas that have not caught up.
        case replicas(Int)
    }

    private let stage = Mutex(Stage.controller)
    private let inbox: HostInbox
    private let statuses: StatusTable
    private let keeper: PartitionKeeper

    init(inbox: HostInbox, statuses: StatusTable, keeper: PartitionKeeper) {
        self.inbox = inbox
        self.statuses = statuses
        self.keeper = keeper
    }

    /// Says what the node waits for; nil once it has caught up.
    var lag: String? {
        switch stage.withLock({ $0 }) {
        case .controller: "the node is catching up with the controller"
        case .opening: "the node is opening its partitions"
        case .replicas(0): nil
        case .replicas(let count): "the node is catching up in \(count) of its groups"
        }
    }

    /// Begins to watch. Call it once.
    package func start() {
        watch(.controller) { [self] host, hasCaughtUp in
            stage.withLock { $0 = .opening }
            watchReplicas(on: host, knowsController: hasCaughtUp)
        }
    }

    private func watchReplicas(on host: ClusterHost, knowsController: Bool) {
        guard !keeper.isOpening, keeper.isCurrent || !knowsController else {
            return host.after(Self.pause) { [self, unowned host] in
                watchReplicas(on: host, knowsController: knowsController)
            }
        }
        let groups = host.groupMemberships.map(\.group).filter { $0 != .controller }
        stage.withLock { $0 = .replicas(groups.count) }
        for group in groups {
            watch(group) { [self] _, _ in
                assert(stage.withLock { $0 != .replicas(0) }, "each replica catches up once")
                stage.withLock { if case .replicas(let count) = $0 { $0 = .replicas(count - 1) } }
            }
        }
    }

    /// Reads a group until it has caught up or is not worth waiting for. Then calls `done` on the host's thread.
    private func watch(
        _ group: GroupID, leaderlessReads: Int = 0, done: @escaping @Sendable (ClusterHost, _ hasCaughtUp: Bool) -> Void
    ) {
        let lossTime = inbox.counters.lossMilliseconds.load(ordering: .relaxed) * 1_000_000
        let read = ReadRequest(patience: max(Self.readTime, 2 * lossTime)) { [self] result in
            let next: @Sendable (ClusterHost) -> Void = { [self] host in
                if case .success = result { return done(host, true) }
                let reads = lacksLeader(group) ? leaderlessReads + 1 : 0
                guard host.hasGroup(group), reads < Self.leaderlessReadsMax else { return done(host, false) }
                host.after(Self.pause) { [self] in watch(group, leaderlessReads: reads, done: done) }
            }
            inbox.post(.run(next), lane: .control)
        }
        inbox.post(.read(group, read))
    }

    /// Whether a group has no leader. A node that knows no leader of the keys either may only be cut off.
    private func lacksLeader(_ group: GroupID) -> Bool {
        statuses.status(of: group)?.leader == nil && statuses.status(of: .keyValue)?.leader != nil
    }
}

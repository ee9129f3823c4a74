// A summary of the keys in memory, so that readers, the keeper and the leader's stamps need not read the store. The
// machine updates it after each entry, and rebuilds it from the rows at a start and after a snapshot. Applying never
// reads it.
import ReplicatedStore
package import Storage
import Synchronization

/// The state of one node's keys. Any thread may use it.
package final class KeyspaceStatus: Sendable {
    /// The stored state from which the status is rebuilt.
    struct Stored: Sendable {
        /// The last entry that the store had applied.
        let index: UInt64
        let state: KeyspaceState?
        private(set) var leases: [LeaseRow] = []

        init(_ store: any StorageEngine) throws(StorageError) {
            index = store.applied.index
            state = try KeyspaceState.read(from: store)
            guard let state, state.leaseCount > 0 else { return }
            do throws(KeyspaceError) {
                leases = try StoredKeyspace(rows: StoreRows(store), state: state).leases()
            } catch {
                if case .storage(let failure) = error { throw failure }
                throw .damagedRow("a lease")
            }
        }
    }

    private struct Shared: Sendable {
        var state: KeyspaceState?
        var leases: [Int64: LeaseRow] = [:]
        /// No lease ends before this.
        var nextLeaseEnd: UInt64?
        /// Leases that were over at the last search, the oldest last. They spare the next rounds that search.
        var endedLeases: [Int64] = []
        var nextSweep: UInt64?
        var deadlinesWritten: UInt64 = 0
        /// The state that was read from a snapshot, kept until the host has installed that snapshot.
        var received: Stored?

        var leaderClock: ClusterClock
        /// The newest time that `leaderClock` gave or saw.
        var issued: UInt64 = 0
        /// The newest time of an applied entry, and this node's clock then.
        var seen: (time: UInt64, nanoseconds: UInt64) = (0, 0)

        mutating func note(_ lease: LeaseRow) {
            leases[lease.id] = lease
            nextLeaseEnd = min(nextLeaseEnd ?? .max, lease.end)
        }
    }

    private let clock: @Sendable () -> UInt64
    private let shared: Mutex<Shared>
    /// 0 until the store keeps revisions.
    private let knownMarker: Atomic<UInt64> = Atomic(0)

    /// While leases exist, entries come each second. After a longer silence the cluster's clock has probably stopped.
    private static let silenceMillisecondsMax: UInt64 = 2000

    /// - Parameter clock: monotonic nanoseconds.
    package init(clock: @escaping @Sendable () -> UInt64) {
        self.clock = clock
        shared = Mutex(Shared(leaderClock: ClusterClock(start: 0, clock: clock)))
    }

    /// The marker of records' headers. It is set before the first header is visible, so load it after the value.
    package var marker: UInt64? {
        let marker = knownMarker.load(ordering: .acquiring)
        return marker == 0 ? nil : marker
    }

    /// The state after the last applied entry; nil until the store keeps revisions.
    package var state: KeyspaceState? { shared.withLock { $0.state } }

    /// Learns the marker of a received snapshot. Call it before readers can see that store; it may block.
    package func learnMarker(from store: any StorageEngine) throws(StorageError) {
        let stored = try Stored(store)
        if let state = stored.state { publish(marker: state.marker) }
        shared.withLock { $0.received = stored }
    }

    // MARK: time

    /// The time for an entry that this node proposes as the leader of `term`.
    func clusterTime(term: UInt64) -> UInt64 {
        shared.withLock { shared in
            shared.issued = shared.leaderClock.now(term: term)
            return shared.issued
        }
    }

    /// An estimate of the cluster's time on any member, for the time that a lease has left.
    var clusterTime: UInt64 {
        let (time, nanoseconds) = shared.withLock { $0.seen }
        let now = clock()
        return time.addingClamped(min((now - min(now, nanoseconds)) / 1_000_000, Self.silenceMillisecondsMax))
    }

    /// Notes the time of an applied entry.
    func saw(time: UInt64) {
        shared.withLock { shared in
            if time > shared.seen.time { shared.seen = (time, clock()) }
            guard time > shared.issued else { return shared.leaderClock.saw(time) }
            // A new leader may stamp before it has applied its whole log. Its clock must run on from the later time,
            // instead of standing still until it gets there.
            (shared.leaderClock, shared.issued) = (ClusterClock(start: time, clock: clock), time)
        }
    }

    // MARK: work for the keeper

    var hasLeases: Bool { shared.withLock { !$0.leases.isEmpty } }

    /// The command that deletes the next keys of a lease which is ending; nil for any other lease.
    func nextStep(ofLease id: Int64) -> KeyMaintenance? {
        shared.withLock { $0.leases[id] }.flatMap { $0.isEnding ? .expireLease(id: id, renewal: $0.renewal) : nil }
    }

    /// The `due` rows that this node has written since it started.
    var deadlinesWritten: UInt64 { shared.withLock { $0.deadlinesWritten } }

    /// The cluster time from which ``Maintenance/sweepHistory`` may have work; nil if no sweep is expected.
    var nextSweep: UInt64? { shared.withLock { $0.nextSweep } }

    /// The commands that end the leases which are over at a cluster time, the oldest first.
    func leaseMaintenance(at time: UInt64, limit: Int) -> [KeyMaintenance] {
        shared.withLock { shared in
            guard let next = shared.nextLeaseEnd, time >= next else { return [] }
            func over(_ id: Int64) -> LeaseRow? { shared.leases[id].flatMap { $0.isOver(at: time) ? $0 : nil } }
            while let id = shared.endedLeases.last, over(id) == nil { shared.endedLeases.removeLast() }
            if shared.endedLeases.isEmpty {
                assert(
                    shared.leases.values.allSatisfy { $0.end >= next }, "no lease ends before the keeper checks it")
                shared.nextLeaseEnd = shared.leases.values.lazy.map(\.end).min()
                shared.endedLeases = shared.leases.values.filter { $0.isOver(at: time) }
                    .sorted { ($0.end, $0.id) > ($1.end, $1.id) }.map(\.id)
            }
            return shared.endedLeases.suffix(limit).reversed().compactMap(over)
                .map { .expireLease(id: $0.id, renewal: $0.renewal) }
        }
    }

    // MARK: for the machine

    func publish(marker: UInt64) { knownMarker.store(marker, ordering: .releasing) }

    /// Returns the state that ``learnMarker(from:)`` read from the snapshot that ends at `index`.
    func takeReceived(at index: UInt64) -> Stored? {
        shared.withLock { $0.received.take() }.flatMap { $0.index == index ? $0 : nil }
    }

    func reset(to stored: Stored) {
        if let state = stored.state { publish(marker: state.marker) }
        shared.withLock { shared in
            (shared.state, shared.leases, shared.nextLeaseEnd) = (stored.state, [:], nil)
            for lease in stored.leases { shared.note(lease) }
            // The first sweep finds out when the next one is due.
            shared.nextSweep = (stored.state?.historyBytes ?? 0) > 0 ? 0 : nil
        }
        saw(time: stored.state?.clusterTime ?? 0)
    }

    func update(to state: KeyspaceState, leases: [LeaseChange], sweep: SweepNews, deadlines: UInt64) {
        shared.withLock { shared in
            assert(
                state.oldestRevision >= shared.state?.oldestRevision ?? 0, "an entry never lowers the oldest revision")
            assert(state.clusterTime >= shared.state?.clusterTime ?? 0, "the time of leases never goes back")
            shared.state = state
            shared.deadlinesWritten &+= deadlines
            for change in leases {
                switch change {
                case .stored(let lease): shared.note(lease)
                case .ended(let id): shared.leases[id] = nil
                }
            }
            var sweep = sweep
            if !sweep.isComplete, let known = shared.nextSweep { sweep.add(known) }
            shared.nextSweep = sweep.time
        }
    }
}

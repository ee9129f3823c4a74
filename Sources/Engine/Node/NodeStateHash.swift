// Hashes a node's replicated state: nodes that applied the same entries return the same hash. The snapshot is taken on
// the host's thread and read on a thread that may block.
package import Broker
package import Cluster
import KeyValue
import Raft
import SegmentedLog
import Storage
import Synchronization

/// A hash of one group's replicated state.
package struct GroupStateHash: Hashable, Sendable {
    /// The group that was hashed.
    package var group: GroupID
    /// The newest applied entry that the hash covers.
    package var applied: UInt64
    /// The hash of the keys and values, of the controller's state, or of any other group's log frames.
    package var hash: UInt64
    /// First entry that the hash covers; 0 for the key-value group and the controller, whose hashes are of the state
    /// and not of the log.
    package var first: UInt64 = 0
    /// The hash of the store's own rows: sessions, the revision, leases, deadlines and history; 0 if there are none.
    package var sessions: UInt64 = 0
    /// The number of the users' keys.
    package var keys: UInt64 = 0
    /// The last finished round of a partition whose hash covers cleaned records.
    package var round: CleaningRound.Goal?
}

/// A node that can be asked for hashes of its state.
package protocol StateHashService: AnyObject, Sendable {
    /// Hashes a group's replicated state.
    /// - Parameters:
    ///   - group: the group to hash.
    ///   - index: wait until this entry is applied; nil: don't wait. A log is hashed through this entry; a state that
    ///     is already past it is hashed as it is now.
    ///   - from: the first log entry to cover; nil: the log's first, or all records of a compacted partition.
    ///   - isOver: polled from any thread during hashing; return true to cancel.
    ///   - completion: receives the hash.
    func stateHash(
        group: GroupID, index: UInt64?, from: UInt64?, unless isOver: @escaping @Sendable () -> Bool,
        completion: @escaping @Sendable (Result<GroupStateHash, RequestError>) -> Void)
}

/// The ``StateHashService`` of a running node.
///
/// Hashes run one at a time on their own executor, apart from other requests. A few may wait; further ones are refused.
/// A hash stops when its caller cancels.
package final class NodeStateHash: StateHashService {
    /// The maximum number of running and waiting hashes. Each may pin a store snapshot.
    package static let pendingMax = 8
    /// The time limit of a hash in nanoseconds, counted from its snapshot. Over HTTP, the request's timeout may end the
    /// hash earlier.
    package static let timeMax: UInt64 = 30_000_000_000

    private let inbox: HostInbox
    private let store: (any StorageEngine)?
    private let controller: ControllerView
    private let topics: TopicTable
    private let blocking: any BlockingExecutor
    private let clock: @Sendable () -> UInt64
    private let pending = Atomic<Int>(0)
    private let isStopped = Atomic<Bool>(false)

    /// Creates the service for an open node.
    ///
    /// `blocking` must run one task at a time. `clock` returns nanoseconds and enforces ``NodeStateHash/timeMax``.
    package init(
        node: borrowing Node, inbox: HostInbox, blocking: any BlockingExecutor,
        clock: @escaping @Sendable () -> UInt64 = { 0 }
    ) {
        self.inbox = inbox
        self.blocking = blocking
        self.clock = clock
        store = node.store
        controller = node.controller
        topics = node.topics
    }

    /// Cancels all running, waiting and future hashes.
    package func stop() {
        isStopped.store(true, ordering: .relaxed)
    }

    /// Hashes a group's state once entry `index` is applied. Fails with `unavailable` if overloaded or cancelled.
    package func stateHash(
        group id: GroupID, index: UInt64?, from: UInt64?, unless isOver: @escaping @Sendable () -> Bool,
        completion: @escaping @Sendable (Result<GroupStateHash, RequestError>) -> Void
    ) {
        let (store, controller) = (store, controller)
        inbox.post(
            .ask(orFail: completion) { [self] host in
                let log = host.log(of: id)
                host.atApplied(index, of: id) { [self] result in
                    switch result {
                    case .failure(let error): completion(.failure(error))
                    case .success(let applied) where id == .keyValue:
                        guard let store, admit(completion) else { return }
                        let snapshot = store.storeSnapshot()
                        run(completion, unless: isOver) { Self.hash(snapshot, applied, unless: $0) }
                    case .success(let applied) where id == .controller:
                        guard admit(completion) else { return }
                        let snapshot = controller.snapshot
                        run(completion, unless: isOver) { _ in
                            .success(GroupStateHash(group: id, applied: applied, hash: fnv1a(snapshot.encoded)))
                        }
                    case .success(let applied):
                        guard admit(completion) else { return }
                        let last = min(index ?? applied, applied)
                        let partition = from == nil ? topics.partition(id) : nil
                        run(completion, unless: isOver) {
                            Self.hash(partition, through: last, unless: $0)
                                ?? Self.hash(log, id, from: from, through: last, unless: $0)
                        }
                    }
                }
            })
    }

    private func admit(_ completion: (Result<GroupStateHash, RequestError>) -> Void) -> Bool {
        guard pending.add(1, ordering: .relaxed).newValue <= Self.pendingMax else {
            pending.subtract(1, ordering: .relaxed)
            completion(.failure(.unavailable("\(Self.pendingMax) hashes are already running or queued; try again")))
            return false
        }
        return true
    }

    private func run(
        _ completion: @escaping @Sendable (Result<GroupStateHash, RequestError>) -> Void,
        unless isOver: @escaping @Sendable () -> Bool,
        _ work: @escaping @Sendable (() -> Bool) -> Result<GroupStateHash, RequestError>
    ) {
        let clock = clock
        let deadline = clock() + Self.timeMax
        blocking.run { [self] in
            let isCancelled = { self.isStopped.load(ordering: .relaxed) || clock() > deadline || isOver() }
            // Check first, because hashing a small state may never poll for cancellation.
            let result = isCancelled() ? .failure(Self.givenUp) : work(isCancelled)
            pending.subtract(1, ordering: .relaxed)
            completion(result)
        }
    }

    private static let givenUp = RequestError.unavailable(
        "the hash was cancelled: it took too long, the node is stopping, or its caller has gone; nothing was changed")

    private static func hash(
        _ snapshot: any StoreSnapshot, _ applied: UInt64, unless isCancelled: () -> Bool
    ) -> Result<GroupStateHash, RequestError> {
        do throws(StorageError) {
            guard let found = try snapshot.hash(apart: KeyValueLimits.reservedPrefix, unless: isCancelled) else {
                return .failure(givenUp)
            }
            return .success(
                GroupStateHash(
                    group: .keyValue, applied: applied, hash: found.keys, sessions: found.apart, keys: found.count))
        } catch {
            return .failure(.storage("\(error)"))
        }
    }

    /// Nil unless the partition has cleaned records.
    private static func hash(
        _ partition: Partition?, through last: UInt64, unless isCancelled: () -> Bool
    ) -> Result<GroupStateHash, RequestError>? {
        do throws(RequestError) {
            guard let partition, let found = try partition.cleanedHash(through: last, unless: isCancelled) else {
                return nil
            }
            var hash = GroupStateHash(group: partition.group, applied: last, hash: found.hash, first: found.first)
            hash.round = found.round
            return .success(hash)
        } catch {
            return .failure(isCancelled() ? givenUp : error)
        }
    }

    private static func hash(
        _ log: SegmentedLog?, _ id: GroupID, from: UInt64?, through last: UInt64, unless isCancelled: () -> Bool
    ) -> Result<GroupStateHash, RequestError> {
        guard let log else { return .failure(.unavailable("the group is not on this node")) }
        let first = max(from ?? log.firstIndex, log.firstIndex)
        do throws(SegmentedLogError) {
            let hash = try log.hash(from: first, through: last, unless: isCancelled)
            return .success(GroupStateHash(group: id, applied: last, hash: hash, first: first))
        } catch {
            return .failure(isCancelled() ? givenUp : .storage("\(error)"))
        }
    }
}

// One open watch, as its reader holds it. Completions run on any thread or inside the call, and must not block.
package import Cluster
import Synchronization

/// Why a watch did not begin, or has ended.
package enum WatchEnd: Error, Hashable, Sendable {
    /// With `compacted`, `oldestRevision` is the first revision from which a watch works.
    case refused(KeyspaceRefusal)
    /// This node can't serve the watch; another one may.
    case failed(RequestError)
    /// Its reader closed it.
    case closed
}

/// The changes of a range, each once and in order. It is closed when it is released.
package final class Watcher: Sendable {
    /// The store's revision when the watch was opened.
    package let revision: UInt64
    private let hub: WatchHub
    private let id: UInt64
    private let rangeBytes: Int
    private let isClosed: Atomic<Bool> = Atomic(false)

    init(hub: WatchHub, id: UInt64, revision: UInt64, rangeBytes: Int) {
        self.hub = hub
        self.id = id
        self.revision = revision
        self.rangeBytes = rangeBytes
    }

    deinit { close() }

    /// Waits for the next events. Ask once at a time. After a failure the watch is over.
    package func next(_ completion: @escaping @Sendable (Result<WatchBatch, WatchEnd>) -> Void) {
        hub.pull(id, completion)
    }

    /// Gives back the last batch's events from the revision of one of them on. Call it before the next request.
    package func rewind(to revision: UInt64) { hub.rewind(id, to: revision) }

    /// Asks for a batch without events. It follows all events that this node has applied so far.
    package func requestProgress() { hub.requestProgress(id) }

    /// Ends the watch. A request that waits fails with `closed`.
    package func close() {
        if !isClosed.exchange(true, ordering: .relaxed) { hub.close(id, rangeBytes: rangeBytes) }
    }
}

extension KeyValueBatchService {
    /// Opens a watch on this node.
    /// - Parameter consistency: how fresh the node must be at the opening.
    package func watch(
        _ query: WatchQuery, consistency: ReadConsistency,
        completion: @escaping @Sendable (Result<Watcher, WatchEnd>) -> Void
    ) {
        if let problem = query.range.problem { return completion(.failure(.refused(problem))) }
        prepareWatch(consistency) { [self] readiness in
            if case .failure(let error) = readiness { return completion(.failure(.failed(error))) }
            guard let watches else { return completion(.failure(WatchHub.outOfService)) }
            watches.open(query, completion: completion)
        }
    }
}

// Charges the node's memory budget for the parts that never ask it for memory: the stores, which keep their own bounds,
// and the state of the groups. The other uses then have less to borrow. The count may wait for a store's lock, so it
// never runs in a turn of the host.
import Broker
import Cluster
import GroupService
import Storage
import Synchronization

/// Counts the stores and groups of one node. Any thread may use it.
package final class MemoryCensus: Sendable {
    /// The memory that an open group takes without its entries: Raft's state, its log's files, and its rows in the
    /// node's tables.
    static let groupBytes: Int = 16 << 10

    private let store: (any StorageEngine)?
    private let coordinators: ReplicatedGroups
    private let statuses: StatusTable
    private let topics: TopicTable
    private let counted: Mutex<(stores: MemoryGrant, groups: MemoryGrant)>

    init(
        store: (any StorageEngine)?, coordinators: ReplicatedGroups, statuses: StatusTable, topics: TopicTable,
        memory: MemoryBudget
    ) {
        (self.store, self.coordinators, self.statuses, self.topics) = (store, coordinators, statuses, topics)
        counted = Mutex((MemoryGrant(for: .store, in: memory), MemoryGrant(for: .partitions, in: memory)))
    }

    /// Counts again. Returns the memory of the stores' memtables, filled or prepared.
    @discardableResult
    package func take() -> Int {
        let all = coordinators.storeMemories + (store.map { [$0.memory] } ?? [])
        let storeBytes = all.reduce(0) { $0 + $1.usedBytes }
        let groupBytes = topics.partitions.reduce(statuses.count * Self.groupBytes) { $0 + $1.tableBytes }
        counted.withLock { counted in
            counted.stores.resize(to: storeBytes)
            counted.groups.resize(to: groupBytes)
        }
        return all.reduce(0) { $0 + $1.unwrittenBytes + $1.preparedBytes }
    }
}

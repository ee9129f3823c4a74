// The bytes that wait in a transport. The host reads them to hold entries back, long before the transport drops any.
import Synchronization

/// Counts the batches that a transport has queued. Any thread may use it.
package final class PeerBacklog: Sendable {
    /// Counts one batch for as long as it lives.
    package final class Share: Sendable {
        private let backlog: PeerBacklog
        private let bytes: Int
        private let grant: MemoryGrant

        fileprivate init(_ bytes: Int, of backlog: PeerBacklog) {
            (self.backlog, self.bytes) = (backlog, bytes)
            grant = MemoryGrant(bytes, for: .peers, in: backlog.memory)
            backlog.count.add(bytes, ordering: .relaxed)
        }

        deinit { backlog.count.subtract(bytes, ordering: .relaxed) }

        /// Records the capacity of the buffer that has taken the batch's place.
        package func noteBuffer(bytes: Int) { grant.resize(to: bytes) }
    }

    private let memory: MemoryBudget
    private let count: Atomic<Int> = Atomic(0)

    package init(memory: MemoryBudget) { self.memory = memory }

    var bytes: Int { count.load(ordering: .relaxed) }

    func add(_ bytes: Int) -> Share { Share(bytes, of: self) }
}

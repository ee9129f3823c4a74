// Tells the front ends of every protocol when answers and events fill their part of the memory budget. No request is
// refused then: watches pause, fetches shrink, and connections that hold a share and do not read are cut soon. Reads of
// large values wait only when the node is short of memory.
package import Cluster
import ServerConfig

/// The unsent bytes of all connections. Any thread may use it.
package final class OutputBudget: Sendable {
    /// The most unsent bytes of a node to its clients; a small memory budget allows less. When they are spent, watches
    /// and etcd's other streams pause on connections that hold a share. Large writes of HTTP watches wait from half of
    /// it on. A message that many connections share counts for each.
    package static let defaultBytesMax: Int = 256 << 20
    /// How long a client that holds a share may not read while the budget is spent, or while a large answer waits for
    /// memory. Then its connection is cut, or its gRPC call is reset. For a large write of an HTTP watch, this applies
    /// as soon as half of the budget is spent.
    package static let holdSecondsMax: Int = 5

    package let memory: MemoryBudget
    private let ownBytesMax: Int

    package init(bytesMax: Int = OutputBudget.defaultBytesMax, memory: MemoryBudget = .unlimited) {
        (ownBytesMax, self.memory) = (bytesMax, memory)
    }

    package var bytesMax: Int { min(ownBytesMax, exhaustedBytes) }
    /// From this many used bytes on, reads of large values wait.
    var exhaustedBytes: Int { memory.limitBytes(of: .answers) }
    package var usedBytes: Int { memory.usedBytes(of: .answers) }
    package var availableBytes: Int { max(0, bytesMax - usedBytes) }
    package var isSpent: Bool { usedBytes >= bytesMax }
    /// Whether a client that does not read keeps memory from others.
    var isWanted: Bool { isSpent || memory.waitingCount(for: .answers) > 0 }
    /// Whether half of the budget is used. From then on, output waits if it can do so without holding memory.
    package var isHalfSpent: Bool { usedBytes >= bytesMax / 2 }

    package func change(by bytes: Int) { memory.change(.answers, by: bytes) }
}

/// The unsent bytes of one connection, on its event loop. The node counts them in whole steps, so small answers touch
/// no shared counter.
package final class UnsentBytes {
    /// The unit in which a connection's unsent bytes count. A connection with fewer holds no share of the budget.
    static let stepBytes: Int = 16 * 1024

    package private(set) var count: Int = 0
    private let budget: OutputBudget
    private var share: Int = 0

    package init(in budget: OutputBudget) { self.budget = budget }

    deinit { budget.change(by: -share) }

    /// Whether the node's budget is spent or somebody waits for it, and this connection holds a part of it.
    package var isOverBudget: Bool { share > 0 && budget.isWanted }

    package func change(by bytes: Int) {
        count += bytes
        assert(count >= 0, "more was sent than was queued")
        let steps = count - count % Self.stepBytes
        guard steps != share else { return }
        budget.change(by: steps - share)
        share = steps
    }
}

// A client that writes numbered keys through the nodes' HTTP listeners while a test does something to the cluster.
import Foundation
import Synchronization

/// Writes `w1`, `w2`, … one after the other until it is told to stop.
package final class NumberedWriter: @unchecked Sendable {
    // Unchecked: the nodes are only asked for their ports, which never change; the rest is locked.
    private let nodes: [TestNode]
    private let retries: Bool
    private let state = Mutex((running: true, acknowledged: [Int](), failed: 0, last: Date(), longestGap: 0.0))
    private let finished = DispatchSemaphore(value: 0)

    /// - Parameter retries: a write that fails is sent to the next node, until one takes it.
    package init(_ nodes: [TestNode], retries: Bool = false) {
        self.nodes = nodes
        self.retries = retries
        Thread.detachNewThread { [self] in
            var (number, attempt) = (1, 0)
            while state.withLock(\.running) {
                attempt += 1
                let status = try? self.nodes[attempt % self.nodes.count].set("w\(number)", "v\(number)")
                state.withLock { state in
                    guard status == 200 else {
                        state.failed += 1
                        return
                    }
                    state.acknowledged.append(number)
                    state.longestGap = max(state.longestGap, Date().timeIntervalSince(state.last))
                    state.last = Date()
                }
                if status == 200 || !self.retries { number += 1 }
            }
            finished.signal()
        }
    }

    /// Numbers that were acknowledged so far.
    package var acknowledged: [Int] { state.withLock(\.acknowledged) }

    /// The longest time between two consecutive acknowledgements, in seconds.
    package var longestGap: Double { state.withLock(\.longestGap) }

    /// Waits for the write under way. Later calls return the same.
    package func stop() -> (acknowledged: [Int], failed: Int) {
        state.withLock { $0.running = false }
        finished.wait()
        finished.signal()
        return state.withLock { ($0.acknowledged, $0.failed) }
    }
}

// The node's budget for answers of etcd's API that wait for their clients. Spending it refuses nobody: connections that
// hold a share get no further watch events, and those that do not read lose their answers soon.
import Synchronization

/// The unsent bytes of one connection, on its event loop. The node counts whole steps, so small answers share nothing.
package final class UnsentBytes {
    /// A message that many streams share counts for each.
    static let nodeBytesMax: Int = 256 * 1024 * 1024
    static let stepBytes: Int = 256 * 1024
    /// How long a client may not read while it ``isOverBudget``.
    package static let holdSecondsMax: Int = 5

    package private(set) var count: Int = 0
    private let service: EtcdService
    private var share: Int = 0

    package init(_ service: EtcdService) { self.service = service }

    deinit { service.unsentBytes.subtract(share, ordering: .relaxed) }

    /// Whether the node's budget is spent, and this connection holds a part of it.
    package var isOverBudget: Bool { share > 0 && service.unsentBytes.load(ordering: .relaxed) >= Self.nodeBytesMax }

    package func change(by bytes: Int) {
        count += bytes
        let steps: Int = count - count % Self.stepBytes
        guard steps != share else { return }
        service.unsentBytes.add(steps - share, ordering: .relaxed)
        share = steps
    }
}

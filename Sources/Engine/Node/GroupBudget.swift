// Limits the partitions of a node. Each keeps files open, and a node without free descriptors can neither accept a
// connection nor roll a log. The controller's leader refuses a topic beyond its own budget. A node with a smaller
// budget opens as many partitions as fit and reports the others as out of service, until some are deleted.
import Cluster
import Synchronization

/// Counts the partitions that are open. Safe from every thread.
package final class GroupBudget: Sendable {
    /// Descriptors that an open group keeps: the newest segment of its log, and its term and vote.
    package static let descriptorsPerGroup = 2

    /// Returns how many partitions fit in a file descriptor limit.
    ///
    /// A quarter of the descriptors, at least 256, is reserved for connections, store tables and files being read.
    package static func partitions(within descriptors: UInt64) -> Int {
        let kept = max(descriptors / 4, 256)
        return Int(clamping: (descriptors - min(kept, descriptors)) / UInt64(descriptorsPerGroup))
    }

    private let groupsMax: Int?
    private let open = Mutex<Set<GroupID>>([])

    init(groupsMax: Int?) {
        self.groupsMax = groupsMax
    }

    /// Reserves a slot for a group unless it has one; false if none is left.
    func admit(_ group: GroupID) -> Bool {
        guard let groupsMax else { return true }
        return open.withLock { open in
            guard open.contains(group) || open.count < groupsMax else { return false }
            open.insert(group)
            return true
        }
    }

    func release(_ group: GroupID) {
        guard groupsMax != nil else { return }
        open.withLock { _ = $0.remove(group) }
    }

    /// The outage reason for a group that was not admitted.
    var refusal: String {
        "this node may hold \(groupsMax ?? 0) partitions by its limit of open files; raise it (ulimit -Hn, "
            + "LimitNOFILE) and "
            + "restart the node"
    }
}

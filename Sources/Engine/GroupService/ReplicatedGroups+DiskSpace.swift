// Consumer groups on a nearly full disk. Records must be consumed before they can be deleted, so groups work on while
// new records are refused. Only when half of the reserve is used, new groups and new offsets are refused too.
import Cluster
import ConsumerGroups
package import Storage

extension ReplicatedGroups {
    static let diskIsFull: RequestError = .unavailable(
        "the disk of the coordinator is nearly full; new groups and new offsets are refused until space is free; "
            + "existing groups and deletions still work")

    package var storeMemories: [StoreMemory] { all.map(\.store.memory) }

    /// The bytes that the coordinators' stores hold only in memory.
    package var unwrittenBytes: Int { storeMemories.reduce(0) { $0 + $1.unwrittenBytes } }

    /// The refusal of a request that would add a group, an offset or metadata to a full disk.
    func refusal(ofAdding offsets: [OffsetToCommit], to group: String, in groups: GroupCoordinator) -> RequestError? {
        guard inbox.diskRoom == .full else { return nil }
        let grows = offsets.contains { offset in
            guard let stored = groups.committedOffset(of: group, offset.partition) else { return true }
            return offset.metadata.utf8.count > stored.value.metadata.utf8.count
        }
        return grows || groups.spelling(of: group) == nil ? Self.diskIsFull : nil
    }
}

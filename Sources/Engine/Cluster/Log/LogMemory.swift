// How the groups of a node share the memory for their logs. Entries that are not written or not applied yet must stay,
// so proposals wait while there are too many. All other entries are a cache, which takes at most half of the share.
import Raft

final class LogMemory {
    /// Nanoseconds between sweeps. A group without a new entry between two sweeps drops its cached entries, and reads
    /// them from disk if needed. If a follower acknowledges nothing for that long, its entries stop counting in the
    /// peer's ``SendWindow``, and their group sends no more until the follower answers.
    static let sweepInterval: UInt64 = 1_000_000_000

    /// Nanoseconds for which a partition that has stopped asking keeps its place as the next to overdraw.
    private static let claimLifetime: UInt64 = 100_000_000

    private let memory: MemoryBudget
    /// The one partition that may propose beyond the limit, until its entries are applied or the next sweep comes.
    private weak var overdrawn: Group?
    /// Of the partitions that wait to overdraw, the one whose first proposal times out first.
    private var next: (group: GroupID, deadline: UInt64, askedAt: UInt64)?

    init(_ memory: MemoryBudget) { self.memory = memory }

    /// Whether groups may keep entries that they could read back from disk.
    var hasSpace: Bool { memory.usedBytes(of: .log) <= memory.shareBytes(of: .log) / 2 }

    /// The bytes of committed entries that a follower keeps until it applies them.
    var unappliedBytesMax: Int { min(LogTail.nodeBytesMax, memory.shareBytes(of: .log) / (hasSpace ? 2 : 8)) }

    /// The bytes that a leader may propose now; 0 if it must wait. Its first proposal is never split, even if it is
    /// larger.
    ///
    /// Entries without a quorum can fill the memory for any time. So a group whose own entries are all applied still
    /// advances: a group that is no partition advances at once, and partitions advance one at a time, in
    /// the order of their deadlines.
    func proposableBytes(in group: Group, first: Int, deadline: UInt64, now: UInt64) -> Int {
        let (available, small) = (memory.availableBytes(for: .log), MemoryBudget.smallBytesMax)
        if available > 0 { return available }
        group.evict()
        if first <= small, group.log.memoryBytes <= small { return small }
        guard Self.isApplied(group) else { return 0 }
        if group.id < .firstPartition { return max(small, memory.shareBytes(of: .log) / 16) }
        if let next, next.group != group.id, next.deadline <= deadline, now < next.askedAt + Self.claimLifetime {
            return 0
        }
        next = (group.id, deadline, now)
        guard overdrawn.map(Self.isApplied) ?? true else { return 0 }
        (overdrawn, next) = (group, nil)
        return small
    }

    private static func isApplied(_ group: Group) -> Bool { group.applier.applied == group.core.lastIndex }

    func sweep() { overdrawn = nil }
}

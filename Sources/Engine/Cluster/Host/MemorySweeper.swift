// Once a second, gives back the memory of idle groups and pools, and the window space of stalled followers. It wakes
// no group.

final class MemorySweeper: HostPart {
    let context: HostContext
    private let groups: GroupTable
    private var nextSweep: UInt64 = 0
    /// The pools that have received chunks, each with the time of its last one.
    private var pools: [(pool: ChunkPool, usedAt: UInt64)] = []

    init(context: HostContext, groups: GroupTable) { (self.context, self.groups) = (context, groups) }

    func noteUse(of pool: ChunkPool) {
        pools.removeAll { $0.pool === pool }
        pools.append((pool, now))
    }

    /// Returns the groups that may have evicted entries.
    func tick() -> [Group] {
        guard now >= nextSweep else { return [] }
        nextSweep = now + LogMemory.sweepInterval
        context.windows.setPeerCount(context.otherMembers.count)
        context.logMemory.sweep()
        pools.removeAll { now - $0.usedAt >= LogMemory.sweepInterval && $0.pool.releaseIfUnused() }
        for group in schedule.awake { group.ask { group.followers.findStalled(&$0, of: group) } }
        return groups.sweep()
    }
}

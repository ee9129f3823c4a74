// The statistics of a simulated run.

/// Event counts of a run, which show that the faults really occur.
package struct SimulationCounts: Sendable {
    var elections = 0
    var commits = 0
    var cuts = 0
    var crashes = 0
    var lostJobs = 0
    var snapshots = 0
    var readsServed = 0
    var readsDropped = 0
    var transfers = 0
    var pendingReads = 0
    var dropped = 0
    var changes = 0
    var changesApplied = 0
    var pauses = 0
    var leaseReads = 0
    var cutLinks = 0
    var messagesLost = 0
    var losses = 0
    var recoveries = 0
    /// The longest time that the liveness check took, in ticks.
    var liveTicksMax = 0
    /// Ticks of simulated time at the first node.
    package var ticks = 0

    package init() {}

    /// Name and value of each, in a fixed order.
    package var all: [(name: String, value: Int)] {
        [
            ("elections", elections), ("commits", commits), ("cuts", cuts), ("crashes", crashes),
            ("lost_jobs", lostJobs), ("snapshots", snapshots), ("reads_served", readsServed),
            ("reads_dropped", readsDropped), ("transfers", transfers), ("pending_reads", pendingReads),
            ("dropped", dropped), ("changes", changes), ("changes_applied", changesApplied), ("pauses", pauses),
            ("lease_reads", leaseReads), ("cut_links", cutLinks), ("messages_lost", messagesLost), ("losses", losses),
            ("recoveries", recoveries), ("live_ticks_max", liveTicksMax), ("ticks", ticks),
        ]
    }

    /// The total number of injected faults.
    package var faults: Int { crashes + lostJobs + pauses + cutLinks + messagesLost + pendingReads }

    package mutating func add(_ other: SimulationCounts) {
        elections += other.elections
        commits += other.commits
        cuts += other.cuts
        crashes += other.crashes
        lostJobs += other.lostJobs
        snapshots += other.snapshots
        readsServed += other.readsServed
        readsDropped += other.readsDropped
        transfers += other.transfers
        pendingReads += other.pendingReads
        dropped += other.dropped
        changes += other.changes
        changesApplied += other.changesApplied
        pauses += other.pauses
        leaseReads += other.leaseReads
        cutLinks += other.cutLinks
        messagesLost += other.messagesLost
        losses += other.losses
        recoveries += other.recoveries
        liveTicksMax = max(liveTicksMax, other.liveTicksMax)
        ticks += other.ticks
    }
}

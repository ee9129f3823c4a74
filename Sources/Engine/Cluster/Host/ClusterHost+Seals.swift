// Seals idle logs (see `SealTimer`) and sets the durability of their entries.
public import FileIO
import Raft

extension ClusterHost {
    /// The most logs sealed per tick, so that seals don't crowd out writes. The lower limit applies during elections,
    /// whose votes wait for the same disk.
    static let sealsPerTickMax = 32
    static let sealsPerTickInElections = 1
    /// The most ticks over which the seals of busy logs are spread.
    static let busySealTicks: Int = 500

    /// The end of a group's log is not sealed: something became durable, or a crash left it so.
    func noteUnsealed(_ group: Group) {
        if !group.seals.isUnsealed { unsealed.append(group) }
        group.noteUnsealed()
    }

    /// Sets how durable a group's new entries must be before this node acknowledges them. Call it on the host's thread.
    public func setDurability(_ durability: WriteDurability, of id: GroupID) { group(id)?.log.durability = durability }

    /// Seals idle logs and records the durable position of busy ones. Called on every tick.
    func sealIdleLogs() {
        guard unsealed.contains(where: { $0.seals.isDue(now: now, allowsBusy: true) }) else { return }
        let isSeeking = schedule.awake.contains { $0.core.leader == nil }
        var left = isSeeking ? Self.sealsPerTickInElections : Self.sealsPerTickMax
        // A topic's logs become busy together, and their appends wait behind their seals. So those are spread out.
        var busyLeft = 1 + unsealed.count / Self.busySealTicks
        unsealed.removeAll { group in
            guard left > 0, let seal = group.sealIfDue(allowsBusy: busyLeft > 0) else { return false }
            if seal == .floor { busyLeft -= 1 }
            left -= 1
            return !group.seals.isUnsealed
        }
    }

    /// Seals every running group's unsealed log, unless storage has failed. Call it at shutdown, after the last append.
    public func sealLogs() {
        guard failure == nil else { return }
        for group in unsealed {
            group.log.seal(.end)
            var requests: [StorageRequest] = []
            group.log.drainRequests(into: &requests)
            for request in requests { environment.submit(request) }
        }
        unsealed = []
    }
}

// Decides when a host ticks, and which ticks carry the node's heartbeat. Times are nanoseconds on the host's clock.

final class TickClock {
    /// The most ticks that one turn catches up on. A longer gap counts as a pause, and the missed ticks are dropped. A
    /// starved host must first read its queued messages, or it would campaign against a live leader.
    static let ticksPerTurnMax: UInt64 = 2
    /// Ticks between heartbeats of a node whose groups all sleep. With the default loss time, three heartbeats fit into
    /// the time after which peers consider it lost.
    static let idleHeartbeatTicks: Int = 7

    private let interval: UInt64
    /// When the next tick is due; 0 before the first turn.
    private(set) var next: UInt64 = 0
    private var ticksToHeartbeat: Int = 0

    init(interval: UInt64) { self.interval = interval }

    /// Returns how late the next tick is, if that counts as a pause of the process.
    func beginTurn(now: UInt64) -> UInt64? {
        if next == 0 { next = now + interval }
        return now >= next && (now - next) / interval >= Self.ticksPerTurnMax ? now - next : nil
    }

    func runDue(now: UInt64, _ tick: () -> Void) {
        var count: UInt64 = 0
        while now >= next, count < Self.ticksPerTurnMax {
            count += 1
            next += interval
            tick()
        }
        if now >= next { next = now + interval }
    }

    /// Counts a tick. If it carries a heartbeat, the next one follows after `ticks`, but no later than on an idle node,
    /// because transports expect node heartbeats whatever the groups' interval is.
    func isHeartbeatDue(thenAfter ticks: Int) -> Bool {
        ticksToHeartbeat -= 1
        guard ticksToHeartbeat <= 0 else { return false }
        ticksToHeartbeat = min(ticks, Self.idleHeartbeatTicks)
        return true
    }

    /// Skips the ticks before the next heartbeat, for a node that has nothing else to do.
    func skipToHeartbeat(now: UInt64) {
        guard ticksToHeartbeat > 1, next <= now + interval else { return }
        next += UInt64(ticksToHeartbeat - 1) * interval
        ticksToHeartbeat = 1
    }

    /// Stops skipping ticks, because the node has work again.
    func resume(now: UInt64) { next = min(next, now + interval) }
}

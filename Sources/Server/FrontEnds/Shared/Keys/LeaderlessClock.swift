// Tells streams that their node has been without a leader for too long, so that their clients go to another member. An
// ordinary election must not end a stream, and no stream needs a timer of its own.
package import NIOCore

/// The streams of one event loop that need a leader.
package final class LeaderlessClock {
    private struct Entry {
        let addedTick: Int
        let ticksMax: Int
        let expire: () -> Void
    }

    private static let ticksPerSecond: Int = 4

    private let loop: any EventLoop
    private let hasLeader: () -> Bool
    private var entries: [ObjectIdentifier: Entry] = [:]
    private var ticks: Int = 0
    private var lastTickWithLeader: Int = 0
    private var isTickDue: Bool = false

    package init(on loop: any EventLoop, hasLeader: @escaping () -> Bool) {
        self.loop = loop
        self.hasLeader = hasLeader
    }

    /// - Parameter expire: runs at each tick while the stream has lacked a leader for `seconds` or longer.
    package func add(_ stream: AnyObject, seconds: Int, expire: @escaping () -> Void) {
        entries[ObjectIdentifier(stream)] = Entry(
            addedTick: ticks, ticksMax: seconds * Self.ticksPerSecond, expire: expire)
        scheduleTick()
    }

    package func remove(_ stream: AnyObject) { entries[ObjectIdentifier(stream)] = nil }

    private func scheduleTick() {
        guard !isTickDue, !entries.isEmpty else { return }
        isTickDue = true
        loop.assumeIsolated().scheduleTask(in: .milliseconds(Int64(1000 / Self.ticksPerSecond))) { self.tick() }
    }

    private func tick() {
        isTickDue = false
        ticks += 1
        if hasLeader() {
            lastTickWithLeader = ticks
        } else {
            let due = entries.values.filter { ticks - max($0.addedTick, lastTickWithLeader) >= $0.ticksMax }
            for entry in due { entry.expire() }
        }
        scheduleTick()
    }
}

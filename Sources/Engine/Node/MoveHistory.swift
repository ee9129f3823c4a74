// How fast moves have lately finished, as this node has seen in the controller's log. Moves that give way to clients,
// or that a slow disk holds up, take longer than their bytes suggest.
import Broker
import Synchronization

final class MoveHistory: Sendable {
    /// The seconds that are remembered, and the fewest moves and seconds that give a rate.
    private static let windowSeconds: UInt64 = 30
    private static let movesMin: Int = 10
    private static let secondsMin: UInt64 = 5

    private struct State {
        /// The moving partitions of each topic that has some.
        var moving: [UInt64: Int] = [:]
        /// The moves that have finished in each second of the window.
        var finished: [UInt64: Int] = [:]
    }

    private let state: Mutex<State> = Mutex(State())
    private let clock: @Sendable () -> UInt64

    /// - Parameter clock: monotonic nanoseconds.
    init(clock: @escaping @Sendable () -> UInt64) { self.clock = clock }

    private var second: UInt64 { clock() / 1_000_000_000 }

    func note(_ change: ControllerState.Change) {
        let now = second
        state.withLock { state in
            if let deleted = change.deleted { state.moving[deleted.id] = nil }
            for topic in change.topics {
                let count = topic.partitions.count(where: \.isMoving)
                let before = exchange(&state.moving[topic.id], with: count > 0 ? count : nil) ?? 0
                if before > count { state.finished[now, default: 0] += before - count }
            }
            state.finished = state.moving.isEmpty ? [:] : state.finished.filter { now < $0.key + Self.windowSeconds }
        }
    }

    /// Forgets the moves so far, because the rate has changed.
    func restart() { state.withLock { $0.finished = [:] } }

    /// Nil if too few moves have finished lately.
    var finishedPerSecond: Double? {
        let now = second
        let recent = state.withLock { $0.finished }.filter { now < $0.key + Self.windowSeconds }
        let count = recent.values.reduce(0, +)
        guard count >= Self.movesMin, let first = recent.keys.min(), now >= first + Self.secondsMin else { return nil }
        return Double(count) / Double(now + 1 - first)
    }
}

// How far the moves of partitions are, as one node estimates it from the controller's state and the leaders'
// announcements.
package import Raft

package struct MoveProgress: Hashable, Sendable {
    /// The rate of copies, in bytes a second, unless an operator has set one.
    package static let usualRate: UInt64 = CopyPace.usualRate
    /// The seconds that a leader needs for the steps of one move, and that the last move needs until it is reported.
    private static let stepSeconds: Double = 0.05
    private static let reportSeconds: Double = 2

    private struct Load: Hashable {
        var (sentBytes, receivedBytes, moves): (Double, Double, Double) = (0, 0, 0)
    }

    /// The partitions that are moving.
    package private(set) var count: Int = 0
    /// The partitions that have finished their moves since the oldest of the others began.
    package var finishedCount: Int = 0
    /// How many have lately finished in a second; nil if too few have.
    package var finishedPerSecond: Double?
    /// The moving partitions that have no leader, as far as this node knows.
    package private(set) var leaderlessCount: Int = 0
    /// The nodes that are to get a replica.
    package private(set) var receivers: Set<NodeID> = []
    private var loads: [NodeID: Load] = [:]

    package init() {}

    /// Counts a moving partition.
    /// - Parameter bytes: what its `newcomers` lack together.
    package mutating func add(ledBy leader: NodeID?, to newcomers: [NodeID], lacking bytes: UInt64) {
        count += 1
        receivers.formUnion(newcomers)
        guard let leader else { return leaderlessCount += 1 }
        loads[leader, default: Load()].moves += 1
        for node in newcomers {
            loads[leader, default: Load()].sentBytes += Double(bytes) / Double(newcomers.count)
            loads[node, default: Load()].receivedBytes += Double(bytes) / Double(newcomers.count)
        }
    }

    /// The bytes that are still to be copied.
    package var bytesLeft: UInt64 { Self.whole(loads.values.reduce(0) { $0 + $1.sentBytes }) }

    /// The time that the busiest node needs, if it keeps a rate of bytes a second; or more, if the latest moves were
    /// slower than that.
    package func secondsLeft(at rate: UInt64) -> UInt64 {
        let times = loads.values.map {
            max($0.sentBytes / Double(rate), $0.receivedBytes / Double(rate), $0.moves * Self.stepSeconds)
        }
        return Self.whole(max(times.max() ?? 0, finishedPerSecond.map { Double(count) / $0 } ?? 0) + Self.reportSeconds)
    }

    private static func whole(_ value: Double) -> UInt64 { UInt64(exactly: value.rounded()) ?? .max }
}

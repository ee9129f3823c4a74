// The faults of a chaos run, with their requirements and durations. `ChaosSchedule` chooses times and targets.
package import LoadCore
import UserInput

/// One thing that goes wrong.
package enum ChaosFault: String, Hashable, Sendable, CaseIterable {
    /// SIGKILL. With `--fault power-loss`, unsynced data is lost too.
    case kill
    /// SIGTERM.
    case graceful
    /// SIGSTOP. Behind the proxy, the catch-up traffic of a paused follower is counted.
    case pause
    /// Simulates dropped packets: connections stay open and silent, and resume when TCP would retransmit.
    case partition
    case partitionIn = "partition-in"
    case partitionOut = "partition-out"
    /// Connections of a node end and no new ones are made, as when a firewall refuses.
    case partitionClosed = "partition-closed"
    /// Two nodes can't reach each other, and both reach the rest.
    case bridge
    /// A node is cut off for a long time. Soon after it is back, another node is cut off, so that the quorum needs the
    /// healed links.
    case longCut = "long-cut"
    /// The traffic between a node and its peers is delayed.
    case slowLinks = "slow-links"
    /// All links have delay, jitter and retransmissions.
    case lossyLinks = "lossy-links"
    /// Connections of a node break again and again.
    case resets
    /// The wall clock is set back by an hour, and to the true time again.
    case clockBack = "clock-back"
    /// The wall clock is set forward by an hour, and to the true time again.
    case clockForth = "clock-forth"
    case diskStall = "disk-stall"
    /// Writes fail; the node has to stop rather than guess.
    case diskFull = "disk-full"
    /// The disk reports no free space. The node refuses records and keys; reads and deletions continue.
    case diskLow = "disk-low"
    /// A bit of a file flips while the node is down.
    case bitFlip = "bit-flip"
    /// The node is removed from the cluster, loses its folder, and is added as a new member. A follower is killed
    /// first; a leader is removed while it leads.
    case replace

    /// Whether the fault delays, loses or closes traffic. Only the proxy network can do that.
    var needsProxy: Bool { [.slowLinks, .lossyLinks, .resets, .partitionClosed].contains(self) }

    /// Needs servers whose wall clock can be set.
    package var needsFalseClock: Bool { self == .clockBack || self == .clockForth }

    /// The range of the fault's duration.
    package func seconds(_ target: ChaosTarget) -> ClosedRange<Double> {
        switch self {
        case .longCut: 5...60
        case .lossyLinks: 6...12
        case .clockBack, .clockForth: 2...5
        case .diskLow: 1...4
        case .pause where target == .follower: 3...10
        default: 0.3...2
        }
    }

    /// Parses a comma-separated list of fault names.
    package static func parse(_ words: String) throws(LoadGenError) -> Set<ChaosFault> {
        var faults: Set<ChaosFault> = []
        for word in TypedValue.list(words) {
            guard let fault = ChaosFault(typed: word) else {
                let known = allCases.map(\.rawValue).joined(separator: ", ")
                throw LoadGenError.usage("'\(word)' is not a chaos fault; use some of \(known)")
            }
            faults.insert(fault)
        }
        guard !faults.isEmpty else { throw LoadGenError.usage("--faults names no fault; leave it out for all of them") }
        return faults
    }
}

/// The nodes that a fault hits.
package enum ChaosTarget: String, Hashable, Sendable {
    case leader
    case follower
    /// The leader and as many others as make a majority.
    case majority
    case all
}

// The faults of a failover trial. Each hits one running node, usually the leader, and can be undone in bounded time. An
// embedded cluster supports all of them.

package enum LeaderFault: String, Hashable, Sendable, CaseIterable {
    /// SIGKILL; its sockets close, and clients and peers know at once.
    case kill
    /// SIGSTOP; its sockets stay open and silent.
    case pause
    /// Cut off from its peers; clients still reach it.
    case partition
    /// The node receives nothing from its peers, but they receive its messages.
    case partitionIn = "partition-in"
    /// The peers receive nothing from the node, but it receives their messages.
    case partitionOut = "partition-out"
    /// SIGTERM.
    case graceful
    /// SIGTERM and an immediate restart, as in an upgrade. It hits one node after the other, whether it leads or not.
    /// The trial lasts until the node has caught up, so that its return counts too.
    case rollingRestart = "rolling-restart"
    /// A transfer of key-value leadership, requested over HTTP. The only fault allowed on an external cluster.
    case transfer
    /// The node's disk completes no more writes or syncs, and reports no error.
    case diskStall = "disk-stall"

    package var needsPartitions: Bool { [.partition, .partitionIn, .partitionOut].contains(self) }

    /// The values of the servers' `--fault` that this fault needs.
    package var diskFaults: [String] { self == .diskStall ? ["disk-control"] : [] }

    /// Whether the node keeps running and answering during the fault.
    package var leavesNodeTalking: Bool { needsPartitions || self == .transfer || self == .diskStall }

    /// The node that is hit, in the words of a report.
    package var victim: String { self == .rollingRestart ? "each node in turn" : "the leader" }

    /// What happens to that node, in the words of a report.
    package var deed: String {
        switch self {
        case .kill: "killed"
        case .pause: "paused"
        case .partition: "cut off"
        case .partitionIn: "cut off from receiving"
        case .partitionOut: "cut off from sending"
        case .graceful: "told to stop"
        case .rollingRestart: "restarted"
        case .transfer: "asked to hand over"
        case .diskStall: "left with a stalled disk"
        }
    }
}

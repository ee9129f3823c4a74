// What a node asks of its operator when a group can't repair itself. The words of a message may change; its code stays.

/// The operator's step that a message asks for.
package enum Remedy: String, Sendable {
    /// Start the other nodes that have a replica, and read their logs.
    case startNodes
    /// Restart this node, because its controller is damaged, or reads fail although the files are whole.
    case restart
    /// Give the replica up, although the intact replicas may be older.
    case rebuild
    /// Continue without the data that the replica has lost.
    case acceptLoss
    /// Assign the partition to this node alone, and then accept the loss, because its other replicas never caught up.
    case reassign
    /// Restore a backup, or make a new cluster from what this node can read, because no replica is intact.
    case recover
    /// Remove the member and add it again with an empty folder, because it has lost a term and a vote.
    case replaceMember
    /// Write the list of the node's groups anew.
    case rewriteRegistry
}

/// A node's call for its operator.
package struct Advice: Hashable, Sendable {
    /// The replica's name in commands, such as `keyvalue` or `events-3`.
    package let replica: String
    package let remedy: Remedy

    package init(replica: String, remedy: Remedy) { (self.replica, self.remedy) = (replica, remedy) }
}

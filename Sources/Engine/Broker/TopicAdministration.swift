// What the changes of existing topics report to the front ends.
package import Cluster

/// A change of the nodes that hold a partition.
package struct ReplicaMove: Hashable, Sendable {
    /// The topic's name.
    package var topic: String
    /// The partition's number.
    package var partition: UInt32
    /// The node names before the move, the preferred leader first.
    package var before: [String]
    /// The node names after the move, the preferred leader first.
    package var after: [String]
}

extension RequestError.Invalid {
    /// Given replicas are missing, repeat a node, or name one that can't hold a replica.
    package static let invalidAssignment: Self = Self(rawValue: 46)
    /// There is no move to cancel.
    package static let notMoving: Self = Self(rawValue: 47)
}

// Identifies a partition for a member of a consumer group.

/// A partition. The topic id tells topics of the same name apart.
struct OwnedPartition: Hashable, Comparable, Sendable {
    var topic: String
    var topicID: UInt64
    var number: UInt32

    static func < (left: Self, right: Self) -> Bool {
        (left.topic, left.topicID, left.number) < (right.topic, right.topicID, right.number)
    }
}

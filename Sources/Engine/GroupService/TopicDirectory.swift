// What consumer groups need to know of the topics around them.
package import Cluster
package import ConsumerGroups

/// The topics of a cluster, as far as this node has applied the controller's log. Any thread; returns at once.
package protocol TopicDirectory: AnyObject, Sendable {
    /// The Raft groups of the internal topic by partition; empty while it does not exist.
    var coordinators: [GroupID] { get }

    /// Creates the internal topic if it does not exist.
    func createCoordinators(completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Waits until this node knows every topic that was created before the call.
    func catchUp(completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Returns a group's leader, or else a node that may know it; nil if that would be this node.
    func leader(of group: GroupID) -> MemberAddress?

    /// Describes a topic; nil when this node knows none with this name.
    func layout(of topic: String) -> TopicLayout?

    /// Finds a partition by the name of its topic.
    /// - Throws: the broker's refusal when this node knows no such partition.
    func partition(_ number: UInt32, of topic: String) throws(RequestError) -> TopicPartition

    /// The name of a topic; nil when this node knows none with this id.
    func name(of id: UInt64) -> String?

    /// The ids of all topics, and the highest id that this node can know. A higher id belongs to a newer topic.
    var topicIDs: (known: Set<UInt64>, newest: UInt64) { get }

    /// A number that changes whenever a topic is created, changed or deleted.
    var version: UInt64 { get }

    /// Whether this is the topic of the coordinators, which no pattern matches.
    func isInternal(_ topic: String) -> Bool

    /// The offsets of a partition that can be read; nil when this node does not know them.
    func offsets(of partition: TopicPartition) -> Range<UInt64>?
}

extension Coordinator {
    /// The number of partitions of the internal topic. It determines each group's coordinator, so it never changes.
    package static let count: UInt32 = 16

    /// The partition that a group belongs to: FNV-1a of the name's UTF-8, folded to 32 bits, modulo `count`.
    package static func number(for group: String, among count: Int) -> Int {
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        for byte in group.utf8 { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01b3 }
        return Int((hash ^ (hash >> 32)) & 0xffff_ffff) % max(count, 1)
    }
}

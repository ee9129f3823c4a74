// A partition that the controller has assigned to this node: its names, its files and its members.
import Broker
import Cluster
import FileIO
import Raft

struct HeldPartition: Hashable, Sendable {
    let topic: String
    let number: UInt32
    let group: GroupID
    /// The members with which the group began.
    let initial: GroupMembership
    /// This node has held the partition since its creation, so it may vote at once.
    let isFounder: Bool
    let hasNumberedFiles: Bool
    /// It coordinates consumer groups; its state is in a store.
    let isCoordinator: Bool
    var settings: TopicSettings
    /// The group's desired members; nil means all members of the cluster.
    var target: GroupTarget?
    /// The other nodes that hold a replica; nil if any member may.
    var peers: [NodeID]?
    /// What helps if this replica is damaged, and no other one is intact.
    var lastResort: Remedy = .recover
    /// False while the assignment may be outdated. Any member may then have a replica, or none.
    var isConfirmed: Bool = true

    /// Nil if the partition is not assigned to `node`.
    init?(_ number: UInt32, of topic: TopicRecord, on node: NodeID) {
        guard topic.isHeld(number, by: node), number < topic.partitionCount else { return nil }
        let record = topic.partitions[Int(number)]
        self.topic = topic.name
        self.number = number
        group = record.group
        initial = record.initial
        isFounder = topic.isEverywhere || record.founders.contains(node)
        hasNumberedFiles = topic.hasNumberedFiles
        isCoordinator = topic.isInternal
        settings = topic.settings
        target = topic.target(of: number)
        peers = target.map { ($0.voters + $0.learners + $0.leaving).filter { $0 != node } }
        if !record.replicas.isEmpty, !record.founders.contains(where: { $0 != node && record.isHeld(by: $0) }) {
            lastResort = record.replicas.count == 1 ? .acceptLoss : record.isMoving ? .reassign : .recover
        }
    }

    /// Describes a partition that still has files here but is no longer assigned to this node.
    /// - Parameters:
    ///   - stem: its name in the registry.
    ///   - owners: the folders' owner files, used when the stem lacks the title or the group number.
    init?(leftAs stem: String, owners: [LogOwner]) {
        let parts = stem.split(separator: "@", omittingEmptySubsequences: false)
        var title = String(parts[0])
        var group = parts.count == 2 ? UInt64(parts[1]).map(GroupID.init(rawValue:)) : nil
        if title.isEmpty || group == nil {
            guard let owner = owners.first(where: { $0.group == group || $0.title == title }) else { return nil }
            (title, group) = (owner.title, owner.group)
        }
        guard let group, let dash = title.lastIndex(of: "-"), let number = UInt32(title[dash...].dropFirst()) else {
            return nil
        }
        topic = String(title[..<dash])
        self.number = number
        self.group = group
        hasNumberedFiles = parts.count == 2
        initial = GroupMembership(configuration: Configuration(voters: []), version: 0)
        isFounder = false
        isCoordinator = topic == TopicRecord.consumerGroups
        settings = TopicSettings()
    }

    /// How durable its entries are before this node acknowledges them.
    /// - Parameter usual: the node's configured durability.
    func durability(orElse usual: WriteDurability) -> WriteDurability {
        settings.flush == .sync ? usual : .process
    }

    /// Whether no other node holds a replica, not even one that is joining or leaving.
    var isOnlyReplica: Bool { peers?.isEmpty == true }

    var unconfirmed: HeldPartition {
        var held = self
        (held.isConfirmed, held.lastResort) = (false, .recover)
        return held
    }

    /// The name used in messages and for its folder.
    var title: String { "\(topic)-\(number)" }

    /// The stem of its files below `node/raft`, and its name in the registry.
    var stem: String { Self.stem(of: title, group: group, isNumbered: hasNumberedFiles) }

    /// The longest stem: a file name has 255 bytes, and `.members.tmp` follows.
    private static let stemBytesMax = 255 - ".members.tmp".utf8.count

    /// Builds a stem such as `events-3@21`. Omits the title if a file name would be too long, and the group number for
    /// topics from older versions. Stems are unique: topic names contain no `@`, and the digits after a title's last
    /// `-` are the partition number.
    static func stem(of title: String, group: GroupID, isNumbered: Bool) -> String {
        let stem = isNumbered ? "\(title)@\(group.rawValue)" : title
        return stem.utf8.count <= stemBytesMax ? stem : "@\(group.rawValue)"
    }
}

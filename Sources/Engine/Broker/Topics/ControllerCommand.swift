// The commands of the controller's log. Each begins with a byte that names its kind, and some need a feature level
// (``ControllerCommand/requiredLevel``). Docs/Formats/controller.md has them field by field. Decoding trusts nothing.
package import AccessControl
import Base
package import Cluster
package import Raft
import Synchronization

/// A command to the controller.
package enum ControllerCommand: Hashable, Sendable {
    /// Creates a topic with a replica on every member, as versions before feature level 2 do.
    case createTopic(name: String, partitions: UInt32)
    /// Changes the cluster's membership.
    case membership(MembershipCommand)
    /// Records that all members can read commands up to this level; see `FeatureLevel`.
    case featureLevel(UInt32)
    /// Changes topics or their replicas.
    case topics(TopicCommand)
    /// Changes users or roles.
    case access(AccessChange)

    private static let createTopicTag: UInt8 = 1
    private static let accessTag: UInt8 = 15

    /// The feature level that the cluster needs before this command may be proposed.
    package var requiredLevel: UInt32 {
        switch self {
        case .topics(let command): command.requiredLevel
        case .access: FeatureLevel.oldest
        case .createTopic, .membership, .featureLevel: 0
        }
    }

    /// The command's bytes, little endian. `createTopic` is `u8 1 | u32 partitions | name in UTF-8`.
    package var encoded: [UInt8] {
        switch self {
        case .createTopic(let name, let partitions):
            var writer = ByteWriter()
            writer.write(Self.createTopicTag)
            writer.write(partitions)
            writer.bytes.append(contentsOf: name.utf8)
            return writer.bytes
        case .membership(let command): return command.encoded
        case .featureLevel(let level): return FeatureLevel.command(raisingTo: level)
        case .topics(let command): return command.encoded
        case .access(let change): return [Self.accessTag] + change.encoded
        }
    }

    /// Decodes a command; nil if it is malformed or unknown.
    package init?(_ bytes: ArraySlice<UInt8>) {
        guard let tag = bytes.first else { return nil }
        if MembershipCommand.tags.contains(tag) {
            guard let command = MembershipCommand(bytes) else { return nil }
            self = .membership(command)
        } else if TopicCommand.tags.contains(tag) || TopicCommand.laterTags.contains(tag) {
            guard let command = TopicCommand(bytes) else { return nil }
            self = .topics(command)
        } else if tag == Self.accessTag {
            guard let change = AccessChange(encoded: bytes.dropFirst()) else { return nil }
            self = .access(change)
        } else if let level = FeatureLevel.level(in: bytes) {
            self = .featureLevel(level)
        } else {
            var reader = ByteReader(bytes.dropFirst())
            guard tag == Self.createTopicTag, let partitions = reader.read(UInt32.self), !reader.isAtEnd,
                let name = String(validating: reader.rest, as: UTF8.self)
            else { return nil }
            self = .createTopic(name: name, partitions: partitions)
        }
    }
}

/// A change to topics or their replicas. Commands refer to topics by id, so a late command never affects a new topic
/// with the same name.
package enum TopicCommand: Hashable, Sendable {
    /// Creates a topic. The replication factor is at least 1; a cluster with fewer voters uses all of them.
    case create(name: String, partitions: UInt32, replicationFactor: UInt32, settings: TopicSettings)
    /// Deletes a topic.
    case delete(id: UInt64)
    /// Raises a topic's number of partitions to `count`.
    case addPartitions(id: UInt64, count: UInt32)
    /// Changes settings, and the replication factor unless that is 0.
    case change(id: UInt64, replicationFactor: UInt32, settings: [TopicSettings.Change])
    /// Gives one partition to these nodes, the preferred leader first.
    case place(id: UInt64, partition: UInt32, replicas: [NodeID])
    /// Spreads the replicas of all topics evenly.
    case balance
    /// Reports groups that have reached their desired membership. Removed nodes may then delete their replicas.
    case reached([ReachedTarget])
    /// Sets a node's rack; an empty name clears it. Later placements spread replicas over different racks.
    case rack(NodeID, String)
    /// Reserves producer ids for the proposing node to assign. The result is the first id.
    case allocateProducers(count: UInt32)
    /// Creates a topic with these nodes for each partition, the preferred leader first.
    case createAssigned(name: String, replicas: [[NodeID]], settings: TopicSettings)
    /// Raises a topic's number of partitions to `count`, with these nodes for each new one.
    case addAssigned(id: UInt64, count: UInt32, replicas: [[NodeID]])
    /// Moves partitions, all or none. An empty list of nodes cancels a partition's move. If all partitions then have
    /// equally many replicas, that becomes the topic's replication factor.
    case reassign(id: UInt64, replicas: [UInt32: [NodeID]])
    /// Carries out `create` or `addPartitions`, and uses these nodes only if the other voters are too few.
    indirect case avoiding([NodeID], TopicCommand)
    /// Sets the bytes a second at which each node copies to new replicas; 0 restores the default.
    case throttle(bytesPerSecond: UInt64)

    /// The first byte of an encoded command from before feature level 9.
    package static let tags: ClosedRange<UInt8> = 6...14
    static let laterTags: ClosedRange<UInt8> = 17...21
    /// Producer ids that one command may set aside.
    package static let producersMax: UInt32 = 1_000_000
    /// The maximum length of a rack name, in bytes. A command with a longer name is refused.
    package static let rackBytesMax = 255

    /// The feature level that the cluster needs before this command may be proposed.
    var requiredLevel: UInt32 {
        switch self {
        case .create(let name, _, _, let settings), .createAssigned(let name, _, let settings):
            settings[.retentionMilliseconds] == nil && name != TopicRecord.consumerGroups
                ? FeatureLevel.lastingRecords : settings.changes.map(\.requiredLevel).reduce(FeatureLevel.oldest, max)
        case .change(_, _, let changes): changes.map(\.requiredLevel).reduce(FeatureLevel.oldest, max)
        case .avoiding: FeatureLevel.livePlacement
        case .throttle: FeatureLevel.chosenPlacement
        default: FeatureLevel.oldest
        }
    }

    /// This command, made to avoid the members with which a node has no contact.
    package func avoidingSilentMembers(of inbox: HostInbox) -> TopicCommand {
        let silent = inbox.counters.silentMembers.withLock { $0 }
        return silent.isEmpty || !inbox.allows(FeatureLevel.livePlacement) ? self : .avoiding(silent, self)
    }

    private static func text(_ bytes: ArraySlice<UInt8>?) -> String? {
        bytes.flatMap { String(validating: $0, as: UTF8.self) }
    }

    /// The command's bytes, as described in Docs/Formats/controller.md.
    package var encoded: [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .create(let name, let partitions, let factor, let settings):
            writer.write(UInt8(6))
            writer.write(partitions)
            writer.write(factor)
            writer.write(counted: Array(name.utf8))
            settings.encode(into: &writer)
        case .delete(let id):
            writer.write(UInt8(7))
            writer.write(id)
        case .addPartitions(let id, let count):
            writer.write(UInt8(8))
            writer.write(id)
            writer.write(count)
        case .change(let id, let factor, let settings):
            writer.write(UInt8(9))
            writer.write(id)
            writer.write(factor)
            writer.write(UInt8(clamping: settings.count))
            for change in settings {
                writer.write(change.key.rawValue)
                writer.write(UInt8(change.value == nil ? 0 : 1))
                writer.write(change.value ?? 0)
            }
        case .place(let id, let partition, let replicas):
            writer.write(UInt8(10))
            writer.write(id)
            writer.write(partition)
            Self.write(replicas, to: &writer)
        case .balance:
            writer.write(UInt8(11))
        case .reached(let groups):
            writer.write(UInt8(12))
            writer.write(UInt32(groups.count))
            for item in groups {
                writer.write(item.group.rawValue)
                writer.write(item.version)
            }
        case .rack(let node, let name):
            writer.write(UInt8(13))
            writer.write(node.rawValue)
            writer.write(counted: Array(name.utf8))
        case .allocateProducers(let count):
            writer.write(UInt8(14))
            writer.write(count)
        case .createAssigned(let name, let replicas, let settings):
            writer.write(UInt8(17))
            writer.write(counted: Array(name.utf8))
            settings.encode(into: &writer)
            for nodes in replicas { Self.write(nodes, to: &writer) }
        case .addAssigned(let id, let count, let replicas):
            writer.write(UInt8(18))
            writer.write(id)
            writer.write(count)
            for nodes in replicas { Self.write(nodes, to: &writer) }
        case .reassign(let id, let replicas):
            writer.write(UInt8(19))
            writer.write(id)
            for (partition, nodes) in replicas.sorted(by: { $0.key < $1.key }) {
                writer.write(partition)
                Self.write(nodes, to: &writer)
            }
        case .avoiding(let nodes, let command):
            writer.write(UInt8(20))
            Self.write(nodes, to: &writer)
            writer.bytes += command.encoded
        case .throttle(let rate):
            writer.write(UInt8(21))
            writer.write(rate)
        }
        return writer.bytes
    }

    private static func write(_ nodes: [NodeID], to writer: inout ByteWriter) {
        writer.write(UInt16(clamping: nodes.count))
        for node in nodes { writer.write(node.rawValue) }
    }

    /// Decodes a command; nil if it is malformed or unknown.
    package init?(_ bytes: ArraySlice<UInt8>) {
        var reader = ByteReader(bytes)
        guard let tag = reader.read(UInt8.self), let command = Self.decode(tag, &reader), reader.isAtEnd else {
            return nil
        }
        self = command
    }

    private static func decode(_ tag: UInt8, _ reader: inout ByteReader) -> TopicCommand? {
        switch tag {
        case 6:
            guard let partitions = reader.read(UInt32.self), let factor = reader.read(UInt32.self), factor > 0,
                let name = text(reader.readCounted()), let settings = TopicSettings(&reader)
            else { return nil }
            return .create(name: name, partitions: partitions, replicationFactor: factor, settings: settings)
        case 7: return reader.read(UInt64.self).map { .delete(id: $0) }
        case 8:
            guard let id = reader.read(UInt64.self), let count = reader.read(UInt32.self) else { return nil }
            return .addPartitions(id: id, count: count)
        case 9:
            guard let id = reader.read(UInt64.self), let factor = reader.read(UInt32.self),
                let changes = changes(&reader)
            else { return nil }
            return .change(id: id, replicationFactor: factor, settings: changes)
        case 10:
            guard let id = reader.read(UInt64.self), let partition = reader.read(UInt32.self),
                let replicas = nodes(&reader), !replicas.isEmpty
            else { return nil }
            return .place(id: id, partition: partition, replicas: replicas)
        case 11: return .balance
        case 12: return reached(&reader).map { .reached($0) }
        case 13:
            guard let node = reader.read(UInt64.self), node != 0, let name = text(reader.readCounted()),
                name.utf8.count <= rackBytesMax
            else { return nil }
            return .rack(NodeID(node), name)
        case 14:
            guard let count = reader.read(UInt32.self), (1...producersMax).contains(count) else { return nil }
            return .allocateProducers(count: count)
        case 17:
            guard let name = text(reader.readCounted()), let settings = TopicSettings(&reader) else { return nil }
            return assignments(&reader).map { .createAssigned(name: name, replicas: $0, settings: settings) }
        case 18:
            guard let id = reader.read(UInt64.self), let count = reader.read(UInt32.self) else { return nil }
            return assignments(&reader).map { .addAssigned(id: id, count: count, replicas: $0) }
        case 19:
            guard let id = reader.read(UInt64.self) else { return nil }
            var replicas: [UInt32: [NodeID]] = [:]
            repeat {
                guard let partition = reader.read(UInt32.self), let nodes = nodes(&reader),
                    replicas.updateValue(nodes, forKey: partition) == nil
                else { return nil }
            } while !reader.isAtEnd
            return .reassign(id: id, replicas: replicas)
        case 20:
            guard let nodes = nodes(&reader), let tag = reader.read(UInt8.self), tag == 6 || tag == 8 else {
                return nil
            }
            return decode(tag, &reader).map { .avoiding(nodes, $0) }
        case 21: return reader.read(UInt64.self).map { .throttle(bytesPerSecond: $0) }
        default: return nil
        }
    }

    /// Reads up to the end.
    private static func assignments(_ reader: inout ByteReader) -> [[NodeID]]? {
        var all: [[NodeID]] = []
        repeat {
            guard let nodes = nodes(&reader), !nodes.isEmpty else { return nil }
            all.append(nodes)
        } while !reader.isAtEnd
        return all
    }

    private static func changes(_ reader: inout ByteReader) -> [TopicSettings.Change]? {
        guard let count = reader.read(UInt8.self) else { return nil }
        var changes: [TopicSettings.Change] = []
        for _ in 0..<count {
            guard let key = reader.read(UInt8.self).flatMap(TopicSettings.Key.init(rawValue:)),
                let isGiven = reader.read(UInt8.self), let value = reader.read(UInt64.self)
            else { return nil }
            let change = TopicSettings.Change(key, isGiven == 0 ? nil : value)
            guard change.isValid else { return nil }
            changes.append(change)
        }
        return changes
    }

    private static func nodes(_ reader: inout ByteReader) -> [NodeID]? {
        guard let count = reader.read(UInt16.self) else { return nil }
        var nodes: [NodeID] = []
        for _ in 0..<count {
            guard let node = reader.read(UInt64.self), node != 0, !nodes.contains(NodeID(node)) else { return nil }
            nodes.append(NodeID(node))
        }
        return nodes
    }

    private static func reached(_ reader: inout ByteReader) -> [ReachedTarget]? {
        guard let count = reader.read(UInt32.self), count <= ReachedTarget.countMax else { return nil }
        var groups: [ReachedTarget] = []
        for _ in 0..<count {
            guard let group = reader.read(UInt64.self), let version = reader.read(UInt64.self) else { return nil }
            groups.append(ReachedTarget(group: GroupID(rawValue: group), version: version))
        }
        return groups
    }
}

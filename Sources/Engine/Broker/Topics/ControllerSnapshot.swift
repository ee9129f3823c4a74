// The encoding of the controller's state, for the file `state` and for snapshots; see Docs/Formats/controller.md.
// Decoding rejects incomplete data, duplicate ids and numbers out of range. Every field of ControllerState must survive
// the encoding, or replicas would differ after a restart; ControllerSnapshotTests compares all fields.
import AccessControl
import Base
import Cluster
package import FileIO
package import Raft

/// The state of the controller as of one entry of its log.
package struct ControllerSnapshot: Hashable, Sendable {
    /// The controller's state.
    package internal(set) var state: ControllerState
    /// The last entry that the state covers; index 0 before the first one.
    package internal(set) var point: SnapshotPoint

    /// Pairs a state with the last entry that it covers.
    package init(_ state: ControllerState, at point: SnapshotPoint) {
        self.state = state
        self.point = point
    }

    /// The maximum size of an encoded state. A larger state is not saved, so the log is not trimmed (`trim_failed`).
    /// 10,000 partitions with three replicas each take about 1.5 MB.
    package static let bytesMax = 64 << 20
    /// A state with a higher log index, term, group number or producer id is refused. Counting never reaches this.
    static let positionMax: UInt64 = 1 << 61
    /// The file's name in the controller's log folder.
    static let fileName = "state"
    /// "STRATACO" read as little endian.
    private static let magic: UInt64 = 0x4f43_4154_4152_5453
    /// The magic number, the version behind it and the checksum at the end are the same in all versions.
    private static let version: UInt32 = 5
    /// A state without an operator's choices keeps the version of members before ``FeatureLevel/chosenPlacement``.
    private static let versionWithoutChoices: UInt32 = 4
    /// A state without the origin of a move keeps the version of members before ``FeatureLevel/assignments``.
    private static let versionWithoutOrigins: UInt32 = 3
    /// A state that never had credentials for SCRAM keeps the version of members before ``FeatureLevel/scram``.
    private static let versionWithoutScram: UInt32 = 2
    /// A state without users keeps the version that members before ``FeatureLevel/accessControl`` can read.
    private static let versionWithoutUsers: UInt32 = 1
    private static let headBytes = 12

    /// The state with a checksum. Equal states have equal bytes.
    /// - Complexity: O(partitions + members + users).
    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(Self.magic)
        let older = state.hasOrigins ? Self.versionWithoutChoices : Self.lowestVersion(for: state.access)
        writer.write(state.hasChoices ? Self.version : older)
        writer.write(point.index)
        writer.write(point.term)
        state.encode(into: &writer)
        return Self.sealed(writer.bytes)
    }

    private static func lowestVersion(for access: AccessTable) -> UInt32 {
        guard access.wasBootstrapped else { return versionWithoutUsers }
        return access.decoySeed == nil ? versionWithoutScram : versionWithoutOrigins
    }

    /// The bytes with their checksum behind them.
    static func sealed(_ bytes: [UInt8]) -> [UInt8] {
        var writer = ByteWriter(bytes: bytes)
        writer.write(bytes[...].checksum())
        return writer.bytes
    }

    /// Decodes a snapshot. `path` is used only in errors.
    package init(encoded bytes: [UInt8], from path: String) throws(ControllerSnapshotError) {
        guard bytes.count > Self.headBytes + 4, bytes.count <= Self.bytesMax else { throw .damaged(path: path) }
        let body = bytes.dropLast(4)
        var tail = ByteReader(bytes[body.endIndex...])
        var reader = ByteReader(body)
        guard tail.read(UInt32.self) == body.checksum(), reader.read(UInt64.self) == Self.magic,
            let version = reader.read(UInt32.self)
        else { throw .damaged(path: path) }
        guard version <= Self.version else { throw .newerVersion(version, path: path) }
        guard let index = reader.read(UInt64.self), (1...Self.positionMax).contains(index),
            let term = reader.read(UInt64.self), term <= Self.positionMax,
            let state = ControllerState(
                &reader, asOf: index, hasUsers: version > Self.versionWithoutUsers,
                hasOrigins: version > Self.versionWithoutOrigins, hasChoices: version > Self.versionWithoutChoices),
            reader.isAtEnd, version >= Self.lowestVersion(for: state.access)
        else { throw .damaged(path: path) }
        self.init(state, at: SnapshotPoint(index: index, term: term))
    }

    /// Reads the file beside the controller's log. Blocks.
    /// - Returns: nil when there is none: the log then begins with the first entry, or something was lost.
    package static func load(
        beside log: String, _ fileSystem: any FileSystem
    ) throws(ControllerSnapshotError) -> ControllerSnapshot? {
        let path = "\(log)/\(fileName)"
        let bytes: [UInt8]
        do throws(FileIOError) {
            guard let found = try fileSystem.readFile(path, bytesMax: bytesMax) else { return nil }
            bytes = found
        } catch {
            throw .unreadable(error)
        }
        return try ControllerSnapshot(encoded: bytes, from: path)
    }

    /// Replaces the file beside the controller's log; durable on return. The node must not be running. Blocks.
    package func store(beside log: String, _ fileSystem: any FileSystem) throws(FileIOError) {
        try fileSystem.replaceFile("\(log)/\(Self.fileName)", with: encoded)
    }
}

/// Why the controller's state file can't be loaded.
package enum ControllerSnapshotError: Error, Sendable, CustomStringConvertible {
    /// The file is incomplete, fails its checksum or holds an impossible state.
    case damaged(path: String)
    /// The file is intact but has a newer format.
    case newerVersion(UInt32, path: String)
    /// Reading the file failed.
    case unreadable(FileIOError)

    /// A message for the operator.
    package var description: String {
        switch self {
        case .damaged(let path): "\(path) is damaged: it does not hold a complete, valid state of the controller"
        case .newerVersion(let version, let path):
            "\(path) has format \(version), which a newer version of this program wrote: upgrade this node"
        case .unreadable(let error): error.description
        }
    }
}

// MARK: - The parts

extension ControllerState {
    fileprivate var hasOrigins: Bool { records.contains { $0.partitions.contains { !$0.origin.isEmpty } } }
    fileprivate var hasChoices: Bool {
        copyRate != nil || records.contains { $0.partitions.contains { $0.chosenCount > 0 } }
    }

    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(featureLevel)
        writer.write(nextGroup)
        writer.write(nextProducer)
        writer.write(membership.version)
        writer.write(list: membership.members) { writer, item in
            writer.write(item.role.rawValue)
            item.member.encode(into: &writer)
        }
        writer.write(list: membership.removed) { $1.encode(into: &$0) }
        writer.write(list: racks.sorted { $0.key < $1.key }) { writer, rack in
            writer.write(rack.key.rawValue)
            writer.write(text: rack.value)
        }
        writer.write(list: records) { $1.encode(into: &$0) }
        for partition in hasOrigins || hasChoices ? records.flatMap(\.partitions) : [] {
            writer.write(list: partition.origin) { $0.write($1.rawValue) }
        }
        if hasChoices {
            writer.write(copyRate ?? 0)
            for partition in records.flatMap(\.partitions) { writer.write(partition.chosenCount) }
        }
        if access.wasBootstrapped { writer.write(counted: access.encoded) }
    }

    /// - Parameter index: the last entry that the state covers; nothing in it can be newer.
    fileprivate init?(
        _ reader: inout ByteReader, asOf index: LogIndex, hasUsers: Bool, hasOrigins: Bool, hasChoices: Bool
    ) {
        guard let level = reader.read(UInt32.self),
            let nextGroup = reader.read(UInt64.self),
            (GroupID.firstPartition.rawValue...ControllerSnapshot.positionMax).contains(nextGroup),
            let nextProducer = reader.read(UInt64.self), (1...ControllerSnapshot.positionMax).contains(nextProducer),
            let membership = ClusterMembership(&reader), membership.version <= index,
            let racks = reader.readList({ reader -> (NodeID, String)? in
                guard let node = reader.read(UInt64.self), node != 0, let name = reader.readText(), !name.isEmpty,
                    name.utf8.count <= TopicCommand.rackBytesMax
                else { return nil }
                return (NodeID(node), name)
            }), Set(racks.map(\.0)).count == racks.count,
            var topics = reader.readList({ TopicRecord(&$0, asOf: index) }),
            Set(topics.map(\.id)).count == topics.count, Set(topics.map(\.name)).count == topics.count
        else { return nil }
        let groups = topics.flatMap { $0.partitions.map(\.group.rawValue) }
        guard Set(groups).count == groups.count,
            groups.allSatisfy({ $0 >= GroupID.firstPartition.rawValue && $0 < nextGroup })
        else { return nil }
        for topic in topics.indices where hasOrigins {
            for partition in topics[topic].partitions.indices {
                guard level >= FeatureLevel.assignments, let origin = reader.readNodes() else { return nil }
                topics[topic].partitions[partition].origin = origin
            }
        }
        guard !hasChoices || level >= FeatureLevel.chosenPlacement, let rate = hasChoices ? reader.read(UInt64.self) : 0
        else { return nil }
        for topic in topics.indices where hasChoices {
            for partition in topics[topic].partitions.indices {
                guard let count = reader.read(UInt16.self) else { return nil }
                topics[topic].partitions[partition].chosenCount = count
            }
        }
        var access = AccessTable()
        if hasOrigins ? !reader.isAtEnd : hasUsers {
            guard level >= FeatureLevel.accessControl, let bytes = reader.readCounted(),
                let table = AccessTable(encoded: bytes), table.version <= index
            else { return nil }
            access = table
        }
        self.init(
            membership: membership, featureLevel: level, nextGroup: nextGroup, nextProducer: nextProducer,
            topics: topics, racks: Dictionary(uniqueKeysWithValues: racks), access: access,
            copyRate: rate > 0 ? rate : nil)
    }
}

extension ClusterMembership {
    fileprivate init?(_ reader: inout ByteReader) {
        guard let version = reader.read(UInt64.self),
            let members = reader.readList({ reader -> ClusterMember? in
                guard let role = reader.read(UInt8.self).flatMap(MemberRole.init(rawValue:)),
                    let member = Member(&reader)
                else { return nil }
                return ClusterMember(member, role: role)
            }), Set(members.map(\.member.name)).count == members.count,
            Set(members.map(\.member.id)).count == members.count, let removed = reader.readList({ Member(&$0) })
        else { return nil }
        self.init(version: version, members: members, removed: removed)
    }
}

extension Member {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(id.rawValue)
        for text in [name, incarnation, address] { writer.write(text: text) }
    }

    fileprivate init?(_ reader: inout ByteReader) {
        guard let id = reader.read(UInt64.self), id != 0, let name = reader.readText(),
            let incarnation = reader.readText(), let address = reader.readText()
        else { return nil }
        self.init(id: NodeID(id), name: name, incarnation: incarnation, address: address)
    }
}

extension TopicRecord {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(id)
        writer.write(text: name)
        writer.write(replicationFactor)
        writer.write(UInt8(hasNumberedFiles ? 1 : 0))
        settings.encode(into: &writer)
        writer.write(list: partitions) { $1.encode(into: &$0) }
    }

    fileprivate init?(_ reader: inout ByteReader, asOf index: LogIndex) {
        guard let id = reader.read(UInt64.self), (1...index).contains(id), let name = reader.readText(),
            let factor = reader.read(UInt32.self), let isNumbered = reader.read(UInt8.self), isNumbered <= 1,
            let settings = TopicSettings(&reader),
            let partitions = reader.readList({ PartitionRecord(&$0, asOf: index) }),
            BrokerLimits.check(topic: name, partitions: UInt32(clamping: partitions.count)) == nil
        else { return nil }
        self.init(
            id: id, name: name, replicationFactor: factor, settings: settings, partitions: partitions,
            hasNumberedFiles: isNumbered == 1)
    }
}

extension PartitionRecord {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(group.rawValue)
        writer.write(version)
        for nodes in [replicas, leaving, founders] { writer.write(list: nodes) { $0.write($1.rawValue) } }
        writer.write(counted: ConfigurationCodec.encode(initial))
    }

    fileprivate init?(_ reader: inout ByteReader, asOf index: LogIndex) {
        guard let group = reader.read(UInt64.self), let version = reader.read(UInt64.self), version <= index,
            let replicas = reader.readNodes(), let leaving = reader.readNodes(), let founders = reader.readNodes(),
            let initial = reader.readCounted().flatMap(ConfigurationCodec.decodeMembership)
        else { return nil }
        self.init(
            group: GroupID(rawValue: group), replicas: replicas, leaving: leaving, founders: founders,
            version: version, initial: initial)
    }
}

// MARK: - Lists and texts

extension ByteWriter {
    fileprivate mutating func write(text: String) { write(counted: Array(text.utf8)) }

    /// `u32 count`, then each element.
    fileprivate mutating func write<Element>(list: [Element], each write: (inout ByteWriter, Element) -> Void) {
        self.write(UInt32(list.count))
        for element in list { write(&self, element) }
    }
}

extension ByteReader {
    fileprivate mutating func readText() -> String? {
        readCounted().flatMap { String(validating: $0, as: UTF8.self) }
    }

    /// Does not reserve memory from the count, which is untrusted.
    fileprivate mutating func readList<Element>(_ read: (inout ByteReader) -> Element?) -> [Element]? {
        guard let count = self.read(UInt32.self) else { return nil }
        var list: [Element] = []
        for _ in 0..<count {
            guard let element = read(&self) else { return nil }
            list.append(element)
        }
        return list
    }

    /// Nodes, none of them twice.
    fileprivate mutating func readNodes() -> [NodeID]? {
        guard let nodes = readList({ $0.read(UInt64.self) }), !nodes.contains(0), Set(nodes).count == nodes.count else {
            return nil
        }
        return nodes.map { NodeID($0) }
    }
}

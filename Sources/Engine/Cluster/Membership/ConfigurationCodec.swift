// Encodes a group's membership (in its base file and in snapshots) and membership changes (the payload of a membership
// frame). Docs/Formats/membership.md lists the fields. Decoding checks all input and returns nil if it is malformed.
import Base
package import Raft

/// The members of one group as of one entry of its log.
package struct GroupMembership: Hashable, Sendable {
    /// The group's voters and learners.
    package var configuration: Configuration
    /// The index of the controller entry that caused the newest change; 0 for the founders. A leader that has not
    /// applied that entry has an outdated target and must not change the members.
    package var version: UInt64

    /// Creates a membership from a configuration and its version.
    package init(configuration: Configuration, version: UInt64) {
        self.configuration = configuration
        self.version = version
    }

    /// The members after a change. One that the configuration refuses has no effect, on any member.
    func applying(_ change: VersionedChange) -> GroupMembership {
        guard !outdates(change), let next = try? configuration.applying(change.change) else { return self }
        return GroupMembership(configuration: next, version: max(version, change.version))
    }

    /// Whether a change in the log is one of the cluster from which this one was restored or recovered. No leader
    /// proposes a change that is older than its members, and the new cluster begins with a version above all old ones.
    /// The change that leaves a joint configuration has no version.
    func outdates(_ change: VersionedChange) -> Bool {
        change.version > 0 && change.version < version
    }
}

/// A change of a group's members, with the ``GroupMembership/version`` that it leads to.
package struct VersionedChange: Hashable, Sendable {
    /// The change to the configuration.
    package var change: ConfigurationChange
    /// The index of the controller entry that caused the change.
    package var version: UInt64

    /// Pairs a change with its version.
    package init(_ change: ConfigurationChange, version: UInt64) {
        self.change = change
        self.version = version
    }
}

/// Encodes and decodes group memberships and their changes.
package enum ConfigurationCodec {
    private static let formatVersion: UInt8 = 1

    /// Encodes a membership.
    ///
    /// `u8 format | u8 leaves automatically | u64 version | voters | outgoing | learners | learners next`; a list is
    /// `u16 count | u64 id each`, ascending. Little endian.
    package static func encode(_ membership: GroupMembership) -> [UInt8] {
        var writer = ByteWriter()
        let configuration = membership.configuration
        writer.write(formatVersion)
        writer.write(UInt8(configuration.leavesAutomatically ? 1 : 0))
        writer.write(membership.version)
        for list in [
            configuration.voters, configuration.outgoing, configuration.learners, configuration.learnersNext,
        ] {
            writer.write(UInt16(list.count))
            for node in list { writer.write(node.rawValue) }
        }
        return writer.bytes
    }

    /// Decodes a membership; nil if the bytes are malformed or the configuration is inconsistent.
    package static func decodeMembership(_ bytes: ArraySlice<UInt8>) -> GroupMembership? {
        var reader = ByteReader(bytes)
        guard reader.read(UInt8.self) == formatVersion, let flags = reader.read(UInt8.self), flags <= 1,
            let version = reader.read(UInt64.self), let voters = nodes(&reader), let outgoing = nodes(&reader),
            let learners = nodes(&reader), let learnersNext = nodes(&reader), reader.isAtEnd,
            let configuration = Configuration(
                voters: voters, outgoing: outgoing, learners: learners, learnersNext: learnersNext,
                leavesAutomatically: flags == 1)
        else { return nil }
        return GroupMembership(configuration: configuration, version: version)
    }

    private static func nodes(_ reader: inout ByteReader) -> [NodeID]? {
        guard let count = reader.read(UInt16.self) else { return nil }
        var nodes: [NodeID] = []
        for _ in 0..<count {
            guard let node = reader.read(UInt64.self) else { return nil }
            nodes.append(NodeID(node))
        }
        return nodes
    }

    /// Encodes a membership change.
    ///
    /// `u8 format | u8 transition | u64 version | u16 count | (u8 operation | u64 id) each`; no bytes at all for the
    /// change that leaves a joint configuration, which leaders write by themselves.
    package static func encode(_ change: VersionedChange) -> [UInt8] {
        if change.change.isLeave { return [] }
        var writer = ByteWriter()
        writer.write(formatVersion)
        writer.write(change.change.transition.rawValue)
        writer.write(change.version)
        writer.write(UInt16(change.change.steps.count))
        for step in change.change.steps {
            writer.write(step.operation.rawValue)
            writer.write(step.node.rawValue)
        }
        return writer.bytes
    }

    /// Decodes a membership change; nil if the bytes are malformed. Empty input means leaving a joint configuration.
    package static func decodeChange(_ bytes: ArraySlice<UInt8>) -> VersionedChange? {
        if bytes.isEmpty { return VersionedChange(.leave, version: 0) }
        var reader = ByteReader(bytes)
        guard reader.read(UInt8.self) == formatVersion,
            let transition = reader.read(UInt8.self).flatMap(ConfigurationChange.Transition.init(rawValue:)),
            let version = reader.read(UInt64.self), let count = reader.read(UInt16.self), count > 0
        else { return nil }
        var steps: [ConfigurationChange.Step] = []
        for _ in 0..<count {
            guard let operation = reader.read(UInt8.self).flatMap(ConfigurationChange.Operation.init(rawValue:)),
                let node = reader.read(UInt64.self)
            else { return nil }
            steps.append(.init(operation, NodeID(node)))
        }
        guard reader.isAtEnd else { return nil }
        return VersionedChange(ConfigurationChange(steps, transition: transition), version: version)
    }
}

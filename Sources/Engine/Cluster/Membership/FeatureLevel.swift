// The feature level says which commands all members can read. To keep replicas of different versions equal, a newer
// command must not be committed while any member would fail on it. The controller's log stores the level. A command
// raises it once every member has announced support in a handshake; it never falls. Nodes that support less are refused
// from then on.
//
// A node talks only to peers that support `oldest`, and writes no form that is older. The stored level may still be
// lower: in a new cluster, and in folders of an older release. A command then waits for `oldest` like for any other
// level. It must not just assume it, because a peer of the last release may replicate it to a member that is older.
// Only commands that every release can read need no level: plain writes of keys and records, and changes of members.
import Base

/// The feature levels that newer kinds of commands require.
package enum FeatureLevel {
    /// The highest level that this version supports.
    package static let supported: UInt32 = 10

    /// The highest level of the release before this one. Peers that support less are refused.
    package static let oldest: UInt32 = 9
    /// The version of that release, for messages.
    package static let oldestRelease = "0.19.0"
    /// How to upgrade a cluster that has members below ``oldest``, for messages.
    package static let upgradeAdvice: String =
        "stop all nodes once and start them with the newer version, or first upgrade them one at a time to "
        + "\(oldestRelease), without --feature-level"

    // MARK: levels above the oldest

    /// Topics without `retention.ms` have no limit of age. The command that reaches this level gives the existing ones
    /// the seven days that they had.
    package static let lastingRecords: UInt32 = 10

    /// Settings of topics that Kafka does not have (keys from 38 on).
    package static let ownTopicSettings: UInt32 = 10

    /// Placements that somebody chose outlast changes of members, and an operator can set the rate of copies (tag 21 of
    /// the controller's commands, and version 5 of its state).
    package static let chosenPlacement: UInt32 = 10

    /// New partitions that avoid nodes which are down (tag 20 of the controller's commands).
    package static let livePlacement: UInt32 = 10

    /// Evicted groups that stay in their coordinator's store, a record for each member, and patterns that a group
    /// resolves once (tags 15 and 16 of the coordinators' commands).
    package static let archivedGroups: UInt32 = 10

    /// The index of evicted producers in a partition's file and snapshot (versions 3 and 4).
    package static let evictedProducers: UInt32 = 10

    /// Requests for the permission to give up a replica's files, and their answers (tags 13 and 14 of the peers'
    /// messages).
    static let rebuildPermissions: UInt32 = 10

    /// Announcements of leaders that name the replicas in sync (tag 16 of the peers' messages). Only the receiver needs
    /// this level.
    static let announcedReplicas: UInt32 = 10

    /// The partitions of a crowded cluster wait longer for a silent leader, which may then send fewer heartbeats.
    static let patientPartitions: UInt32 = 10

    /// Writes that are forwarded in a session (tag 15 of the peers' messages). Only the receiver needs this level.
    static let forwardSessions: UInt32 = 10

    /// Transactions of keys that are refused if a step fails or a range does not fit (bit 1 of their options).
    package static let wholeTransactions: UInt32 = 10

    /// Lists of the keys' commands whose stamp says that no deadline passes by it.
    package static let heldExpiry: UInt32 = 10

    // MARK: earlier levels on which the meaning of stored data depends

    /// New topics have numbered files, and the controller's log is trimmed.
    package static let topicPlacement: UInt32 = 2

    /// Users and roles (tag 15 of the controller's commands, and version 2 of its state).
    package static let accessControl: UInt32 = 5

    /// Partitions and coordinators may hold transactions.
    package static let transactions: UInt32 = 7

    /// Passwords with credentials for SCRAM.
    package static let scram: UInt32 = 7

    /// Moves of replicas are known until they are complete (version 4 of the controller's state).
    package static let assignments: UInt32 = 9

    // MARK: the command that raises the level

    /// The first byte of the controller's command that raises the level.
    package static let commandTag: UInt8 = 16

    /// Encodes the command that raises the level: `u8 16 | u32 level`, little endian.
    package static func command(raisingTo level: UInt32) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(commandTag)
        writer.write(level)
        return writer.bytes
    }

    /// The level that a command raises to; nil when it is no such command.
    package static func level(in command: ArraySlice<UInt8>) -> UInt32? {
        var reader = ByteReader(command)
        guard reader.read(UInt8.self) == commandTag, let level = reader.read(UInt32.self), reader.isAtEnd, level > 0
        else { return nil }
        return level
    }
}

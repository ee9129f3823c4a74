// The feature level says which commands all members can read. To keep replicas of different versions equal, a newer
// command must not be committed while any member would fail on it. The controller's log stores the level. A command
// raises it once every member has announced support in a handshake; it never falls. Nodes that support less are refused
// from then on.
import Base

/// The feature levels that newer kinds of commands require.
package enum FeatureLevel {
    /// The highest level that this version supports.
    package static let supported: UInt32 = 10
    /// Deletions that answer how many of their keys existed (kind 4 of the key-value group).
    package static let countingDelete: UInt32 = 1
    /// Changes of a member's address (tag 5 of the controller's commands).
    package static let memberMove: UInt32 = 1
    /// Topic placement, deletion and changes, producer ids (tags 6 to 12 and 14 of the controller's commands), and
    /// leader announcements. From this level on, the controller's log is trimmed, because members can install its
    /// snapshots.
    package static let topicPlacement: UInt32 = 2

    /// The setting `flush` of topics (key 6 in their settings).
    package static let topicFlush: UInt32 = 3

    /// Racks of nodes (tag 13 of the controller's commands), which change where every member places replicas.
    package static let racks: UInt32 = 4

    /// Users and roles (tag 15 of the controller's commands, and version 2 of its state).
    package static let accessControl: UInt32 = 5

    /// Revisions, transactions, expiry and leases (lists with tag 2 of the key-value group), and forwarded proposals
    /// whose answers have bytes (tags 9 and 10 of the peers' messages).
    package static let keyspace: UInt32 = 6

    /// Chains of writes, transactions whose limits count each value once, and reads of a part of a value (bits 5 and 6
    /// in the kind of a key-value command, and step 12).
    package static let writeChains: UInt32 = 7

    /// Keys in the databases 1 to 15 (steps 13 to 15, and target 6).
    package static let databases: UInt32 = 7

    /// Transactions that begin and end a ``Reservation`` (request 9).
    package static let reservations: UInt32 = 7

    /// The journal of a node's logs, which an older version would not replay.
    package static let journal: UInt32 = 7

    /// Compacted topics: their settings and those added with them (keys from 7 on), and rounds of cleaning.
    package static let compaction: UInt32 = 7

    /// Transactions: their batches, markers and notes in partitions, and tags from 32 on of the coordinators' commands.
    package static let transactions: UInt32 = 7

    /// Passwords with credentials for SCRAM.
    package static let scram: UInt32 = 7

    /// All settings of Kafka's topics with their whole ranges (keys from 28 on), and batches of more than 8 MiB.
    package static let kafkaSettings: UInt32 = 8

    /// Topics without `retention.ms` have no limit of age. The command that reaches this level gives the existing ones
    /// the seven days that they had.
    package static let lastingRecords: UInt32 = 10

    /// Settings of topics that Kafka does not have (keys from 38 on).
    package static let ownTopicSettings: UInt32 = 10

    /// Commands of coordinators with their leader's settings in front (tag 12). These evict idle groups and ids.
    package static let coordinatorSettings: UInt32 = 8

    /// Evicted transactional ids that stay in their coordinator's store (tag 14 of the coordinators' commands).
    package static let archivedIDs: UInt32 = 9

    /// Evicted groups that stay in their coordinator's store (tag 15 of the coordinators' commands).
    package static let archivedGroups: UInt32 = 10

    /// The index of evicted producers in a partition's file and snapshot (versions 3 and 4).
    package static let evictedProducers: UInt32 = 10

    /// Members of Kafka's consumer protocol (tag 13 of the coordinators' commands, and version 2 of a group's record).
    package static let kafkaMembers: UInt32 = 9

    /// Replicas on explicitly assigned nodes (tags 17 to 19 of the controller's commands), and moves that are known
    /// until they are complete (version 4 of its state).
    package static let assignments: UInt32 = 9

    /// Requests for the permission to give up a replica's files, and their answers (tags 13 and 14 of the peers'
    /// messages).
    static let rebuildPermissions: UInt32 = 10

    /// Writes that are forwarded in a session (tag 15 of the peers' messages). Only the receiver needs this level.
    static let forwardSessions: UInt32 = 10

    /// Proposals that a third node passes on to their leader (tag 12 of the peers' messages).
    static let relays: UInt32 = 8

    /// Comparisons of the names in a range of keys (target 7).
    package static let nameComparisons: UInt32 = 8

    /// Transactions of keys that are refused if a step fails or a range does not fit (bit 1 of their options).
    package static let wholeTransactions: UInt32 = 10

    /// Maintenance that deletes the rows of deadlines which no key has any more (its kind 4).
    package static let droppedDeadlines: UInt32 = 8

    /// Lists of the keys' commands whose stamp says that no deadline passes by it.
    package static let heldExpiry: UInt32 = 10

    /// The first byte of the controller's command that raises the level.
    package static let commandTag: UInt8 = 16

    /// Answers to forwarded proposals that name an applied index (tag 11 of the peers' messages).
    static let appliedAnswers: UInt32 = 7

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

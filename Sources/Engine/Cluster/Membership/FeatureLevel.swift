// What commands the members of a cluster can all read. A command of a newer kind must not be committed while a member
// would fail on it, so that replicas of different versions stay equal. The level is state of the controller's log: it
// goes up, one command at a time, once every member has said in a handshake that it can read that much, and never down.
// A node that can read less is refused from then on.
import Base

/// The levels; each kind of command names the one that it needs.
public enum FeatureLevel {
    /// What this version can read.
    public static let supported: UInt32 = 5
    /// Deletions that answer how many of their keys existed (kind 4 of the key-value group).
    public static let countingDelete: UInt32 = 1
    /// A member that says where it is reached now (tag 5 of the controller's commands).
    public static let memberMove: UInt32 = 1
    /// Topics that are placed on some of the members, deleted, and changed, and ids for producers (tags 6 to 12 and 14
    /// of the controller's commands), and nodes that tell what they lead. From here on the controller's log is cut:
    /// members can take over its state.
    public static let topicPlacement: UInt32 = 2

    /// The setting `flush` of topics (key 6 in their settings).
    public static let topicFlush: UInt32 = 3

    /// Racks of nodes (tag 13 of the controller's commands), which change where every member places replicas.
    public static let racks: UInt32 = 4

    /// Users and roles (tag 15 of the controller's commands, and version 2 of its state).
    public static let accessControl: UInt32 = 5

    /// The first byte of the controller's command that raises the level.
    public static let commandTag: UInt8 = 16

    /// `u8 16 | u32 level`, little endian.
    public static func command(raisingTo level: UInt32) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(commandTag)
        writer.write(level)
        return writer.bytes
    }

    /// The level that a command raises to; nil when it is no such command.
    public static func level(in command: ArraySlice<UInt8>) -> UInt32? {
        var reader = ByteReader(command)
        guard reader.read(UInt8.self) == commandTag, let level = reader.read(UInt32.self), reader.isAtEnd, level > 0
        else { return nil }
        return level
    }
}

// Stores the base of a group's membership history: its members as of one entry. The base must be durable before the log
// is trimmed up to that entry. Later changes exist only in the log, as membership frames. Calls block, so the host's
// thread never makes them.
import Base
package import FileIO
package import Raft
package import SegmentedLog

/// A group's members as of one entry, and the later changes that were in the log at startup or were applied since.
package struct MembershipHistory: Sendable {
    /// The entry at which the history starts, with the members as of that entry.
    package private(set) var base: (index: LogIndex, membership: GroupMembership)
    /// The changes after the base in log order, committed or not.
    package private(set) var changes: [(index: LogIndex, change: VersionedChange)]

    /// Creates a history from a base and the changes after it.
    package init(
        base: (index: LogIndex, membership: GroupMembership), changes: [(index: LogIndex, change: VersionedChange)] = []
    ) {
        self.base = base
        self.changes = changes
    }

    /// The members as of entry `index`, which must not lie before the base.
    package func membership(asOf index: LogIndex) -> GroupMembership {
        var membership = base.membership
        for (position, change) in changes where position <= index { membership = membership.applying(change) }
        return membership
    }

    /// Moves the base up to `index`.
    package mutating func fold(through index: LogIndex) {
        guard index > base.index else { return }
        base = (index, membership(asOf: index))
        changes.removeAll { $0.index <= index }
    }

    /// Entries from `index` on were cut off the log: changes among them never happened.
    mutating func truncate(from index: LogIndex) {
        changes.removeAll { $0.index >= index }
    }

    /// Records a change and drops any recorded change at or after its index.
    mutating func add(_ change: VersionedChange, at index: LogIndex) {
        changes.removeAll { $0.index >= index }
        changes.append((index, change))
    }
}

/// The file `<group>.members`: `"SGM1" | u64 index | u32 length | membership | CRC-32C of all before`.
package struct MembershipFile: Sendable {
    private static let magic = Array("SGM1".utf8)
    private static let entriesBytesMax = 1 << 20

    /// The path of the file.
    package let path: String
    /// The file system that holds the file.
    package let fileSystem: any FileSystem

    /// Creates a handle without touching the disk.
    package init(path: String, fileSystem: any FileSystem) {
        self.path = path
        self.fileSystem = fileSystem
    }

    /// Reads the base and adds the changes from `log`. If the file is missing, stores `initial` as the base.
    /// - Throws: if I/O fails, the file is damaged or does not fit the log, or a change can't be decoded.
    package func open(initial: GroupMembership, log: SegmentedLog) throws(SegmentedLogError) -> MembershipHistory {
        let base: (index: LogIndex, membership: GroupMembership)
        if let stored = try load() {
            base = stored
            try Self.check(base.index, against: log, path)
        } else {
            base = (0, initial)
            try store(index: 0, membership: initial)
        }
        var history = MembershipHistory(base: base)
        for frame in log.recovery.controlFrames where frame.kind == .membership && frame.index > base.index {
            let found = try log.read(from: frame.index, through: frame.index, maxBytes: Self.entriesBytesMax)
            guard !found.isEmpty, let change = ConfigurationCodec.decodeChange(found.payload(0)) else {
                throw SegmentedLogError(
                    .unsupported,
                    "entry \(frame.index) changes the members in a way that this version does not know; upgrade "
                        + "this node",
                    path: path)
            }
            history.add(change, at: frame.index)
        }
        return history
    }

    /// Checks that the log continues the base without a gap and does not end before it.
    private static func check(
        _ index: LogIndex, against log: SegmentedLog, _ path: String
    ) throws(SegmentedLogError) {
        if index + 1 < log.firstIndex {
            throw SegmentedLogError(
                .incomplete,
                "the group's member list is from entry \(index), but the log begins at \(log.firstIndex): log "
                    + "segments or a newer member list are missing", path: log.path)
        }
        if index > log.lastIndex {
            throw SegmentedLogError(
                .incomplete,
                "the group's member list is from entry \(index), but the log ends at \(log.lastIndex): the end of "
                    + "the log is missing",
                path: log.path)
        }
    }

    /// Whether the file is there, whatever it holds.
    package var exists: Bool {
        get throws(SegmentedLogError) {
            do throws(FileIOError) {
                return try fileSystem.exists(path)
            } catch {
                throw SegmentedLogError(.disk, "", path: path, cause: error)
            }
        }
    }

    /// Reads the base; nil if the file does not exist.
    /// - Throws: if the file is unreadable or damaged.
    package func load() throws(SegmentedLogError) -> (index: LogIndex, membership: GroupMembership)? {
        let bytes: [UInt8]?
        do throws(FileIOError) {
            bytes = try fileSystem.readFile(path, bytesMax: Self.entriesBytesMax)
        } catch {
            throw SegmentedLogError(.disk, "", path: path, cause: error)
        }
        guard let bytes else { return nil }
        guard let base = Self.decode(bytes) else {
            throw SegmentedLogError(
                .corruption,
                "the group's member list is damaged",
                path: path, offset: 0)
        }
        return base
    }

    /// Replaces the base; durable on return. Must come before the log gives up entries that the new base covers.
    package func store(index: LogIndex, membership: GroupMembership) throws(SegmentedLogError) {
        do throws(FileIOError) {
            try fileSystem.replaceFile(path, with: Self.encode(index: index, membership: membership))
        } catch {
            throw SegmentedLogError(.disk, "", path: error.path, cause: error)
        }
    }

    /// Stores the base again if the file is damaged or missing, and returns whether it did. No trim or installation of
    /// `log` may run meanwhile.
    func mend(from history: MembershipHistory, log: SegmentedLog) throws -> Bool {
        if try fileSystem.scrubFile(path, bytesMax: Self.entriesBytesMax).flatMap(Self.decode) != nil { return false }
        let index = max(history.base.index, log.firstIndex - 1)
        try store(index: index, membership: history.membership(asOf: index))
        return true
    }

    private static func encode(index: LogIndex, membership: GroupMembership) -> [UInt8] {
        var writer = ByteWriter(bytes: magic)
        writer.write(index)
        writer.write(counted: ConfigurationCodec.encode(membership))
        writer.write(writer.bytes[...].checksum())
        return writer.bytes
    }

    private static func decode(_ bytes: [UInt8]) -> (index: LogIndex, membership: GroupMembership)? {
        guard bytes.starts(with: magic), bytes.count > magic.count + 4 else { return nil }
        let body = bytes.dropLast(4)
        var tail = ByteReader(bytes[body.endIndex...])
        guard tail.read(UInt32.self) == body.checksum() else { return nil }
        var reader = ByteReader(body.dropFirst(magic.count))
        guard let index = reader.read(UInt64.self), let encoded = reader.readCounted(), reader.isAtEnd,
            let membership = ConfigurationCodec.decodeMembership(encoded)
        else { return nil }
        return (index, membership)
    }
}

// Groups without members that have left a coordinator's memory stay in its store until they expire. Each has two
// records: the group with its offsets under its name, and an empty one under its deadline, by which the next to expire
// are found. A group must never be in memory and in the archive at once.
import Base

/// A group as the archive has it.
package struct ArchivedGroup: Sendable {
    /// The most bytes of an archived group's offsets, because they are written and read at once. A larger group stays
    /// in memory.
    static let bytesMax: Int = 256 << 10

    let group: ConsumerGroup
    /// When the group expires by the limits at its eviction.
    let deadline: UInt64

    init(_ group: ConsumerGroup, limits: GroupLimits) {
        (self.group, deadline) = (group, group.deadline(limits: limits) ?? 0)
    }

    /// Nil if the record is malformed.
    package init?(key: [UInt8], value: [UInt8]) {
        var reader = ByteReader(value[...])
        guard let name = String(validating: key.dropFirst(), as: UTF8.self),
            let fields = reader.take(UInt64.self, [UInt8].self, [CommittedOffset].self), reader.isAtEnd,
            var group = ConsumerGroup(name: name, record: fields.1), group.memberCount == 0
        else { return nil }
        for offset in fields.2 { group.store(offset) }
        (self.group, deadline) = (group, fields.0)
    }

    static func fits(_ group: ConsumerGroup) -> Bool {
        let offsets = group.offsets.entries.values
        return offsets.reduce(0) { $0 + 48 + $1.value.topicName.utf8.count + $1.value.metadata.utf8.count } <= bytesMax
    }

    var record: [UInt8] {
        var writer = ByteWriter()
        writer.put(deadline, group.record, group.offsets.sorted)
        return writer.bytes
    }

    var deadlineKey: [UInt8] {
        let time = (0..<8).map { UInt8(truncatingIfNeeded: deadline >> (56 - 8 * $0)) }
        return GroupArchive.deadlineKeys.from + time + group.name.utf8
    }
}

/// What a coordinator has in memory about its archive.
package struct GroupArchive: Sendable {
    /// The keys of the groups. A coordinator does not load them.
    package static let groupKeys: (from: [UInt8], to: [UInt8]) = ([UInt8(ascii: "a")], [UInt8(ascii: "b")])
    /// The keys in the order of the groups' deadlines.
    package static let deadlineKeys: (from: [UInt8], to: [UInt8]) = ([UInt8(ascii: "b")], [UInt8(ascii: "c")])
    /// The groups that one tick expires. The next ticks take the others.
    package static let sweptGroupsMax: Int = 256

    /// No archived group expires before this time; nil only if there is none.
    package private(set) var earliestDeadline: UInt64?

    package static func key(of name: String) -> [UInt8] { groupKeys.from + name.utf8 }
    package static func key(forDeadlineKey key: [UInt8]) -> [UInt8] { groupKeys.from + key.dropFirst(9) }
    package static func deadline(in key: [UInt8]) -> UInt64 {
        key.dropFirst().prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }

    package init(earliestDeadline: UInt64? = nil) { self.earliestDeadline = earliestDeadline }

    mutating func add(_ archived: ArchivedGroup) -> [GroupChange] {
        earliestDeadline = min(earliestDeadline ?? .max, archived.deadline)
        return [
            GroupChange(key: Self.key(of: archived.group.name), value: archived.record),
            GroupChange(key: archived.deadlineKey, value: []),
        ]
    }

    func remove(_ archived: ArchivedGroup) -> [GroupChange] {
        [Self.key(of: archived.group.name), archived.deadlineKey].map { GroupChange(key: $0, value: nil) }
    }
}

extension GroupCommand {
    /// The one group that the command is about.
    package var groupName: String? {
        switch self {
        case .heartbeat(let heartbeat): heartbeat.group
        case .commitOffsets(let commit), .setOffsets(let commit): commit.group
        case .deleteGroup(let name), .deleteOffsets(let name, _): name
        case .classicJoin(let join): join.group
        case .classicSync(let sync): sync.group
        case .classicLeave(let leave): leave.group
        case .tick, .topicsChanged: nil
        }
    }
}

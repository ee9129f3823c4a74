// The limits of coordinators that an operator may change. Nodes may differ in them, and replicas must not. So from
// feature level 8 on, the leader puts its own in front of each command; see Docs/Formats/consumer-groups.md. A command
// without them is judged by the fixed limits of the levels before.
import Base

/// One node's settings for groups and transactions.
package struct CoordinatorSettings: Hashable, Sendable {
    private static let tag: UInt8 = 12
    private static let archivingTag: UInt8 = 14
    private static let groupArchivingTag: UInt8 = 15

    package var sessionTimeoutMsMax: UInt32 = 1_800_000
    package var transactionTimeoutMsMax: Int32 = TransactionLimits.timeoutMsMax
    /// How long a group without members keeps its offsets; `UInt64.max` for no limit.
    package var retentionMs: UInt64 = GroupLimits().retentionMs
    /// Whether evicted transactional ids go to the ``IDArchive``. Only commands of old logs lack it.
    package var archivesIDs: Bool = false
    /// Whether evicted groups go to the ``GroupArchive``. It needs feature level 10, and implies ``archivesIDs``
    /// and the other rules of that level.
    package var archivesGroups: Bool = false

    package init() {}

    /// The bytes of a command that is to be judged by these settings.
    package func encoded(before command: [UInt8]) -> [UInt8] {
        var writer = ByteWriter()
        let tag = archivesGroups ? Self.groupArchivingTag : archivesIDs ? Self.archivingTag : Self.tag
        writer.put(tag, sessionTimeoutMsMax, transactionTimeoutMsMax, retentionMs)
        return writer.bytes + command
    }

    /// Parses and removes the settings at the front of a command's bytes; nil if there are none.
    package init?(removingFrom bytes: inout ArraySlice<UInt8>) {
        var reader = ByteReader(bytes)
        guard let tag = reader.read(UInt8.self),
            tag == Self.tag || tag == Self.archivingTag || tag == Self.groupArchivingTag,
            let fields = reader.take(UInt32.self, Int32.self, UInt64.self)
        else { return nil }
        (archivesIDs, archivesGroups) = (tag != Self.tag, tag == Self.groupArchivingTag)
        (sessionTimeoutMsMax, transactionTimeoutMsMax, retentionMs) = fields
        bytes = reader.rest
    }
}

extension GroupLimits {
    /// As in Kafka, a rebalance then waits as long as its members ask for.
    func applying(_ settings: CoordinatorSettings) -> GroupLimits {
        var limits = self
        let least = sessionTimeoutMs.lowerBound
        limits.sessionTimeoutMs = least...max(settings.sessionTimeoutMsMax, least)
        (limits.rebalanceTimeoutMsMax, limits.retentionMs) = (.max, settings.retentionMs)
        if settings.archivesGroups { limits.bareRetentionMsMax = GroupLimits().retentionMs }
        limits.keepsProtocolType = settings.archivesGroups
        limits.makesMemberRecords = settings.archivesGroups
        return limits
    }
}

// All bounds of consumer groups. Commands are checked against them when they are applied, so every replica of a
// coordinator must have the same ones.

/// The limits that a ``GroupCoordinator`` enforces.
package struct GroupLimits: Hashable, Sendable {
    /// The most groups that one coordinator has in memory. A further group moves up to a hundredth of them to disk: the
    /// oldest without members. If none can be moved, the new group is refused.
    package var groupsMax = 10_000
    /// Members of one group.
    package var membersPerGroupMax = 1_000
    /// Topics that one member subscribes to.
    package var subscribedTopicsMax = 1_000
    /// Partitions of one topic that are assigned. Higher partitions stay unassigned.
    package var partitionsPerTopicMax = 10_000
    /// Partitions of all topics that a group reads. A larger subscription is refused with `POLICY_VIOLATION`; if topics
    /// grow past the limit later, the extra partitions stay unassigned.
    package var partitionsPerGroupMax = 100_000
    /// Bytes of a member's, instance's, client's, host's, topic's or protocol's name.
    package var nameBytesMax = 255
    /// Bytes of subscriptions, classic metadata and classic assignments of one group, together. A request that would
    /// exceed it gets `POLICY_VIOLATION`.
    package var groupBytesMax = 8 << 20
    /// The most offsets that one group keeps. A commit that would add more gets `POLICY_VIOLATION`.
    package var offsetsPerGroupMax = 100_000
    /// Bytes of the text beside a committed offset.
    package var offsetMetadataBytesMax = 4_096
    /// The most protocols that a classic member offers. A join with more gets `POLICY_VIOLATION`.
    package var classicProtocolsMax = 16
    /// The most bytes of one classic protocol's metadata. A join with more gets `POLICY_VIOLATION`.
    package var classicMetadataBytesMax = 256 << 10
    /// The session timeouts that a member may ask for, in milliseconds. From feature level 8 on, `--group-session-max`
    /// replaces the upper bound.
    package var sessionTimeoutMs: ClosedRange<UInt32> = 1_000...300_000
    /// The longest time that a rebalance waits for a member before it removes the member, in milliseconds. Longer
    /// timeouts are clamped. It applies only below feature level 8.
    package var rebalanceTimeoutMsMax: UInt32 = 1_800_000
    /// How long a group without members keeps its offsets, in milliseconds.
    package var retentionMs: UInt64 = 7 * 24 * 3_600 * 1_000
    /// How long a group with neither members nor offsets stays at most, in milliseconds.
    var bareRetentionMsMax: UInt64 = .max
    /// Whether a classic group keeps its protocol type when its last member leaves (feature level 10).
    var keepsProtocolType: Bool = false
    /// Whether a heartbeat gives its group ``ConsumerMembership/hasMemberRecords`` (feature level 10).
    var makesMemberRecords: Bool = false
    /// How long an empty classic group waits for more members after the first, in milliseconds.
    package var initialRebalanceDelayMs: UInt32 = 3_000

    /// Bytes of a group's name: its length is one byte in the stored keys.
    package static let groupNameBytesMax = 255

    /// Creates the default limits.
    package init() {}

    func check(group name: String) throws(GroupError) {
        if name.isEmpty { throw .invalidGroup("it is empty") }
        if name.utf8.count > Self.groupNameBytesMax { throw .invalidGroup("it has more than 255 bytes") }
    }

    func check(names: String?...) throws(GroupError) {
        for name in names {
            if let name, name.utf8.count > nameBytesMax { throw .limitExceeded("bytes of a name", max: nameBytesMax) }
        }
    }

    func check(member id: String, instance: String?) throws(GroupError) {
        if id.isEmpty { throw .invalidRequest("the member id is empty") }
        if instance?.isEmpty == true { throw .invalidRequest("the instance id is empty") }
        try check(names: id, instance)
    }

    func check(sessionTimeoutMs milliseconds: UInt32) throws(GroupError) {
        guard sessionTimeoutMs.contains(milliseconds) else {
            throw .invalidSessionTimeout(milliseconds: milliseconds, allowed: sessionTimeoutMs)
        }
    }

    /// Checks everything about a join that does not depend on its group.
    package func check(_ join: ClassicJoin) throws(GroupError) {
        try check(group: join.group)
        try check(member: join.memberID, instance: join.instanceID)
        try check(names: join.clientID, join.clientHost, join.protocolType)
        try check(sessionTimeoutMs: join.sessionTimeoutMs)
        guard !join.protocols.isEmpty, !join.protocolType.isEmpty else {
            throw .inconsistentProtocol(group: join.group, reason: "it names no protocol")
        }
        guard join.protocols.count <= classicProtocolsMax else {
            throw .limitExceeded("protocols of a member", max: classicProtocolsMax)
        }
        for offered in join.protocols {
            try check(names: offered.name)
            guard offered.metadata.count <= classicMetadataBytesMax else {
                throw .limitExceeded("bytes of a protocol's metadata", max: classicMetadataBytesMax)
            }
        }
    }
}

extension UInt64 {
    /// Adds a duration, saturating on overflow.
    func after(_ milliseconds: some BinaryInteger) -> UInt64 {
        let (sum, overflow) = addingReportingOverflow(UInt64(clamping: milliseconds))
        return overflow ? .max : sum
    }
}

extension Int32 {
    /// The next epoch or generation. Epochs wrap, so they must not be compared with `<`.
    var nextEpoch: Int32 { self == .max ? 1 : self + 1 }

    /// Whether a group passes this epoch on its way from `first` to `last`.
    func isEpoch(from first: Int32, through last: Int32) -> Bool { (last &- self) & .max <= (last &- first) & .max }
}

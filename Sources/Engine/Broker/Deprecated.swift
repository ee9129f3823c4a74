// Former names of this module's API, for programs that were written against them. Strata's own code must not use them.
public import Cluster

// Only `ControllerState` creates topics, and each has at least one partition.
extension TopicRecord {
    /// The group of partition 0. The groups of partitions that were added later need not follow it.
    @available(*, deprecated, message: "use group(of:)")
    public var firstGroup: GroupID { partitions[0].group }

    /// The members with which the group of partition 0 began.
    @available(*, deprecated, message: "each partition has its own; use partitions[number].initial")
    public var initial: GroupMembership { partitions[0].initial }
}

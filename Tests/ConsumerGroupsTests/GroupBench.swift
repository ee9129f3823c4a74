// A coordinator with its store, driven by short calls. Every change goes through the store's records, and a refused
// command must change nothing.
import Base
import Testing

@testable import ConsumerGroups

struct GroupBench {
    private(set) var coordinator: GroupCoordinator
    private(set) var store: [[UInt8]: [UInt8]] = [:]
    /// The changes of the last command.
    private(set) var written: [GroupChange] = []
    var time: UInt64 = 1_000_000
    var topics = [
        TopicLayout(name: "a", id: 10, partitions: 6), TopicLayout(name: "b", id: 11, partitions: 6),
    ]

    static var limits: GroupLimits {
        var limits = GroupLimits()
        limits.initialRebalanceDelayMs = 0
        return limits
    }

    init(limits: GroupLimits = GroupBench.limits) { coordinator = GroupCoordinator(limits: limits) }

    /// Judges the next commands as those of a leader at this feature level.
    mutating func lead(atLevel level: Int) {
        var settings = CoordinatorSettings()
        (settings.archivesIDs, settings.archivesGroups) = (true, level >= 10)
        coordinator.adopt(settings)
    }

    @discardableResult
    mutating func apply(_ command: GroupCommand) throws(GroupError) -> GroupResult {
        let before = coordinator.groups
        let result = coordinator.apply(command)
        let changes = coordinator.drainChanges()
        if case .failure = result { #expect(changes.isEmpty && coordinator.groups == before, "\(command)") }
        for change in changes { store[change.key] = change.value }
        written = changes
        return try result.get()
    }

    /// Loads the coordinator from its store and compares the two.
    mutating func restart() throws {
        let records = store.map { (key: $0.key, value: $0.value) }
        let loaded = try GroupCoordinator(limits: coordinator.limits, records: records)
        try #require(loaded.groups == coordinator.groups)
        coordinator = loaded
    }

    /// The groups that the store holds.
    var storedGroups: [String: ConsumerGroup] {
        get throws {
            try GroupCoordinator(limits: coordinator.limits, records: store.map { ($0.key, $0.value) }).groups
        }
    }

    func heartbeat(
        _ member: String, epoch: Int32, owned: [TopicPartition]? = nil, reads: [String]? = nil, instance: String? = nil
    ) -> GroupHeartbeat {
        var heartbeat = GroupHeartbeat(group: "g", memberID: member, memberEpoch: epoch, time: time)
        heartbeat.ownedPartitions = owned
        heartbeat.subscribedTopics = reads
        heartbeat.instanceID = instance
        heartbeat.topics = topics
        return heartbeat
    }

    @discardableResult
    mutating func send(_ heartbeat: GroupHeartbeat) throws(GroupError) -> HeartbeatAnswer {
        guard case .heartbeat(let answer) = try apply(.heartbeat(heartbeat)) else {
            throw .invalidRequest("no answer to a heartbeat")
        }
        return answer
    }

    @discardableResult
    mutating func join(
        _ member: String, reads: [String] = ["a"], instance: String? = nil, assignor: String? = nil
    ) throws(GroupError) -> HeartbeatAnswer {
        var request = heartbeat(member, epoch: 0, reads: reads, instance: instance)
        request.assignor = assignor
        return try send(request)
    }

    func commit(_ member: String?, epoch: Int32, _ partitions: [TopicPartition], offset: UInt64 = 5) -> GroupCommand {
        let offsets = partitions.map { OffsetToCommit(partition: $0, topicName: "a", offset: offset) }
        return .commitOffsets(OffsetCommit(group: "g", memberID: member, epoch: epoch, offsets: offsets, time: time))
    }

    /// - Parameter isNew: if nil, the member is new unless the group knows it.
    func classicJoin(
        _ member: String, instance: String? = nil, protocols: [String] = ["range"], type: String = "consumer",
        isNew: Bool? = nil
    ) -> GroupCommand {
        var join = ClassicJoin(
            group: "g", memberID: member, isNew: isNew ?? (coordinator.groups["g"]?.classic.members[member] == nil),
            protocolType: type,
            protocols: protocols.map { ClassicProtocol(name: $0, metadata: Array((member + $0).utf8)) }, time: time)
        join.instanceID = instance
        return .classicJoin(join)
    }
}

func partitions(_ topic: UInt64, _ numbers: some Sequence<Int>) -> [TopicPartition] {
    numbers.map { TopicPartition(topic: topic, partition: UInt32($0)) }
}

/// The error that `body` throws; nil when it throws none.
func refusal(_ body: () throws(GroupError) -> Void) -> GroupError? {
    do throws(GroupError) {
        try body()
        return nil
    } catch { return error }
}

// The leader compares a group with the topics once after each change, however many members send heartbeats.
import Cluster
import ConsumerGroups
import SuiteTraits
import Synchronization
import Testing

@testable import GroupService

/// Topics of one partition, whose ids are their places from 1 on. It counts how often all of them are asked for.
private final class CountingTopics: TopicDirectory {
    let names: Mutex<[String]> = Mutex(["internal", "t1"])
    let scans: Mutex<Int> = Mutex(0)

    var version: UInt64 { names.withLock { UInt64($0.count) } }
    var topicIDs: (known: Set<UInt64>, newest: UInt64) {
        scans.withLock { $0 += 1 }
        return (Set(1...version), version)
    }
    func name(of id: UInt64) -> String? { names.withLock { $0[Int(id) - 1] } }
    func isInternal(_ topic: String) -> Bool { topic == "internal" }
    func layout(of topic: String) -> TopicLayout? {
        names.withLock { $0.firstIndex(of: topic) }.map { TopicLayout(name: topic, id: UInt64($0 + 1), partitions: 1) }
    }

    var coordinators: [GroupID] { [] }
    func createCoordinators(completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {}
    func catchUp(completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {}
    func leader(of group: GroupID) -> MemberAddress? { nil }
    func offsets(of partition: TopicPartition) -> Range<UInt64>? { nil }
    func partition(_ number: UInt32, of topic: String) throws(RequestError) -> TopicPartition {
        throw .unavailable("these topics have no partitions to look up")
    }
}

private struct Leader {
    let topics: CountingTopics = CountingTopics()
    var groups: GroupCoordinator = GroupCoordinator(limits: GroupLimits())
    var patterns: PatternMatches = PatternMatches()
    var now: UInt64 = 0

    init() {
        var settings = CoordinatorSettings()
        settings.archivesGroups = true
        groups.adopt(settings)
    }

    /// Joins if the group lacks the member.
    mutating func command(of member: String, pattern: String = ".*") throws(GroupError) -> GroupCommand? {
        let epoch = (try? groups.heartbeatAnswer(group: "g", member: member))?.memberEpoch ?? 0
        let changes = KafkaHeartbeat(
            GroupHeartbeat(group: "g", memberID: member, memberEpoch: epoch, time: 0), rebalanceTimeoutMs: nil,
            pattern: pattern, readable: .all)
        var heartbeat = try groups.completing(changes) { _ in [] }
        _ = try patterns.addMatches(to: &heartbeat, in: groups, topics, now: now)
        return groups.isKeepAlive(heartbeat) ? nil : .heartbeat(heartbeat)
    }

    mutating func heartbeat(_ member: String, pattern: String = ".*") throws(GroupError) {
        if let command = try command(of: member, pattern: pattern) { _ = try groups.apply(command).get() }
    }
}

@Suite(.shared) struct PatternMatchesTests {
    @Test func aNewTopicIsLookedForOnceAndCheckedOnce() throws {
        var leader = Leader()
        for _ in 0..<2 { for number in 0..<50 { try leader.heartbeat("m\(number)") } }
        leader.topics.scans.withLock { $0 = 0 }
        leader.topics.names.withLock { $0.append("t2") }
        for _ in 0..<3 { for number in 0..<50 { try leader.heartbeat("m\(number)") } }
        #expect(leader.topics.scans.withLock { $0 } == 2)
        #expect(leader.groups.group("g")?.subscribedTopics == ["t1", "t2"])
    }

    @Test func oneHeartbeatCarriesANewTopicAndAnotherRepeatsItIfItIsLost() throws {
        var leader = Leader()
        for member in ["m1", "m2", "m1", "m2"] { try leader.heartbeat(member) }
        leader.topics.names.withLock { $0.append("t2") }
        #expect(try leader.command(of: "m1") != nil)
        #expect(try leader.command(of: "m2") == nil)
        leader.now += PatternMatches.retryInterval
        try leader.heartbeat("m2")
        #expect(leader.groups.group("g")?.subscribedTopics == ["t1", "t2"])
    }

    @Test func aBadPatternIsRefused() {
        var leader = Leader()
        #expect(throws: GroupError.self) { try leader.heartbeat("m", pattern: "(") }
    }
}

// The subscriptions and assignments of Kafka's consumers, and how they show in a group's description.
import SuiteTraits
import Testing

@testable import ConsumerGroups

@Suite(.shared) struct ConsumerProtocolTests {
    /// Version 3: topics "a" and "bc", no user data, no owned partitions, generation 7, no rack.
    private let subscription: [UInt8] = [
        0, 3, 0, 0, 0, 2, 0, 1, 97, 0, 2, 98, 99, 255, 255, 255, 255, 0, 0, 0, 0, 0, 0, 0, 7, 255, 255,
    ]
    /// Version 0: partitions 2 and 258 of topic "a", no user data.
    private let assignment: [UInt8] = [
        0, 0, 0, 0, 0, 1, 0, 1, 97, 0, 0, 0, 2, 0, 0, 0, 2, 0, 0, 1, 2, 255, 255, 255, 255,
    ]

    @Test func theBytesAreThoseOfTheSpecification() {
        let parts = [ConsumerProtocol.Partitions(topic: "a", numbers: [2, 258])]
        #expect(ConsumerProtocol.topics(inSubscription: subscription) == ["a", "bc"])
        #expect(ConsumerProtocol.subscription(to: ["a", "bc"]) == [0, 0] + subscription[2..<17])
        #expect(ConsumerProtocol.partitions(inAssignment: assignment) == parts)
        #expect(ConsumerProtocol.assignment(of: parts) == assignment)
    }

    @Test func cutBytesAndFalseCountsNameNothing() {
        for end in 0..<13 { #expect(ConsumerProtocol.topics(inSubscription: Array(subscription[..<end])).isEmpty) }
        for end in 0..<21 { #expect(ConsumerProtocol.partitions(inAssignment: Array(assignment[..<end])).isEmpty) }
        #expect(ConsumerProtocol.topics(inSubscription: [0, 0, 127, 255, 255, 255, 0, 1, 97]).isEmpty)
        #expect(ConsumerProtocol.topics(inSubscription: [0, 0, 0, 0, 0, 1, 0, 1, 255]).isEmpty)
    }

    @Test func everyTopicOfALongSubscriptionKeepsItsOffsets() throws {
        var (groups, settings) = (GroupCoordinator(limits: GroupLimits()), CoordinatorSettings())
        settings.archivesGroups = true
        groups.adopt(settings)
        let topics = (0...GroupLimits().subscribedTopicsMax).map { "t\($0)" }
        let last = OffsetToCommit(partition: TopicPartition(topic: 9, partition: 0), topicName: "t1000", offset: 5)
        let offer = ClassicProtocol(name: "range", metadata: ConsumerProtocol.subscription(to: topics))
        let join = ClassicJoin(group: "g", memberID: "m", isNew: true, protocolType: "consumer", protocols: [offer])
        _ = try groups.apply(.commitOffsets(OffsetCommit(group: "g", offsets: [last], time: 0))).get()
        _ = try groups.apply(.classicJoin(join)).get()
        let deletion = groups.apply(.deleteOffsets(group: "g", [last.partition]))
        #expect(deletion == .failure(.groupNotEmpty(group: "g", members: 1)))
        #expect(groups.group("g")?.members.first?.subscribedTopics == topics)
    }

    @Test func withoutARetentionOnlyAGroupWithoutOffsetsExpires() throws {
        var (groups, settings) = (GroupCoordinator(limits: GroupLimits()), CoordinatorSettings())
        (settings.archivesGroups, settings.retentionMs) = (true, .max)
        groups.adopt(settings)
        let offset = OffsetToCommit(partition: TopicPartition(topic: 9, partition: 0), topicName: "t", offset: 5)
        _ = try groups.apply(.commitOffsets(OffsetCommit(group: "kept", offsets: [offset], time: 1))).get()
        _ = try groups.apply(.commitOffsets(OffsetCommit(group: "bare", offsets: [offset], time: 1))).get()
        _ = try groups.apply(.deleteOffsets(group: "bare", [offset.partition])).get()
        try #require(groups.group("bare") != nil)
        _ = try groups.apply(.tick(GroupTick(time: 1000 * GroupLimits().retentionMs))).get()
        #expect(groups.committedOffsets(of: "kept").map(\.value) == [offset])
        #expect(groups.group("bare") == nil)
    }

    @Test(arguments: ["consumer", "connect"])
    func onlyConsumersAreDescribedWithTopics(type: String) throws {
        var bench = GroupBench()
        let join = ClassicJoin(
            group: "g", memberID: "m", isNew: true, protocolType: type,
            protocols: [ClassicProtocol(name: "range", metadata: subscription)])
        try bench.apply(.classicJoin(join))
        let part = ClassicAssignment(memberID: "m", assignment: assignment)
        try bench.apply(.classicSync(ClassicSync(group: "g", memberID: "m", generation: 1, assignments: [part])))

        let group = try #require(bench.coordinator.group("g"))
        let member = group.resolvingAssignments { TopicLayout(name: $0, id: 9, partitions: 3) }.members[0]
        let topics: [String] = type == "consumer" ? ["a", "bc"] : []
        #expect(member.subscribedTopics == topics && join.subscribedTopics == topics)
        #expect(member.assignment == (type == "consumer" ? [TopicPartition(topic: 9, partition: 2)] : []))
    }
}

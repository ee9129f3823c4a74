// What an administrator sees of groups, and can do to their members.
import SuiteTraits
import Testing

@testable import ConsumerGroups

extension GroupBench {
    /// The code of a LeaveGroup; nil after a success.
    fileprivate mutating func remove(_ member: String, instance: String? = nil) -> Int16? {
        let command = coordinator.command(for: ClassicLeave(group: "g", memberID: member, instanceID: instance))
        return refusal { () throws(GroupError) in try apply(command) }?.code
    }
}

@Suite(.shared) struct GroupAdministrationTests {
    @Test(arguments: [9, 10])
    func leaveGroupRemovesMembersOfTheConsumerProtocol(level: Int) throws {
        var bench = GroupBench()
        bench.lead(atLevel: level)
        try bench.sendAsKafka("plain", reads: ["a"])
        for id in ["crashed", "closed"] { try bench.sendAsKafka(id, reads: ["a"], instance: "\(id)-pod") }
        try bench.send(bench.heartbeat("closed", epoch: -2))
        let refusals = [
            bench.remove("stranger"), bench.remove("plain", instance: "absent"),
            bench.remove("plain", instance: "crashed-pod"),
        ]
        #expect(refusals == [25, 25, 82])
        let removals = [
            bench.remove("", instance: "crashed-pod"), bench.remove("", instance: "closed-pod"), bench.remove("plain"),
        ]
        #expect(removals == [nil, nil, nil])
        #expect(bench.coordinator.group("g")?.state == .empty && bench.store.count == 1)
        #expect(try bench.sendAsKafka("next", reads: ["a"], instance: "crashed-pod").assignment.count == 6)
    }

    @Test func aPartitionUnderRevocationIsShownWithItsHolder() throws {
        var bench = GroupBench()
        let all = try bench.join("m1").assignment
        try bench.join("m2")
        #expect(try bench.send(bench.heartbeat("m1", epoch: 1, owned: all)).assignment.count == 3)
        #expect(bench.coordinator.group("g")?.members.map(\.assignment) == [all, []])
    }

    @Test(arguments: [9, 10], [false, true])
    func anEmptyGroupKeepsItsProtocolTypeFromLevel10(level: Int, isSilent: Bool) throws {
        var bench = GroupBench()
        bench.lead(atLevel: level)
        try bench.apply(bench.classicJoin("m", type: "connect"))
        let tick = GroupTick(time: bench.time, silent: [GroupMemberName(group: "g", member: "m")])
        let leave = bench.coordinator.command(for: ClassicLeave(group: "g", memberID: "m"))
        try bench.apply(isSilent ? .tick(tick) : leave)
        try bench.restart()
        #expect(bench.coordinator.group("g")?.protocolType == (level == 10 ? "connect" : ""))
        try bench.apply(bench.classicJoin("n"))
        #expect(bench.coordinator.group("g")?.protocolType == "consumer")
    }

    @Test func theOffsetsOfAMatchedTopicCannotBeDeleted() throws {
        var bench = GroupBench()
        bench.lead(atLevel: 10)
        try bench.apply(bench.commit(nil, epoch: -1, partitions(10, [0])))
        try bench.sendAsKafka("m", pattern: "a.*")
        let deletion = GroupCommand.deleteOffsets(group: "g", partitions(10, [0]))
        #expect(refusal { () throws(GroupError) in try bench.apply(deletion) }?.code == 68)
    }
}

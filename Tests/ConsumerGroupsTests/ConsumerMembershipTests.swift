// Groups with server-side assignment: who gets which partition when, and who is refused.
import SuiteTraits
import Testing

@testable import ConsumerGroups

@Suite(.shared) struct ConsumerMembershipTests {
    @Test func aPartitionMovesOnlyAfterItsOwnerGaveItUp() throws {
        var bench = GroupBench()
        let first = try bench.join("m1")
        #expect(first.memberEpoch == 1 && first.assignment == partitions(10, 0..<6))
        let second = try bench.join("m2")
        #expect(second.memberEpoch == 2 && second.assignment.isEmpty, "m1 still reads everything")
        #expect(bench.coordinator.group("g")?.state == .reconciling)

        let told = try bench.send(bench.heartbeat("m1", epoch: 1, owned: first.assignment))
        #expect(told.memberEpoch == 1 && told.assignment.count == 3, "it keeps reading three without a pause")
        #expect(try bench.send(bench.heartbeat("m2", epoch: 2)).assignment.isEmpty)
        let settled = try bench.send(bench.heartbeat("m1", epoch: 1, owned: told.assignment))
        #expect(settled.memberEpoch == 2 && settled.assignment == told.assignment)
        let rest = try bench.send(bench.heartbeat("m2", epoch: 2)).assignment
        #expect(Set(rest).union(told.assignment) == Set(first.assignment) && rest.count == 3)
        #expect(bench.coordinator.group("g")?.state == .stable)
        try bench.restart()
    }

    @Test func aMemberThatKeepsItsPartitionsTooLongIsRemoved() throws {
        var bench = GroupBench()
        let all = try bench.join("m1").assignment
        try bench.join("m2")
        try bench.send(bench.heartbeat("m1", epoch: 1, owned: all))
        #expect(bench.coordinator.nextDeadline == bench.time + 60_000)
        try bench.apply(.tick(GroupTick(time: bench.time + 59_999)))
        #expect(bench.coordinator.group("g")?.members.count == 2)
        try bench.apply(.tick(GroupTick(time: bench.time + 60_000)))
        #expect(try bench.send(bench.heartbeat("m2", epoch: 2)).assignment == all)
        let late = bench.heartbeat("m1", epoch: 1, owned: all)
        #expect(refusal { () throws(GroupError) in try bench.send(late) } == .unknownMember(group: "g", member: "m1"))
    }

    @Test func theSessionOfASilentMemberEnds() throws {
        var bench = GroupBench()
        try bench.join("m1")
        try bench.join("m2")
        var sessions = GroupSessions(bench.coordinator, time: 0)
        let name = GroupMemberName(group: "g", member: "m2")
        sessions.noteContact(name, sessionTimeoutMs: 10_000, time: 5_000)
        #expect(sessions.silentMembers(in: bench.coordinator, time: 9_999).isEmpty)
        let silent = sessions.silentMembers(in: bench.coordinator, time: 10_000)
        #expect(silent == [GroupMemberName(group: "g", member: "m1")])
        try bench.apply(.tick(GroupTick(time: bench.time, silent: silent)))
        #expect(sessions.silentMembers(in: bench.coordinator, time: 14_999).isEmpty)
        #expect(try bench.send(bench.heartbeat("m2", epoch: 2)).assignment.count == 6)
    }

    @Test func wrongEpochsAndForeignPartitionsAreFenced() throws {
        var bench = GroupBench()
        try bench.join("m1")
        for epoch: Int32 in [2, 7] {
            let wrong = bench.heartbeat("m1", epoch: epoch)
            let error = refusal { () throws(GroupError) in try bench.send(wrong) }
            #expect(error == .fencedMemberEpoch(member: "m1", epoch: epoch))
        }
        let foreign = bench.heartbeat("m1", epoch: 1, owned: partitions(11, [0]))
        #expect(refusal { () throws(GroupError) in try bench.send(foreign) }?.code == 110)
        let odd = bench.heartbeat("m1", epoch: -3)
        #expect(refusal { () throws(GroupError) in try bench.send(odd) }?.code == 42)
        // An answer was lost: the member still names its previous epoch.
        try bench.join("m2")
        let kept = try bench.send(bench.heartbeat("m1", epoch: 1, owned: [])).assignment
        #expect(try bench.send(bench.heartbeat("m1", epoch: 1, owned: [])).memberEpoch == 2)
        #expect(try bench.send(bench.heartbeat("m1", epoch: 2, owned: kept)).assignment == kept)
    }

    @Test func aStaticMemberComesBackWithoutARebalance() throws {
        var bench = GroupBench()
        let mine = try bench.join("old", instance: "i1").assignment
        try bench.send(bench.heartbeat("old", epoch: -2, instance: "i1"))
        let away = bench.heartbeat("old", epoch: 1, instance: "i1")
        #expect(refusal { () throws(GroupError) in try bench.send(away) }?.code == 110)
        let back = try bench.join("new", instance: "i1")
        #expect(back.assignment == mine && back.memberEpoch == 1)
        // A second live process takes over, and the first is fenced.
        #expect(try bench.join("newer", instance: "i1").assignment == mine)
        let fenced = bench.heartbeat("new", epoch: 1, instance: "i1")
        let error = refusal { () throws(GroupError) in try bench.send(fenced) }
        #expect(error == .fencedInstanceID(instance: "i1", member: "newer") && error?.code == 82)
        let renamed = bench.heartbeat("newer", epoch: 0, reads: ["a"], instance: "i2")
        #expect(refusal { () throws(GroupError) in try bench.send(renamed) }?.code == 111)
        try bench.join("plain")
        let moment = bench.heartbeat("plain", epoch: -2)
        #expect(refusal { () throws(GroupError) in try bench.send(moment) }?.code == 42)
        try bench.restart()
    }

    @Test func topicsGrowAppearAndGo() throws {
        var bench = GroupBench()
        try bench.join("m1", reads: ["a", "later"])
        try bench.apply(.topicsChanged(TopicsChange(topics: [TopicLayout(name: "a", id: 10, partitions: 8)])))
        #expect(try bench.send(bench.heartbeat("m1", epoch: 1)).assignment == partitions(10, 0..<8))
        // A leader's outdated partition count changes nothing, because topics never shrink.
        #expect(bench.coordinator.isKeepAlive(bench.heartbeat("m1", epoch: 2)))
        try bench.apply(
            .topicsChanged(TopicsChange(topics: [TopicLayout(name: "later", id: 12, partitions: 1)], deleted: [10])))
        bench.topics = []
        let told = try bench.send(bench.heartbeat("m1", epoch: 2, owned: partitions(10, 0..<8)))
        #expect(told.assignment.isEmpty)
        #expect(try bench.send(bench.heartbeat("m1", epoch: 2, owned: [])).assignment == partitions(12, [0]))
        #expect(bench.coordinator.subscribedTopics == ["a", "later"])
    }

    @Test func heartbeatsThatChangeNothingNeedNoEntry() throws {
        var bench = GroupBench()
        let mine = try bench.join("m1").assignment
        #expect(bench.coordinator.isKeepAlive(bench.heartbeat("m1", epoch: 1, owned: mine, reads: ["a"])))
        #expect(!bench.coordinator.isKeepAlive(bench.heartbeat("m1", epoch: 1, reads: ["b"])))
        #expect(!bench.coordinator.isKeepAlive(bench.heartbeat("m1", epoch: 0, reads: ["a"])))
        #expect(!bench.coordinator.isKeepAlive(bench.heartbeat("m2", epoch: 1)))
        try bench.join("m2")
        #expect(!bench.coordinator.isKeepAlive(bench.heartbeat("m1", epoch: 1, owned: mine)))
        #expect(bench.coordinator.isKeepAlive(bench.heartbeat("m2", epoch: 2)), "it waits")
    }

    @Test func joinsOutsideOfTheLimitsAreRefused() throws {
        var limits = GroupBench.limits
        limits.membersPerGroupMax = 1
        limits.groupsMax = 1
        limits.subscribedTopicsMax = 2
        limits.partitionsPerGroupMax = 8
        var bench = GroupBench(limits: limits)
        func code(_ change: (inout GroupHeartbeat) -> Void) -> Int16? {
            var request = bench.heartbeat("m9", epoch: 0, reads: ["a"])
            change(&request)
            return refusal { () throws(GroupError) in try bench.send(request) }?.code
        }
        #expect(code { $0.group = "" } == 24)
        #expect(code { $0.group = String(repeating: "g", count: 256) } == 24)
        #expect(code { $0.memberID = "" } == 42)
        #expect(code { $0.sessionTimeoutMs = 999 } == 26)
        #expect(code { $0.subscribedTopics = nil } == 42)
        #expect(code { $0.subscribedTopics = ["a", "b", "c"] } == 44)
        #expect(code { $0.subscribedTopics = ["a", "b"] } == 44)
        #expect(code { $0.ownedPartitions = partitions(10, [0]) } == 42)
        #expect(code { $0.assignor = "sticky" } == 112)
        #expect(code { $0.clientHost = String(repeating: "h", count: 256) } == 44)
        #expect(bench.coordinator.allGroups.isEmpty)
        try bench.join("m1")
        #expect(code { _ in } == 81)
        #expect(code { $0.group = "another" } == 44)
        // Topics that grow beyond the limit don't stop their consumers.
        bench.topics[0].partitions = 9
        #expect(try bench.send(bench.heartbeat("m1", epoch: 1)).assignment.count == 8)
        #expect(bench.coordinator.isKeepAlive(bench.heartbeat("m1", epoch: 2)))
    }
}

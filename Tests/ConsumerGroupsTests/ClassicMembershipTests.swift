// Classic groups: join, sync, leave, and a coordinator that changes in the middle.
import SuiteTraits
import Testing

@testable import ConsumerGroups

@Suite(.shared) struct ClassicMembershipTests {
    private func sync(_ member: String, _ generation: Int32, _ parts: [String: String] = [:]) -> GroupCommand {
        let assignments = parts.sorted { $0.key < $1.key }.map {
            ClassicAssignment(memberID: $0.key, assignment: Array($0.value.utf8))
        }
        return .classicSync(
            ClassicSync(group: "g", memberID: member, generation: generation, assignments: assignments))
    }

    private func joined(_ bench: GroupBench, _ member: String) throws -> ClassicJoined {
        guard case .ready(let answer) = try bench.coordinator.joinAnswer(group: "g", member: member) else {
            throw GroupError.invalidRequest("\(member) still waits")
        }
        return answer
    }

    /// Two members in generation 2, m1 leads.
    private func pair() throws -> GroupBench {
        var bench = GroupBench()
        try bench.apply(bench.classicJoin("m1", protocols: ["sticky", "range"]))
        #expect(try joined(bench, "m1").generation == 1)
        try bench.apply(bench.classicJoin("m2"))
        #expect(try bench.coordinator.joinAnswer(group: "g", member: "m2") == .waiting)
        let error = refusal { () throws(GroupError) in
            try bench.coordinator.checkClassicHeartbeat(group: "g", member: "m1", generation: 1)
        }
        #expect(error == .rebalanceInProgress(group: "g"))
        try bench.restart()
        try bench.apply(bench.classicJoin("m1", protocols: ["sticky", "range"]))
        return bench
    }

    @Test func aMemberTakesAnOffsetBack() throws {
        var bench = try pair()
        try bench.apply(sync("m1", 2))
        let both = partitions(10, [0, 1])
        try bench.apply(bench.commit("m1", epoch: 2, both))
        let cleared = [OffsetToCommit.clearing(both[0], topicName: "a")]
        try bench.apply(.commitOffsets(OffsetCommit(group: "g", memberID: "m1", epoch: 2, offsets: cleared, time: 1)))
        try bench.restart()
        #expect(bench.coordinator.committedOffsets(of: "g").map(\.value.partition) == [both[1]])
        #expect(bench.coordinator.committedOffset(of: "g", both[0]) == nil)
    }

    @Test func everybodyJoinsAndTheLeaderDividesTheWork() throws {
        var bench = try pair()
        let leader = try joined(bench, "m1")
        #expect(leader.generation == 2 && leader.leader == "m1" && leader.protocolName == "range")
        #expect(leader.members.map(\.metadata) == [Array("m1range".utf8), Array("m2range".utf8)])
        #expect(try joined(bench, "m2").members.isEmpty)
        let early = bench.commit("m1", epoch: 2, partitions(10, [0]))
        #expect(refusal { () throws(GroupError) in try bench.apply(early) }?.code == 27)

        try bench.apply(sync("m2", 2))
        #expect(try bench.coordinator.syncAnswer(group: "g", member: "m2", generation: 2) == .waiting)
        try bench.restart()
        try bench.apply(sync("m1", 2, ["m1": "x", "m2": "y", "stranger": "z"]))
        let answer = try bench.coordinator.syncAnswer(group: "g", member: "m2", generation: 2)
        #expect(answer == .ready(Array("y".utf8)))
        #expect(bench.coordinator.group("g")?.state == .stable)
        try bench.apply(early)
        let stale = bench.commit("m1", epoch: 1, partitions(10, [0]))
        #expect(refusal { () throws(GroupError) in try bench.apply(stale) }?.code == 22)
        // A follower whose answer was lost joins again without disturbing the others.
        try bench.apply(bench.classicJoin("m2"))
        #expect(try joined(bench, "m2").generation == 2)
    }

    @Test func thoseWhoDoNotJoinAgainAreLeftOut() throws {
        var bench = try pair()
        try bench.apply(bench.classicJoin("m3"))
        try bench.apply(bench.classicJoin("m2"))
        let deadline = try #require(bench.coordinator.nextDeadline)
        try bench.apply(.tick(GroupTick(time: deadline)))
        #expect(try joined(bench, "m2").leader == "m2")
        #expect(bench.coordinator.group("g")?.members.map(\.id) == ["m2", "m3"])
        // The leader never sends assignments.
        try bench.apply(sync("m3", 3))
        try bench.apply(.tick(GroupTick(time: deadline + 60_000)))
        #expect(bench.coordinator.group("g")?.members.map(\.id) == ["m3"])
        let error = refusal { () throws(GroupError) in
            _ = try bench.coordinator.joinAnswer(group: "g", member: "m3")
        }
        #expect(error == .rebalanceInProgress(group: "g"))
        try bench.apply(bench.classicJoin("m3"))
        try bench.apply(.classicLeave(ClassicLeave(group: "g", memberID: "m3", time: bench.time)))
        #expect(bench.coordinator.group("g")?.state == .empty)
    }

    @Test func aStaticMemberComesBackWithItsAssignment() throws {
        var bench = GroupBench()
        try bench.apply(bench.classicJoin("old", instance: "i"))
        try bench.apply(sync("old", 1, ["old": "x"]))
        // Reuse the old join, so that the protocols and their metadata stay the same.
        guard case .classicJoin(var join) = bench.classicJoin("old", instance: "i") else {
            Issue.record("the bench made no classic join")
            return
        }
        join.memberID = "new"
        join.isNew = true
        try bench.apply(.classicJoin(join))
        #expect(try joined(bench, "new").generation == 1)
        #expect(try joined(bench, "new").keepsAssignments)
        // The old process can't take its place back.
        let old = bench.classicJoin("old", instance: "i", isNew: false)
        #expect(
            refusal { () throws(GroupError) in try bench.apply(old) } == .fencedInstanceID(instance: "i", member: "new")
        )
        let answer = try bench.coordinator.syncAnswer(group: "g", member: "new", instanceID: "i", generation: 1)
        #expect(answer == .ready(Array("x".utf8)))
        let error = refusal { () throws(GroupError) in
            try bench.coordinator.checkClassicHeartbeat(group: "g", member: "old", instanceID: "i", generation: 1)
        }
        #expect(error == .fencedInstanceID(instance: "i", member: "new"))
        try bench.apply(.classicLeave(ClassicLeave(group: "g", memberID: "", instanceID: "i", time: bench.time)))
        #expect(bench.coordinator.group("g")?.state == .empty)
    }

    /// `group.initial.rebalance.delay.ms`: each newcomer prolongs the wait, up to the first member's rebalance
    /// time-out.
    @Test func anEmptyGroupWaitsForMoreMembers() throws {
        var bench = GroupBench(limits: GroupLimits())
        let start = bench.time
        try bench.apply(bench.classicJoin("m1"))
        #expect(bench.coordinator.nextDeadline == start + 3_000)
        bench.time += 2_000
        try bench.apply(bench.classicJoin("m2"))
        try bench.restart()
        #expect(bench.coordinator.nextDeadline == start + 5_000)
        // A repeated join does not extend the wait.
        bench.time += 1_000
        try bench.apply(bench.classicJoin("m1"))
        #expect(try bench.coordinator.joinAnswer(group: "g", member: "m1") == .waiting)
        try bench.apply(.tick(GroupTick(time: start + 5_000)))
        #expect(try joined(bench, "m1").members.count == 2)
        #expect(try joined(bench, "m1").generation == 1)
    }

    /// The partitions now belong to another member. The client learns this only from the refusal.
    @Test func anIDThatIsNotInTheGroupIsRefused() throws {
        var bench = try pair()
        let name = GroupMemberName(group: "g", member: "m2")
        try bench.apply(.tick(GroupTick(time: bench.time, silent: [name])))
        let back = bench.classicJoin("m2", isNew: false)
        #expect(refusal { () throws(GroupError) in try bench.apply(back) } == .unknownMember(group: "g", member: "m2"))
        try bench.apply(bench.classicJoin("m1", protocols: ["sticky", "range"]))
        #expect(try joined(bench, "m1").members.map(\.id) == ["m1"])
        let unauthenticated = ClassicLeave(group: "g", memberID: "m1", instanceID: "i", time: bench.time)
        #expect(refusal { () throws(GroupError) in try bench.apply(.classicLeave(unauthenticated)) }?.code == 25)
    }

    /// KAFKA-12890: a member that joins but never syncs would keep others from reading its partitions.
    @Test func whoeverNeverSyncsIsRemoved() throws {
        var bench = try pair()
        let deadline = try #require(bench.coordinator.nextDeadline)
        try bench.apply(sync("m1", 2, ["m1": "x", "m2": "y"]))
        #expect(bench.coordinator.group("g")?.state == .stable)
        try bench.restart()
        #expect(bench.coordinator.nextDeadline == deadline)
        try bench.apply(.tick(GroupTick(time: deadline)))
        #expect(bench.coordinator.group("g")?.members.map(\.id) == ["m1"])
        #expect(bench.coordinator.group("g")?.state == .preparingRebalance)
        try bench.apply(bench.classicJoin("m1", protocols: ["sticky", "range"]))
        try bench.apply(sync("m1", 3, ["m1": "z"]))
        #expect(bench.coordinator.nextDeadline == nil)
    }

    /// A join in a stable group behaves as in Kafka's `GroupMetadata`.
    @Test func onlyNewsBeginARebalance() throws {
        var bench = try pair()
        try bench.apply(sync("m1", 2, ["m1": "x", "m2": "y"]))
        try bench.apply(sync("m2", 2))
        try bench.apply(bench.classicJoin("m2"))
        #expect(bench.coordinator.group("g")?.state == .stable)
        // A changed subscription starts a rebalance, and so does a leader that joins again.
        let before = bench
        try bench.apply(bench.classicJoin("m2", protocols: ["range", "sticky"]))
        #expect(bench.coordinator.group("g")?.state == .preparingRebalance)
        bench = before
        try bench.apply(bench.classicJoin("m1", protocols: ["sticky", "range"]))
        #expect(bench.coordinator.group("g")?.state == .preparingRebalance)
        let error = refusal { () throws(GroupError) in
            _ = try bench.coordinator.syncAnswer(group: "g", member: "m2", generation: 2)
        }
        #expect(error == .rebalanceInProgress(group: "g"))
        // Commits from the ending generation are still accepted.
        try bench.apply(bench.commit("m2", epoch: 2, partitions(10, [0])))
    }

    @Test func membersOutsideOfTheLimitsAreRefused() throws {
        var limits = GroupBench.limits
        limits.membersPerGroupMax = 2
        limits.classicProtocolsMax = 2
        limits.classicMetadataBytesMax = 10
        limits.groupBytesMax = 30
        var bench = GroupBench(limits: limits)
        try bench.apply(bench.classicJoin("m1"))
        func code(_ command: GroupCommand) -> Int16? {
            refusal { () throws(GroupError) in try bench.apply(command) }?.code
        }
        #expect(code(bench.classicJoin("m2", protocols: ["range", "b", "c"])) == 44)
        #expect(code(bench.classicJoin("member2")) == 44, "12 bytes of metadata")
        #expect(code(bench.classicJoin("m2", protocols: ["range", "other"])) == 44, "36 bytes in all")
        #expect(code(sync("m1", 1, ["m1": String(repeating: "x", count: 19)])) == 44)
        try bench.apply(bench.classicJoin("m2"))
        #expect(code(bench.classicJoin("m3")) == 81)
    }

    @Test func typesAndProtocolsDoNotMix() throws {
        var bench = try pair()
        let consumer = bench.heartbeat("m9", epoch: 0, reads: ["a"])
        #expect(refusal { () throws(GroupError) in try bench.send(consumer) }?.code == 23)
        let unauthenticated = [
            bench.classicJoin("m9", protocols: ["other"]), bench.classicJoin("m9", type: "connect"),
            bench.classicJoin("m9", protocols: []),
        ]
        for join in unauthenticated { #expect(refusal { () throws(GroupError) in try bench.apply(join) }?.code == 23) }
        for member in ["m1", "m2"] {
            try bench.apply(.classicLeave(ClassicLeave(group: "g", memberID: member, time: bench.time)))
        }
        #expect(try bench.send(consumer).memberEpoch > 2, "the epoch goes on")
        let classic = bench.classicJoin("m1")
        #expect(refusal { () throws(GroupError) in try bench.apply(classic) }?.code == 23)
        try bench.restart()
    }
}

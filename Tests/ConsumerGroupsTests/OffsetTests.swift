// Tests who may commit offsets and when committed offsets are removed.
import SuiteTraits
import Testing

@testable import ConsumerGroups

@Suite(.shared) struct OffsetTests {
    @Test func onlyOwnersCommit() throws {
        var bench = GroupBench()
        let all = try bench.join("m1").assignment
        try bench.apply(bench.commit("m1", epoch: 1, all))
        try bench.join("m2")
        let kept = try bench.send(bench.heartbeat("m1", epoch: 1, owned: all)).assignment
        try bench.apply(bench.commit("m1", epoch: 1, all, offset: 6))
        #expect(bench.coordinator.committedOffsets(of: "g").map(\.value.offset) == Array(repeating: 6, count: 6))
        try bench.send(bench.heartbeat("m1", epoch: 1, owned: kept))

        func code(_ member: String?, _ epoch: Int32, _ partitions: [TopicPartition]) -> Int16? {
            let command = bench.commit(member, epoch: epoch, partitions, offset: 99)
            return refusal { () throws(GroupError) in try bench.apply(command) }?.code
        }
        #expect(code("m1", 1, kept) == 113)
        #expect(code("m3", 2, kept) == 25)
        #expect(code(nil, -1, kept) == 68)
        #expect(code(nil, 3, kept) == 42)
        #expect(code("m1", 2, all) == 42, "three were given up")
        let command = bench.commit("m1", epoch: 2, all, offset: 99)
        let lost = try #require(all.first { !kept.contains($0) })
        let error = refusal { () throws(GroupError) in try bench.apply(command) }
        #expect(error == .notAssigned(member: "m1", topic: "a", partition: lost.partition))
        #expect(bench.coordinator.committedOffset(of: "g", kept[0])?.value.offset == 6)
        try bench.restart()
    }

    @Test func consumersWithoutAGroupCommitToAnEmptyOne() throws {
        var bench = GroupBench()
        let one = partitions(10, [1])
        try bench.apply(bench.commit(nil, epoch: -1, one))
        #expect(bench.coordinator.group("g")?.type == .simple)
        let missing = bench.commit("m1", epoch: 1, one)
        #expect(refusal { () throws(GroupError) in try bench.apply(missing) }?.code == 25)
        var long = OffsetToCommit(partition: one[0], topicName: "a", offset: 7)
        long.metadata = String(repeating: "x", count: 4_097)
        let command = GroupCommand.commitOffsets(OffsetCommit(group: "g", offsets: [long], time: 1))
        #expect(refusal { () throws(GroupError) in try bench.apply(command) }?.code == 12)
    }

    @Test func unusedGroupsExpireWithTheirOffsets() throws {
        var bench = GroupBench()
        let all = try bench.join("m1").assignment
        try bench.apply(bench.commit("m1", epoch: 1, all))
        let week = bench.coordinator.limits.retentionMs
        try bench.apply(.tick(GroupTick(time: bench.time + 2 * week)))
        #expect(bench.coordinator.committedOffsets(of: "g").count == 6, "a group with members keeps them")
        bench.time += 3 * week
        try bench.send(bench.heartbeat("m1", epoch: -1))
        #expect(bench.coordinator.nextDeadline == bench.time + week)
        try bench.apply(.tick(GroupTick(time: bench.time + week - 1)))
        try bench.restart()
        #expect(bench.coordinator.committedOffsets(of: "g").count == 6)
        try bench.apply(.tick(GroupTick(time: bench.time + week)))
        #expect(bench.coordinator.allGroups.isEmpty && bench.store.isEmpty)
    }

    @Test func administratorsResetGroupsWithoutMembers() throws {
        var bench = GroupBench()
        let all = try bench.join("m1").assignment
        let offsets = all.map { OffsetToCommit(partition: $0, topicName: "a", offset: 0) }
        let commands: [GroupCommand] = [
            .setOffsets(OffsetCommit(group: "g", offsets: offsets, time: bench.time)),
            .deleteOffsets(group: "g", [all[0]]), .deleteGroup("g"),
        ]
        for command in commands {
            let error = refusal { () throws(GroupError) in try bench.apply(command) }
            #expect(error == .groupNotEmpty(group: "g", members: 1))
        }
        try bench.send(bench.heartbeat("m1", epoch: -1))
        for (command, count) in zip(commands, [6, 5, 0]) {
            try bench.apply(command)
            #expect(bench.coordinator.committedOffsets(of: "g").count == count)
        }
        #expect(bench.store.isEmpty)
        #expect(refusal { () throws(GroupError) in try bench.apply(.deleteGroup("g")) } == .groupNotFound("g"))
    }

    @Test func twoSpellingsOfOneNameAreOneGroup() throws {
        var bench = GroupBench()
        let partition = partitions(10, [0])[0]
        let offset = OffsetToCommit(partition: partition, topicName: "a", offset: 1)
        try bench.apply(.commitOffsets(OffsetCommit(group: "caf\u{e9}", offsets: [offset], time: 1)))
        try bench.apply(.commitOffsets(OffsetCommit(group: "cafe\u{301}", offsets: [offset], time: 1)))
        try bench.apply(.deleteOffsets(group: "cafe\u{301}", [partition]))
        #expect(bench.store.count == 1)
        try bench.apply(.deleteGroup("cafe\u{301}"))
        #expect(bench.store.isEmpty)
    }

    @Test func aGroupKeepsALimitedNumberOfOffsetsForTheirRetention() throws {
        var limits = GroupBench.limits
        limits.offsetsPerGroupMax = 2
        limits.retentionMs = 10
        var bench = GroupBench(limits: limits)
        try bench.apply(bench.commit(nil, epoch: -1, partitions(10, 0..<2)))
        let third = bench.commit(nil, epoch: -1, partitions(10, 1..<3))
        #expect(refusal { () throws(GroupError) in try bench.apply(third) }?.code == 44)
        let again = bench.commit(nil, epoch: -1, partitions(10, 0..<2), offset: 6)
        guard case .commitOffsets(var commit) = again else {
            Issue.record("\(again) is no commit")
            return
        }
        for (retention, end) in [(50, 50), (20, 20), (nil, 10)] as [(UInt64?, UInt64)] {
            commit.retentionMs = retention
            try bench.apply(.commitOffsets(commit))
            #expect(bench.coordinator.nextDeadline == bench.time + end)
            try bench.restart()
        }
        commit.retentionMs = .max
        try bench.apply(.commitOffsets(commit))
        #expect(bench.coordinator.nextDeadline == .max)
    }

    @Test func offsetsOfDeletedTopicsGo() throws {
        var bench = GroupBench()
        try bench.apply(bench.commit(nil, epoch: -1, partitions(10, 0..<2) + partitions(11, 0..<2)))
        try bench.apply(.topicsChanged(TopicsChange(deleted: [10])))
        #expect(bench.coordinator.committedOffsets(of: "g").map(\.value.partition) == partitions(11, 0..<2))
        try bench.restart()
    }
}

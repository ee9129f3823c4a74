// The bytes of commands and stored records, which logs and stores keep: Docs/Formats/consumer-groups.md.
import SuiteTraits
import Testing

@testable import ConsumerGroups

@Suite(.shared) struct GroupFormatTests {
    private static var commands: [GroupCommand] {
        var bench = GroupBench()
        bench.time = 9
        var heartbeat = bench.heartbeat("m", epoch: 3, owned: partitions(1, [2]), reads: ["a"], instance: "i")
        heartbeat.assignor = "range"
        let commit = OffsetCommit(
            group: "g", memberID: "m", epoch: 3,
            offsets: [OffsetToCommit(partition: partitions(1, [2])[0], topicName: "a", offset: 7, metadata: "é")],
            time: 9, retentionMs: 8)
        return [
            .heartbeat(heartbeat), .heartbeat(bench.heartbeat("m", epoch: -1)), .commitOffsets(commit),
            .tick(GroupTick(time: 9, silent: [GroupMemberName(group: "g", member: "m")])),
            .topicsChanged(TopicsChange(topics: bench.topics, deleted: [4])), .deleteGroup("g"),
            .deleteOffsets(group: "g", partitions(1, [2])), .setOffsets(commit),
            bench.classicJoin("m", instance: "i"),
            .classicSync(
                ClassicSync(
                    group: "g", memberID: "m", generation: 1,
                    assignments: [ClassicAssignment(memberID: "m", assignment: [1])])),
            .classicLeave(ClassicLeave(group: "g", memberID: "m", time: 9)),
        ]
    }

    @Test func commandsSurviveTheirEncoding() {
        for command in Self.commands {
            let bytes = command.encoded
            #expect(GroupCommand(bytes[...]) == command)
            for count in bytes.indices { #expect(GroupCommand(bytes[..<count]) == nil, "\(command) cut at \(count)") }
            #expect(GroupCommand((bytes + [0])[...]) == nil)
        }
        #expect(GroupCommand([0]) == nil && GroupCommand([11, 0, 0, 0, 0]) == nil)
        // A count of four billion must not cause an allocation.
        #expect(GroupCommand([3] + Array(repeating: 0, count: 8) + [255, 255, 255, 255]) == nil)
    }

    @Test func commandsHaveTheDocumentedBytes() {
        let tick = GroupCommand.tick(GroupTick(time: 0x0102, silent: [GroupMemberName(group: "g", member: "m")]))
        #expect(
            tick.encoded == [3, 2, 1, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0x67, 1, 0, 0, 0, 0x6d])
        let offset = OffsetToCommit(partition: partitions(10, [2])[0], topicName: "a", offset: 7)
        let commit = GroupCommand.commitOffsets(OffsetCommit(group: "g", offsets: [offset], time: 9, retentionMs: 8))
        let head: [UInt8] = [2, 1, 0, 0, 0, 0x67, 0, 255, 255, 255, 255, 1, 0, 0, 0]
        let body: [UInt8] = [10, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 1, 0, 0, 0, 0x61, 7, 0, 0, 0, 0, 0, 0, 0]
        let tail: [UInt8] = [255, 255, 255, 255, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 1, 8, 0, 0, 0, 0, 0, 0, 0]
        #expect(commit.encoded == head + body + tail)
    }

    @Test func classicCommandsAndRecordsHaveTheDocumentedBytes() throws {
        var bench = GroupBench()
        bench.time = 9
        let join = bench.classicJoin("m", protocols: ["r"], type: "c")
        let m: [UInt8] = [1, 0, 0, 0, 0x6d]
        let timeouts: [UInt8] = [0x10, 0x27, 0, 0, 0x60, 0xea, 0, 0]
        let offered: [UInt8] = [1, 0, 0, 0, 1, 0, 0, 0, 0x72, 2, 0, 0, 0, 0x6d, 0x72]
        let group: [UInt8] = [1, 0, 0, 0, 0x67]
        let client: [UInt8] = [0, 0, 0, 0, 0, 0, 0, 0, 0]
        let type: [UInt8] = [1, 0, 0, 0, 0x63]
        let time: [UInt8] = [9, 0, 0, 0, 0, 0, 0, 0]
        #expect(join.encoded == [8] + group + m + client + timeouts + type + offered + time + [1])
        try bench.apply(join)
        // Version, classic, empty since; completing, generation 1, deadline 60,009, no initial delay.
        let head: [UInt8] = [1, 2] + time + [2, 1, 0, 0, 0, 1, 0x69, 0xea, 0, 0, 0, 0, 0, 0, 0]
        let leader: [UInt8] = type + [1, 0, 0, 0, 0x72, 1] + m
        // One member, which has joined and has no assignment.
        let member: [UInt8] = [1, 0, 0, 0] + m + client + timeouts + offered + [1, 0, 0, 0, 0]
        #expect(bench.store[[0x67, 0x67]] == head + leader + member)
    }

    @Test func recordsHaveTheDocumentedKeysAndBytes() throws {
        var bench = GroupBench()
        bench.time = 9
        try bench.apply(bench.commit(nil, epoch: -1, partitions(0x0102, [3])))
        let keys = bench.store.keys.sorted { $0[0] < $1[0] }
        #expect(keys == [[0x67, 0x67], [0x6f, 1, 0x67, 0, 0, 0, 0, 0, 0, 1, 2, 0, 0, 0, 3]])
        #expect(bench.store[keys[0]] == [1, 0, 9, 0, 0, 0, 0, 0, 0, 0])
    }

    @Test func damagedRecordsAreRefused() throws {
        var bench = GroupBench()
        let all = try bench.join("m1", assignor: "range").assignment
        try bench.apply(bench.commit("m1", epoch: 1, [all[0]]))
        guard case .classicJoin(var join) = bench.classicJoin("m1") else {
            Issue.record("the bench made no classic join")
            return
        }
        join.group = "classic"
        try bench.apply(.classicJoin(join))
        let limits = bench.coordinator.limits
        let records = bench.store.map { (key: $0.key, value: $0.value) }
        for (place, record) in records.enumerated() {
            for count in record.value.indices {
                var damaged = records
                damaged[place].value = Array(record.value[..<count])
                #expect(throws: GroupError.self) { try GroupCoordinator(limits: limits, records: damaged) }
            }
        }
        let orphans = records.filter { $0.key[0] == 0x6f }
        #expect(throws: GroupError.self) { try GroupCoordinator(limits: limits, records: orphans) }
        #expect(throws: GroupError.self) { try GroupCoordinator(limits: limits, records: [(key: [1], value: [])]) }
    }
}

// Groups of feature level 10: patterns that are resolved once, a record for each member, and epochs that cost nothing.
import Base
import SuiteTraits
import Testing

@testable import ConsumerGroups

/// Kafka's clients in one group. Each confirms its last assignment with its next heartbeat.
private struct Clients {
    var bench: GroupBench
    var answers: [String: HeartbeatAnswer] = [:]
    var readable: [String: ReadableTopics] = [:]
    /// The partitions that a member was told to give up.
    var revoked: [TopicPartition] = []
    /// The heartbeats that needed a command, and their bytes in the log and the store.
    var cost: (commands: Int, bytes: Int) = (0, 0)

    init(level: Int = 10, limits: GroupLimits = GroupBench.limits) {
        bench = GroupBench(limits: limits)
        bench.lead(atLevel: level)
    }

    var group: ConsumerMembership { bench.coordinator.groups["g"]?.consumer ?? ConsumerMembership() }
    var assigned: [TopicPartition] { answers.values.flatMap(\.assignment).sorted() }

    mutating func join(_ id: String, pattern: String? = "a.*", reads: [String]? = nil) throws(GroupError) {
        answers[id] = try bench.sendAsKafka(id, reads: reads, pattern: pattern, readable: readable[id] ?? .all)
    }

    mutating func heartbeat(_ id: String) throws {
        let last = try #require(answers[id])
        let heartbeat = try bench.kafkaHeartbeat(
            id, epoch: last.memberEpoch, owned: last.assignment, readable: readable[id] ?? .all)
        if !bench.coordinator.isKeepAlive(heartbeat) {
            try bench.send(heartbeat)
            let stored = bench.written.reduce(0) { $0 + ($1.value?.count ?? 0) }
            cost = (cost.commands + 1, cost.bytes + GroupCommand.heartbeat(heartbeat).encoded.count + stored)
        }
        let next = try bench.coordinator.heartbeatAnswer(group: "g", member: id)
        revoked += last.assignment.filter { !next.assignment.contains($0) }
        answers[id] = next
    }

    /// Sends heartbeats until none needs a command, and checks the store.
    mutating func settle() throws {
        var before: Int
        var rounds = 0
        repeat {
            (before, rounds) = (cost.commands, rounds + 1)
            try #require(rounds < 10)
            for id in answers.keys.sorted() { try heartbeat(id) }
        } while cost.commands > before
        #expect(group.isReconciled)
        #expect(try bench.storedGroups == bench.coordinator.groups)
    }

    mutating func create(_ name: String, id: UInt64, partitions: UInt32) {
        bench.topics.append(TopicLayout(name: name, id: id, partitions: partitions))
    }

    mutating func delete(_ id: UInt64) throws {
        bench.topics.removeAll { $0.id == id }
        try bench.apply(.topicsChanged(TopicsChange(deleted: [id])))
    }

    mutating func commit(_ id: String, epoch: Int32, _ partitions: [TopicPartition]) -> Int16? {
        let command = bench.commit(id, epoch: epoch, partitions)
        return refusal { () throws(GroupError) in try bench.apply(command) }?.code
    }
}

@Suite(.shared) struct SharedPatternTests {
    @Test func aTopicThatComesGrowsOrGoesMovesOnlyItsOwnPartitions() throws {
        var clients = Clients()
        for number in 0..<6 { try clients.join("m\(number)", pattern: number < 3 ? "a.*" : "^a.*") }
        try clients.settle()
        let epoch = clients.group.epoch
        clients.revoked = []
        clients.create("a2", id: 12, partitions: 9)
        try clients.settle()
        #expect(clients.group.epoch == epoch + 1)
        clients.bench.topics[2].partitions = 14
        try clients.settle()
        #expect(clients.group.epoch == epoch + 2 && clients.revoked.isEmpty)
        #expect(clients.assigned == partitions(10, 0..<6) + partitions(12, 0..<14))
        try clients.delete(12)
        try clients.settle()
        #expect(clients.group.epoch == epoch + 3 && clients.revoked.sorted() == partitions(12, 0..<14))
        #expect(clients.bench.coordinator.group("g")?.subscribedTopics == ["a"])
    }

    @Test func aNewTopicCostsAsMuchWithManyMembersAsWithTen() throws {
        func cost(members: Int) throws -> (commands: Int, bytes: Int) {
            var clients = Clients()
            for number in 0..<members { try clients.join("m\(1000 + number)") }
            try clients.settle()
            clients.cost = (0, 0)
            clients.create("a2", id: 12, partitions: 3)
            try clients.settle()
            #expect(clients.answers.values.allSatisfy { $0.memberEpoch == clients.group.epoch })
            return clients.cost
        }
        let (few, many) = (try cost(members: 10), try cost(members: 200))
        #expect(few.commands == 4 && many.commands == 4)
        #expect(many.bytes <= few.bytes + few.bytes / 10)
    }

    @Test func matchesCountOnceAndNeverEndARunningMember() throws {
        var limits = GroupBench.limits
        // Ten patterns of three bytes, the name "a", and two names of two bytes. A name counts four bytes more.
        limits.groupBytesMax = 30 + 5 + 12
        var clients = Clients(limits: limits)
        for number in 0..<10 { try clients.join("m\(number)") }
        for number in 1...3 as ClosedRange<UInt64> { clients.create("a\(number)", id: 20 + number, partitions: 1) }
        try clients.settle()
        #expect(Set(clients.assigned.map(\.topic)) == [10, 21, 22])
        try clients.delete(21)
        try clients.settle()
        #expect(Set(clients.assigned.map(\.topic)) == [10, 22, 23])
    }

    @Test func onlyANewPatternIsRefusedForItsPartitions() throws {
        var limits = GroupBench.limits
        limits.partitionsPerGroupMax = 8
        var clients = Clients(limits: limits)
        try clients.join("first")
        #expect(refusal { () throws(GroupError) in try clients.join("greedy", pattern: ".*") }?.code == 44)
        clients.create("a2", id: 12, partitions: 5)
        try clients.join("second")
        try clients.settle()
        #expect(clients.assigned == partitions(10, 0..<6) + partitions(12, 0..<2))
    }

    @Test func aMemberGetsOnlyTopicsThatItsUserMayRead() throws {
        var clients = Clients()
        clients.readable["narrow"] = ReadableTopics(names: ["b"], prefixes: ["open-"])
        for id in ["narrow", "wide"] { try clients.join(id, pattern: ".*") }
        clients.create("open-1", id: 12, partitions: 1)
        clients.create("closed", id: 13, partitions: 40)
        try clients.settle()
        #expect(clients.answers["narrow"]?.assignment == partitions(11, 0..<6) + partitions(12, [0]))
        #expect(clients.bench.coordinator.group("g")?.members.first?.subscribedTopics == ["b", "open-1"])
        clients.readable["narrow"] = ReadableTopics(names: [], prefixes: ["open-"])
        try clients.heartbeat("narrow")
        #expect(clients.answers["narrow"]?.assignment == partitions(12, [0]))
        try clients.settle()
        #expect(clients.group.patterns.all.count == 2)
    }

    @Test func aCommitMayNameEveryEpochSinceItsPartitionWasAssigned() throws {
        var clients = Clients()
        try clients.join("m")
        for id in ["x", "y"] { try clients.join(id, pattern: nil, reads: ["b"]) }
        clients.create("a2", id: 12, partitions: 1)
        try clients.settle()
        try #require(clients.answers["m"]?.memberEpoch == 4)
        #expect((1...5).map { clients.commit("m", epoch: $0, partitions(10, [0])) } == [nil, nil, nil, nil, 113])
        #expect((1...5).map { clients.commit("m", epoch: $0, partitions(12, [0])) } == [113, 113, 113, nil, 113])
        #expect(clients.commit("m", epoch: 3, partitions(11, [0])) == 113)
    }

    @Test func aMemberThatHasFollowedItsGroupSurvivesALostAnswer() throws {
        var clients = Clients()
        try clients.join("m")
        for id in ["x", "y"] { try clients.join(id, pattern: nil, reads: ["b"]) }
        clients.create("a2", id: 12, partitions: 1)
        for _ in 0..<2 { #expect(try clients.bench.sendAsKafka("m", epoch: 1).memberEpoch == 4) }
        #expect(refusal { () throws(GroupError) in try clients.bench.sendAsKafka("m", epoch: 5) }?.code == 110)
        #expect(Int32.max.isEpoch(from: .max - 1, through: 2) && !Int32(3).isEpoch(from: .max - 1, through: 2))
    }

    @Test func aGroupOfTheLevelBeforeIsTakenOverWithoutARevocation() throws {
        var clients = Clients(level: 9)
        for id in ["m1", "m2", "m3"] { try clients.join(id) }
        try clients.settle()
        #expect(clients.bench.store.count == 1 && clients.bench.store[Array("gg".utf8)]?.first == 2)
        clients.revoked = []
        // The next leader may not know yet that the level has risen.
        for level in [10, 9] {
            clients.bench.lead(atLevel: level)
            try clients.settle()
            #expect(clients.bench.store.count == 4 && clients.bench.store[Array("gg".utf8)]?.first == 3)
            #expect(clients.revoked.isEmpty && clients.group.members.values.allSatisfy(\.subscribed.isEmpty))
        }
    }

    @Test(arguments: 0..<10 as Range<UInt64>)
    func theStoreFollowsEveryCommand(seed: UInt64) throws {
        var (clients, random) = (Clients(level: 9), SeededRandom(seed: seed))
        for step in 0..<120 {
            if step == 30 { clients.bench.lead(atLevel: 10) }
            let id = "m\(random.below(6))"
            switch random.below(8) {
            case 0: clients.create("a\(step)", id: UInt64(100 + step), partitions: UInt32(1 + random.below(4)))
            case 1 where clients.bench.topics.count > 2:
                try clients.delete(clients.bench.topics[2 + random.below(clients.bench.topics.count - 2)].id)
            case 2 where clients.answers[id] != nil:
                try clients.bench.send(clients.bench.heartbeat(id, epoch: -1))
                clients.answers[id] = nil
            case _ where clients.answers[id] == nil:
                try clients.join(id, pattern: ["a.*", ".*", nil][random.below(3)], reads: ["b"])
            default: try clients.heartbeat(id)
            }
            try #require(try clients.bench.storedGroups == clients.bench.coordinator.groups, "step \(step)")
            try #require(Set(clients.assigned).count == clients.assigned.count, "step \(step)")
        }
        try clients.join("all", pattern: ".*")
        try clients.settle()
        #expect(clients.assigned.count == clients.bench.topics.reduce(0) { $0 + Int($1.partitions) })
    }

    @Test func aSalvageEmptiesOnlyAGroupThatHasLostARecord() throws {
        var clients = Clients()
        for id in ["m1", "m2"] { try clients.join(id) }
        #expect(clients.commit("m1", epoch: 1, partitions(10, [0])) == nil)
        let whole = clients.bench.store
        #expect(GroupChange.mending(whole.map { ($0.key, $0.value) }, time: 1).isEmpty)
        for lost in [Array("gg".utf8), [0x6d, 1] + Array("gm2".utf8)] {
            var store = whole
            try #require(store.removeValue(forKey: lost) != nil)
            for change in GroupChange.mending(store.map { ($0.key, $0.value) }, time: 1) {
                store[change.key] = change.value
            }
            let loaded = try GroupCoordinator(limits: GroupLimits(), records: store.map { ($0.key, $0.value) })
            #expect(loaded.group("g")?.members == [] && loaded.committedOffsets(of: "g").count == 1)
        }
    }

    @Test func cutRecordsAndCommandsAreRefused() throws {
        var clients = Clients()
        let command = GroupCommand.heartbeat(try clients.bench.kafkaHeartbeat("m", pattern: "a.*")).encoded
        #expect(command.first == 16 && command.indices.allSatisfy { GroupCommand(command[..<$0]) == nil })
        try clients.join("m")
        for (key, value) in clients.bench.store {
            for count in value.indices {
                let records = clients.bench.store.map { ($0.key, $0.key == key ? Array(value[..<count]) : $0.value) }
                #expect(throws: GroupError.self) { try GroupCoordinator(limits: GroupLimits(), records: records) }
            }
        }
    }
}

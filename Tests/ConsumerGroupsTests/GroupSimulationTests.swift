// Consumers randomly join, stall, crash, return and lose answers, while topics grow and the coordinator restarts. No
// partition ever has two readers, and offsets stay as they were committed.
import Base
import SuiteTraits
import Testing

@testable import ConsumerGroups

/// A consumer as it sees itself. It reads `owned` until it has decided to stop.
private struct Consumer {
    var id: String
    var instance: String?
    var epoch: Int32 = 0
    var owned: Set<TopicPartition> = []
    var assignment: Set<TopicPartition> = []

    mutating func forget() {
        epoch = 0
        owned = []
        assignment = []
    }
}

private struct GroupSimulation {
    let seed: UInt64
    var random: SeededRandom
    var bench = GroupBench()
    var consumers: [Consumer] = []
    var committed: [TopicPartition: UInt64] = [:]
    var started = 0

    init(seed: UInt64) {
        self.seed = seed
        random = SeededRandom(seed: seed)
    }

    mutating func step() throws {
        bench.time += UInt64(random.below(500))
        switch random.below(100) {
        case 0..<8 where consumers.count < 7: start(instance: random.chance(1, in: 3) ? "i\(random.below(3))" : nil)
        case 8..<11: try stop()
        case 11..<13: try crash()
        case 13..<16: try changeTopics()
        case 16..<18: try bench.restart()
        case 18..<20:
            bench.time += UInt64(random.below(40_000))
            try bench.apply(.tick(GroupTick(time: bench.time)))
        case 20..<35: try commit()
        default: try heartbeat()
        }
        try check()
    }

    private mutating func start(instance: String?) {
        started += 1
        consumers.append(Consumer(id: "m\(started)", instance: instance))
    }

    private mutating func heartbeat(lossless: Bool = false) throws {
        guard !consumers.isEmpty else { return }
        let place = random.below(consumers.count)
        try heartbeat(
            of: place, isLost: !lossless && random.chance(1, in: 8), isSlow: !lossless && random.chance(1, in: 3))
    }

    mutating func heartbeat(of place: Int, isLost: Bool, isSlow: Bool) throws {
        var consumer = consumers[place]
        if !isSlow { consumer.owned.formIntersection(consumer.assignment) }
        consumers[place] = consumer
        let reads = [["a"], ["b"], ["a", "b"]][Int(SeededRandom.mix(seed) % 2 == 0 ? 2 : consumer.id.utf8.count % 3)]
        var request = bench.heartbeat(
            consumer.id, epoch: consumer.epoch, owned: isSlow ? nil : consumer.owned.sorted(),
            reads: consumer.epoch == 0 ? reads : nil, instance: consumer.instance)
        if consumer.epoch == 0 { request.ownedPartitions = [] }
        let isKeepAlive = bench.coordinator.isKeepAlive(request)
        let before = bench.coordinator.groups
        do throws(GroupError) {
            let answer = try bench.send(request)
            if isKeepAlive { #expect(bench.coordinator.groups == before, "seed \(seed)") }
            if isLost { return }
            consumers[place].epoch = answer.memberEpoch
            consumers[place].assignment = Set(answer.assignment)
            consumers[place].owned.formUnion(answer.assignment)
        } catch {
            #expect(!isKeepAlive, "seed \(seed)")
            switch error {
            case .fencedInstanceID: consumers.remove(at: place)
            case .unknownMember, .fencedMemberEpoch: consumers[place].forget()
            default: throw error
            }
        }
    }

    private mutating func stop() throws {
        guard !consumers.isEmpty else { return }
        let consumer = consumers.remove(at: random.below(consumers.count))
        let isBackSoon = consumer.instance != nil && random.chance(2, in: 3)
        let leave = bench.heartbeat(consumer.id, epoch: isBackSoon ? -2 : -1, instance: consumer.instance)
        _ = refusal { () throws(GroupError) in try bench.send(leave) }
        if isBackSoon, random.chance(2, in: 3) { start(instance: consumer.instance) }
    }

    /// The process is gone; its session ends unless it is static and comes back first.
    private mutating func crash() throws {
        guard !consumers.isEmpty else { return }
        let consumer = consumers.remove(at: random.below(consumers.count))
        if consumer.instance != nil, random.chance(1, in: 2) { return start(instance: consumer.instance) }
        let silent = [GroupMemberName(group: "g", member: consumer.id)]
        try bench.apply(.tick(GroupTick(time: bench.time, silent: silent)))
    }

    private mutating func changeTopics() throws {
        let place = random.below(bench.topics.count)
        if random.chance(1, in: 5) {
            let old = bench.topics[place].id
            bench.topics[place].id = bench.topics.map(\.id).max()! + 1
            committed = committed.filter { $0.key.topic != old }
            try bench.apply(.topicsChanged(TopicsChange(topics: [bench.topics[place]], deleted: [old])))
        } else if bench.topics[place].partitions < 40 {
            bench.topics[place].partitions += UInt32(random.below(4))
            // Sometimes the coordinator learns the new count only from later heartbeats.
            if random.chance(1, in: 2) { try bench.apply(.topicsChanged(TopicsChange(topics: [bench.topics[place]]))) }
        }
    }

    private mutating func commit() throws {
        guard let consumer = consumers.randomElement(using: &random),
            let partition = consumer.owned.sorted().randomElement(using: &random),
            bench.topics.contains(where: { $0.id == partition.topic })
        else { return }
        let offset = random.next()
        let command = bench.commit(consumer.id, epoch: consumer.epoch, [partition], offset: offset)
        if refusal({ () throws(GroupError) in try bench.apply(command) }) == nil { committed[partition] = offset }
    }

    func check() throws {
        let offsets = bench.coordinator.committedOffsets(of: "g")
        let stored = Dictionary(uniqueKeysWithValues: offsets.map { ($0.value.partition, $0.value.offset) })
        try #require(stored == committed, "seed \(seed)")
        guard let group = bench.coordinator.groups["g"]?.consumer else { return }
        var owned: Set<TopicPartition> = []
        for member in group.members.values {
            try #require(owned.isDisjoint(with: member.owned.elements), "seed \(seed): two owners")
            owned.formUnion(member.owned.elements)
        }
        // A consumer reads only partitions that it owns, unless it was fenced and does not know it yet.
        for consumer in consumers {
            guard let member = group.members[consumer.id] else { continue }
            try #require(consumer.owned.isSubset(of: member.owned.elements), "seed \(seed): \(consumer.id) reads more")
        }
        for rich in group.members.values {
            for topic in Set(rich.target.elements.map(\.topic)) {
                guard let name = group.topics.values.first(where: { $0.id == topic })?.name else { continue }
                for poor in group.members.values where poor.subscribes(to: name) {
                    let difference = rich.target.elements.count - poor.target.elements.count
                    try #require(difference <= 1, "seed \(seed): uneven")
                }
            }
        }
    }

    /// Checks that every member reaches its target assignment once the faults stop.
    mutating func settle() throws {
        for _ in 0..<6 {
            for place in consumers.indices.reversed() { try heartbeat(of: place, isLost: false, isSlow: false) }
            try check()
        }
        let alive = Set(consumers.map(\.id))
        let gone = bench.coordinator.sessionTimeouts.map(\.name).filter { !alive.contains($0.member) }
        try bench.apply(.tick(GroupTick(time: bench.time, silent: gone)))
        for _ in 0..<4 {
            for place in consumers.indices.reversed() { try heartbeat(of: place, isLost: false, isSlow: false) }
        }
        try check()
        guard !consumers.isEmpty else { return }
        let group = try #require(bench.coordinator.group("g"), "seed \(seed): consumers without a group")
        try #require(group.state == .stable, "seed \(seed)")
        try bench.restart()
    }
}

@Suite(.shared) struct GroupSimulationTests {
    @Test(arguments: 0..<40 as Range<UInt64>) func noPartitionHasTwoReaders(seed: UInt64) throws {
        var simulation = GroupSimulation(seed: seed)
        for _ in 0..<400 { try simulation.step() }
        try simulation.settle()
    }

    @Test(arguments: 0..<20 as Range<UInt64>) func twoReplicasStayEqual(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var one = GroupBench()
        var other = GroupBench()
        for _ in 0..<600 {
            one.time += UInt64(random.below(4_000))
            let command = randomCommand(one, &random)
            let copy = try #require(GroupCommand(command.encoded[...]), "seed \(seed)")
            try #require(copy == command)
            let answers = (
                refusal { () throws(GroupError) in try one.apply(command) },
                refusal { () throws(GroupError) in try other.apply(copy) }
            )
            try #require(answers.0 == answers.1 && one.store == other.store, "seed \(seed)")
            if random.chance(1, in: 20) { try other.restart() }
        }
        try #require(one.coordinator.groups == other.coordinator.groups, "seed \(seed)")
    }

    /// Returns a random command of either group protocol, valid or not.
    private func randomCommand(_ bench: GroupBench, _ random: inout SeededRandom) -> GroupCommand {
        let member = "m\(random.below(5))"
        let instance = random.chance(1, in: 4) ? "i\(random.below(2))" : nil
        let group = bench.coordinator.group("g")
        let epoch =
            random.chance(1, in: 5) ? Int32(random.below(20)) : group?.members.first { $0.id == member }?.epoch ?? 0
        switch random.below(20) {
        case 0..<5:
            return .heartbeat(bench.heartbeat(member, epoch: 0, reads: ["a", "b"], instance: instance))
        case 5..<8: return .heartbeat(bench.heartbeat(member, epoch: epoch, owned: [], instance: instance))
        case 8..<10: return .heartbeat(bench.heartbeat(member, epoch: -1 - Int32(random.below(2)), instance: instance))
        case 10..<13:
            return bench.classicJoin(member, instance: instance, protocols: ["range", "x"].shuffled(using: &random))
        case 13..<15:
            let parts = [ClassicAssignment(memberID: member, assignment: [UInt8(random.below(256))])]
            return .classicSync(ClassicSync(group: "g", memberID: member, generation: epoch, assignments: parts))
        case 15:
            return .classicLeave(ClassicLeave(group: "g", memberID: member, instanceID: instance, time: bench.time))
        case 16: return bench.commit(random.chance(1, in: 2) ? nil : member, epoch: epoch, partitions(10, [0, 1]))
        case 17:
            let everybody = (0..<5).map { GroupMemberName(group: "g", member: "m\($0)") }
            return .tick(GroupTick(time: bench.time, silent: random.chance(1, in: 2) ? everybody : []))
        case 18: return .topicsChanged(TopicsChange(topics: bench.topics, deleted: [UInt64(10 + random.below(3))]))
        default: return random.chance(1, in: 3) ? .deleteGroup("g") : .deleteOffsets(group: "g", partitions(10, [1]))
        }
    }
}

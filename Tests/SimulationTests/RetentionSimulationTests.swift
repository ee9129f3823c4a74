// Retention removes old records while nodes crash, stay down and fill their disks. All replicas must have the same
// start offset, readers must be told that offset, and no retained record may be removed.
import Base
import Broker
import Cluster
import FileIO
import KeyCalls
import KeyValue
import Raft
import Records
import SegmentedLog
import SimulatedIO
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct RetentionSimulationTests {
    private static let second: UInt64 = 1_000_000_000

    /// Offsets and times of acknowledged records, and refusals.
    private final class Answers: Sendable {
        let acknowledged = Mutex<[(offset: UInt64, time: Int64)]>([])
        let refusals = Mutex<[String]>([])
    }

    /// A cluster of three with one partition.
    private final class Run {
        let seed: UInt64
        let cluster: SimulatedCluster
        let answers = Answers()
        var recordBytes = 1_000
        var world: SimulatedWorld { cluster.world }

        init(seed: UInt64, settings: [String: String], featureLevel: UInt32 = FeatureLevel.supported) throws {
            self.seed = seed
            cluster = try SimulatedCluster(
                seed: seed, snapshots: .small, featureLevel: featureLevel)
            let isLed = cluster.world.run(for: 10 * second, until: { [cluster] in cluster.leader != nil })
            #expect(isLed, "seed \(seed): no leader")
            if featureLevel < FeatureLevel.supported {
                let inbox = try #require(cluster.nodes[0].node).host.inbox
                try #require(cluster.world.run(for: 10 * second) { inbox.allows(featureLevel) })
            }
            var topic = NewTopic(name: TopicOracle.topic, partitions: 1)
            for (name, value) in settings { topic.settings.append(try .init(name: name, value: value)) }
            cluster.nodes[0].node?.broker.createTopic(topic, ifNotExists: false) { _ in }
            let isOpen = world.run(for: 10 * second, until: { self.leader != nil })
            #expect(isOpen, "seed \(seed): no topic")
        }

        func partition(on node: SimulatedNode) -> Partition? {
            guard let topics = node.node?.topics, let group = topics.record(TopicOracle.topic)?.group(of: 0) else {
                return nil
            }
            return topics.partition(group)
        }

        var leader: SimulatedNode? {
            cluster.nodes.first { node in
                partition(on: node).map { node.node?.statuses.status(of: $0.group)?.role == .leader } ?? false
            }
        }

        /// Sends a record every 20 ms.
        func produce(for duration: UInt64) {
            let end = world.now + duration
            while world.now < end {
                let time = Int64(world.now / 1_000_000)
                var batch = RecordBatch()
                batch.append(key: nil, value: [UInt8](repeating: 7, count: recordBytes), timestamp: time)
                leader?.node?.broker.produce(
                    topic: TopicOracle.topic, partition: 0, batch: batch.encoded(), acks: .quorum
                ) { [answers] result in
                    switch result {
                    case .success(let receipt):
                        answers.acknowledged.withLock { $0.append((receipt.baseOffset, time)) }
                    case .failure(let error): answers.refusals.withLock { $0.append("\(error)") }
                    }
                }
                world.run(for: 20_000_000)
            }
        }

        /// Where the replicas' records begin and end.
        var ranges: [ClosedRange<UInt64>?] {
            cluster.nodes.map { node in partition(on: node).map { $0.logStartOffset...$0.highWatermark } }
        }

        /// Files of the partition's log were deleted.
        func isCut(on node: SimulatedNode) -> Bool {
            partition(on: node).flatMap { node.node?.host.log(of: $0.group)?.firstOffset } ?? 0 > 0
        }

        func deleteRecords(before offset: UInt64) -> Result<UInt64, RequestError>? {
            let answer = Mutex<Result<UInt64, RequestError>?>(nil)
            leader?.node?.broker.deleteRecords(topic: TopicOracle.topic, partition: 0, before: offset) { result in
                answer.withLock { $0 = result }
            }
            world.run(for: 2 * second, until: { answer.withLock { $0 != nil } })
            return answer.withLock { $0 }
        }
    }

    @Test(arguments: 0..<5 as Range<UInt64>)
    func allReplicasBeginWithTheSameRecord(seed: UInt64) throws {
        let run = try Run(seed: seed, settings: ["retention.ms": "4000"])
        run.produce(for: 2 * Self.second)
        let away = try #require(run.cluster.nodes.first { $0 !== run.leader })
        away.crash()
        // Longer than the retention time.
        run.produce(for: 16 * Self.second)
        if run.world.random.chance(0.5), let leader = run.leader {
            leader.crash()
            run.world.run(for: Self.second)
            try leader.start()
        }
        try away.start()
        run.produce(for: 8 * Self.second)
        let now = Int64(run.world.now / 1_000_000)
        let isEqual = run.world.run(
            for: 20 * Self.second,
            until: {
                Set(run.ranges).count == 1
                    && run.cluster.nodes.allSatisfy { run.isCut(on: $0) }
            })
        #expect(isEqual, "seed \(seed): \(run.ranges), \(run.cluster.nodes.compactMap(\.refusal))")
        let start = try #require(run.ranges[0]?.lowerBound)
        let fresh = run.answers.acknowledged.withLock { $0.filter { now - $0.time < 1_000 } }
        #expect(!fresh.isEmpty && fresh.allSatisfy { $0.offset >= start }, "seed \(seed)")
        for node in run.cluster.nodes {
            let partition = try #require(run.partition(on: node))
            let error = #expect(throws: RequestError.self) { try partition.read(from: start - 1, maxBytes: 100) }
            guard case .invalid(.offsetOutOfRange, let text) = error else {
                Issue.record("seed \(seed): \(String(describing: error))")
                continue
            }
            #expect(text.contains("begin at \(start) "))
        }
    }

    /// That holds during an upgrade too, while older members take a missing setting for a week.
    @Test(arguments: [9, FeatureLevel.supported])
    func aNewTopicKeepsItsRecords(level: UInt32) throws {
        let run = try Run(seed: 1, settings: [:], featureLevel: level)
        run.produce(for: 2 * Self.second)
        let end = UInt64(run.answers.acknowledged.withLock { $0.count })
        try #require(end > 0)
        run.cluster.skippedMilliseconds = 8 * 24 * 3_600_000
        run.world.run(for: 20 * Self.second)
        #expect(run.ranges == [0...end, 0...end, 0...end])
    }

    @Test(arguments: [9, FeatureLevel.supported])
    func aResetRemovesTheLimitOfAge(level: UInt32) throws {
        let run = try Run(seed: 1, settings: ["retention.ms": "3600000"], featureLevel: level)
        let reset = try TopicSettings.Change(name: "retention.ms", value: "")
        run.leader?.node?.broker.changeTopic(TopicOracle.topic, replicationFactor: 0, settings: [reset]) { _ in }
        run.produce(for: 2 * Self.second)
        let end = UInt64(run.answers.acknowledged.withLock { $0.count })
        try #require(end > 0)
        run.cluster.skippedMilliseconds = 8 * 24 * 3_600_000
        run.world.run(for: 20 * Self.second)
        #expect(run.ranges == [0...end, 0...end, 0...end])
    }

    @Test(arguments: 0..<6 as Range<UInt64>)
    func removedRecordsStayRemovedWhoeverRestarts(seed: UInt64) throws {
        let run = try Run(seed: seed, settings: [:])
        run.produce(for: 3 * Self.second)
        let end = try #require(run.leader.flatMap { run.partition(on: $0)?.highWatermark })
        // In the middle of a segment.
        let first = UInt64.random(in: 1..<end, using: &run.world.random)
        #expect(run.deleteRecords(before: first) == .success(first), "seed \(seed)")
        #expect(run.deleteRecords(before: first - 1) == .success(first), "seed \(seed): a second time")
        let lines = run.cluster.nodes.flatMap { $0.reports.texts(of: .recordsRemoved) }
        #expect(lines.count == 1 && lines[0].contains("offsets 0 to \(first - 1) were removed, because a client"))
        guard case .failure(.invalid(.offsetOutOfRange, _))? = run.deleteRecords(before: end + 100) else {
            Issue.record("seed \(seed): an offset behind the end was taken")
            return
        }
        run.produce(for: UInt64.random(in: 0...Self.second, using: &run.world.random))
        for node in run.cluster.nodes { node.crash() }
        try run.cluster.heal()
        let isEqual = run.world.run(
            for: 20 * Self.second,
            until: {
                run.leader != nil && run.ranges.allSatisfy { $0?.lowerBound == first && $0?.upperBound ?? 0 >= end }
            })
        #expect(isEqual, "seed \(seed): \(run.ranges), not from \(first)")
    }

    /// An old timestamp can come from a copied record, or from a producer whose clock is wrong.
    @Test func anOldRecordTakesNoYoungOneWithIt() throws {
        let run = try Run(seed: 4, settings: ["retention.ms": "30000"])
        run.world.run(for: 31 * Self.second)
        run.produce(for: Self.second / 2)
        var old = RecordBatch()
        old.append(key: nil, value: [1], timestamp: 5)
        run.leader?.node?.broker.produce(
            topic: TopicOracle.topic, partition: 0, batch: old.encoded(), acks: .quorum
        ) { _ in }
        run.world.run(for: 12 * Self.second)
        let end = try #require(run.leader.flatMap { run.partition(on: $0)?.highWatermark })
        #expect(end > 20 && Set(run.ranges) == [0...end], "\(run.ranges)")
        let areRemoved = run.world.run(for: 60 * Self.second, until: { Set(run.ranges) == [end...end] })
        #expect(areRemoved, "all are too old: \(run.ranges)")
        let lines = run.cluster.nodes.flatMap { $0.reports.texts(of: .recordsRemoved) }
        #expect(lines.contains { $0.contains("to \(end - 1) were removed") && $0.hasSuffix("retention.ms") })
    }

    @Test(arguments: [("retention.ms", "3000"), ("segment.ms", "2000")])
    func filesThatDoNotFillAreClosed(setting: String, value: String) throws {
        let run = try Run(seed: 3, settings: [setting: value])
        run.recordBytes = 10
        run.produce(for: 3 * Self.second)
        let end = try #require(run.leader.flatMap { run.partition(on: $0)?.highWatermark })
        if setting == "segment.ms" {
            run.world.run(for: 7 * Self.second)
            for node in run.cluster.nodes {
                let log = run.partition(on: node).flatMap { node.node?.host.log(of: $0.group) }
                #expect(log?.extents.last?.firstOffset == end, "its file goes on")
            }
            #expect(Set(run.ranges) == [0...end], "it removes nothing itself")
        } else {
            // This may take two steps, because the segment may have been closed before the last records came.
            let areRemoved = run.world.run(
                for: 30 * Self.second,
                until: { Set(run.ranges) == [end...end] && run.cluster.nodes.allSatisfy { run.isCut(on: $0) } })
            #expect(areRemoved, "the only file stayed: \(run.ranges)")
        }
    }

    @Test(arguments: 0..<3 as Range<UInt64>)
    func aFullDiskTakesRecordsAgainOnceOldOnesAreRemoved(seed: UInt64) throws {
        let run = try Run(seed: seed, settings: ["retention.ms": "15000"])
        run.recordBytes = 4_000
        for node in run.cluster.nodes { node.fileSystem.capacityBytes = 2_000_000 }
        run.produce(for: 14 * Self.second)
        let refused = run.answers.refusals.withLock { $0.filter { $0.contains("nearly full") }.count }
        let stored = run.answers.acknowledged.withLock { $0.count }
        #expect(refused > 10 && stored > 100, "seed \(seed): \(refused) refused, \(stored) stored")
        let warnings = run.cluster.nodes.flatMap { $0.reports.texts(of: .diskFilling) }
        #expect(warnings.contains { $0.contains("grown most: \(TopicOracle.topic) (") }, "seed \(seed)")
        let partition = try #require(run.leader.flatMap { run.partition(on: $0) })
        #expect(try !partition.read(from: partition.logStartOffset, maxBytes: 100).bytes.isEmpty, "reads go on")
        run.produce(for: 20 * Self.second)
        let more = run.answers.acknowledged.withLock { $0.count }
        #expect(more > stored + 100, "seed \(seed): it did not go on, \(more) after \(stored)")
        #expect(run.cluster.nodes.allSatisfy { $0.refusal == nil }, "seed \(seed): a node or group has ended")
    }

    /// Fills the disk with another file, leaving `rest` bytes. The node reserves 500 kB, or half of that as a follower.
    private func fill(_ node: SimulatedNode, leaving rest: Int = 900_000) throws {
        node.fileSystem.capacityBytes = 10_000_000
        let free = try #require(try node.fileSystem.space(at: "")).freeBytes
        let other = [UInt8](repeating: 0, count: Int(free) - rest)
        try node.fileSystem.open("other", .create).write(bytes: other, at: 0)
    }

    /// A follower with a full disk keeps its vote. The leader neither waits for it nor floods it.
    @Test(arguments: 0..<4 as Range<UInt64>)
    func aFollowerWithoutRoomStaysInTheGroup(seed: UInt64) throws {
        let run = try Run(seed: seed, settings: [:])
        let cluster = run.cluster
        run.recordBytes = 6_000
        for node in cluster.nodes { node.fileSystem.capacityBytes = 50_000_000 }
        let follower = try #require(cluster.nodes.first { $0 !== run.leader })
        try fill(follower)
        run.produce(for: 6 * Self.second)
        #expect(!follower.reports.texts(of: .diskFull).isEmpty, "seed \(seed)")
        let (sent, stored) = (cluster.bytesSent, run.answers.acknowledged.withLock { $0.count })
        run.produce(for: 6 * Self.second)
        let more = run.answers.acknowledged.withLock { $0.count } - stored
        #expect(more >= 290, "seed \(seed): \(more) of 300, \(run.answers.refusals.withLock { $0 })")
        // The bound allows for the records sent to the other follower, plus heartbeats.
        #expect(cluster.bytesSent - sent < 2 * 300 * 6_000, "seed \(seed): \(cluster.bytesSent - sent) bytes")
        let end = try #require(run.partition(on: follower)).highWatermark
        #expect(end > 0 && end < UInt64(stored), "seed \(seed): it has \(end) of \(stored)")
        #expect(try !run.partition(on: follower)!.read(from: 0, maxBytes: 100).bytes.isEmpty, "it serves reads")

        // Its vote is needed now, and so is its disk.
        try #require(run.leader).crash()
        #expect(run.world.run(for: 10 * Self.second, until: { run.leader != nil }), "seed \(seed): its vote is lost")
        #expect(run.leader !== follower, "seed \(seed)")
        run.world.run(for: 2 * Self.second)
        run.answers.refusals.withLock { $0 = [] }
        run.produce(for: Self.second)
        let refusals = run.answers.refusals.withLock { $0 }
        #expect(refusals.count { $0.contains("disk of \(follower.member.name)") } > 40, "seed \(seed): \(refusals)")

        follower.fileSystem.capacityBytes = 50_000_000
        let before = run.answers.acknowledged.withLock { $0.count }
        run.world.run(for: 2 * Self.second)
        run.produce(for: Self.second)
        #expect(run.answers.acknowledged.withLock { $0.count } > before + 40, "seed \(seed): it does not go on")
        try cluster.heal()
        #expect(run.world.run(for: 20 * Self.second, until: { Set(run.ranges).count == 1 }), "\(run.ranges)")
        #expect(cluster.nodes.allSatisfy { $0.refusal == nil }, "seed \(seed): a node or group has ended")
    }

    /// The entry that removes records comes after others that the follower has no room for.
    @Test(arguments: 0..<4 as Range<UInt64>)
    func aFollowerWithoutRoomGivesUpWhatTheOthersRemove(seed: UInt64) throws {
        let run = try Run(seed: seed, settings: [:])
        run.recordBytes = 6_000
        for node in run.cluster.nodes { node.fileSystem.capacityBytes = 50_000_000 }
        run.produce(for: 5 * Self.second)
        let follower = try #require(run.cluster.nodes.first { $0 !== run.leader })
        try fill(follower, leaving: 240_000)
        run.world.run(for: Self.second)
        run.produce(for: Self.second)
        let end = try #require(run.leader.flatMap { run.partition(on: $0)?.highWatermark })
        #expect(try #require(run.partition(on: follower)).highWatermark < end, "seed \(seed): it has room")
        #expect(run.deleteRecords(before: end) == .success(end), "seed \(seed)")
        let isEqual = run.world.run(
            for: 60 * Self.second, until: { run.ranges.allSatisfy { $0 == end...end } && run.isCut(on: follower) })
        #expect(isEqual, "seed \(seed): \(run.ranges)")
        run.produce(for: Self.second)
        #expect(run.world.run(for: 5 * Self.second, until: { Set(run.ranges).count == 1 }), "\(run.ranges)")
        #expect(run.cluster.nodes.allSatisfy { $0.refusal == nil }, "seed \(seed): a node or group has ended")
    }

    /// The others continued without the follower. Once one of them dies, removals and reads need it to catch up.
    @Test(arguments: 0..<4 as Range<UInt64>)
    func aFollowerWithoutRoomTakesWhatItsGroupNeeds(seed: UInt64) throws {
        let run = try Run(seed: seed, settings: [:])
        for node in run.cluster.nodes { node.fileSystem.capacityBytes = 50_000_000 }
        let follower = try #require(run.cluster.nodes.first { $0 !== run.leader })
        try fill(follower, leaving: 240_000)
        run.world.run(for: Self.second)
        #expect(!follower.reports.texts(of: .diskFull).isEmpty, "seed \(seed)")
        run.produce(for: Self.second)
        let stored = UInt64(run.answers.acknowledged.withLock { $0.count })
        #expect(stored >= 40, "seed \(seed): the others did not go on")
        #expect(try #require(run.partition(on: follower)).highWatermark < stored, "seed \(seed)")

        try #require(run.leader).crash()
        #expect(run.world.run(for: 10 * Self.second, until: { run.leader != nil }), "seed \(seed): no leader")
        run.world.run(for: 2 * Self.second)
        #expect(run.deleteRecords(before: 20) == .success(20), "seed \(seed): removals do not go on")
        #expect(follower.refusal == nil, "seed \(seed): the node has ended")
    }

    /// Removals follow entries that the follower has no room for. It must not request those again for each removal.
    @Test(arguments: 0..<3 as Range<UInt64>)
    func removalsDoNotFloodAFollowerWithoutRoom(seed: UInt64) throws {
        let run = try Run(seed: seed, settings: [:])
        run.recordBytes = 6_000
        for node in run.cluster.nodes { node.fileSystem.capacityBytes = 50_000_000 }
        let follower = try #require(run.cluster.nodes.first { $0 !== run.leader })
        try fill(follower)
        run.produce(for: 6 * Self.second)
        #expect(!follower.reports.texts(of: .diskFull).isEmpty, "seed \(seed)")
        let (sent, rounds) = (run.cluster.bytesSent, 20)
        for round in 1...rounds {
            run.produce(for: Self.second / 10)
            #expect(run.deleteRecords(before: UInt64(round)) == .success(UInt64(round)), "seed \(seed)")
        }
        // Five records a round go to the other follower.
        let bytes = run.cluster.bytesSent - sent
        #expect(bytes < 2 * rounds * 5 * run.recordBytes, "seed \(seed): \(bytes) bytes")
    }

    /// Writes that the old leader sent back wait in this node when it takes over.
    @Test(arguments: 0..<3 as Range<UInt64>)
    func aNewLeaderRefusesWhatNoMajorityHasRoomFor(seed: UInt64) throws {
        let cluster = try Run(seed: seed, settings: [:]).cluster
        let next = try #require(cluster.nodes.first { $0 !== cluster.leader })
        // Their disks are nearly full, and they still take entries as followers.
        for node in cluster.nodes where node !== next { try fill(node, leaving: 400_000) }
        next.fileSystem.capacityBytes = 50_000_000
        cluster.world.run(for: Self.second)
        let answers = Mutex((stored: 0, refused: 0))
        for number in 0..<100 {
            if number == 50 {
                let id = next.member.id
                cluster.leader?.post(.run { _ = $0.requestTransfer(of: .keyValue, to: id) }, lane: .control)
            }
            next.node?.keyValue.put(key: Array("k\(number)".utf8), value: [1]) { result in
                answers.withLock { if case .success = result { $0.stored += 1 } else { $0.refused += 1 } }
            }
            cluster.world.run(for: 1_000_000)
        }
        cluster.world.run(for: Self.second)
        #expect(cluster.leader === next, "seed \(seed)")
        #expect(answers.withLock { $0 } == (0, 100), "seed \(seed)")
    }
}

// A leader reads many partitions with one budget and one wait, and says where its predecessors' terms end.
import Cluster
import Raft
import Records
import SegmentedLog
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import Broker
@testable import NodeSimulation

@Suite(.shared) struct LeaderReadSimulationTests {
    private static let second: UInt64 = 1_000_000_000

    private final class Calls: Sendable {
        private let counted = Mutex(0)
        var count: Int { counted.withLock { $0 } }
        func add() { counted.withLock { $0 += 1 } }
    }

    /// A topic `t`. Each of its batches has two records of 500 bytes.
    private struct Run {
        let cluster: SimulatedCluster

        static var batch: [UInt8] {
            var batch = RecordBatch()
            for _ in 0..<2 { batch.append(key: nil, value: [UInt8](repeating: 7, count: 500), timestamp: 1) }
            return batch.encoded()
        }

        init(
            nodes: Int = 1, partitions: UInt32 = 3, replicas: UInt32 = 0, seed: UInt64 = 1,
            configure: @escaping (inout Node.Options) -> Void = { _ in }
        ) throws {
            cluster = try SimulatedCluster(seed: seed, size: nodes, configure: configure)
            cluster.world.run(for: 2 * second)
            let topic = NewTopic(name: "t", partitions: partitions, replicationFactor: replicas)
            let broker = try #require(cluster.nodes[0].node?.broker)
            try cluster.answer { broker.createTopic(topic, ifNotExists: false, completion: $0) }.get()
            cluster.world.run(for: 2 * second)
        }

        func leader(besides old: SimulatedNode? = nil) throws -> SimulatedNode {
            try #require(
                cluster.nodes.first { $0 !== old && $0.node?.broker.leadership(topic: "t", partition: 0) != nil })
        }

        func produce(to partition: UInt32, times: Int = 1, on node: SimulatedNode? = nil) throws {
            let broker = try #require(try (node ?? leader()).node?.broker)
            for _ in 0..<times {
                _ = try cluster.answer {
                    broker.produce(topic: "t", partition: partition, batch: Self.batch, acks: .quorum, completion: $0)
                }.get()
            }
            cluster.world.run(for: second / 100)
        }

        /// Reads partition 0 from the first offset, partition 1 from the second, and so on.
        func fetch(
            _ offsets: [UInt64], each: Int = 1 << 20, total: Int = 1 << 20, on node: SimulatedNode? = nil
        ) throws -> FetchedPartitions {
            let broker = try #require(try (node ?? leader()).node?.broker)
            let positions = offsets.enumerated().map {
                FetchPosition(topic: "t", partition: UInt32($0.offset), offset: $0.element, maxBytes: each)
            }
            return try cluster.answer { (done: @escaping SimulatedCluster.Completion<FetchedPartitions>) in
                broker.fetch(positions, maxBytes: total, isolation: .uncommitted) { done(.success($0)) }
            }.get()
        }
    }

    private func batchCounts(_ fetched: FetchedPartitions) throws -> [Int] {
        try fetched.parts.map { try RecordBatchView.batches(in: $0.batches.get().bytes).count }
    }

    @Test func partitionsShareOneBudget() throws {
        let run = try Run()
        for partition in 0..<3 as Range<UInt32> { try run.produce(to: partition, times: 2) }
        let all = try run.fetch([0, 1, 2])
        #expect(try batchCounts(all) == [2, 2, 1] && !all.isCut && all.byteCount == 5 * Run.batch.count)
        let some = try run.fetch([0, 0, 0], total: 7 * Run.batch.count / 2)
        #expect(try batchCounts(some) == [2, 1, 0] && some.isCut)
        #expect(try some.parts[2].batches.get().highWatermark == 4)
        #expect(try batchCounts(run.fetch([0, 0, 0], each: Run.batch.count)) == [1, 1, 1])
    }

    @Test func onlyTheFirstBatchMayExceedTheLimits() throws {
        let run = try Run()
        for partition in 1..<3 as Range<UInt32> { try run.produce(to: partition, times: 2) }
        #expect(try batchCounts(run.fetch([0, 0, 0], each: 1)) == [0, 1, 0])
        #expect(try batchCounts(run.fetch([0, 0, 0], total: 0)) == [0, 1, 0])
    }

    @Test func aRepeatedReadDoesNotShrinkWhileMemoryIsShort() throws {
        let run = try Run(partitions: 1) { $0.log.segmentBytes = 1 << 20 }
        try run.produce(to: 0, times: 40)
        let broker = try #require(try run.leader().node?.broker)
        let memory = broker.inbox.memory
        let others = MemoryGrant(memory.availableBytes(for: .answers) - 100_000, for: .answers, in: memory)
        defer { others.resize(to: 0) }
        #expect(try run.fetch([0], each: 32_768).byteCount <= 25_000)
        var position = FetchPosition(topic: "t", partition: 0, offset: 0, maxBytes: 32_768)
        position.repeatsReadOf = try run.fetch([0], each: 1).parts[0].batches.get().partitionID
        let again = try run.cluster.answer { (done: @escaping SimulatedCluster.Completion<FetchedPartitions>) in
            broker.fetch([position], maxBytes: position.maxBytes, isolation: .uncommitted) { done(.success($0)) }
        }.get()
        #expect(again.byteCount > 25_000)
    }

    @Test func anErrorBelongsToItsPartition() throws {
        let run = try Run(partitions: 2)
        try run.produce(to: 1)
        let parts = try run.fetch([1, 0, 0]).parts
        guard case .failure(.invalid(.offsetOutOfRange, _)) = parts[0].batches, case .success = parts[1].batches,
            case .failure(.invalid(.unknownTopic, _)) = parts[2].batches
        else {
            Issue.record("\(parts)")
            return
        }
    }

    @Test func aWaitCountsTheBytesOfAllPartitionsSinceTheRead() throws {
        let (run, calls) = (try Run(), Calls())
        let fetched = try run.fetch([0, 0, 0])
        try run.produce(to: 0)
        let wait = fetched.wait(forBytes: 3 * Run.batch.count) { calls.add() }
        try run.produce(to: 2)
        #expect(calls.count == 0)
        try run.produce(to: 1)
        #expect(calls.count == 1)
        try run.produce(to: 1)
        #expect(calls.count == 1)
        wait.cancel()
    }

    @Test func onlyPartitionsWithRecordsAreReadAgainAfterAWait() throws {
        let run = try Run(partitions: 4)
        try run.produce(to: 1)
        var fetched = try run.fetch([0, 0, 0, 0])
        fetched.dropBatches()
        try run.produce(to: 3, times: 2)
        let places = fetched.outdatedPlaces
        #expect(places == [1, 3])
        let broker = try #require(try run.leader().node?.broker)
        let positions = places.map { FetchPosition(topic: "t", partition: UInt32($0), offset: 0, maxBytes: 1 << 20) }
        let later = try run.cluster.answer { (done: @escaping SimulatedCluster.Completion<FetchedPartitions>) in
            broker.fetch(positions, maxBytes: 1 << 20, isolation: .uncommitted) { done(.success($0)) }
        }.get()
        let joined = fetched.updated(at: places, by: later)
        #expect(try joined.parts.map { try $0.batches.get().nextOffset } == [0, 2, 0, 4])
        #expect(joined.byteCount == 3 * Run.batch.count && joined.outdatedPlaces.isEmpty)
    }

    @Test func aCancelledWaitLeavesNothingBehind() throws {
        let (run, calls) = (try Run(), Calls())
        let partitions = try #require(run.cluster.nodes[0].node?.topics.partitions)
        let wait = try run.fetch([0, 0, 0]).wait(forBytes: 1) { calls.add() }
        #expect(partitions.map(\.waitCount) == [1, 1, 1])
        wait.cancel()
        try run.produce(to: 0)
        #expect(calls.count == 0 && partitions.map(\.waitCount) == [0, 0, 0])
    }

    @Test func aDeletedTopicEndsTheWait() throws {
        let (run, calls) = (try Run(), Calls())
        let wait = try run.fetch([0, 0, 0]).wait(forBytes: 1 << 20) { calls.add() }
        let broker = try #require(run.cluster.nodes[0].node?.broker)
        try run.cluster.answer { broker.deleteTopic("t", completion: $0) }.get()
        run.cluster.world.run(for: Self.second)
        #expect(calls.count == 1)
        wait.cancel()
    }

    @Test(arguments: 0..<3 as Range<UInt64>, [false, true])
    func aFrozenLeaderCallsNoOffsetOutOfRange(seed: UInt64, isCutOff: Bool) throws {
        let run = try Run(nodes: 3, partitions: 1, seed: seed)
        let old = try run.leader()
        old.pausedUntil = run.cluster.world.now + 3 * Self.second
        run.cluster.isolated = [old.member.id]
        run.cluster.world.run(for: 2 * Self.second)
        try run.produce(to: 0, times: 2, on: run.leader(besides: old))
        if !isCutOff { run.cluster.isolated = [] }
        switch try run.fetch([2], on: old).parts[0].batches {
        case .failure(.notLeader), .failure(.unavailable): break
        case .success(let found): #expect(found.highWatermark == 4)
        case .failure(let error): Issue.record("seed \(seed): \(error)")
        }
    }

    @Test func aTermEndsWhereTheNextBegins() throws {
        let run = try Run(nodes: 3, partitions: 1)
        var terms: [UInt64] = []
        for _ in 0..<3 {
            let old = try run.leader()
            terms.append(try #require(old.node?.broker.leadership(topic: "t", partition: 0)?.term))
            try run.produce(to: 0, times: 2)
            guard terms.count < 3 else { break }
            old.crash()
            run.cluster.world.run(for: 2 * Self.second)
            try run.cluster.heal()
            run.cluster.world.run(for: 2 * Self.second)
        }
        let broker = try #require(try run.leader().node?.broker)
        func end(_ term: UInt64) throws -> TermEnd? {
            try run.cluster.answer { broker.end(ofTerm: term, topic: "t", partition: 0, completion: $0) }.get()
        }
        #expect(try terms.map { try end($0)?.offset } == [4, 8, 12])
        #expect(try terms.map { try end($0)?.term } == terms)
        #expect(try end(0)?.offset == 0)
        #expect(try end(terms[2] + 1) == nil)
        run.cluster.isolated = [try run.leader().member.id]
        #expect(try end(terms[1])?.offset == 8)
        #expect(throws: RequestError.self) { try end(terms[2]) }
    }

    @Test func everyNodeNamesTheLeaderWithItsTerm() throws {
        let run = try Run(nodes: 3, partitions: 1, replicas: 1)
        let leader = try run.leader()
        let term = try #require(leader.node?.broker.leadership(topic: "t", partition: 0)?.term)
        for node in run.cluster.nodes {
            let partition = try #require(node.node?.broker.describe().topics.first?.partitions.first)
            #expect(partition.term == term && partition.inSync == [leader.member.name])
        }
    }

    @Test func aNodeThatHasJustStartedCallsNoPeerAway() throws {
        let cluster = try SimulatedCluster(seed: 1)
        for _ in 0..<100 {
            cluster.world.run(for: Self.second / 20)
            #expect(cluster.nodes.allSatisfy { $0.node?.broker.describe().away == [] })
        }
    }

    @Test func aNodeThatIsAwayIsNotInSync() throws {
        let run = try Run(nodes: 3, partitions: 1)
        let leader = try run.leader()
        let away = try #require(run.cluster.nodes.first { $0 !== leader })
        func inSync() -> [Set<String>] {
            run.cluster.world.run(for: 5 * Self.second)
            return run.cluster.nodes.compactMap { $0.node?.broker.describe().topics[0].partitions[0].inSync }.map(
                Set.init)
        }
        let all = Set(run.cluster.nodes.map(\.member.name))
        away.crash()
        #expect(inSync() == Array(repeating: all.subtracting([away.member.name]), count: 2))
        try run.cluster.heal()
        #expect(inSync() == [all, all, all])
    }
}

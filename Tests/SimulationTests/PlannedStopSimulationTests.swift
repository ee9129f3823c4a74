// A node stops, is removed or gives leadership away on purpose, while its peers forward writes. The network loses
// nothing, so each write must get a definite answer, even if a follower is paused or a disk is slow.
import Cluster
import KeyCalls
import KeyValue
import Raft
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct PlannedStopSimulationTests {
    private static let millisecond: UInt64 = 1_000_000
    private static let seeds = (0..<6).map { UInt64($0) }

    private final class Answers: Sendable {
        let results = Mutex<[Result<UInt64, RequestError>]>([])
        let isHandedOver = Atomic(false)
    }

    /// A cluster with a leader and a writer.
    private final class Run {
        let cluster: SimulatedCluster
        let leader: SimulatedNode
        let followers: [SimulatedNode]
        private let answers = Answers()
        private var sent = 0

        init(seed: UInt64) throws {
            let cluster = try SimulatedCluster(seed: seed)
            cluster.resendDelay = 200 * millisecond
            cluster.world.run(for: 5000 * millisecond, until: { cluster.hasConverged })
            cluster.world.run(for: 300 * millisecond)
            let leader = try #require(cluster.leader)
            (self.cluster, self.leader, followers) = (cluster, leader, cluster.nodes.filter { $0 !== leader })
        }

        /// Writes through each of the nodes once a millisecond.
        func write(through nodes: [SimulatedNode], milliseconds: Int, until isDone: () -> Bool = { false }) {
            for _ in 0..<milliseconds {
                for node in nodes.compactMap(\.node) {
                    sent += 1
                    node.keyValue.put(key: Array("k\(sent)".utf8), value: [1]) { [answers] result in
                        answers.results.withLock { $0.append(result) }
                    }
                }
                if cluster.world.run(for: millisecond, until: isDone) { return }
            }
        }

        /// Stops a node the moment that its handover ends.
        func terminate(_ node: SimulatedNode, writingThrough nodes: [SimulatedNode]) {
            let finished: @Sendable (Bool) -> Void = { [answers] _ in
                answers.isHandedOver.store(true, ordering: .relaxed)
            }
            node.post(.run { $0.handOver(patience: 200 * millisecond, finished: finished) }, lane: .control)
            write(through: nodes, milliseconds: 2500) { answers.isHandedOver.load(ordering: .relaxed) }
            node.stop()
        }

        /// The errors of all writes, once each has its answer.
        func failures() -> [RequestError] {
            let isAnswered = cluster.world.run(for: 6000 * millisecond) { answers.results.withLock(\.count) == sent }
            #expect(isAnswered)
            return answers.results.withLock { $0 }.compactMap {
                if case .failure(let error) = $0 { error } else { nil }
            }
        }

        func unknowns() -> [RequestError] { failures().filter { if case .unknown = $0 { true } else { false } } }
    }

    @Test(arguments: seeds, [0, 60, 180, 400] as [UInt64])
    func aLeaderStopsWhileAFollowerIsPaused(seed: UInt64, pauseMilliseconds: UInt64) throws {
        let run = try Run(seed: seed)
        run.write(through: run.followers, milliseconds: 30)
        run.followers[Int(seed % 2)].pausedUntil = run.cluster.world.now + pauseMilliseconds * Self.millisecond
        run.terminate(run.leader, writingThrough: run.followers)
        run.write(through: run.followers, milliseconds: 50)
        #expect(run.unknowns() == [])
    }

    /// A real follower that resumes may take a write before it reads that its leader has gone. A simulated one always
    /// gets the news first, so its writes can't show this.
    @Test(arguments: seeds, [0, 1])
    func aLeaderStaysUntilAPausedFollowerKnowsThatItHasHandedOver(seed: UInt64, follower: Int) throws {
        let run = try Run(seed: seed)
        run.write(through: run.followers, milliseconds: 30)
        let paused = run.followers[follower]
        paused.pausedUntil = run.cluster.world.now + 60 * Self.millisecond
        run.terminate(run.leader, writingThrough: run.followers)
        let status = try #require(paused.node?.statuses.status(of: .keyValue))
        #expect(status.leader != run.leader.member.id)
    }

    @Test(arguments: seeds)
    func aFollowerStopsOnlyAfterItsForwardedWritesAreAnswered(seed: UInt64) throws {
        let run = try Run(seed: seed)
        run.write(through: run.followers, milliseconds: 30)
        run.terminate(run.followers[0], writingThrough: [])
        #expect(run.failures() == [])
    }

    /// The old leader answers only after its own disk has written.
    @Test(arguments: seeds)
    func aLeaderWithASlowDiskTransfers(seed: UInt64) throws {
        let run = try Run(seed: seed)
        run.leader.diskStalledUntil = run.cluster.world.now + 100 * Self.millisecond
        run.write(through: run.followers, milliseconds: 10)
        let target = run.followers[0].member.id
        run.leader.post(.run { _ = $0.requestTransfer(of: nil, to: target) }, lane: .control)
        run.write(through: run.followers, milliseconds: 150)
        #expect(run.unknowns() == [])
        #expect(run.cluster.leader === run.followers[0])
    }

    @Test(arguments: seeds.prefix(2), [true, false])
    func aMemberIsRemoved(seed: UInt64, isLeader: Bool) throws {
        let run = try Run(seed: seed)
        let removed = isLeader ? run.leader : run.followers[0]
        run.followers[1].node?.administration.change(.remove(name: removed.member.name)) { _ in }
        run.write(through: [removed, run.followers[1]], milliseconds: 6000) { removed.hasDeparted }
        #expect(removed.hasDeparted)
        removed.stop()
        #expect(run.unknowns() == [])
    }
}

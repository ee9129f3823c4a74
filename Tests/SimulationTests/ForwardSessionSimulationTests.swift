// A follower's writes are applied once and answered, whatever becomes of the leader or of the way to it.
import Cluster
import KeyCalls
import KeyValue
import Raft
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct ForwardSessionSimulationTests {
    private static let millisecond: UInt64 = 1_000_000
    private static let key = Array("counter".utf8)

    enum Fault: CaseIterable {
        case crash, stop, isolation, brokenConnection, droppedMessages
    }

    private final class Rights: UserRights {
        let changes = Atomic<UInt64>(0)
        var version: UInt64 { changes.load(ordering: .relaxed) }
        func isCurrent() -> Bool { true }
    }

    private struct Scene {
        let cluster: SimulatedCluster
        let leader: SimulatedNode
        let follower: SimulatedNode
        let keys: ReplicatedKeyValue

        init(seed: UInt64) throws {
            cluster = try SimulatedCluster(seed: seed)
            cluster.resendDelay = millisecond
            cluster.world.run(for: 2000 * millisecond)
            let leader = try #require(cluster.leader)
            self.leader = leader
            follower = try #require(cluster.nodes.first { $0 !== leader })
            keys = try #require(follower.node?.keyValue)
        }

        func increment(_ done: @escaping SimulatedCluster.Completion<UInt64>) {
            keys.write(.increment(key: key, by: 1), session: nil, completion: done)
            follower.turnIfWoken()
            cluster.world.run(for: millisecond / 4)
        }

        func counter() throws -> Int {
            let value = try cluster.answer { keys.get(key: key, consistency: .linearizable, completion: $0) }.get()
            return value.flatMap { Int(String(decoding: $0, as: UTF8.self)) } ?? 0
        }

        func begin(_ fault: Fault) {
            let (follower, leader, world) = (follower, leader, cluster.world)
            switch fault {
            case .crash: leader.crash()
            case .stop: leader.stop()
            case .isolation: cluster.isolated = [leader.member.id]
            case .brokenConnection, .droppedMessages:
                let end = world.now + 5 * millisecond
                let ends = Set([follower.member.id, leader.member.id])
                cluster.admits = { _, _, from, to in world.now >= end || ends != [from, to] }
                if fault == .brokenConnection { follower.post(.disconnected(leader.member.id), lane: .control) }
            }
        }
    }

    @Test(arguments: Fault.allCases) func noOutcomeStaysUnknown(after fault: Fault) throws {
        for seed in UInt64(0)..<12 {
            let scene = try Scene(seed: seed)
            let answers = try scene.cluster.answers(to: 80) { number, done in
                if number == 40 { scene.begin(fault) }
                scene.increment(done)
            }
            let sums = answers.compactMap { try? $0.get() }
            #expect(sums == Array(1...UInt64(sums.count)), "seed \(seed): each is applied once, in order")
            #expect(try scene.counter() == sums.count, "seed \(seed)")
            for case .failure(let error) in answers {
                // A write that was dropped can't be sent again once a later one is applied.
                let isRefusal = if case .unavailable = error { true } else { false }
                #expect(isRefusal && [.brokenConnection, .droppedMessages].contains(fault), "seed \(seed): \(error)")
            }
        }
    }

    @Test func aWriteThatArrivesAfterItWasSettledIsNotApplied() throws {
        let scene = try Scene(seed: 1)
        var late: [[UInt8]] = []
        let answer = try scene.cluster.answer { done in
            scene.cluster.admits = { messages, lane, from, _ in
                guard from == scene.follower.member.id, lane == .bulk else { return true }
                late.append(messages)
                return false
            }
            scene.increment(done)
            scene.cluster.admits = { _, _, _, _ in true }
            scene.follower.post(.disconnected(scene.leader.member.id), lane: .control)
        }
        #expect(try answer.get() == 1)
        try #require(!late.isEmpty && scene.cluster.leader === scene.leader)
        for batch in late {
            scene.leader.receive(.received(from: scene.follower.member.id, messages: batch), lane: .bulk)
        }
        scene.cluster.world.run(for: 100 * Self.millisecond)
        #expect(try scene.counter() == 1)
    }

    @Test func theOutcomeIsUnknownOnceTheClusterHasStayedAwayUntilTheDeadline() throws {
        let scene = try Scene(seed: 1)
        let start = scene.cluster.world.now
        scene.cluster.isolated = [scene.follower.member.id]
        let answer = try scene.cluster.answer(scene.increment)
        #expect(answer == .failure(.unknown("the leader did not answer in time")))
        #expect(scene.cluster.world.now - start >= ClusterHost.Settings().requestTimeout)
    }

    @Test(arguments: [false, true]) func aWriteIsSentAgainOnlyUnderTheSameUsers(isRevoked: Bool) throws {
        let (scene, rights) = (try Scene(seed: 1), Rights())
        scene.follower.post(.run { $0.resumeParked(under: rights) }, lane: .control)
        scene.cluster.world.run(for: 100 * Self.millisecond)
        let answer = try scene.cluster.answer { done in
            scene.cluster.isolated = [scene.leader.member.id]
            scene.increment(done)
            if isRevoked { rights.changes.add(1, ordering: .relaxed) }
        }
        #expect(isRevoked ? "\(answer)".contains("users or roles were changed") : answer == .success(1))
        #expect(try scene.counter() == (isRevoked ? 0 : 1))
    }
}

// A follower shows a forwarded write by the time that it answers, and never turns a known outcome into an unknown one.
import Broker
import Cluster
import KeyCalls
import KeyValue
import Storage
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct OwnWriteSimulationTests {
    private static let second: UInt64 = 1_000_000_000

    private func follower(of cluster: SimulatedCluster) throws -> SimulatedNode {
        cluster.world.run(for: 3 * Self.second)
        let leader = try #require(cluster.leader)
        return try #require(cluster.nodes.first { $0 !== leader })
    }

    /// Writes keys in both forms, and counts those that the follower's store lacks at the moment of the answer.
    private func unseenWrites(seed: UInt64, isLevelKnown: Bool = true) throws -> Int {
        let cluster = try SimulatedCluster(seed: seed)
        let node = try #require(try follower(of: cluster).node)
        let store = try #require(node.store)
        if !isLevelKnown { cluster.leader?.node?.host.inbox.featureLevel.store(0, ordering: .relaxed) }
        return try (0..<(isLevelKnown ? 100 : 50)).count { number in
            let key = Array("key\(number)".utf8)
            let isUnseen: @Sendable () -> Bool = { (try? store.get(key)) == nil }
            return try cluster.answer { (done: @escaping SimulatedCluster.Completion<Bool>) in
                guard number >= 50 else {
                    return node.keyValue.put(key: key, value: [1]) { done($0.map { _ in isUnseen() }) }
                }
                let put = KeyTransaction(then: [.put(KeyPut(key: key, value: [1]))])
                node.keyValue.perform(.transaction(put)) {
                    done($0.map { _ in isUnseen() })
                }
            }.get()
        }
    }

    @Test(arguments: 0..<4 as Range<UInt64>) func aFollowerShowsTheWriteThatItAnswers(seed: UInt64) throws {
        #expect(try unseenWrites(seed: seed) == 0)
    }

    /// After a power cut, the keys may have a leader before the controller has.
    @Test func aLeaderThatDoesNotKnowTheLevelYetSendsTheIndex() throws {
        #expect(try unseenWrites(seed: 0, isLevelKnown: false) == 0)
    }

    @Test func aFollowerKnowsTheTopicThatItCreated() throws {
        let cluster = try SimulatedCluster(seed: 2)
        cluster.world.run(for: 3 * Self.second)
        for number in 0..<12 {
            let node = try #require(cluster.nodes[number % 3].node)
            let (name, topics) = ("topic\(number)", node.topics)
            let isKnown = try cluster.answer { (done: @escaping SimulatedCluster.Completion<Bool>) in
                node.broker.createTopic(NewTopic(name: name, partitions: 1), ifNotExists: false) {
                    done($0.map { topics.record(name) != nil })
                }
            }
            #expect(isKnown == .success(true))
        }
    }

    /// A stalled disk stands in for the replay of a long log.
    @Test(arguments: 0..<4 as Range<UInt64>) func aStartingFollowerHoldsReadsInPlaceOfWrites(seed: UInt64) throws {
        let cluster = try SimulatedCluster(seed: seed)
        let follower = try follower(of: cluster)
        follower.crash()
        _ = try cluster.answer { cluster.leader?.node?.keyValue.put(key: [1], value: [1], completion: $0) }.get()
        try follower.start()
        let stallEnd = cluster.world.now + Self.second / 2
        follower.diskStalledUntil = stallEnd
        let keys = try #require(follower.node?.keyValue)

        _ = try cluster.answer { keys.put(key: [1], value: [2], completion: $0) }.get()
        #expect(cluster.world.now < stallEnd && !keys.confirmAtOnce(.stale))
        #expect(try cluster.answer { keys.get(key: [1], consistency: .stale, completion: $0) } == .success([2]))
        #expect(try cluster.answer { keys.get(key: [1], consistency: .stale, completion: $0) } == .success([2]))
        #expect(keys.confirmAtOnce(.stale))
    }

    @Test func staleReadsThatWaitInVainForAnEarlyAnswerAreRefused() throws {
        let cluster = try SimulatedCluster(seed: 0)
        let follower = try follower(of: cluster)
        follower.crash()
        _ = try cluster.answer { cluster.leader?.node?.keyValue.put(key: [2], value: [1], completion: $0) }.get()
        try follower.start()
        follower.diskStalledUntil = cluster.world.now + 60 * Self.second
        let keys = try #require(follower.node?.keyValue)
        _ = try cluster.answer { keys.put(key: [1], value: [1], completion: $0) }.get()
        let asked = cluster.world.now
        for answer in try cluster.answers(to: 150, { keys.get(key: [1], consistency: .stale, completion: $1) }) {
            #expect(throws: RequestError.self) { try answer.get() }
        }
        #expect((4 * Self.second..<5 * Self.second).contains(cluster.world.now - asked))
    }

    @Test func aFollowerWithAStalledDiskStillReportsSuccess() throws {
        let cluster = try SimulatedCluster(seed: 0)
        let follower = try follower(of: cluster)
        follower.diskStalledUntil = cluster.world.now + 60 * Self.second
        let answer = try cluster.answer { follower.node?.keyValue.put(key: [1], value: [1], completion: $0) }
        #expect(answer == .success(1))
    }

    @Test(arguments: [false, true]) func aFollowerThatGivesUpWaitingHoldsItsStaleReads(fails: Bool) throws {
        let cluster = try SimulatedCluster(seed: 0)
        let follower = try follower(of: cluster)
        let keys = try #require(follower.node?.keyValue)
        follower.diskStalledUntil = cluster.world.now + 4 * Self.second
        if fails { cluster.world.after(Self.second) { follower.node?.host.stop(because: "its disk has failed") } }
        _ = try cluster.answer { keys.put(key: [1], value: [1], completion: $0) }.get()
        let read = try cluster.answer { keys.get(key: [1], consistency: .stale, completion: $0) }
        if fails { #expect(throws: RequestError.self) { try read.get() } } else { #expect(read == .success([1])) }
    }
}

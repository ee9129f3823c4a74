// A node's resource limits: topics beyond the budget of open files, names of the maximum length, and concurrent state
// hashes.
import Broker
import Cluster
import FileIO
import KeyValue
import Raft
import SimulatedIO
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation
@testable import StrataNode

@Suite(.shared) struct BudgetSimulationTests {
    private static let second: UInt64 = 1_000_000_000

    /// The digits behind the last `-` are the number, so two partitions never share a file; and every file's name fits.
    @Test func everyLegalTopicHasFilesOfItsOwnWhoseNamesFit() {
        let long = String(repeating: "x", count: BrokerLimits.topicNameBytesMax)
        let names = ["a", "a-1", "x-0", "x", "node", "controller", "keyvalue", "...", String(long.dropLast()), long]
        var keys: Set<String> = ["controller", "keyvalue", "registry"]
        var folders: Set<String> = ["node"]
        var group: UInt64 = 16
        for name in names {
            #expect(BrokerLimits.check(topic: name, partitions: 256) == nil)
            for number in [0, 1, 10, 9999] {
                let folder = "\(name)-\(number)"
                #expect(folders.insert(folder).inserted && folder.utf8.count <= 255, "\(folder)")
                for isNumbered in [false, true] {
                    let key = HeldPartition.stem(
                        of: folder, group: GroupID(rawValue: group), isNumbered: isNumbered)
                    group += 1
                    #expect(keys.insert(key).inserted && "\(key).members.tmp".utf8.count <= 255, "\(key)")
                }
            }
        }
        // Files of a folder that an older version wrote are found where they were.
        #expect(HeldPartition.stem(of: "events-0", group: GroupID(rawValue: 16), isNumbered: false) == "events-0")
    }

    @Test func aNameThatIsNoFileNameNeverBecomesATopic() throws {
        let machine = ControllerMachine(view: ControllerView(founders: []), topics: TopicTable(), partitionsMax: 10)
        for name in ["", ".", "..", "a/b", "a\0b", "ä", String(repeating: "x", count: 250)] {
            let command = ControllerCommand.createTopic(name: name, partitions: 1).encoded
            #expect(machine.validate(command) != nil, "\(name)")
        }
        for count in [0, 257, UInt32.max] {
            #expect(machine.validate(ControllerCommand.createTopic(name: "t", partitions: count).encoded) != nil)
        }
        #expect(machine.validate(ControllerCommand.createTopic(name: "t", partitions: 10).encoded) == nil)
        guard
            case .invalid(.tooManyPartitions, let why)? = machine.validate(
                ControllerCommand.createTopic(name: "t", partitions: 11).encoded)
        else {
            Issue.record("a topic beyond the budget is refused")
            return
        }
        #expect(why.contains("limit of open files"))
    }

    /// Three nodes that may hold 9 partitions each, and their brokers.
    private func smallCluster(seed: UInt64) throws -> (SimulatedCluster, [ReplicatedBroker]) {
        let cluster = try SimulatedCluster(seed: seed, partitionsMax: 9)
        cluster.world.run(for: 2 * Self.second)
        return (cluster, cluster.nodes.compactMap { $0.node?.broker })
    }

    private func expect(_ answers: [Result<Void, RequestError>], granted: Int) {
        let refused = answers.count { if case .failure(.invalid(.tooManyPartitions, _)) = $0 { true } else { false } }
        #expect(answers.count { (try? $0.get()) != nil } == granted && refused == answers.count - granted, "\(answers)")
    }

    @Test(arguments: 0..<3 as Range<UInt64>) func topicsCreatedAtOnceStayWithinTheLimit(seed: UInt64) throws {
        let (cluster, brokers) = try smallCluster(seed: seed)
        let answers: [Result<Void, RequestError>] = try cluster.answers(to: 8) { number, done in
            // Commands of another kind come in between.
            if number == 4 { brokers[1].initProducer { _ in } }
            brokers[number % 3].createTopic(name: "t\(number)", partitions: 4, ifNotExists: false, completion: done)
        }
        expect(answers, granted: 2)
    }

    @Test(arguments: 0..<3 as Range<UInt64>) func partitionsAddedAtOnceStayWithinTheLimit(seed: UInt64) throws {
        let (cluster, brokers) = try smallCluster(seed: seed)
        let created: [Result<Void, RequestError>] = try cluster.answers(to: 4) {
            brokers[0].createTopic(name: "t\($0)", partitions: 1, ifNotExists: false, completion: $1)
        }
        expect(created, granted: 4)
        expect(
            try cluster.answers(to: 4) { brokers[$0 % 3].addPartitions(to: "t\($0)", count: 4, completion: $1) },
            granted: 1)
    }

    @Test func replicasAddedOrMovedAtOnceStayWithinTheLimit() throws {
        let (cluster, brokers) = try smallCluster(seed: 1)
        let created: [Result<Void, RequestError>] = try cluster.answers(to: 4) {
            let topic = NewTopic(name: "t\($0)", partitions: 3, replicationFactor: 1)
            brokers[0].createTopic(topic, ifNotExists: false, completion: $1)
        }
        expect(created, granted: 4)
        // Each node holds 4 partitions, and each change adds 2.
        let changed: [Result<Void, RequestError>] = try cluster.answers(to: 4) {
            brokers[0].changeTopic("t\($0)", replicationFactor: 3, settings: [], completion: $1)
        }
        expect(changed, granted: 2)
        // The first node holds 8 now, among them 2 of the 6 partitions that have one replica.
        let single = changed.indices.filter { (try? changed[$0].get()) == nil }
        try #require(single.count == 2)
        let moved: [Result<Void, RequestError>] = try cluster.answers(to: 6) {
            brokers[0].place(
                topic: "t\(single[$0 / 3])", partition: UInt32($0 % 3), on: ["node1"], isDryRun: false, completion: $1)
        }
        expect(moved, granted: 3)
    }

    @Test func topicsThatAreDeletedWhileTheDiskIsBehindGetNoFiles() throws {
        let (cluster, brokers) = try smallCluster(seed: 1)
        let (slow, broker) = (cluster.nodes[2], brokers[0])
        func create(_ name: String) throws {
            try cluster.answer { broker.createTopic(name: name, partitions: 2, ifNotExists: false, completion: $0) }
                .get()
        }
        func folders() throws -> [String] {
            try slow.fileSystem.list("data").filter { $0.hasPrefix("topic") }.sorted()
        }
        slow.holdsTasks = true
        for number in 0..<20 {
            try create("topic\(number)")
            if number != 10 { try cluster.answer { broker.deleteTopic("topic\(number)", completion: $0) }.get() }
        }
        // The first name is still taken by the files that are being made.
        try create("topic0")
        cluster.world.run(for: Self.second)
        slow.runTasks()
        #expect(try folders() == ["topic0-0", "topic0-1"])

        slow.holdsTasks = false
        cluster.world.run(for: 5 * Self.second)
        #expect(try folders() == ["topic0-0", "topic0-1", "topic10-0", "topic10-1"])
        let topics = try #require(slow.node?.topics)
        for name in ["topic0", "topic10"] {
            let groups = try #require(topics.record(name)).partitions.map(\.group)
            #expect(groups.allSatisfy { topics.partition($0) != nil }, "\(name)")
        }
    }

    @Test func aPartitionBeyondTheLimitOpensOnceAnotherIsDeleted() throws {
        let (cluster, brokers) = try smallCluster(seed: 1)
        let (small, broker) = (cluster.nodes[2], brokers[0])
        let created: [Result<Void, RequestError>] = try cluster.answers(to: 3) {
            broker.createTopic(name: "t\($0)", partitions: 2, ifNotExists: false, completion: $1)
        }
        expect(created, granted: 3)
        cluster.world.run(for: Self.second)
        small.crash()
        cluster.partitionsMax = 2
        try small.start()
        for (deleted, outages) in [("t0", 4), ("t1", 2), ("t2", 0)] {
            cluster.world.run(for: 5 * Self.second)
            #expect(small.node?.statuses.outages.count == outages, "before \(deleted) is deleted")
            try cluster.answer { broker.deleteTopic(deleted, completion: $0) }.get()
        }
    }

    @Test func aPartitionThatFailsToOpenLeavesItsShareToTheNext() throws {
        let (cluster, brokers) = try smallCluster(seed: 1)
        let (small, broker) = (cluster.nodes[2], brokers[0])
        for name in ["a", "b", "c"] {
            try cluster.answer { broker.createTopic(name: name, partitions: 1, ifNotExists: false, completion: $0) }
                .get()
        }
        cluster.world.run(for: Self.second)
        let broken = try #require(small.node?.topics.record("b")).partitions[0].group
        small.crash()
        let stem = HeldPartition.stem(of: "b-0", group: broken, isNumbered: true)
        try small.fileSystem.remove("data/node/raft/\(stem).state")
        cluster.partitionsMax = 1
        try small.start()
        cluster.world.run(for: 5 * Self.second)
        #expect(small.node?.statuses.outages.map(\.name).sorted() == ["b-0", "c-0"])
        try cluster.answer { broker.deleteTopic("a", completion: $0) }.get()
        cluster.world.run(for: 5 * Self.second)
        #expect(small.node?.statuses.outages.map(\.name) == ["b-0"])
    }

    @Test func hashesAreBoundedAndTheNextIsToldToComeAgain() throws {
        let cluster = try SimulatedCluster(seed: 5, size: 1)
        #expect(cluster.world.run(for: 5 * Self.second, until: { cluster.leader != nil }))
        let node = cluster.nodes[0]
        let hashes = try #require(node.stateHash)
        let answers = Mutex<[Result<GroupStateHash, RequestError>]>([])
        for _ in 0..<20 {
            hashes.stateHash(group: .keyValue, index: nil, from: nil) { result in answers.withLock { $0.append(result) }
            }
        }
        cluster.world.run(for: Self.second)
        let all = answers.withLock { $0 }
        #expect(all.count == 20)
        #expect(all.count { (try? $0.get()) != nil } == NodeStateHash.pendingMax)
        hashes.stop()
        answers.withLock { $0 = [] }
        hashes.stateHash(group: .keyValue, index: nil, from: nil) { result in answers.withLock { $0.append(result) } }
        cluster.world.run(for: Self.second)
        guard case .failure(.unavailable)? = answers.withLock({ $0.first }) else {
            Issue.record("a node that stops gives its hashes up")
            return
        }
    }
}

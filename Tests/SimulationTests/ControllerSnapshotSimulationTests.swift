// The controller's log is truncated, so its state is a snapshot file plus a few entries. Nodes restart from that file,
// and new or lagging nodes receive it. A replica that lost the file is rebuilt or refused by name.
import AccessControl
import Base
import Broker
import Cluster
import FileIO
import Raft
import SegmentedLog
import SimulatedIO
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct ControllerSnapshotSimulationTests {
    private static let second: UInt64 = 1_000_000_000
    private static let folder = "data/node/controller"
    private static let state = "data/node/controller/state"

    /// A cluster with the topic `events`, whose controller keeps 32 KiB of log.
    private struct Run {
        let cluster: SimulatedCluster
        var nodes: [SimulatedNode] { cluster.nodes }

        init(seed: UInt64, size: Int = 3) throws {
            cluster = try SimulatedCluster(seed: seed, size: size, snapshots: .small)
            try create("events")
        }

        /// Proposes a command until somebody has applied it.
        @discardableResult
        func propose(_ command: ControllerCommand) throws -> UInt64 {
            let answer = Mutex<UInt64?>(nil)
            for _ in 0..<40 where answer.withLock({ $0 == nil }) {
                var proposal = Proposal(payload: command.encoded) { result in
                    if case .success(let value) = result { answer.withLock { $0 = value } }
                }
                proposal.requiredLevel = command.requiredLevel
                nodes.first(where: \.isUp)?.post(.propose(.controller, proposal), lane: .control)
                cluster.world.run(for: second / 2, until: { answer.withLock { $0 != nil } })
            }
            return try #require(answer.withLock { $0 }, "nobody took the command")
        }

        func create(_ name: String) throws {
            try propose(
                .topics(.create(name: name, partitions: 2, replicationFactor: 3, settings: TopicSettings())))
        }

        /// Proposes commands without effect until every running node has truncated its log past the current end.
        func cutLogs() throws {
            let targets = (0..<1000).map { ReachedTarget(group: GroupID(rawValue: 1 << 50 + $0), version: 1) }
            let last = try propose(.topics(.reached(targets)))
            for _ in 0..<8 { try propose(.topics(.reached(targets))) }
            let isCut = cluster.world.run(for: 20 * second) {
                nodes.allSatisfy { !$0.isUp || $0.firstIndex > last }
            }
            try #require(isCut, "\(nodes.map(\.firstIndex)), not behind \(last)")
        }

        /// All nodes run, have applied the same, know the same topics, and hold the files of their partitions and no
        /// others.
        var isSettled: Bool {
            let applied = nodes.map { $0.node?.statuses.status(of: .controller)?.appliedIndex }
            guard Set(applied).count == 1, let topics = nodes[0].node?.topics.records, !topics.isEmpty else {
                return false
            }
            return nodes.allSatisfy { node in
                let titles = topics.flatMap { topic in
                    (0..<topic.partitionCount).filter { topic.isHeld($0, by: node.member.id) }.map {
                        "\(topic.name)-\($0)"
                    }
                }
                let folders = (try? node.fileSystem.list("data").filter { $0 != "node" }) ?? []
                return node.node?.topics.records == topics && folders.sorted() == titles.sorted()
            }
        }

        func expectSettled(_ comment: Comment? = nil, sourceLocation: SourceLocation = #_sourceLocation) {
            // Let the nodes propose their own start-up commands first.
            cluster.world.run(for: 3 * second)
            let isDone = cluster.world.run(for: 40 * second) { isSettled }
            #expect(isDone, comment, sourceLocation: sourceLocation)
            let hashes = Mutex<[GroupStateHash]>([])
            for node in nodes {
                node.stateHash?.stateHash(group: .controller, index: nil, from: nil) { result in
                    if case .success(let hash) = result { hashes.withLock { $0.append(hash) } }
                }
            }
            cluster.world.run(for: second)
            let found = hashes.withLock { $0 }
            #expect(
                found.count == nodes.count && Set(found).count == 1, "states differ: \(found)",
                sourceLocation: sourceLocation)
        }
    }

    @Test func aRestartGoesOnFromTheState() throws {
        let run = try Run(seed: 1)
        let first = try run.propose(.topics(.allocateProducers(count: 1000)))
        try run.propose(.topics(.rack(run.nodes[0].member.id, "rack")))
        try run.cutLogs()
        let topics = run.nodes[0].node?.topics.records
        for node in run.nodes { node.crash() }
        for node in run.nodes { try node.start() }
        run.expectSettled()
        #expect(run.nodes[0].node?.topics.records == topics)
        #expect(try run.propose(.topics(.allocateProducers(count: 1))) == first + 1000, "no id is given twice")
        try run.create("later")
        run.expectSettled()
    }

    @Test func usersSurviveASnapshotAndARestart() throws {
        let run = try Run(seed: 2)
        run.expectSettled()
        let (away, world) = (run.nodes[2], run.cluster.world)
        let filler = [UInt8](repeating: 1, count: 16)
        let password = PasswordHash(rounds: 2, blockSize: 1, parallelism: 1, salt: filler, digest: filler)
        // All nodes request a change at once. Each that succeeds records whether its own table shows the change.
        func race(_ change: (String) -> AccessChange) throws -> [Bool] {
            let shown = Mutex<[Bool]>([])
            for node in run.nodes {
                let (access, name) = (try #require(node.node?.access), "user\(world.random.next())")
                access.change(change(name)) { result in
                    guard case .success = result else { return }
                    let isShown = access.accessTable()?.user(named: name) != nil
                    shown.withLock { $0.append(isShown) }
                }
                node.turnIfWoken()
            }
            world.run(for: 2 * Self.second)
            return shown.withLock { $0 }
        }
        let first = try race { .bootstrap(name: $0, password: password) }
        let others = try race { .addUser(name: $0, password: nil, roles: []) }
        #expect(first == [true])
        #expect(others == [true, true, true])

        run.cluster.isolated = [away.member.id]
        world.run(for: 5 * Self.second)
        #expect(away.node?.access.accessTable()?.users.count == 4, "a node that is cut off keeps its table")
        away.crash()
        try run.propose(.access(.setRole(.init(name: "later", permissions: []))))
        try run.cutLogs()
        let table = try #require(run.nodes[0].node?.access.accessTable())
        for node in run.nodes where node.isUp { node.crash() }
        for node in run.nodes { try node.start() }
        world.run(for: 2 * Self.second)
        #expect(away.node?.access.accessTable() == nil, "a node that starts does not trust its old table")
        run.cluster.isolated = []
        run.expectSettled()
        let isSame = world.run(for: 20 * Self.second) {
            run.nodes.allSatisfy { $0.node?.access.accessTable() == table }
        }
        #expect(isSame)
    }

    /// A returning node receives the snapshot despite crashes, and deletes the partitions that were removed meanwhile.
    @Test(arguments: (0..<8).map { UInt64($0) })
    func whoeverWasAwayGetsTheState(seed: UInt64) throws {
        let run = try Run(seed: 10 + seed)
        run.expectSettled()
        let (away, world) = (run.nodes[Int(seed % 3)], run.cluster.world)
        away.crash()
        let id = try #require(run.nodes.first(where: \.isUp)?.node?.topics.record("events")?.id)
        try run.propose(.topics(.delete(id: id)))
        try run.create("later")
        try run.cutLogs()
        try away.start()
        for _ in 0..<Int(seed % 4) {
            world.run(for: UInt64.random(in: 1_000_000...400_000_000, using: &world.random))
            away.crash()
            try away.start()
        }
        run.expectSettled("seed \(seed)")
        #expect(away.firstIndex > 1, "seed \(seed)")
    }

    @Test func aNewMemberGetsTheState() throws {
        let run = try Run(seed: 30)
        try run.cutLogs()
        let fourth = try run.cluster.addNode(named: "node4")
        try run.propose(.membership(.add(fourth.member, .voter)))
        run.expectSettled()
        #expect(fourth.firstIndex > 1)
        #expect(fourth.node?.host.members.current.members.count == 4)
        fourth.crash()
        try fourth.start()
        run.expectSettled("from its own file")
    }

    @Test(arguments: ["delete", "flip", "old"])
    func aLostStateIsRebuiltFromThePeers(how: String) throws {
        let run = try Run(seed: 40)
        try run.cutLogs()
        let node = run.nodes[1]
        let older = try DiskImage(of: Self.state, on: node.fileSystem)
        try run.cutLogs()
        node.stop()
        switch how {
        case "delete": try DiskImage.delete(Self.state, on: node.fileSystem)
        case "flip": try DiskImage.flip(Self.state, at: 60, mask: 1, on: node.fileSystem)
        default: try older.restore(Self.state, on: node.fileSystem)
        }
        // The snapshot that the node receives will not mention these deleted partitions.
        let id = try #require(run.nodes[0].node?.topics.record("events")?.id)
        try run.propose(.topics(.delete(id: id)))
        try run.create("later")
        try run.cutLogs()
        try node.start()
        #expect(node.node?.statuses.outage(of: .controller) != nil)
        run.expectSettled()
        #expect(node.reports.texts(of: .damagedReplica).contains { $0.contains("controller") })
    }

    @Test func aLoneNodeSaysWhatItLacks() throws {
        let run = try Run(seed: 50, size: 1)
        try run.cutLogs()
        let node = run.nodes[0]
        node.stop()
        let whole = try DiskImage(of: Self.folder, on: node.fileSystem)
        try DiskImage.flip(Self.state, at: 60, mask: 1, on: node.fileSystem)
        var error = #expect(throws: NodeError.self) { try node.start() }
        #expect(error?.description.contains("\(Self.state) is damaged") == true, "\(String(describing: error))")
        error = #expect(throws: NodeError.self) {
            try GroupRepair.acceptLoss(of: "controller", in: "data", fileSystem: node.fileSystem)
        }
        #expect(error?.description.contains("from a backup") == true, "\(String(describing: error))")

        // Damage the log's last entry. The entries that the snapshot covers survive the repair.
        try whole.restore(Self.folder, on: node.fileSystem)
        let last = try #require(try node.fileSystem.list(Self.folder).last { $0.hasSuffix(".log") })
        let size = try node.fileSystem.open("\(Self.folder)/\(last)", .read).size()
        try DiskImage.flip("\(Self.folder)/\(last)", at: size - 48 - 5, mask: 1, on: node.fileSystem)
        #expect(throws: NodeError.self) { try node.start() }
        let report = try GroupRepair.acceptLoss(of: "controller", in: "data", fileSystem: node.fileSystem)
        #expect(report.lastIndex > 0 && report.lostFront == nil && report.kept.count == 1)
        try node.start()
        run.expectSettled()
        try run.create("later")
        run.expectSettled()
    }

    @Test func aStateThatCantBeReadBesideAWholeLog() throws {
        let run = try Run(seed: 51, size: 1)
        let node = run.nodes[0]
        node.stop()
        try node.fileSystem.replaceFile(Self.state, with: Array("no state at all".utf8))
        try node.start()
        #expect(node.reports.texts(of: .damagedReplica).contains { $0.contains("made anew from the log") })
        run.expectSettled()
        node.stop()
        // Format 6 with a valid checksum.
        let newer = Array("STRATACO".utf8) + [6, 0, 0, 0] + Array("new!".utf8) + [0x4f, 0xbe, 0x92, 0x9c]
        try node.fileSystem.replaceFile(Self.state, with: newer)
        let error = #expect(throws: NodeError.self) { try node.start() }
        #expect(error?.description.contains("upgrade this node") == true, "\(String(describing: error))")
        #expect(try node.fileSystem.readFile(Self.state) == newer, "it is not replaced")
    }
}

extension SimulatedNode {
    /// Where the controller's log begins; 0 while the node is down.
    fileprivate var firstIndex: LogIndex { node?.host.log(of: .controller)?.firstIndex ?? 0 }
}

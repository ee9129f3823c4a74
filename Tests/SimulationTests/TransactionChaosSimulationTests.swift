// Transactional producers, a consume-transform-produce chain and tailing readers, while nodes and clients crash, pause
// and are cut off. The seed's lowest bits choose the store, the speed of maintenance, and three nodes or five.
import Base
import Broker
import Cluster
import FileIO
import Foundation
import GroupService
import SimulatedIO
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

private let (millisecond, second) = (TransactionRun.millisecond, TransactionRun.second)

@Suite(.shared(minutes: 60)) struct TransactionChaosSimulationTests {
    static var seeds: Range<UInt64> {
        let environment = ProcessInfo.processInfo.environment
        let first = environment["STRATA_TRANSACTION_FIRST"].flatMap { UInt64($0) } ?? 2
        let usual: UInt64 = isLongTier ? 200 : 3
        return first..<first + (environment["STRATA_TRANSACTION_SEEDS"].flatMap { UInt64($0) } ?? usual)
    }

    @Test(arguments: seeds) func eachInputIsInTheOutputOnceWhateverFails(seed: UInt64) throws {
        let run = try TransactionRun(seed: seed, size: seed & 4 == 0 ? 3 : 5, speed: seed & 2 == 0 ? 1 : 20)
        let workload = try TransactionWorkload(in: run)
        let tails = run.partitions.flatMap { partition in
            CommittedReader.Style.allCases.map { TailingReader($0, of: partition, in: run, pause: 200 * millisecond) }
        }
        run.strayProbability = 0.2
        for _ in 0..<30 {
            run.world.run(for: UInt64.random(in: 0...second, using: &run.world.random))
            if run.world.random.chance(0.3) { workload.disturb() }
            try disturb(run)
        }
        run.strayProbability = 0
        try run.cluster.heal()
        run.world.run(for: 2 * second)
        try workload.finish(tails)
        #expect(run.oracle.transactions.count(where: \.isCommitted) > 20)
    }

    private func disturb(_ run: TransactionRun) throws {
        let (cluster, world) = (run.cluster, run.world)
        guard cluster.isolated.isEmpty, cluster.lossProbability == 0, run.nodes.allSatisfy(\.isUp) else {
            if world.random.chance(0.6) { try cluster.heal() }
            return
        }
        let node = try #require(run.nodes.randomElement(using: &world.random))
        switch Int.random(in: 0..<10, using: &world.random) {
        case 0: node.crash()
        case 1: node.stop()
        case 2: cluster.isolated = [node.member.id]
        case 3: node.pausedUntil = world.now + UInt64.random(in: 0...2 * second, using: &world.random)
        case 4: node.diskStalledUntil = world.now + UInt64.random(in: 0...second, using: &world.random)
        case 5: cluster.lossProbability = 0.05
        case 6: node.post(.run { [id = node.member.id] in _ = $0.requestTransfer(of: nil, to: id) }, lane: .control)
        case 7: try run.cutPower(of: run.nodes)
        case 8:
            node.fileSystem.cutPower(afterChanges: Int.random(in: 1...30, using: &world.random))
            world.run(for: second) { (try? node.fileSystem.exists("data")) == nil }
            try run.cutPower(of: [node])
        default:
            let partition = try #require(run.partitions.randomElement(using: &world.random))
            let names = run.nodes.shuffled(using: &world.random).prefix(3).map(\.member.name)
            node.node?.broker.place(topic: partition.topic, partition: partition.partition, on: names, isDryRun: false)
            {
                _ in
            }
        }
    }

    /// A partition lists its newest 16,384 aborts. It must find the older ones in its log.
    @Test(.enabled(if: isLongTier, "set TEST_TIER=long")) func abortsBeyondThePartitionsListStayHidden() throws {
        let (run, left) = (try TransactionRun(seed: 1, size: 1), TransactionRun.left)
        let producers = try (0..<128).map { try run.producer("writer\($0)") }
        var (wanted, endedCount) = ([String](), 0)
        func transact(_ producer: SimulatedTransactor, round: Int) {
            guard round < 160 else { return endedCount += 1 }
            let (key, commits) = ("\(producer.id).\(round)", run.world.random.chance(0.1))
            if commits { wanted.append(key) }
            run.start(steps: [
                { producer.add([left]) }, { producer.write([key], to: left, bytes: 1) },
                { producer.end(commits: commits) },
            ]) { answer in
                #expect(answer == .success(0))
                transact(producer, round: round + 1)
            }
        }
        for producer in producers { transact(producer, round: 0) }
        try run.wait("the producers", seconds: 120) { endedCount == producers.count }
        try #require(160 * producers.count - wanted.count > 16_384)
        for maxBytes in [20_000, 1 << 20] {
            #expect(try run.keys(of: left, maxBytes: maxBytes).sorted() == wanted.sorted())
            try run.cutPower(of: run.nodes)
        }
    }

    /// Commits go on between the copies of the partitions. The restored chain must neither skip nor repeat an input.
    @Test(arguments: 0..<2 as Range<UInt64>) func aBackupHasEachTransactionWholeOrNotAtAll(seed: UInt64) throws {
        let run = try TransactionRun(seed: seed, speed: seed == 0 ? 1 : 20)
        _ = try TransactionWorkload(in: run)
        run.world.run(for: 2 * second)
        let promised = run.oracle.transactions.filter(\.isCommitted)
        let cut = UInt64(SimulatedBackup.restoreTime) << 16
        let backup = try SimulatedBackup(of: run.cluster, isInOldOrder: false, cut: cut) { _ in
            run.world.run(for: 10 * millisecond)
        } meanwhile: {
            run.world.run(for: 300 * millisecond)
            if seed == 1, run.world.random.chance(0.3) {
                try run.cutPower(of: [#require(run.nodes.randomElement(using: &run.world.random))])
            }
        }
        let committed = run.oracle.transactions.filter(\.isCommitted)
        try run.restore(backup, seed: seed + 1_000)
        run.oracle.promiseOnly(promised)
        try run.check()
        try #require(promised.count > 5 && committed.contains { !$0.isCommitted }, "no commit has followed the cut")
        let workload = try TransactionWorkload(in: run)
        run.world.run(for: second)
        try workload.finish()
    }
}

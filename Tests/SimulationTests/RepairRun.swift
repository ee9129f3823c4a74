// A cluster with keys, records and a consumer group, and the steps of an operator who repairs it. Its logs are short,
// so most keys are only in the stores. No scrub runs, so a node finds damage only where a test lets it.
import Broker
import Cluster
import ConsumerGroups
import FileIO
import GroupService
import KeyCalls
import KeyValue
import Raft
import Records
import SimulatedIO
import Storage
import StrataNode
import Testing

@testable import NodeSimulation

final class RepairRun {
    static let second: UInt64 = 1_000_000_000
    static let keyCount: Int = 150
    static let recordCount: Int = 30
    static let keyLog: String = "data/node/keyvalue/log"

    private let seed: UInt64
    private(set) var cluster: SimulatedCluster
    private var values: [[UInt8]] = []
    var nodes: [SimulatedNode] { cluster.nodes }
    var store: String { "data/node/keyvalue/\(cluster.engine.rawValue)" }

    /// Even seeds have an LSM tree, and odd ones a hash log. History gives each stored value a header.
    init(seed: UInt64, size: Int = 3, keepsLogs: Bool = false, history: Bool? = nil) throws {
        var snapshots = SnapshotSettings.small
        snapshots.scrubBytesPerSecond.value = 0
        if keepsLogs { snapshots.logRetainedBytes = 1 << 30 }
        self.seed = seed
        cluster = try SimulatedCluster(
            seed: seed, size: size, snapshots: snapshots, runsKeyUpkeep: history != nil, history: history)
        pass(seconds: 3)
    }

    func pass(seconds: UInt64) { cluster.world.run(for: seconds * Self.second) }

    func stop() { for node in nodes { node.stop() } }

    // MARK: data

    private func key(_ number: Int) -> [UInt8] { Array("key\(1000 + number)".utf8) }

    /// Writes more keys, which then are only in the logs unless it `flushes`.
    func writeKeys(_ count: Int = keyCount, flushes: Bool = true) throws {
        for _ in 0..<count {
            let value = (0..<600).map { _ in UInt8.random(in: 1...255, using: &cluster.world.random) }
            _ = try cluster.ask { $0.keyValue.put(key: key(values.count), value: value, completion: $1) }
            values.append(value)
            if flushes, values.count.isMultiple(of: 50) { for node in nodes { try node.node?.store?.flush() } }
        }
        pass(seconds: 2)
    }

    /// The numbers of the keys that are gone. Any other key must have its value.
    func missingKeys() throws -> [Int] {
        try values.indices.filter { number in
            let value = try cluster.ask {
                $0.keyValue.get(key: key(number), consistency: .linearizable, completion: $1)
            }
            #expect(value == nil || value == values[number], "key \(number) has another value")
            return value == nil
        }
    }

    func createTopic(_ name: String = "t", _ settings: [String: String] = [:]) throws {
        let topic = NewTopic(name: name, partitions: 1, settings: try CompactionRun.changes(settings))
        try cluster.ask { $0.broker.createTopic(topic, ifNotExists: true, completion: $1) }
        pass(seconds: 2)
    }

    /// Writes records to the topic `t`, one in each entry. They fill several segments.
    func writeRecords(_ count: Int = recordCount) throws {
        for _ in 0..<count {
            var batch = RecordBatch()
            batch.append(key: [1], value: [UInt8](repeating: 7, count: 1500), timestamp: cluster.date)
            let bytes = batch.encoded()
            _ = try cluster.ask {
                $0.broker.produce(topic: "t", partition: 0, batch: bytes, acks: .quorum, completion: $1)
            }
        }
        pass(seconds: 2)
    }

    /// The offsets that the leader of `t` serves.
    func offsets() throws -> [Int] {
        func leader() -> Partition? {
            for node in nodes.compactMap(\.node) {
                guard let id = node.topics.record("t")?.group(of: 0), node.statuses.status(of: id)?.role == .leader
                else { continue }
                return node.topics.partition(id)
            }
            return nil
        }
        cluster.world.run(for: 20 * Self.second) { leader() != nil }
        pass(seconds: 1)
        let partition = try #require(leader(), "\(nodes.map(\.refusal))")
        var (offsets, next): ([Int], UInt64) = ([], 0)
        while next < partition.highWatermark {
            let fetched = try partition.read(from: next, maxBytes: 1 << 20)
            try #require(fetched.nextOffset > next, "a reader stays at offset \(next)")
            offsets += try RecordBatchView.batches(in: fetched.bytes).map { Int($0.baseOffset) }
            next = fetched.nextOffset
        }
        return offsets
    }

    func commit(_ offset: UInt64, of group: String) throws {
        let named = NamedOffset(topic: "t", partition: 0, offset: offset)
        try cluster.ask { $0.consumerGroups.setOffsets([named], of: group, completion: $1) }
    }

    func committed(by group: String) throws -> UInt64? {
        let offsets: [CommittedOffset] = try cluster.ask { $0.consumerGroups.offsets(of: group, completion: $1) }
        return offsets.first?.value.offset
    }

    // MARK: damage

    func files(in folder: String, _ endings: String..., on node: SimulatedNode) throws -> [String] {
        try node.fileSystem.list(folder).filter { endings.contains(where: $0.hasSuffix) }.map { "\(folder)/\($0)" }
    }

    /// Flips a bit in a key's value, in each file of the folder that has it.
    func damage(key number: Int, in folder: String, on node: SimulatedNode) throws {
        let found = try DiskImage(of: folder, on: node.fileSystem).files.compactMap { path, bytes in
            bytes.firstRange(of: values[number].prefix(16)).map { (path, UInt64($0.lowerBound)) }
        }
        try #require(!found.isEmpty, "key \(number) is not in \(folder)")
        for (path, position) in found { try DiskImage.flip(path, at: position, mask: 1, on: node.fileSystem) }
    }

    /// Flips a bit in the middle of what a file holds.
    func damage(_ path: String, on node: SimulatedNode) throws {
        let end = try #require(try node.fileSystem.readFile(path)?.lastIndex { $0 != 0 })
        try DiskImage.flip(path, at: UInt64(end / 2), mask: 1, on: node.fileSystem)
    }

    // MARK: the operator

    @discardableResult func giveUp(_ name: String, on node: SimulatedNode) throws -> [String] {
        node.stop()
        return try GroupRepair.giveUp(
            name, of: node.formed, on: node.member.id, in: "data", fileSystem: node.fileSystem)
    }

    /// Runs `storage repair --accept-loss`. A power cut follows, which the folder must survive.
    @discardableResult func acceptLoss(of name: String, on node: SimulatedNode) throws -> GroupRepair.Report {
        node.stop()
        let report = try GroupRepair.acceptLoss(
            of: name, on: (node.member, node.formed), in: "data", fileSystem: node.fileSystem)
        node.fileSystem.crash()
        return report
    }

    /// Runs `recover` on a survivor, first without its flag, and goes on with the new cluster.
    /// - Returns: the preview, and the lines about the repairs.
    @discardableResult func recover(_ survivor: SimulatedNode) throws -> (preview: RecoveryPreview, lines: [String]) {
        stop()
        let (image, founders) = (try DiskImage(of: "data", on: survivor.fileSystem), survivor.formed.founders)
        let preview = try RecoveryPreview(
            of: "data", member: survivor.member, founders: founders, fileSystem: survivor.fileSystem)
        #expect(try DiskImage(of: "data", on: survivor.fileSystem) == image, "the preview has changed a file")
        // An even step keeps the engine.
        cluster = try SimulatedCluster(seed: seed + 1_000, size: 1, snapshots: cluster.snapshots)
        let node = nodes[0]
        node.crash()
        try image.restore("data", on: node.fileSystem)
        var lines: [String] = []
        _ = try ClusterRestore.takeOver(
            "data", member: node.member, founders: founders, clusterID: node.formed.id,
            unixMilliseconds: SimulatedBackup.restoreTime, fileSystem: node.fileSystem, report: { lines.append($0) })
        node.fileSystem.crash()
        try node.start()
        pass(seconds: 3)
        #expect(node.refusal == nil)
        return (preview, lines)
    }
}

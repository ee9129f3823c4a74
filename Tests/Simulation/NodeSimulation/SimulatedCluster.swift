// A cluster in one process: every node runs the shipped engine (host, Raft, log, store) on a simulated disk, and
// messages travel on a simulated network that loses, delays and cuts. A crash takes a node's memory and what its disk
// had not synced.
import Base
import Broker
import Cluster
import FileIO
import KeyValue
import Raft
import SegmentedLog
import SimulatedIO
import Storage
import StrataNode
import Testing

final class SimulatedCluster {
    private let chunks = ChunkPool()
    let world: SimulatedWorld
    let formed: FormedCluster
    let engine: StorageEngineKind
    /// Nil: logs are never cut.
    let snapshots: SnapshotSettings?
    private(set) var nodes: [SimulatedNode] = []
    var lossProbability = 0.0
    var delayMin: UInt64 = 50_000
    var delayMax: UInt64 = 2_000_000
    /// If positive, links behave like TCP: they keep order and resend a lost message after this delay. With 0 it stays
    /// lost.
    var resendDelay: UInt64 = 0
    private var arrivals: [String: UInt64] = [:]
    var syncDelayMax: UInt64 = 3_000_000
    /// The duration of each durable write, run one after another. With 0, all queued writes share one sync.
    var syncTime: UInt64 = 0
    /// Nodes that can neither send nor receive.
    var isolated: [NodeID] = []
    /// Sees each batch of messages that a node sends, and returns whether it may travel.
    var admits: (_ messages: [UInt8], PeerLane, _ from: NodeID, _ to: NodeID) -> Bool = { _, _, _, _ in true }
    /// Gets a promise that a node's request layer has broken, and an example.
    var reportBrokenPromise: (String, String) -> Void = { Issue.record("\($0): \($1)") }
    let isShortOfProcessors: Bool
    private(set) var bytesSent = 0

    /// How far the date, by which records age, is ahead of the simulated time.
    var skippedMilliseconds: Int64 = 0
    /// How many times faster than the world's clock records age and logs are maintained. It must never be lowered.
    var maintenanceSpeed: UInt64 = 1
    /// The time by which records age, in milliseconds since 1970.
    var date: Int64 { Int64(world.now * maintenanceSpeed / 1_000_000) + skippedMilliseconds }
    /// When a clock fault ends that is mended now. Where it has cost the majority's time, only the peers' next echoes
    /// can tell a node of the mend.
    var clockFaultEnd: UInt64 {
        let isOver = nodes.count == 1 || nodes.allSatisfy { !$0.isUp || $0.knowsTrueTime }
        return world.now + (isOver ? 0 : 1_200 * SimulatedTime.millisecond)
    }
    let cleaningLimits: LogCleaner.Limits
    /// The size of each node's memory budget.
    let memoryBytes: Int

    let leaseReads: Bool
    /// The highest level that the nodes support.
    let featureLevel: UInt32
    /// The partitions that a node may hold; nil: no bound.
    var partitionsMax: Int?
    /// Whether the nodes end keys and leases when their time is over.
    let runsKeyUpkeep: Bool
    /// The nodes' setting, from their next start on.
    var history: Bool?

    /// Changes a node's options before each start.
    let configure: (inout Node.Options) -> Void

    init(
        seed: UInt64, size: Int = 3, leaseReads: Bool = false, snapshots: SnapshotSettings? = nil,
        featureLevel: UInt32 = FeatureLevel.supported, partitionsMax: Int? = nil, runsKeyUpkeep: Bool = false,
        diskBytes: [Int] = [], history: Bool? = nil, isShortOfProcessors: Bool = false,
        cleaningLimits: LogCleaner.Limits = LogCleaner.Limits(), memoryBytes: Int = .max,
        configure: @escaping (inout Node.Options) -> Void = { _ in }
    ) throws {
        self.configure = configure
        self.cleaningLimits = cleaningLimits
        self.memoryBytes = memoryBytes
        self.runsKeyUpkeep = runsKeyUpkeep
        self.history = history
        self.isShortOfProcessors = isShortOfProcessors
        self.partitionsMax = partitionsMax
        self.featureLevel = featureLevel
        self.leaseReads = leaseReads
        self.snapshots = snapshots
        world = SimulatedWorld(seed: seed)
        engine = seed.isMultiple(of: 2) ? .lsm : .hashlog
        let members = (1...size).map {
            Member(name: "node\($0)", incarnation: "incarnation-\($0)", address: "node\($0):1")
        }
        formed = FormedCluster(id: "simulated", members: members)
        for member in members {
            nodes.append(
                SimulatedNode(
                    member: member, formed: formed, fileSystem: SimulatedFileSystem(seed: world.random.next()),
                    cluster: self))
        }
        for (node, bytes) in zip(nodes, diskBytes) { node.diskBytes = bytes }
        world.afterEvent = { [unowned self] in
            for node in nodes { node.turnIfWoken() }
        }
        for node in nodes { try node.start() }
    }

    /// A new node, which was told of the cluster and is no member yet.
    func addNode(named name: String, diskBytes: Int? = nil) throws -> SimulatedNode {
        let member = Member.joining(name: name, incarnation: "incarnation-of-\(name)", address: "\(name):1")
        let membership = ClusterMembership(
            version: 0, members: (nodes.map(\.member) + [member]).map { ClusterMember($0) }, removed: [])
        let node = SimulatedNode(
            member: member,
            formed: FormedCluster(id: formed.id, founders: formed.founders, membership: membership),
            fileSystem: SimulatedFileSystem(seed: world.random.next()), cluster: self)
        node.diskBytes = diskBytes
        nodes.append(node)
        try node.start()
        return node
    }

    /// A node is gone for good.
    func retire(_ node: SimulatedNode) {
        node.crash()
        nodes.removeAll { $0 === node }
    }

    func deliver(_ messages: [UInt8], lane: PeerLane, from: NodeID, to: NodeID) {
        world.note(from.rawValue, to.rawValue, UInt64(messages.count))
        bytesSent += messages.count
        let isLost = world.random.chance(lossProbability)
        guard !isolated.contains(from), !isolated.contains(to), !isLost || resendDelay > 0 else { return }
        guard admits(messages, lane, from, to), let target = nodes.first(where: { $0.member.id == to }) else { return }
        let epoch = target.epoch
        // One transport delivers snapshot chunks as `ReceivedChunk`, the other as plain batches.
        let chunk = lane == .snapshot && world.random.chance(0.5) ? ReceivedChunk(batch: messages, from: chunks) : nil
        var delay = UInt64.random(in: delayMin...delayMax, using: &world.random)
        if resendDelay > 0 {
            if isLost { delay += resendDelay }
            let link = "\(from) \(to) \(lane)"
            delay = max(delay, (arrivals[link] ?? 0) - min(arrivals[link] ?? 0, world.now))
            arrivals[link] = world.now + delay
        }
        world.after(delay) { [weak target] in
            guard let target, target.epoch == epoch else { return }
            if let chunk {
                target.post(.receivedChunk(from: from, chunk), lane: lane)
            } else {
                target.receive(.received(from: from, messages: messages), lane: lane)
            }
        }
    }

    var leader: SimulatedNode? {
        nodes.first { $0.isUp && $0.node?.statuses.status(of: .keyValue)?.role == .leader }
    }

    /// Ends isolation and message loss, and starts every node that is down.
    func heal() throws {
        isolated = []
        lossProbability = 0
        for node in nodes where !node.isUp { try node.start() }
    }

    /// True when all nodes have applied the same, complete log of the key-value group.
    var hasConverged: Bool {
        let statuses = nodes.map { $0.node?.statuses.status(of: .keyValue) }
        guard leader != nil, let first = statuses[0] else { return false }
        return statuses.allSatisfy { status in
            guard let status else { return false }
            return status.lastIndex == first.lastIndex && status.appliedIndex == status.lastIndex
        }
    }
}

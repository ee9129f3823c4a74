// One node of a ``VirtualCluster``. It stands in for the server's threads: the host's, the log writers and the pools.
import Cluster
import FileIO
import FrontEndKit
import KeyValue
import Raft
import SegmentedLog
import SimulatedIO
import Storage
import StrataNode
import Synchronization

/// Queues the tasks that a server runs on other threads.
final class Chores: BlockingExecutor {
    private let waiting: Mutex<[@Sendable () -> Void]> = Mutex([])

    func run(_ work: @escaping @Sendable () -> Void) { waiting.withLock { $0.append(work) } }

    fileprivate func finish() {
        while case let works = waiting.withLock({ exchange(&$0, with: []) }), !works.isEmpty {
            for work in works { work() }
        }
    }
}

/// When the host takes its next turn.
private final class Alarm: Sendable {
    let time: Atomic<UInt64> = Atomic(0)
}

final class VirtualNode: HostEnvironment {
    let member: Member
    let inbox: HostInbox
    let chores: Chores = Chores()
    let metrics: RequestMetrics = RequestMetrics()

    private let alarm: Alarm = Alarm()
    private var requests: [StorageRequest] = []
    private var writer: StorageWriter = StorageWriter()
    private var lanes: [VirtualLane] = []
    private var running: Node?

    init(number: Int, of cluster: FormedCluster, isServer: Bool) throws {
        member = cluster.members[number]
        let wake: @Sendable () -> Void = { [alarm] in alarm.time.store(0, ordering: .relaxed) }
        inbox = HostInbox(
            diagnostics: Diagnostics(), timer: isServer ? metrics.stages : nil, wake: wake, takeTurn: wake)
        var options = Node.Options(directory: "data", seed: UInt64(number + 1))
        if isServer {
            options.storage.lsm.memtableHashIndex = true
            options.journal = LogJournal.Options()
        }
        running = try Node(
            cluster: cluster, member: member, options: options, fileSystem: SimulatedFileSystem(seed: 1), inbox: inbox,
            environment: self, blocking: chores, clock: { VirtualClock.now })
    }

    var node: Node {
        guard let running else { preconditionFailure("the node is used before it runs") }
        return running
    }

    func makeRequestLayer() -> RequestLayer {
        RequestLayer(timer: metrics.stages, output: Authenticator.off.connections.output) { [keys = node.keyValue] in
            .success(keys)
        }
    }

    /// Opens the lanes on which this node sends to another.
    func connect(to peer: VirtualNode, in cluster: FormedCluster, on loop: VirtualLoop) throws {
        lanes += try [.control, .bulk].map { try VirtualLane($0, from: member, to: peer, in: cluster, on: loop) }
        node.host.noteSupport(of: peer.member.id, level: FeatureLevel.supported)
        inbox.post(.connected(peer.member.id), lane: .control)
    }

    /// Takes a turn if the host was woken or its timer is due. Then does what the host has asked for.
    func step() {
        if alarm.time.load(ordering: .relaxed) <= VirtualClock.now {
            let due = node.host.poll(now: VirtualClock.now)
            alarm.time.store(inbox.prepareToSleep() ? due : 0, ordering: .relaxed)
        }
        if !requests.isEmpty { writeLogs() }
        chores.finish()
        for lane in lanes { lane.deliver() }
    }

    private func writeLogs() {
        writer.plan(draining: &requests, batchesGain: true)
        while let pass = writer.nextPass() {
            _ = writer.perform(pass)
            writer.report(pass) { answers, peer in
                send(answers, lane: .control, to: peer)
            } receive: { (receipt: consuming StorageReceipt) in
                inbox.post(moving: .stored(receipt), lane: .control)
            }
        }
    }

    func submit(_ request: StorageRequest) { requests.append(request) }
    func submit(_ task: ApplyTask) { inbox.post(.applied(task.perform()), lane: .control) }
    func fetch(_ fetch: LogFetch) { inbox.post(.fetched(fetch.perform())) }
    func submit(_ task: SnapshotTask) { inbox.post(.snapshot(task.group, task.perform { _, _ in })) }

    func send(_ messages: PeerBatch, lane: PeerLane, to peer: NodeID) {
        for own in lanes where own.lane == lane && own.peer == peer { own.send(messages) }
    }
}

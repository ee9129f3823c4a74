// A single-node cluster on a simulated disk, without threads or real time. The node's background tasks run in order on
// the calling thread, so that two runs execute the same instructions.
import Cluster
import FileIO
import Raft
import SegmentedLog
import SimulatedIO
import StrataNode
import Synchronization

/// Queues the tasks that a server runs on other threads.
private final class Chores: BlockingExecutor {
    private let waiting = Mutex<[@Sendable () -> Void]>([])

    func run(_ work: @escaping @Sendable () -> Void) { waiting.withLock { $0.append(work) } }

    func finish() {
        while true {
            let works = waiting.withLock { waiting in
                let works = waiting
                waiting.removeAll()
                return works
            }
            guard !works.isEmpty else { return }
            for work in works { work() }
        }
    }
}

private final class Clock: Sendable {
    let now = Atomic<UInt64>(1_000_000_000)
}

/// An answer that may not be there yet.
final class Answer: Sendable {
    private let isThere = Atomic<Bool>(false)

    var hasCome: Bool { isThere.load(ordering: .relaxed) }

    /// Takes the answer; a failure ends the program.
    func take<Value>(_ result: Result<Value, RequestError>) {
        if case .failure(let error) = result { preconditionFailure("refused: \(error)") }
        isThere.store(true, ordering: .relaxed)
    }
}

final class LoneNode: HostEnvironment {
    /// Virtual time of a turn: nothing takes time here, so only this moves the node's timers.
    private static let turnNanoseconds: UInt64 = 50_000

    private let inbox = HostInbox {}
    private let chores = Chores()
    private let clock = Clock()
    private var requests: [StorageRequest] = []
    private var running: Node?

    /// Starts and waits until the node leads itself.
    init() throws {
        let member = Member(name: "node1", incarnation: "incarnation", address: "node1:1")
        running = try Node(
            cluster: FormedCluster(id: "lone", members: [member]), member: member,
            options: Node.Options(directory: "data", seed: 1), fileSystem: SimulatedFileSystem(seed: 1), inbox: inbox,
            environment: self, blocking: chores, clock: { [clock] in clock.now.load(ordering: .relaxed) })
        while node.statuses.status(of: .keyValue)?.role != .leader { turn() }
    }

    var node: Node {
        guard let running else { preconditionFailure("the node is used before it runs") }
        return running
    }

    /// Sends a request and lets the node work until it has answered.
    func answer(_ request: (Node, Answer) -> Void) {
        let answer = Answer()
        request(node, answer)
        while !answer.hasCome { turn() }
    }

    /// Polls the host once and runs all tasks that it submitted.
    func turn() {
        let now = clock.now.add(Self.turnNanoseconds, ordering: .relaxed).newValue
        _ = node.host.poll(now: now)
        let batches = StorageTurn(requests).batches
        requests.removeAll(keepingCapacity: true)
        for receipt in batches.flatMap(StorageTurn.performTogether) { inbox.post(.stored(receipt), lane: .control) }
        chores.finish()
    }

    func submit(_ request: StorageRequest) { requests.append(request) }
    func submit(_ task: ApplyTask) { inbox.post(.applied(task.perform()), lane: .control) }
    func fetch(_ fetch: LogFetch) { inbox.post(.fetched(fetch.perform())) }
    func submit(_ task: SnapshotTask) { inbox.post(.snapshot(task.group, task.perform { _, _ in })) }
    func send(_ messages: PeerBatch, lane: PeerLane, to peer: NodeID) {}
}

// A cluster of one on a simulated disk. The test moves its clocks, and everything runs on the test's thread.
package import Cluster
import FileIO
import KeyCalls
package import KeyValue
package import Raft
import SimulatedIO
package import Storage
import StrataNode
import Synchronization

/// Keeps tasks until the test runs them.
package final class HeldTasks: BlockingExecutor {
    private let waiting = Mutex<[@Sendable () -> Void]>([])

    package func run(_ work: @escaping @Sendable () -> Void) { waiting.withLock { $0.append(work) } }

    package func finish() {
        for work in waiting.withLock({ exchange(&$0, with: []) }) { work() }
    }
}

/// What completions were given.
package final class Received<Value: Sendable>: Sendable {
    private let values = Mutex<[Value]>([])

    package var all: [Value] { values.withLock { $0 } }

    package init() {}

    package func add(_ value: Value) { values.withLock { $0.append(value) } }
}

package final class SteppedNode: HostEnvironment {
    private final class Clock: Sendable {
        let nanoseconds = Atomic<UInt64>(1_000_000_000)
    }

    package let inbox = HostInbox(wake: {}, takeTurn: {})
    package let scans = HeldTasks()
    package var holdsScans = false
    package var pollsKeeper = true
    private let (reads, clock) = (HeldTasks(), Clock())
    private var nextPoll: UInt64 = 0
    private var node: Node?

    package var keys: ReplicatedKeyValue { node!.keyValue }
    package var lastIndex: UInt64 { node?.statuses.status(of: .keyValue)?.lastIndex ?? 0 }

    package init(engine: StorageEngineKind = .lsm, level: UInt32 = FeatureLevel.supported, history: Bool? = nil) throws
    {
        let member = Member(name: "node1", incarnation: "1", address: "node1:1")
        let now: @Sendable () -> UInt64 = { [clock] in clock.nanoseconds.load(ordering: .relaxed) }
        var options = Node.Options(directory: "data", seed: 1)
        (options.engine, options.settings.featureLevel, options.history) = (engine, level, history)
        options.scanning = scans
        options.wallClock = { 1_800_000_000_000 + Int64(now() / 1_000_000) }
        node = try Node(
            cluster: FormedCluster(id: "one", members: [member]), member: member, options: options,
            fileSystem: SimulatedFileSystem(seed: 1), inbox: inbox, environment: self, blocking: reads, clock: now)
        run(milliseconds: 1000)
    }

    package func run(milliseconds: Int) {
        for _ in 0..<milliseconds {
            let now = clock.nanoseconds.add(1_000_000, ordering: .relaxed).newValue
            if pollsKeeper, now >= nextPoll { nextPoll = now + (node?.keyMaintenance?.poll() ?? 0) }
            _ = node?.host.poll(now: now)
            reads.finish()
            if !holdsScans { scans.finish() }
        }
    }

    /// Runs the node until a request is answered.
    package func answer<Value: Sendable>(
        _ ask: (@escaping @Sendable (Result<Value, RequestError>) -> Void) -> Void
    ) throws -> Value {
        let received = Received<Result<Value, RequestError>>()
        ask { received.add($0) }
        for _ in 0..<10_000 where received.all.isEmpty { run(milliseconds: 1) }
        guard let result = received.all.first else { throw RequestError.unknown("no answer came") }
        return try result.get()
    }

    @discardableResult
    package func perform(_ request: KeyspaceRequest) throws -> KeyspaceAnswer {
        try answer { keys.perform(request, completion: $0) }
    }

    @discardableResult
    package func perform(_ steps: [TransactionStep]) throws -> KeyspaceAnswer {
        try perform(.transaction(KeyTransaction(then: steps)))
    }

    package func get(_ key: [UInt8]) throws -> [UInt8]? {
        try answer { keys.get(key: key, consistency: .linearizable, completion: $0) }
    }

    /// The users' keys in the store, also those past their deadline.
    package func storedKeyCount() throws -> Int {
        try keys.store?.scan(from: [1], to: nil, limit: .max).count ?? 0
    }

    package func submit(_ request: StorageRequest) { inbox.post(.stored(request.perform()), lane: .control) }
    package func submit(_ task: ApplyTask) { inbox.post(.applied(task.perform()), lane: .control) }
    package func fetch(_ fetch: LogFetch) { inbox.post(.fetched(fetch.perform())) }
    package func submit(_ task: SnapshotTask) { inbox.post(.snapshot(task.group, task.perform { _, _ in })) }
    package func send(_ messages: PeerBatch, lane: PeerLane, to peer: NodeID) {}
}

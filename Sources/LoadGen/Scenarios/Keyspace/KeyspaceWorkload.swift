// Checks transactions, expiry, leases and watches during faults, over HTTP. Each request goes to a random node. There
// are as many watchers as nodes, and each moves on to the next node every few seconds. The rate and the number of calls
// are bounded.
import AsyncHTTPClient
import Base
import LabCluster
import LabKit
import LoadCore
import NIOCore
import Synchronization

final class KeyspaceWorkload: Sendable {
    private let nodes: [NodeProbe]
    private let prefix: String
    private let seed: UInt64
    private let hasOrder: Bool
    private let pause: Duration
    private let recorded: Mutex<KeyspaceHistory>
    private let isStopped: Atomic<Bool> = Atomic(false)
    private let settles: Atomic<Bool> = Atomic(false)

    private static let clients: Int = 4
    /// A client's pause between two requests. The requests are for checking, not for load.
    private static let pauseSeconds: Double = 0.02
    /// Short, so that a paused node holds no client for long.
    private static let requestTimeout: TimeAmount = .seconds(1)
    /// The limit on the silence of a connection, and on a request after the faults.
    private static let silenceMax: TimeAmount = .seconds(5)
    private static let streamNanoseconds: UInt64 = 2_000_000_000
    private static let retryPause: Duration = .milliseconds(100)

    /// - Parameters:
    ///   - prefix: separates these keys from all others.
    ///   - seconds: the run's length; a long one gets fewer requests a second.
    ///   - hasOrder: whether the nodes' engine can read a range.
    init(nodes: [NodeProbe], prefix: String, seed: UInt64, seconds: Double, hasOrder: Bool) {
        self.nodes = nodes
        self.prefix = prefix
        self.seed = seed
        self.hasOrder = hasOrder
        pause = .seconds(max(Self.pauseSeconds, seconds * Double(Self.clients) / Double(KeyspaceChecker.callsMax)))
        var history = KeyspaceHistory()
        history.watchers = nodes.map { _ in KeyspaceWatcher(from: 1) }
        recorded = Mutex(history)
    }

    /// Read it after ``run()`` has returned.
    var history: KeyspaceHistory { recorded.withLock { $0 } }

    /// Sends requests and watches until ``stop(settling:)``.
    func run() async throws {
        var configuration = HTTPClient.Configuration()
        configuration.connectionPool.retryConnectionEstablishment = false
        configuration.httpVersion = .http1Only
        configuration.timeout.read = Self.silenceMax
        let client = HTTPClient(configuration: configuration)
        let endpoints = nodes.map { KeyspaceEndpoint(client: client, node: $0, prefix: prefix) }
        await withDiscardingTaskGroup { watchers in
            for number in endpoints.indices { watchers.addTask { await self.watch(number, endpoints) } }
            await withDiscardingTaskGroup { clients in
                for number in 0..<Self.clients { clients.addTask { await self.work(number, endpoints) } }
            }
            if settles.load(ordering: .sequentiallyConsistent) { await settle(endpoints) }
            watchers.cancelAll()
        }
        try await client.shutdown()
    }

    /// - Parameter settling: whether the cluster is healthy, so that leases can end and watchers can catch up.
    func stop(settling: Bool) {
        settles.store(settling, ordering: .sequentiallyConsistent)
        isStopped.store(true, ordering: .sequentiallyConsistent)
    }

    private func work(_ number: Int, _ endpoints: [KeyspaceEndpoint]) async {
        var client = KeyspaceClient(number: number, prefix: prefix, seed: seed, hasOrder: hasOrder)
        var random = SeededRandom(seed: seed, stream: 9400 + UInt64(number))
        while !isStopped.load(ordering: .sequentiallyConsistent), !Interruption.isRequested {
            let request = client.next()
            let node = endpoints[random.below(endpoints.count)]
            client.learn(await call(request, on: node, timeout: Self.requestTimeout), of: request)
            try? await Task.sleep(for: pause)
        }
    }

    @discardableResult
    private func call(
        _ request: KeyspaceHistory.Request, on node: KeyspaceEndpoint, timeout: TimeAmount = silenceMax
    ) async -> KeyspaceHistory.Outcome {
        let start = MonotonicClock.now()
        let outcome = await node.perform(request, timeout: timeout)
        let call = KeyspaceHistory.Call(request, outcome, start: start, end: MonotonicClock.now())
        recorded.withLock { $0.calls.append(call) }
        return outcome
    }

    /// Watches until the task is cancelled.
    private func watch(_ number: Int, _ endpoints: [KeyspaceEndpoint]) async {
        var attempt = number
        while !Task.isCancelled {
            let next = recorded.withLock { $0.watchers[number].next }
            switch await endpoints[attempt % endpoints.count].watch(from: next, timeout: Self.silenceMax) {
            case .stream(let body): try? await read(body, for: number)
            case .compacted(let oldest):
                recorded.withLock {
                    $0.watchers[number].noteCompacted(oldestRevision: oldest, members: endpoints.count)
                }
            case .failed: break
            }
            attempt += 1
            try? await Task.sleep(for: Self.retryPause)
        }
    }

    private func read(_ body: HTTPClientResponse.Body, for number: Int) async throws {
        var reader = WatchEventReader()
        let end = MonotonicClock.now() + Self.streamNanoseconds
        for try await bytes in body {
            let now = MonotonicClock.now()
            recorded.withLock { reader.read(bytes.readableBytesView, at: now, into: &$0.watchers[number]) }
            if now > end { return }
        }
    }

    /// Waits until no key has a lease, and then until all watchers have passed that revision.
    private func settle(_ endpoints: [KeyspaceEndpoint]) async {
        var client = KeyspaceClient(
            number: Self.clients, prefix: prefix, seed: seed, hasOrder: hasOrder)
        var last: (records: [KeyspaceHistory.Record], revision: UInt64)?
        await retry(on: endpoints) { node in
            guard case .found(let records, let revision) = await call(client.readAll, on: node) else { return false }
            last = (records, revision)
            return !records.contains(where: client.isLeased)
        }
        guard let last else { return }
        await retry(on: endpoints) { node in
            // A stream reports its position only with an event, so cause one.
            await call(client.blindPut(), on: node)
            return recorded.withLock { $0.watchers.allSatisfy { $0.next > last.revision + 1 } }
        }
        if !Interruption.isRequested { recorded.withLock { $0.last = last } }
    }

    /// Tries each node in turn, for as long as the cluster may take to recover from a fault.
    private func retry(on endpoints: [KeyspaceEndpoint], until isDone: (KeyspaceEndpoint) async -> Bool) async {
        let deadline = MonotonicClock.now() + UInt64(Nemesis.recoverySeconds * 1e9)
        var attempt = 0
        while MonotonicClock.now() < deadline, !Interruption.isRequested {
            if await isDone(endpoints[attempt % endpoints.count]) { return }
            attempt += 1
            try? await Task.sleep(for: Self.retryPause)
        }
    }
}

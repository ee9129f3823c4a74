// The shipped request layer of one simulated process, on one event loop. It ends with the process, and its connections
// break then.
import Cluster
import FrontEndKit
import KeyValue
import NIOCore
import Synchronization

final class SimulatedRequests {
    typealias Completion<Value> = (Result<Value, RequestError>) -> Void

    private static let checkInterval: TimeAmount = .milliseconds(250)

    let loop: SimulatedLoop
    let dispatcher: KeyDispatcher
    /// Gets a promise that the layer has broken, and an example.
    let report: (String, String) -> Void
    let memory: MemoryBudget
    /// The connection of all single requests. They may take effect in any order, as those of gRPC do.
    private lazy var calls: SimulatedConnection = SimulatedConnection(to: self, isOrdered: false)
    /// The connections that had unanswered requests at the last check, or have sent one since.
    private var busy: [SimulatedConnection] = []

    /// - Parameter wake: runs before each pass of the loop. It returns false while the process is paused.
    init(
        of keys: ReplicatedKeyValue, memory: MemoryBudget, in world: SimulatedWorld, wake: @escaping () -> Bool,
        report: @escaping (String, String) -> Void
    ) {
        let layer = RequestLayer(
            output: OutputBudget(memory: memory), now: { [clock = world.clock] in clock.now.load(ordering: .relaxed) },
            store: { .success(keys) })
        loop = SimulatedLoop(in: world, wake: wake)
        dispatcher = layer.requests(on: loop)
        (self.memory, self.report) = (memory, report)
    }

    var now: UInt64 { loop.now.uptimeNanoseconds }

    /// Whether every request has its answer.
    var isIdle: Bool { busy.allSatisfy(\.isIdle) }

    /// Call it once the engine is closed.
    func close() {
        while !busy.isEmpty { busy.removeFirst().close() }
        loop.close()
    }

    /// Checks a connection's deadlines for as long as it has unanswered requests.
    func watch(_ connection: SimulatedConnection) {
        if busy.isEmpty { scheduleCheck() }
        if !busy.contains(where: { $0 === connection }) { busy.append(connection) }
    }

    private func scheduleCheck() {
        loop.assumeIsolated().scheduleTask(in: Self.checkInterval) { [weak self] in
            guard let self else { return }
            busy.removeAll(where: \.isIdle)
            for connection in busy { connection.checkDeadlines() }
            if !busy.isEmpty { scheduleCheck() }
        }
    }

    /// Counts bytes in the node's budget for a while.
    func hold(_ bytes: Int, of use: MemoryBudget.Use, for duration: UInt64) {
        let grant = MemoryGrant(bytes, for: use, in: memory)
        loop.scheduleTask(in: .nanoseconds(Int64(duration))) { grant.resize(to: 0) }
    }

    // MARK: Single requests

    /// Stores a value, as SET does, and completes with its revision.
    func put(key: [UInt8], value: [UInt8], milliseconds: Int64? = nil, completion: @escaping Completion<UInt64>) {
        call(.put(key: key, value: value, milliseconds: milliseconds), completion) { $0.revision }
    }

    func write(_ write: KeyValueWrite, session: WriteSequence?, completion: @escaping Completion<UInt64>) {
        call(.operation(.write(write, session: session)), completion, Self.number)
    }

    func openSession(completion: @escaping Completion<UInt64>) {
        call(.operation(.openSession()), completion, Self.number)
    }

    func get(key: [UInt8], consistency: ReadConsistency, completion: @escaping Completion<[UInt8]?>) {
        call(.operation(.get(key: key, consistency)), completion) {
            if case .value(let value) = $0 { .some(value) } else { .none }
        }
    }

    /// Performs a request about keys with revisions. A read is linearizable.
    func perform(
        _ request: KeyspaceRequest, session: WriteSequence? = nil, completion: @escaping Completion<KeyspaceAnswer>
    ) {
        call(.operation(.keyspace(request, session: session, consistency: .linearizable)), completion) {
            if case .keyspace(let answer) = $0 { answer } else { nil }
        }
    }

    private static func number(in answer: SimulatedConnection.Answer) -> UInt64? {
        if case .number(let number) = answer { number } else { nil }
    }

    /// - Parameter read: returns nil for an answer of the wrong kind.
    private func call<Value>(
        _ request: SimulatedConnection.Request, _ completion: @escaping Completion<Value>,
        _ read: @escaping (SimulatedConnection.Answer) -> Value?
    ) {
        calls.send([request]) { [report] _, answer in
            if case .failed(let error) = answer { return completion(.failure(error)) }
            guard let value = read(answer) else { return report("an answer fits its request", "one got \(answer)") }
            completion(.success(value))
        }
    }
}

// Stand-ins for the node behind the front ends: a store that keeps its keys in memory and answers from its own threads,
// as the engine does, with reads slower than writes or the other way round, and with faults on the keys that a test
// names.
import Broker
import Cluster
import Dispatch
import Storage
import Synchronization

@testable import FrontEndKit
@testable import KeyValue
@testable import StrataNode

/// A store that has no revisions, and refuses what needs them.
protocol PlainKeysOnly: KeyValueBatchService {}

extension PlainKeysOnly {
    func finishEnd(
        ofLease id: Int64, _ answer: KeyspaceAnswer,
        completion: @escaping @Sendable (Result<KeyspaceAnswer, RequestError>) -> Void
    ) { completion(.success(answer)) }

    var watches: WatchHub? { nil }
    var census: KeyCensus? { nil }
    var readsAtOnce: Bool { false }
    var keepsHistory: Bool { false }
    var lacksWholeTransactions: Bool { false }
    func finishShortWrite(maySync: Bool, after propose: () -> Void) { propose() }
    func draftInMemory(now: Int64?, bytesMax: Int) -> KeyDraft? { nil }
    func draft(now: Int64?, unless isAbandoned: @escaping () -> Bool) -> KeyDraft? { nil }
    func withValuesAtOnce(
        of keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, _ body: (BorrowedValue?) -> Bool
    ) -> Int { 0 }
    func refusal(of request: KeyspaceRequest) -> KeyspaceAnswer? {
        KeyspaceAnswer(revision: 0, now: 0, outcome: .refused(request.problem ?? .invalid("this store is a fake")))
    }
    func answerInMemory(_ request: KeyspaceRequest) -> KeyspaceAnswer? { refusal(of: request) }
    func read(
        _: KeyspaceRequest, unless isAbandoned: @escaping @Sendable () -> Bool,
        completion: @escaping @Sendable (Result<KeyspaceAnswer, RequestError>) -> Void
    ) {
        completion(.failure(.unavailable("this store is a fake")))
    }
    func prepareWatch(_: ReadConsistency, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
        completion(.success(()))
    }
}

/// An in-memory store. Writes are applied in the order of the calls; reads run beside them. Keys that begin with
/// `disk`, and those with a fault, are not "in memory".
final class FakeStore: PlainKeysOnly {
    private struct State {
        var values: [[UInt8]: [UInt8]] = [:]
        var revision: UInt64 = 0
        var faults: [[UInt8]: RequestError] = [:]
        var readsInFlight = 0
        var readsInFlightMost = 0
        var callCount = 0
        var bytesRead = 0
        var sequences: [WriteSequence] = []
        var isStalled = false
        var stalled: [@Sendable () -> Void] = []
    }

    private let state = Mutex(State())
    private let writes = DispatchQueue(label: "fake store writes")
    private let reads = DispatchQueue(label: "fake store reads", attributes: .concurrent)
    private let writeMilliseconds: Int
    private let readMilliseconds: Int

    init(writeMilliseconds: Int = 0, readMilliseconds: Int = 0) {
        self.writeMilliseconds = writeMilliseconds
        self.readMilliseconds = readMilliseconds
    }

    /// A new request layer in front of this store.
    var layer: RequestLayer { RequestLayer { .success(self) } }

    /// Makes every request for this key fail with `error`.
    func fail(_ key: String, with error: RequestError) {
        state.withLock { $0.faults[Array(key.utf8)] = error }
    }

    func value(_ key: String) -> [UInt8]? {
        state.withLock { $0.values[Array(key.utf8)] }
    }

    func set(_ key: String, _ value: [UInt8]) {
        state.withLock { $0.values[Array(key.utf8)] = value }
    }

    var revision: UInt64 { state.withLock { $0.revision } }
    /// The size of all values that were handed out.
    var bytesRead: Int { state.withLock { $0.bytesRead } }
    /// The writes and reads that have arrived.
    var callCount: Int { state.withLock { $0.callCount } }
    /// The most reads that were in flight together.
    var readsInFlightMost: Int { state.withLock { $0.readsInFlightMost } }

    /// Queues all further requests unanswered until `thaw`.
    func stall() {
        state.withLock { $0.isStalled = true }
    }

    func thaw() {
        let held = state.withLock { state in
            state.isStalled = false
            defer { state.stalled = [] }
            return state.stalled
        }
        for work in held { work() }
    }

    /// The session sequence numbers of the writes received.
    var sequences: [WriteSequence] { state.withLock { $0.sequences } }

    func propose(_ runs: [WriteRun], completion: @escaping @Sendable (Int, Result<RunAnswer, RequestError>) -> Void) {
        for (place, run) in runs.enumerated() {
            submit(run.count, on: writes, after: writeMilliseconds) {
                completion(place, self.state.withLock { Self.apply(run, &$0) })
            }
        }
    }

    private static func apply(_ run: WriteRun, _ state: inout State) -> Result<RunAnswer, RequestError> {
        let commands =
            CommandList.decode(run.payload[...])?.commands
            ?? [KeyValueCommand(action: .write((try? WriteBatch(validating: run.payload)) ?? WriteBatch()))]
        let results = commands.map { command in Result { () throws(RequestError) in try apply(command, &state) } }
        guard run.isAnsweredEach else { return results[0].map(RunAnswer.first) }
        return .success(.each(results.map { CommandAnswer(result: $0) }))
    }

    private static func apply(_ command: KeyValueCommand, _ state: inout State) throws(RequestError) -> UInt64 {
        if let session = command.session { state.sequences.append(session) }
        func check(_ keys: [[UInt8]]) throws(RequestError) {
            if let error = keys.compactMap({ state.faults[$0] }).first { throw error }
        }
        switch command.action {
        case .openSession, .openOwnedSession: return 77
        case .closeSession: return 0
        case .request, .steps, .expiringWrite, .maintenance: throw .unavailable("this store is a fake")
        case .write(let batch):
            try check(batch.map(\.key))
            for write in batch { state.values[write.key] = write.kind == .put ? write.value : nil }
            defer { state.revision += UInt64(batch.count) }
            return state.revision + 1
        case .increment(let name, let by):
            let key = Array(name)
            try check([key])
            let number = (Int64(String(decoding: state.values[key] ?? [48], as: UTF8.self)) ?? 0) + by
            state.values[key] = Array(String(number).utf8)
            state.revision += 1
            return UInt64(bitPattern: number)
        case .deleteCounting(let keys):
            try check(keys)
            state.revision += 1
            return UInt64(keys.count { state.values.removeValue(forKey: $0) != nil })
        }
    }

    func confirmAtOnce(_ consistency: ReadConsistency) -> Bool { false }

    func confirm(
        _ consistency: ReadConsistency, reads count: Int,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        state.withLock { state in
            state.readsInFlight += count
            state.readsInFlightMost = max(state.readsInFlightMost, state.readsInFlight)
        }
        submit(count, on: reads, after: readMilliseconds) {
            self.state.withLock { $0.readsInFlight -= count }
            completion(.success(()))
        }
    }

    private func value(of key: [UInt8]) -> Result<[UInt8]?, RequestError> {
        state.withLock { state in
            state.bytesRead += state.values[key]?.count ?? 0
            return state.faults[key].map { .failure($0) } ?? .success(state.values[key])
        }
    }

    func withValueInMemory(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        guard !key.starts(with: "disk".utf8), case .success(let value) = value(of: Array(key)) else { return false }
        if let value { value.withUnsafeBytes { body($0) } } else { body(nil) }
        return true
    }

    func read(
        _ keys: [[UInt8]], bytesMax: Int, completion: @escaping @Sendable ([Result<[UInt8]?, RequestError>]) -> Void
    ) {
        reads.async {
            var (results, bytes) = ([Result<[UInt8]?, RequestError>](), 0)
            for key in keys where bytes < bytesMax {
                results.append(self.value(of: key))
                if case .success(let value?)? = results.last { bytes += value.count }
            }
            completion(results)
        }
    }

    private func submit(
        _ count: Int, on queue: DispatchQueue, after milliseconds: Int, _ work: @escaping @Sendable () -> Void
    ) {
        let run: @Sendable () -> Void = {
            if milliseconds == 0 {
                queue.async(execute: work)
            } else {
                queue.asyncAfter(deadline: .now() + .milliseconds(milliseconds), execute: work)
            }
        }
        let isStalled = state.withLock { state in
            state.callCount += count
            if state.isStalled { state.stalled.append(run) }
            return state.isStalled
        }
        if !isStalled { run() }
    }
}

/// A node with whatever status a test gives it.
final class FakeNode: NodeStatusService {
    private let current: Mutex<NodeStatus>

    init(_ status: NodeStatus = FakeNode.leading) {
        current = Mutex(status)
    }

    func status() -> NodeStatus {
        current.withLock { $0 }
    }

    func change(_ change: (inout NodeStatus) -> Void) {
        current.withLock { change(&$0) }
    }

    static let leading = NodeStatus(
        nodeID: "node1", clusterID: "c1", state: "leader", term: 3, commitIndex: 17, logLength: 18,
        leader: MemberAddress(name: "node1", address: "127.0.0.1:7001"), isLeader: true, isHealthy: true, problem: nil)
}

/// Answers with made-up hashes.
final class FakeHashes: StateHashService {
    /// If true, requests are never answered, and `hanging` collects their `isOver` callbacks.
    private let isHanging: Bool
    let hanging = Mutex<[@Sendable () -> Bool]>([])

    init(isHanging: Bool = false) {
        self.isHanging = isHanging
    }

    func stateHash(
        group: GroupID, index: UInt64?, from: UInt64?, unless isOver: @escaping @Sendable () -> Bool,
        completion: @escaping @Sendable (Result<GroupStateHash, RequestError>) -> Void
    ) {
        if isHanging { return hanging.withLock { $0.append(isOver) } }
        guard group != .controller else { return completion(.failure(.unavailable("not here"))) }
        var hash = GroupStateHash(
            group: group, applied: index ?? 7, hash: 0xabc, first: from ?? 1, sessions: 0xdef, keys: 2)
        if group.rawValue == 17 { hash.round = CleaningRound.Goal(end: 40, tombstonesEnd: 25) }
        completion(.success(hash))
    }
}

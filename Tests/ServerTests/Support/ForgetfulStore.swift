// A real store that can lose the answers to writes, as a node does whose leader dies after it has committed them.
// It also counts its proposals, and the reads that it serves together.
import Cluster
import KeyValue
import Synchronization

final class ForgetfulStore: KeyValueBatchService {
    private let real: any KeyValueBatchService
    private let losses = Mutex<[Bool]>([])
    private let loss = Mutex<RequestError>(.unknown("the leader was lost before it answered"))
    private let served = Atomic(0)
    private let proposed = Atomic(0)

    var proposals: Int { proposed.load(ordering: .relaxed) }
    var readsServedAtOnce: Int { served.load(ordering: .relaxed) }

    /// What takes the place of a lost answer.
    var failure: RequestError {
        get { loss.withLock { $0 } }
        set { loss.withLock { $0 = newValue } }
    }

    init(_ real: any KeyValueBatchService) { self.real = real }

    /// Says for each of the next runs of writes whether its answer is lost.
    func loseAnswers(_ pattern: Bool...) { losses.withLock { $0 = pattern } }

    func propose(_ runs: [WriteRun], completion: @escaping @Sendable (Int, Result<RunAnswer, RequestError>) -> Void) {
        proposed.add(runs.count, ordering: .relaxed)
        real.propose(runs) { [self] run, result in
            let isLost = losses.withLock { $0.isEmpty ? false : $0.removeFirst() }
            completion(run, isLost ? .failure(failure) : result)
        }
    }

    var watches: WatchHub? { real.watches }
    var keepsHistory: Bool { real.keepsHistory }
    var lacksWholeTransactions: Bool { real.lacksWholeTransactions }
    var readsAtOnce: Bool { real.readsAtOnce }
    var census: KeyCensus? { real.census }

    func finishShortWrite(maySync: Bool, after propose: () -> Void) { propose() }
    func draftInMemory(now: Int64?, bytesMax: Int) -> KeyDraft? { real.draftInMemory(now: now, bytesMax: bytesMax) }

    func draft(now: Int64?, unless isAbandoned: @escaping () -> Bool) -> KeyDraft? {
        real.draft(now: now, unless: isAbandoned)
    }

    func withValuesAtOnce(
        of keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, _ body: (BorrowedValue?) -> Bool
    ) -> Int {
        let count = real.withValuesAtOnce(of: keys, body)
        served.add(count, ordering: .relaxed)
        return count
    }

    func refusal(of request: KeyspaceRequest) -> KeyspaceAnswer? { real.refusal(of: request) }
    func confirmAtOnce(_ consistency: ReadConsistency) -> Bool { real.confirmAtOnce(consistency) }
    func answerInMemory(_ request: KeyspaceRequest) -> KeyspaceAnswer? { real.answerInMemory(request) }

    func confirm(
        _ consistency: ReadConsistency, reads: Int, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) { real.confirm(consistency, reads: reads, completion: completion) }

    func withValueInMemory(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        real.withValueInMemory(of: key, body)
    }

    func read(
        _ keys: [[UInt8]], bytesMax: Int, completion: @escaping @Sendable ([Result<[UInt8]?, RequestError>]) -> Void
    ) { real.read(keys, bytesMax: bytesMax, completion: completion) }

    func read(
        _ request: KeyspaceRequest, unless isAbandoned: @escaping @Sendable () -> Bool,
        completion: @escaping @Sendable (Result<KeyspaceAnswer, RequestError>) -> Void
    ) { real.read(request, unless: isAbandoned, completion: completion) }

    func finishEnd(
        ofLease id: Int64, _ answer: KeyspaceAnswer,
        completion: @escaping @Sendable (Result<KeyspaceAnswer, RequestError>) -> Void
    ) { real.finishEnd(ofLease: id, answer, completion: completion) }

    func prepareWatch(
        _ consistency: ReadConsistency, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) { real.prepareWatch(consistency, completion: completion) }
}

// Chooses the form in which each write stands in the log, and collects writes in that form. Plain puts that follow each
// other become one write batch and one proposal, and so do plain deletes, and puts with the same time to live. Requests
// about keys with revisions share a command list. An invalid write is refused here, so that it never fails its
// neighbours.
package import Cluster
import Storage

/// What the writes of a run gave.
package enum RunAnswer: Sendable {
    /// The write at position `i` has this number plus `i`.
    case first(UInt64)
    /// One answer for each command of the run: requests, and writes in a chain.
    case each([CommandAnswer])
}

extension Result<RunAnswer, RequestError> {
    /// The answer to one write of the run.
    package func answer(at place: Int) -> CommandAnswer {
        switch self {
        case .success(.first(let first)): CommandAnswer(result: .success(first &+ UInt64(place)))
        case .success(.each(let answers)): answers[place]
        case .failure(let error): CommandAnswer(result: .failure(error))
        }
    }
}

extension CommandAnswer {
    /// Decodes the answer to a ``KeyspaceRequest``.
    package var keyspaceAnswer: Result<KeyspaceAnswer, RequestError> {
        result.flatMap { _ in
            KeyspaceAnswer.decode(bytes[...]).map { .success($0) } ?? .failure(.unknown("the answer can't be decoded"))
        }
    }
}

/// The payload of one proposal: plain writes of one kind, requests, or a single other command.
package struct WriteRun: Sendable {
    package let payload: [UInt8]
    package let count: Int
    let requiredLevel: UInt32
    /// Whether the answer is ``RunAnswer/each(_:)``.
    package private(set) var isAnsweredEach: Bool = false
    /// When its writes reached this node, on average; 0 if their stages are not timed.
    package var arrival: UInt64 = 0

    init(_ batch: WriteBatch) { (payload, count, requiredLevel) = (batch.bytes, batch.count, 0) }

    init(_ command: KeyValueCommand) {
        (payload, count, requiredLevel) = (CommandList.encode([command]), 1, command.requiredLevel)
    }

    init(_ batch: WriteBatch, milliseconds: Int64) {
        payload = CommandList.encode([KeyValueCommand(action: .expiringWrite(batch, milliseconds: milliseconds))])
        (count, requiredLevel) = (batch.count, FeatureLevel.keyspace)
    }

    /// - Parameter list: of commands that are answered one by one.
    init(_ list: CommandList.Builder) {
        (payload, count, requiredLevel) = (list.payload, list.count, list.requiredLevel)
        isAnsweredEach = true
    }

    /// The writes of a run that ``isAnsweredEach``, for proposing again those that an entry has deferred.
    package var operations: [KeyOperation?] { CommandList.decode(payload[...])?.commands.map(\.operation) ?? [] }
}

/// Writes in the order of their arrival.
package struct KeyValueWrites {
    /// The size at which a run ends. The host's thread still applies a run of this size itself.
    static let runBytesMax = 32 * 1024

    /// What may share a run. Writes that add data never share one with others: a leader whose disk is nearly full
    /// refuses only them.
    private enum RunKind: Equatable {
        case puts, deletes
        case expiringPuts(milliseconds: Int64)
        case requests(addData: Bool)
    }

    private var runs: [WriteRun] = []
    /// The open run is in `plain` or in `list`.
    private var kind: RunKind = .puts
    private var plain = WriteBatch()
    private var list: CommandList.Builder = CommandList.Builder()

    /// Creates an empty collection.
    package init() {}

    /// Adds a put, and copies its bytes. The other parameters are those of any write.
    package mutating func append(
        _ put: BorrowedPut, in chain: ChainID? = nil, countsNet: Bool = false
    ) throws(RequestError) {
        if let milliseconds = put.milliseconds, !(1...BorrowedPut.timeToLiveMax).contains(milliseconds) {
            throw .invalid(
                .notAnInteger, "a time to live has 1 to \(BorrowedPut.timeToLiveMax) ms, not \(milliseconds)")
        }
        guard put.isConditional || chain != nil else {
            return try appendPlain(
                key: put.key, value: put.value, as: put.milliseconds.map { .expiringPuts(milliseconds: $0) } ?? .puts)
        }
        if let problem = KeyValueLimits.check(key: put.key, valueBytes: put.value.count) { throw problem }
        beginCommand(addsData: true, bytes: put.byteCount)
        if put.isConditional { return list.append(put, in: chain, countsNet: countsNet) }
        var batch = WriteBatch()
        batch.putRow(key: put.key, value: put.value)
        let action: KeyValueCommand.Action =
            put.milliseconds.map { .expiringWrite(batch, milliseconds: $0) } ?? .write(batch)
        list.append(KeyValueCommand(action: action, chain: chain))
    }

    /// Adds a write. ``KeyValueBatchService/refusal(of:)`` must have passed a ``KeyspaceRequest``.
    ///
    /// A write that may be deferred, and any write in a chain, is answered by ``RunAnswer/each(_:)``. Both `chain` and
    /// `countsNet` need ``KeyValueBatchService/allowsChains``.
    package mutating func append(
        _ operation: KeyOperation, in chain: ChainID? = nil, countsNet: Bool = false
    ) throws(RequestError) {
        // The buffers are copied before each call returns.
        switch operation {
        case .write(.put(let key, let value), nil):
            return try key.span.bytes.withUnsafeBytes { (key) throws(RequestError) in
                try value.span.bytes.withUnsafeBytes { (value) throws(RequestError) in
                    try append(BorrowedPut(key: key, value: value), in: chain)
                }
            }
        case .write(.delete(let key), nil) where chain == nil:
            return try key.span.bytes.withUnsafeBytes { (key) throws(RequestError) in
                try appendPlain(key: key, value: nil, as: .deletes)
            }
        default: break
        }
        var command = try KeyValueCommand(operation, countsNet: countsNet)
        command.chain = chain
        let level = command.requiredLevel
        guard level >= FeatureLevel.keyspace else {
            endRun()
            return runs.append(WriteRun(command))
        }
        // A cluster that lacks the level refuses the whole run.
        let standsAlone = command.isReserving || level > FeatureLevel.keyspace && !countsNet && chain == nil
        if standsAlone { endRun() }
        beginCommand(addsData: command.grows, bytes: operation.byteCount)
        list.append(command)
        if standsAlone { endRun() }
    }

    /// Removes and returns all runs.
    package mutating func drain() -> [WriteRun] {
        endRun()
        return exchange(&runs, with: [])
    }

    private mutating func beginCommand(addsData: Bool, bytes: Int) {
        let kind = RunKind.requests(addData: addsData)
        if kind != self.kind || list.byteCount + bytes > Self.runBytesMax { endRun() }
        self.kind = kind
    }

    /// - Parameter value: nil deletes the key.
    private mutating func appendPlain(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer?, as kind: RunKind
    ) throws(RequestError) {
        if let problem = KeyValueLimits.check(key: key, valueBytes: value?.count ?? 0) { throw problem }
        if kind != self.kind || plain.bytes.count + key.count + (value?.count ?? 0) > Self.runBytesMax { endRun() }
        self.kind = kind
        if let value { plain.putRow(key: key, value: value) } else { plain.deleteRow(key: key) }
    }

    private mutating func endRun() {
        guard !plain.isEmpty || list.count > 0 else { return }
        switch kind {
        case .puts, .deletes: runs.append(WriteRun(exchange(&plain, with: WriteBatch())))
        case .expiringPuts(let milliseconds):
            runs.append(WriteRun(exchange(&plain, with: WriteBatch()), milliseconds: milliseconds))
        case .requests: runs.append(WriteRun(list.drain()))
        }
    }
}

extension KeyValueCommand {
    /// Validates a write.
    /// - Parameter countsNet: whether the cluster has ``FeatureLevel/writeChains``.
    init(_ operation: KeyOperation, countsNet: Bool) throws(RequestError) {
        switch operation {
        case .get: throw .invalid(.unsupported, "a read of one key does not go through the log")
        case .openSession(let owner): self.init(action: owner.map { .openOwnedSession($0) } ?? .openSession)
        case .closeSession(let client): self.init(action: .closeSession(client: client))
        case .write(let write, let session):
            if let problem = session?.problem ?? KeyValueLimits.check(write) { throw problem }
            self.init(action: Action(write), session: session)
        case .keyspace(let request, let session, _):
            if let problem = session?.problem { throw problem }
            self.init(request, session: session, countsNet: countsNet)
        }
    }

    init(_ request: KeyspaceRequest, session: WriteSequence?, countsNet: Bool) {
        if !countsNet, case .transaction(let transaction) = request {
            self.init(action: .request(.transaction(transaction.withWholeValues)), session: session)
        } else {
            self.init(action: .request(request), session: session, countsNet: countsNet)
        }
    }

    /// The write that ``KeyValueWrites`` has encoded as this command; nil if it encodes none so.
    fileprivate var operation: KeyOperation? {
        let request: KeyspaceRequest
        switch action {
        case .openSession: return .openSession()
        case .openOwnedSession(let owner): return .openSession(owner)
        case .closeSession(let client): return .closeSession(client: client)
        case .increment(let key, let amount): return .write(.increment(key: key, by: amount), session: session)
        case .deleteCounting(let keys): return .write(.deleteCounting(keys: keys), session: session)
        case .write(let batch):
            return batch.first { _ in true }.map {
                .write($0.kind == .put ? .put(key: $0.key, value: $0.value) : .delete(key: $0.key), session: session)
            }
        case .expiringWrite(let batch, let milliseconds):
            let puts = batch.map { KeyPut(key: $0.key, value: $0.value, expiry: .after(milliseconds: milliseconds)) }
            request = .transaction(KeyTransaction(then: puts.map { .put($0) }))
        case .request(let own): request = own
        case .conditionalPut(let put):
            guard let own = put.request else { return nil }
            request = own
        case .maintenance: return nil
        }
        return .keyspace(request, session: session, consistency: .linearizable)
    }
}

extension KeyValueCommand.Action {
    /// The write must be within ``KeyValueLimits``.
    fileprivate init(_ write: KeyValueWrite) {
        var batch = WriteBatch()
        switch write {
        case .increment(let key, let amount): self = .increment(key: key, by: amount)
        case .deleteCounting(let keys): self = .deleteCounting(keys: keys)
        case .put(let key, let value):
            batch.putRow(key: key, value: value)
            self = .write(batch)
        case .delete(let key):
            batch.deleteRow(key: key)
            self = .write(batch)
        }
    }
}

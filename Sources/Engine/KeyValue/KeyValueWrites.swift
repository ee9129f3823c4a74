// Collects writes in the log's encoding. Plain puts that follow each other become one write batch and one proposal, and
// so do plain deletes, and puts with the same time to live. Requests about keys with revisions share a command list.
// An invalid write is refused here, so that it never fails its neighbours.
package import Cluster
import Storage

/// Anything that a client can change in the store.
package enum KeyValueChange: Sendable {
    case write(KeyValueWrite, session: WriteSequence?)
    case openSession(SessionOwner?)
    case closeSession(client: UInt64)
}

/// A write that owns its bytes, so that it can wait, or be proposed again after an entry has deferred it.
package enum OwnedWrite: Sendable {
    case change(KeyValueChange)
    case expiringPut(key: [UInt8], value: [UInt8], milliseconds: Int64)
    /// One that can write, and that ``KeyValueBatchService/refusal(of:)`` has passed.
    case request(KeyspaceRequest, session: WriteSequence?)

    /// About the size of its command.
    package var byteCount: Int {
        let fields = 80
        return switch self {
        case .request(let request, _): request.byteCount
        case .expiringPut(let key, let value, _), .change(.write(.put(let key, let value), _)):
            fields + key.count + value.count
        case .change(.write(.delete(let key), _)), .change(.write(.increment(let key, _), _)): fields + key.count
        case .change(.write(.deleteCounting(let keys), _)): keys.reduce(fields) { $0 + $1.count }
        case .change(.openSession), .change(.closeSession): fields
        }
    }
}

/// What the writes of a run gave.
package enum RunAnswer: Sendable {
    /// The write at position `i` has this number plus `i`.
    case first(UInt64)
    /// One answer for each command of the run: requests, and writes in a chain.
    case each([CommandAnswer])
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

    init(_ batch: WriteBatch) { (payload, count, requiredLevel) = (batch.bytes, batch.count, 0) }

    init(_ command: KeyValueCommand) {
        (payload, count, requiredLevel) = (CommandList.encode([command]), 1, command.requiredLevel)
    }

    init(_ batch: WriteBatch, milliseconds: Int64) {
        payload = CommandList.encode([KeyValueCommand(action: .expiringWrite(batch, milliseconds: milliseconds))])
        (count, requiredLevel) = (batch.count, FeatureLevel.keyspace)
    }

    init(requests: [KeyValueCommand]) {
        (payload, count) = (CommandList.encode(requests), requests.count)
        // The cluster's level never falls, so no command needs more than the last.
        requiredLevel = requests.last?.requiredLevel ?? FeatureLevel.keyspace
        isAnsweredEach = true
    }

    /// Validates and encodes one change.
    init(_ change: KeyValueChange) throws(RequestError) {
        let command = try KeyValueCommand(change)
        // A plain write is proposed as a bare batch, which the log and the store use unchanged.
        if command.session == nil, case .write(let batch) = command.action {
            self.init(batch)
        } else {
            self.init(command)
        }
    }
}

extension KeyValueCommand {
    /// Validates a change.
    fileprivate init(_ change: KeyValueChange) throws(RequestError) {
        switch change {
        case .openSession(let owner): self.init(action: owner.map { .openOwnedSession($0) } ?? .openSession)
        case .closeSession(let client): self.init(action: .closeSession(client: client))
        case .write(let write, let session):
            if let problem = session?.problem ?? KeyValueLimits.check(write) { throw problem }
            self.init(action: try Action(write), session: session)
        }
    }

    /// - Parameter countsNet: whether the cluster has ``FeatureLevel/writeChains``.
    init(_ request: KeyspaceRequest, session: WriteSequence?, countsNet: Bool) {
        if !countsNet, case .transaction(let transaction) = request {
            self.init(action: .request(.transaction(transaction.withWholeValues)), session: session)
        } else {
            self.init(action: .request(request), session: session, countsNet: countsNet)
        }
    }
}

extension KeyValueCommand.Action {
    fileprivate init(_ write: KeyValueWrite) throws(RequestError) {
        var batch = WriteBatch()
        do throws(StorageError) {
            switch write {
            case .increment(let key, let by):
                self = .increment(key: key, by: by)
                return
            case .deleteCounting(let keys):
                self = .deleteCounting(keys: keys)
                return
            case .put(let key, let value): try batch.put(key: key, value: value)
            case .delete(let key): try batch.delete(key: key)
            }
        } catch {
            throw .invalid(.valueTooLong, "\(error)")
        }
        self = .write(batch)
    }
}

/// Writes in the order of their arrival.
package struct KeyValueWrites {
    /// The size at which a run of plain writes ends. The host's thread still applies a run of this size itself.
    static let runBytesMax = 32 * 1024

    /// The longest time to live of ``put(key:value:milliseconds:)``.
    package static let timeToLiveMax: Int64 = KeyValueCommand.timeToLiveMax

    /// What may share a run. Writes that add data never share one with others: a leader whose disk is nearly full
    /// refuses only them.
    private enum RunKind: Equatable {
        case puts, deletes
        case expiringPuts(milliseconds: Int64)
        case requests(addData: Bool)
    }

    private var runs: [WriteRun] = []
    /// The open run is in `plain` or in `requests`.
    private var kind: RunKind = .puts
    private var plain = WriteBatch()
    private var requests: [KeyValueCommand] = []
    private var requestBytes: Int = 0

    /// Creates an empty collection.
    package init() {}

    /// Adds a put without a session, and copies both buffers.
    package mutating func put(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) throws(RequestError) {
        try appendPlain(key: key, value: value)
    }

    /// Adds a put without a session, whose key ends after 1 to ``timeToLiveMax`` milliseconds. Copies both buffers.
    package mutating func put(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, milliseconds: Int64
    ) throws(RequestError) {
        try Self.check(timeToLive: milliseconds)
        try appendPlain(key: key, value: value, as: .expiringPuts(milliseconds: milliseconds))
    }

    private static func check(timeToLive milliseconds: Int64) throws(RequestError) {
        guard (1...timeToLiveMax).contains(milliseconds) else {
            throw .invalid(.notAnInteger, "a time to live has 1 to \(timeToLiveMax) ms, not \(milliseconds)")
        }
    }

    /// Adds a request that can write, and that ``KeyValueBatchService/refusal(of:)`` has passed.
    package mutating func append(_ request: KeyspaceRequest, session: WriteSequence?) throws(RequestError) {
        try append(.request(request, session: session), in: nil, countsNet: false)
    }

    /// Adds any write. A request, and any write in a chain, is answered by ``RunAnswer/each(_:)`` and may be deferred.
    /// Both `chain` and `countsNet` need ``KeyValueBatchService/allowsChains``.
    package mutating func append(_ write: OwnedWrite, in chain: ChainID?, countsNet: Bool) throws(RequestError) {
        var command: KeyValueCommand
        switch write {
        case .request(let request, let session):
            if let problem = session?.problem { throw problem }
            command = KeyValueCommand(request, session: session, countsNet: countsNet)
        case .change(let change):
            guard chain != nil else { return try append(change) }
            command = try KeyValueCommand(change)
        case .expiringPut(let key, let value, let milliseconds):
            try Self.check(timeToLive: milliseconds)
            guard chain != nil else { return try put(key, value, as: .expiringPuts(milliseconds: milliseconds)) }
            if let problem = KeyValueLimits.check(key: key, value: value) { throw problem }
            var batch = WriteBatch()
            batch.putRow(key: key, value: value)
            command = KeyValueCommand(action: .expiringWrite(batch, milliseconds: milliseconds))
        }
        command.chain = chain
        let (kind, bytes): (RunKind, Int) = (.requests(addData: command.grows), write.byteCount)
        if kind != self.kind || requestBytes + bytes > Self.runBytesMax { endRun() }
        self.kind = kind
        requests.append(command)
        requestBytes += bytes
    }

    /// Adds any change.
    package mutating func append(_ change: KeyValueChange) throws(RequestError) {
        switch change {
        case .write(.put(let key, let value), nil): try put(key, value, as: .puts)
        case .write(.delete(let key), nil):
            try key.span.bytes.withUnsafeBytes { (key) throws(RequestError) in try appendPlain(key: key, value: nil) }
        default:
            let run = try WriteRun(change)
            endRun()
            runs.append(run)
        }
    }

    /// Removes and returns all runs.
    package mutating func drain() -> [WriteRun] {
        endRun()
        return exchange(&runs, with: [])
    }

    private mutating func put(_ key: [UInt8], _ value: [UInt8], as kind: RunKind) throws(RequestError) {
        // Both buffers are copied before the call returns.
        try key.span.bytes.withUnsafeBytes { (key) throws(RequestError) in
            try value.span.bytes.withUnsafeBytes { (value) throws(RequestError) in
                try appendPlain(key: key, value: value, as: kind)
            }
        }
    }

    /// - Parameter value: nil deletes the key.
    private mutating func appendPlain(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer?, as putKind: RunKind = .puts
    ) throws(RequestError) {
        if let problem = KeyValueLimits.check(key: key, valueBytes: value?.count ?? 0) { throw problem }
        let kind: RunKind = value == nil ? .deletes : putKind
        if kind != self.kind || plain.bytes.count + key.count + (value?.count ?? 0) > Self.runBytesMax { endRun() }
        self.kind = kind
        do throws(StorageError) {
            if let value { try plain.put(key: key, value: value) } else { try plain.delete(key: key) }
        } catch {
            throw .invalid(.valueTooLong, "\(error)")
        }
    }

    private mutating func endRun() {
        guard !plain.isEmpty || !requests.isEmpty else { return }
        switch kind {
        case .puts, .deletes: runs.append(WriteRun(exchange(&plain, with: WriteBatch())))
        case .expiringPuts(let milliseconds):
            runs.append(WriteRun(exchange(&plain, with: WriteBatch()), milliseconds: milliseconds))
        case .requests:
            runs.append(WriteRun(requests: requests))
            requests.removeAll(keepingCapacity: true)
            requestBytes = 0
        }
    }
}

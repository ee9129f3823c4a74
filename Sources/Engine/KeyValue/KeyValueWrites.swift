// Encodes writes for the log. Each proposal has a fixed cost, so consecutive writes of the same kind share one; such a
// sequence is called a run. Plain puts form a write batch, and so do plain deletes, and puts with the same time to
// live. All other writes form command lists. An invalid write is refused here, before it joins a run, so that it
// can't fail the writes of other clients.
package import Cluster
import Storage

/// The results of a run's writes, after its entry was applied.
package enum RunAnswer: Sendable {
    /// The result of the first write. Plain writes get consecutive revisions, so write `i` has this number plus `i`.
    case first(UInt64)
    /// One answer for each command of a list.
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

/// The payload of one proposal: plain writes of one kind, or a list of commands.
package struct WriteRun: Sendable {
    package let payload: [UInt8]
    package let count: Int
    let requiredLevel: UInt32
    /// Nil unless its commands are answered one by one.
    private var commands: CommandTraits?
    /// When its writes reached this node, on average; 0 if their stages are not timed.
    package var arrival: UInt64 = 0
    /// Set if it holds writes of pipelines.
    package var place: WriteLane.Place?

    init(_ batch: WriteBatch) { (payload, count, requiredLevel) = (batch.bytes, batch.count, 0) }

    init(_ command: KeyValueCommand) {
        (payload, count, requiredLevel) = (CommandList.encode([command]), 1, command.requiredLevel)
    }

    init(_ batch: WriteBatch, milliseconds: Int64) {
        payload = CommandList.encode([KeyValueCommand(action: .expiringWrite(batch, milliseconds: milliseconds))])
        (count, requiredLevel) = (batch.count, FeatureLevel.oldest)
    }

    /// Creates a run whose commands are answered one by one.
    init(_ list: CommandList.Builder, of commands: CommandTraits = CommandTraits(addsData: true)) {
        (payload, count, requiredLevel) = (list.payload, list.count, list.requiredLevel)
        // A single number needs no list of answers.
        self.commands = commands.isDeferrable || list.count > 1 ? commands : nil
    }

    /// Whether the answer is ``RunAnswer/each(_:)``.
    package var isAnsweredEach: Bool { commands != nil }

    /// Whether an entry may defer its writes.
    package var isDeferrable: Bool { commands?.isDeferrable == true }

    /// Copies the writes of a run that ``isDeferrable``, for proposing again those that an entry has deferred.
    package var writes: [EncodedWrite] {
        guard let commands, commands.isDeferrable else { return [] }
        return CommandList.split(payload).map {
            EncodedWrite(bytes: Array($0), requiredLevel: requiredLevel, traits: commands)
        }
    }
}

/// The properties that all commands of a run share.
struct CommandTraits: Equatable {
    let addsData: Bool
    /// The command needs a proposal of its own.
    var isReserving: Bool = false
    /// False for a command outside a chain that is answered by a number. It needs no list of the second form.
    var isDeferrable: Bool = true
}

/// A write as its run has proposed it. It can join another run without being decoded.
package struct EncodedWrite {
    let bytes: [UInt8]
    /// The feature level of the write's whole run, which the cluster has accepted.
    let requiredLevel: UInt32
    fileprivate let traits: CommandTraits

    package var byteCount: Int { bytes.count }
}

/// Collects writes into runs, and keeps the order in which they arrived.
package struct KeyValueWrites {
    /// The size at which a run of plain writes ends and the next proposal begins. A single larger write goes whole. The
    /// size is small enough for the host to apply the run without handing it to a worker.
    static let runBytesMax = 32 * 1024

    /// Only writes of equal kind share a run. A leader whose disk is nearly full refuses a run that adds data, so
    /// deletes must not be in such a run.
    private enum RunKind: Equatable {
        case puts, deletes
        case expiringPuts(milliseconds: Int64)
        case requests(CommandTraits)
    }

    private var runs: [WriteRun] = []
    /// The kind of the run that is being collected. Its writes are in `list` for `.requests`, and otherwise in `plain`.
    private var kind: RunKind = .puts
    private var plain: WriteBatch?
    /// The size of the last run of plain writes, which is the estimate for the next.
    private var lastPlainBytes: Int = 0
    private var list: CommandList.Builder = CommandList.Builder()

    /// Creates an empty collection.
    package init() {}

    /// Adds a put, and copies its bytes. The next method explains `chain`.
    package mutating func append(_ put: BorrowedPut, in chain: ChainID? = nil) throws(RequestError) {
        if let milliseconds = put.milliseconds, !(1...BorrowedPut.timeToLiveMax).contains(milliseconds) {
            throw .invalid(
                .notAnInteger, "a time to live has 1 to \(BorrowedPut.timeToLiveMax) ms, not \(milliseconds)")
        }
        guard chain != nil else {
            return try appendPlain(
                key: put.key, value: put.value, as: put.milliseconds.map { .expiringPuts(milliseconds: $0) } ?? .puts)
        }
        if let problem = KeyValueLimits.check(key: put.key, valueBytes: put.value.count) { throw problem }
        beginCommand(CommandTraits(addsData: true), bytes: put.byteCount)
        var batch = WriteBatch()
        batch.putRow(key: put.key, value: put.value)
        let action: KeyValueCommand.Action =
            put.milliseconds.map { .expiringWrite(batch, milliseconds: $0) } ?? .write(batch)
        list.append(KeyValueCommand(action: action, chain: chain))
    }

    /// Adds a write. ``KeyValueBatchService/refusal(of:)`` must have passed a ``KeyspaceRequest``.
    ///
    /// An entry limits the work that applying it may cause, and defers the writes beyond it. A write that may be
    /// deferred, and any write in a chain, is answered by ``RunAnswer/each(_:)``.
    /// - Parameter chain: keeps a connection's writes in order: once one is deferred, the later ones are too
    ///   (decision 21).
    package mutating func append(_ operation: KeyOperation, in chain: ChainID? = nil) throws(RequestError) {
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
        var command = try KeyValueCommand(operation)
        command.chain = chain
        let traits = CommandTraits(
            addsData: command.grows, isReserving: command.isReserving, isDeferrable: command.needsSecondForm)
        addCommand(traits, bytes: operation.byteCount) { $0.append(command) }
    }

    /// Adds valid steps as their ``KeySteps/owned`` operation, and copies their bytes.
    package mutating func append(_ steps: KeySteps, in chain: ChainID?) {
        assert(steps.isValid, "an invalid write is refused before it joins a run")
        let isDeferrable = chain != nil || steps.increment == nil
        beginCommand(
            CommandTraits(addsData: steps.traits.contains(.stores), isDeferrable: isDeferrable), bytes: steps.dataBytes)
        list.append(steps, in: chain)
    }

    /// Adds a write of an earlier run again. It is answered by ``RunAnswer/each(_:)``, with or without a chain.
    package mutating func append(_ write: EncodedWrite, in chain: ChainID?) {
        addCommand(write.traits, bytes: write.byteCount) { $0.append(write, in: chain) }
    }

    /// Removes and returns all runs.
    package mutating func drain() -> [WriteRun] {
        endRun()
        return exchange(&runs, with: [])
    }

    private mutating func addCommand(_ traits: CommandTraits, bytes: Int, encode: (inout CommandList.Builder) -> Void) {
        if traits.isReserving { endRun() }
        beginCommand(traits, bytes: bytes)
        encode(&list)
        if traits.isReserving { endRun() }
    }

    private mutating func beginCommand(_ traits: CommandTraits, bytes: Int) {
        let kind = RunKind.requests(traits)
        if kind != self.kind || list.byteCount + bytes > Self.runBytesMax { endRun() }
        self.kind = kind
    }

    /// - Parameter value: nil deletes the key.
    private mutating func appendPlain(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer?, as kind: RunKind
    ) throws(RequestError) {
        if let problem = KeyValueLimits.check(key: key, valueBytes: value?.count ?? 0) { throw problem }
        let bytes = key.count + (value?.count ?? 0)
        if kind != self.kind || (plain?.bytes.count ?? 0) + bytes > Self.runBytesMax { endRun() }
        self.kind = kind
        // An operation's kind and lengths take at most 8 bytes.
        if plain == nil { plain = WriteBatch(reserving: max(bytes + 8, lastPlainBytes)) }
        if let value { plain?.putRow(key: key, value: value) } else { plain?.deleteRow(key: key) }
    }

    private mutating func endRun() {
        assert(plain == nil || list.count == 0, "a run has writes of one kind")
        if case .requests(let traits) = kind, list.count > 0 { return runs.append(WriteRun(list.drain(), of: traits)) }
        guard let batch = plain.take() else { return }
        lastPlainBytes = min(batch.bytes.count, Self.runBytesMax)
        if case .expiringPuts(let milliseconds) = kind {
            runs.append(WriteRun(batch, milliseconds: milliseconds))
        } else {
            runs.append(WriteRun(batch))
        }
    }
}

extension KeyValueCommand {
    /// Validates a write.
    init(_ operation: KeyOperation) throws(RequestError) {
        switch operation {
        case .get: throw .invalid(.unsupported, "a read of one key does not go through the log")
        case .openSession(let owner): self.init(action: owner.map { .openOwnedSession($0) } ?? .openSession)
        case .closeSession(let client): self.init(action: .closeSession(client: client))
        case .write(let write, let session):
            if let problem = session?.problem ?? KeyValueLimits.check(write) { throw problem }
            self.init(action: Action(write), session: session)
        case .keyspace(let request, let session, _):
            if let problem = session?.problem { throw problem }
            self.init(request, session: session)
        }
    }

    init(_ request: KeyspaceRequest, session: WriteSequence?) {
        self.init(action: .request(request), session: session, countsValuesOnce: true)
    }
}

extension KeyValueCommand.Action {
    /// The write must be within ``KeyValueLimits``.
    fileprivate init(_ write: KeyValueWrite) {
        switch write {
        case .increment(let key, let amount): self = .increment(key: key[...], by: amount)
        case .deleteCounting(let keys): self = .deleteCounting(keys: keys)
        case .put(let key, let value):
            var batch = WriteBatch()
            batch.putRow(key: key, value: value)
            self = .write(batch)
        case .delete(let key):
            var batch = WriteBatch()
            batch.deleteRow(key: key)
            self = .write(batch)
        }
    }
}

// Collects writes in the log's encoding. Plain puts that follow each other become one write batch and one proposal, and
// so do plain deletes. An invalid write is refused here, so that it never fails its neighbours.
package import Cluster
import Storage

/// Anything that a client can change in the store.
package enum KeyValueChange: Sendable {
    case write(KeyValueWrite, session: WriteSequence?)
    case openSession(SessionOwner?)
    case closeSession(client: UInt64)
}

/// The payload of one proposal: plain writes of one kind, or a single other command.
///
/// If the run's answer is `n`, its write at position `i` has the answer `n + i`.
package struct WriteRun: Sendable {
    package let payload: [UInt8]
    package let count: Int
    let requiredLevel: UInt32

    init(_ batch: WriteBatch) { (payload, count, requiredLevel) = (batch.bytes, batch.count, 0) }

    init(_ command: KeyValueCommand) {
        (payload, count, requiredLevel) = (CommandList.encode([command]), 1, command.requiredLevel)
    }

    /// Validates and encodes one change.
    init(_ change: KeyValueChange) throws(RequestError) {
        switch change {
        case .openSession(let owner):
            self.init(KeyValueCommand(action: owner.map { .openOwnedSession($0) } ?? .openSession))
        case .closeSession(let client): self.init(KeyValueCommand(action: .closeSession(client: client)))
        case .write(let write, let session):
            if let problem = session?.problem ?? KeyValueLimits.check(write) { throw problem }
            let action = try KeyValueCommand.Action(write)
            // A plain write is proposed as a bare batch, which the log and the store use unchanged.
            if session == nil, case .write(let batch) = action {
                self.init(batch)
            } else {
                self.init(KeyValueCommand(action: action, session: session))
            }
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

    private var runs: [WriteRun] = []
    private var plain = WriteBatch()
    /// Puts and deletes never share a run: a leader whose disk is nearly full refuses only puts.
    private var plainKind = OperationKind.put

    /// Creates an empty collection.
    package init() {}

    /// Adds a put without a session, and copies both buffers.
    package mutating func put(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) throws(RequestError) {
        try appendPlain(key: key, value: value)
    }

    /// Adds any change.
    package mutating func append(_ change: KeyValueChange) throws(RequestError) {
        switch change {
        case .write(.put(let key, let value), nil):
            // Both buffers are copied before the call returns.
            try key.span.bytes.withUnsafeBytes { (key) throws(RequestError) in
                try value.span.bytes.withUnsafeBytes { (value) throws(RequestError) in
                    try appendPlain(key: key, value: value)
                }
            }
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

    /// - Parameter value: nil deletes the key.
    private mutating func appendPlain(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer?) throws(RequestError)
    {
        if let problem = KeyValueLimits.check(key: key, valueBytes: value?.count ?? 0) { throw problem }
        let kind: OperationKind = value == nil ? .delete : .put
        if kind != plainKind || plain.bytes.count + key.count + (value?.count ?? 0) > Self.runBytesMax { endRun() }
        plainKind = kind
        do throws(StorageError) {
            if let value { try plain.put(key: key, value: value) } else { try plain.delete(key: key) }
        } catch {
            throw .invalid(.valueTooLong, "\(error)")
        }
    }

    private mutating func endRun() {
        guard !plain.isEmpty else { return }
        runs.append(WriteRun(exchange(&plain, with: WriteBatch())))
    }
}

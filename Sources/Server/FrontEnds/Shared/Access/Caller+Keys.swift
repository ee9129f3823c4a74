// The permissions that each request to the store needs, the same on every front end. A request is refused as a whole if
// one of its keys is not allowed. A refusal must never depend on which keys exist, or on the branch that a transaction
// takes.
import AccessControl
import Cluster
package import KeyValue

extension Caller {
    /// The owner of the sessions that the caller opens; nil if the caller is no user.
    var sessionOwner: SessionOwner? {
        if case .user(_, let id, _) = identity { SessionOwner(userID: id) } else { nil }
    }

    /// Why the caller may not use a session; nil if it may. Another user's session looks like one that has ended.
    func failure(usingSession client: UInt64?) -> RequestError? {
        guard let client, sessionOwner?.mayUse(client: client) == false else { return nil }
        let message = "session \(client) is unknown or over, this attempt wrote nothing; open a new one"
        _ = refuse(AccessRefusal(.denied, message), "write", "session:\(client)")
        return .invalid(.sessionExpired, message)
    }

    /// Throws unless the caller may do this, and returns the operation as the store may get it. It has no default, so
    /// that a new kind of operation needs a decision.
    func permitted(_ operation: KeyOperation) throws(AccessRefusal) -> KeyOperation {
        switch operation {
        case .get(let key, _): try require(.read, .key(key))
        case .write(.put(let key, _), _), .write(.delete(let key), _), .write(.increment(let key, _), _):
            try require(.write, .key(key))
        case .write(.deleteCounting(let keys), _):
            for key in keys { try require(.write, .key(key)) }
        case .closeSession: try require(.write, some: .key)
        case .openSession:
            try require(.write, some: .key)
            return .openSession(sessionOwner)
        case .keyspace(let request, let session, let consistency):
            return .keyspace(try permitted(request), session: session, consistency: consistency)
        }
        return operation
    }

    /// Whether a read waits until the node's users are up to date. A caller who accepts stale values is judged by the
    /// users that this node has.
    func needsConfirmation(for consistency: ReadConsistency) -> Bool {
        isUser && (consistency == .linearizable || consistency == .lease)
    }

    /// Whether the caller may read a key now. Nothing is recorded.
    func mayRead(_ key: UnsafeRawBufferPointer) -> Bool { grants.allows(.read, .key, named: key) }

    /// The keys before the first one that the caller may not read now. Nothing is recorded.
    func readablePrefix(
        of keys: UnsafeBufferPointer<UnsafeRawBufferPointer>
    ) -> UnsafeBufferPointer<UnsafeRawBufferPointer> {
        let grants = grants
        return UnsafeBufferPointer(rebasing: keys.prefix { grants.allows(.read, .key, named: $0) })
    }

    // MARK: Keys with revisions

    /// Throws unless the caller may do this with every key that the range could hold.
    func require(_ action: Action, keys range: KeyRange) throws(AccessRefusal) {
        try require(action, range.auditName) { $0.allows(action, keys: range) }
    }

    /// Throws unless the caller may make the request. A revocation comes back confined to the caller's keys, because
    /// only the state machine knows those of a lease.
    package func permitted(_ request: KeyspaceRequest) throws(AccessRefusal) -> KeyspaceRequest {
        if case .anyone = identity { return request }
        switch request {
        case .transaction:
            let accesses = request.accesses
            for range in accesses.written { try require(.write, keys: range) }
            for range in accesses.read { try require(.read, keys: range) }
            if accesses.read.isEmpty, accesses.written.isEmpty { try requireSomeKey() }
        case .grantLease, .renewLease: try require(.write, some: .key)
        case .revokeLease(let id, let within):
            try require(.write, some: .key)
            for range in within ?? [] { try require(.write, keys: range) }
            let grants = grants
            guard within == nil, !grants.allows(.write, keys: .all) else { break }
            let own = grants.permissions.filter { $0.action == .write && $0.kind == .key }
            return .revokeLease(id: id, within: own.map { $0.isPrefix ? .prefix($0.pattern) : .key($0.pattern) })
        case .describeLease, .listLeases: try requireSomeKey()
        case .compact, .setHistory: try requireAdministrator()
        }
        return request
    }

    /// Checks a read again before its answer leaves. A lease shows only the keys that the caller may read.
    func visiblePart(of answer: KeyspaceAnswer, to request: KeyspaceRequest) throws(AccessRefusal) -> KeyspaceAnswer {
        _ = try permitted(request)
        guard case .lease(var lease) = answer.outcome else { return answer }
        let grants = grants
        lease.keys.removeAll { !grants.allows(.read, .key($0)) }
        return KeyspaceAnswer(revision: answer.revision, now: answer.now, outcome: .lease(lease))
    }

    /// Whether the caller may make a transaction now. Nothing is recorded.
    package func allows(_ transaction: KeyTransaction) -> Bool {
        let (grants, accesses) = (grants, KeyspaceRequest.transaction(transaction).accesses)
        return accesses.written.allSatisfy { grants.allows(.write, keys: $0) }
            && accesses.read.allSatisfy { grants.allows(.read, keys: $0) }
    }

    /// Whether the caller may still read all that a write has read.
    func mayStillRead(_ request: KeyspaceRequest) -> Bool {
        let grants = grants
        return grants.isAdministrator || request.accesses.read.allSatisfy { grants.allows(.read, keys: $0) }
    }

    /// Records a request with its answer, if it is administrative.
    func record(_ request: KeyspaceRequest, _ answer: KeyAnswer) {
        guard let (action, detail) = request.audit else { return }
        let outcome: AuditEvent.Outcome =
            switch answer {
            case .keyspace(let answer): answer.outcome == .done ? .ok : .failed
            case .failed(let error, _): AuditEvent.Outcome(error)
            case .number, .value, .refused: .failed
            }
        record(action, KeyRange.all.auditName, outcome, detail: detail)
    }

    private func requireSomeKey() throws(AccessRefusal) {
        try require(.read, Permission.Kind.key.name) { $0.allowsSome(.read, .key) || $0.allowsSome(.write, .key) }
    }
}

extension KeyspaceRequest {
    /// Whether the request is recorded in the audit log.
    var isAdministrative: Bool { audit != nil }

    fileprivate var audit: (action: String, detail: String)? {
        switch self {
        case .compact(let revision): ("history.compact", "revision \(revision)")
        case .setHistory(let isOn): ("history.change", isOn ? "on" : "off")
        case .transaction, .grantLease, .renewLease, .revokeLease, .describeLease, .listLeases: nil
        }
    }
}

extension Grants {
    fileprivate func allows(_ action: Action, keys range: KeyRange) -> Bool {
        switch range {
        case .key(let key): allows(action, .key(key))
        case .span(let from, let to): allows(action, keysFrom: from, to: to)
        }
    }
}

extension KeyRange {
    /// The narrowest pattern that covers the range, as a permission names it.
    fileprivate var auditName: String {
        switch self {
        case .key(let key): return Resource.key(key).auditName
        case .span(let from, let to):
            let shared = self == .prefix(from) ? from.count : zip(from, to ?? []).prefix { $0 == $1 }.count
            return Resource.key(Array(from.prefix(shared))).auditName + "*"
        }
    }
}

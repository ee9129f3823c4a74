// What a write to the store asks of its caller, alike on every front end. A write of several keys is refused as a whole
// if one of them is not allowed.
import AccessControl
import Cluster
import KeyValue

extension Caller {
    /// The owner of the sessions that the caller opens; nil if the caller is no user.
    var sessionOwner: SessionOwner? {
        if case .user(_, let id, _) = identity { SessionOwner(userID: id) } else { nil }
    }

    /// Why the caller may not use a session; nil if it may. Another user's session looks like one that is over.
    func failure(usingSession client: UInt64?) -> RequestError? {
        guard let client, sessionOwner?.mayUse(client: client) == false else { return nil }
        let sentence = "session \(client) is unknown or over, this attempt wrote nothing; open a new one"
        _ = refuse(AccessRefusal(.denied, sentence), "write", "session:\(client)")
        return .invalid(.sessionExpired, sentence)
    }

    /// Throws unless the caller may write every key. It has no default, so that a new kind of change needs a decision.
    func require(_ change: KeyValueChange) throws(AccessRefusal) {
        switch change {
        case .write(.put(let key, _), _), .write(.delete(let key), _), .write(.increment(let key, _), _):
            try require(.write, .key(key))
        case .write(.deleteCounting(let keys), _):
            for key in keys { try require(.write, .key(key)) }
        case .openSession, .closeSession: try require(.write, some: .key)
        }
    }
}

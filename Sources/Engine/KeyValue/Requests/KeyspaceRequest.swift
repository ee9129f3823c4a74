// Requests about keys with revisions, and their answers. A refusal by the state machine is an answer like any other, so
// sessions store it, with its text; a `RequestError` says that a request did not get through.
package import Storage

/// A client's request about keys with revisions.
package enum KeyspaceRequest: Hashable, Sendable {
    /// Gives `.transaction`. One that can't write is answered without the log.
    case transaction(KeyTransaction)
    /// An `id` of 0 lets the cluster choose. Gives `.lease`.
    case grantLease(id: Int64, seconds: Int64)
    /// Gives `.lease`.
    case renewLease(id: Int64)
    /// Deletes the lease's keys under one revision. If `within` is given, all of them must lie in one of those ranges.
    /// Gives `.done`.
    case revokeLease(id: Int64, within: [KeyRange]? = nil)
    /// Gives `.lease`.
    case describeLease(id: Int64, withKeys: Bool)
    /// Gives `.leases`.
    case listLeases
    /// Forgets the history before a revision. Gives `.done`.
    case compact(revision: UInt64)
    /// Turns history on or off. Gives `.done`.
    case setHistory(isOn: Bool)
}

/// A lease as a client sees it.
package struct LeaseDescription: Hashable, Sendable {
    package var id: Int64
    package var grantedSeconds: Int64
    package var remainingMilliseconds: Int64
    /// Ascending; empty unless asked for.
    package var keys: [[UInt8]]

    package init(id: Int64, grantedSeconds: Int64, remainingMilliseconds: Int64, keys: [[UInt8]] = []) {
        self.id = id
        self.grantedSeconds = grantedSeconds
        self.remainingMilliseconds = remainingMilliseconds
        self.keys = keys
    }
}

/// The answer to a ``KeyspaceRequest``.
package struct KeyspaceAnswer: Hashable, Sendable {
    package enum Outcome: Hashable, Sendable {
        case transaction(succeeded: Bool, results: [StepResult])
        case lease(LeaseDescription)
        case leases([Int64])
        case done
        /// Nothing was changed.
        case refused(KeyspaceRefusal)
    }

    /// The store's revision after the request.
    package var revision: UInt64
    /// The Unix time in milliseconds by which deadlines were judged.
    package var now: Int64
    package var outcome: Outcome

    package init(revision: UInt64, now: Int64, outcome: Outcome) {
        self.revision = revision
        self.now = now
        self.outcome = outcome
    }
}

/// Why a request or a watch was refused. Its description says what to do.
package enum KeyspaceRefusal: Hashable, Sendable {
    /// The requested revision is no longer kept. `oldestRevision` is the first one that can still be read.
    case compacted(oldestRevision: UInt64)
    case futureRevision
    case historyIsOff
    /// The hash log keeps no order of keys.
    case needsOrder
    case leaseNotFound
    case leaseExists
    /// The lease has a key outside the ranges that the caller may write.
    case leaseNotPermitted
    case keyNotFound
    /// The request is malformed.
    case invalid(String)
    /// The request, or what it would read, write or answer, is beyond a limit.
    case tooLarge(String)
    /// Too many leases or watches exist.
    case exhausted(String)
    /// A step of a whole transaction has failed. The steps of its list are counted from 1.
    case stepFailed(number: Int, StepFailure)
}

/// An error that ends the evaluation of a request.
package enum KeyspaceError: Error, Sendable {
    case refused(KeyspaceRefusal)
    case storage(StorageError)
}

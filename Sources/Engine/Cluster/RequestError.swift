// Request errors, classified by what the client may do next: not applied (safe to retry), unknown (may have been
// applied), or invalid (never retry).

/// A failed client request.
package enum RequestError: Error, Hashable, Sendable {
    /// Not applied: this node does not lead the group. `leader` is the node to ask, when known.
    case notLeader(leader: MemberAddress?)
    /// Not applied: no leader, no quorum, shutting down, or too busy. Safe to retry.
    case unavailable(String)
    /// The request was handed to the log and its fate is not known: it may still be applied.
    case unknown(String)
    /// The request itself is wrong; the message says what is wrong and how to correct it.
    case invalid(Invalid, String)
    /// The node's storage failed.
    case storage(String)

    /// What is wrong with a request. Each module names its own kinds; their numbers travel between nodes and never
    /// change (Docs/Formats/peer-messages.md).
    package struct Invalid: RawRepresentable, Hashable, Sendable {
        /// The wire code, 16 or above. Smaller codes belong to the other cases of ``RequestError``.
        package let rawValue: UInt8
        /// Creates a kind from its wire code.
        package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// A command, or a value in it, is larger than the log takes.
        package static let valueTooLong = Invalid(rawValue: 18)
        /// The request's bytes can't be decoded.
        package static let corruptBatch = Invalid(rawValue: 23)
        /// A change of the members that the cluster can't make.
        package static let membership = Invalid(rawValue: 30)
        /// A member of the cluster is of a version that can't do this yet.
        package static let unsupported = Invalid(rawValue: 38)
    }
}

/// Where a member can be reached.
package struct MemberAddress: Hashable, Sendable {
    /// The member's name, as given with `--id`.
    package var name: String
    /// host:port of its gRPC listener.
    package var address: String
    /// Pairs a member's name with its address.
    package init(name: String, address: String) {
        self.name = name
        self.address = address
    }
}

extension RequestError: CustomStringConvertible {
    /// The error message for the client. A refusal that repeats a very long name is shortened.
    package var description: String {
        switch self {
        case .notLeader(let leader?): "this node does not lead; ask \(leader.name) at \(leader.address)"
        case .notLeader(nil): "no leader is known yet; try again in a moment"
        case .unavailable(let why): "unavailable, nothing was written: \(why.withoutLongMiddle)"
        case .unknown(let why): "outcome unknown, the write may have been applied: \(why)"
        case .invalid(_, let why): why.withoutLongMiddle
        case .storage(let why): "storage failed: \(why)"
        }
    }
}

// The vocabulary of the Raft core: the names of the Raft paper and of etcd-io/raft. Plain values only. Entries are
// known to the core by index, term, kind and size; their bytes never enter it, the host attaches them.

/// A term of office; at most one leader per term (Raft paper §5.1).
public typealias Term = UInt64
/// Position in a group's log; the first entry has index 1, 0 means "before the log".
public typealias LogIndex = UInt64

/// A member of a group, unique for the life of a cluster. 0 is never a node.
public struct NodeID: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The node's number.
    public var rawValue: UInt64
    /// Creates an id from a node's number.
    public init(rawValue: UInt64) { self.rawValue = rawValue }
    /// Creates an id from a node's number.
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }
    /// Orders ids by number.
    public static func < (a: NodeID, b: NodeID) -> Bool { a.rawValue < b.rawValue }
    /// The number in hexadecimal.
    public var description: String { String(rawValue, radix: 16) }
}

/// The kinds of entries that the core distinguishes.
public enum EntryKind: UInt8, Hashable, Sendable {
    /// A command of the state machine, opaque to the core.
    case data = 1
    /// Empty entry that a new leader commits to learn the commit index of its predecessors (paper §8).
    case noop = 2
    /// A configuration change; its content reaches the core again when the host has applied it.
    case configuration = 3
}

/// An entry without its bytes.
public struct EntryHeader: Hashable, Sendable {
    /// The entry's position in the log.
    public var index: LogIndex
    /// The term of the leader that created the entry.
    public var term: Term
    /// Whether the entry is a command, a no-op or a configuration change.
    public var kind: EntryKind
    /// Encoded size in bytes, for flow control.
    public var byteCount: UInt32
    /// Creates a header from its fields.
    public init(index: LogIndex, term: Term, kind: EntryKind, byteCount: UInt32) {
        self.index = index
        self.term = term
        self.kind = kind
        self.byteCount = byteCount
    }
}

/// The state that must be durable before a vote or an append response is sent (paper figure 2, "persistent state").
public struct HardState: Hashable, Sendable {
    /// The member's current term.
    public var term: Term
    /// The candidate that the member voted for in this term, if any.
    public var vote: NodeID?
    /// A lower bound of the commit index that covers only locally durable entries.
    ///
    /// It is normally written along with a term or vote. Only a membership change forces a write, because it takes
    /// effect once its commit is durable.
    public var commit: LogIndex
    /// Whether the log lost entries. The member does not vote until a leader has restored them
    /// (``RaftCore/isRecovering``).
    public var isRecovering: Bool
    /// Creates a hard state. The defaults describe a new member.
    public init(term: Term = 0, vote: NodeID? = nil, commit: LogIndex = 0, isRecovering: Bool = false) {
        self.term = term
        self.vote = vote
        self.commit = commit
        self.isRecovering = isRecovering
    }
}

/// A member's role in its group (paper §5.1).
public enum Role: UInt8, Hashable, Sendable, CustomStringConvertible {
    /// The roles in the order of an election. A pre-candidate asks for votes without raising its term.
    case follower, preCandidate, candidate, leader
    /// The role's name in lowercase.
    public var description: String {
        switch self {
        case .follower: "follower"
        case .preCandidate: "precandidate"
        case .candidate: "candidate"
        case .leader: "leader"
        }
    }
}

/// Volatile state that observers care about.
public struct SoftState: Hashable, Sendable {
    /// The member's role.
    public var role: Role
    /// The leader, or nil if none is known.
    public var leader: NodeID?
    /// Creates a soft state from a role and a leader.
    public init(role: Role, leader: NodeID?) {
        self.role = role
        self.leader = leader
    }
}

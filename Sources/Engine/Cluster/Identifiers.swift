// Names of things in a cluster: groups, members, and the lanes on which nodes talk.
package import Raft

/// A Raft group of the node. Fixed numbers for the two that always exist; topics' partitions count up from
/// `firstPartition`.
package struct GroupID: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The group's number.
    package var rawValue: UInt64
    /// Creates an id from a group's number.
    package init(rawValue: UInt64) { self.rawValue = rawValue }
    /// Orders groups by number.
    package static func < (a: GroupID, b: GroupID) -> Bool { a.rawValue < b.rawValue }
    /// The hash that sets and dictionaries use. Every message and receipt looks its group up, and one multiplication
    /// costs far less than SipHash. That is safe because the controller chooses the numbers.
    @inlinable package func _rawHashValue(seed: Int) -> Int {
        let product = (rawValue ^ UInt64(truncatingIfNeeded: seed)).multipliedFullWidth(by: 0x9e37_79b9_7f4a_7c15)
        return Int(truncatingIfNeeded: product.high ^ product.low)
    }
    /// The group's name: `controller`, `keyvalue` or `partition-N`.
    package var description: String {
        switch self {
        case .controller: "controller"
        case .keyValue: "keyvalue"
        default: "partition-\(rawValue)"
        }
    }

    /// Parses the format of `description`; nil for any other text.
    package init?(parsing text: String) {
        switch text {
        case "controller": self = .controller
        case "keyvalue": self = .keyValue
        default:
            guard text.hasPrefix("partition-"), let number = UInt64(text.dropFirst(10)) else { return nil }
            self.init(rawValue: number)
        }
    }

    /// The group that stores topics, placement and members.
    package static let controller = GroupID(rawValue: 0)
    /// The key-value store.
    package static let keyValue = GroupID(rawValue: 1)
    /// The first topic partition's group; the controller hands out the numbers.
    package static let firstPartition = GroupID(rawValue: 16)
    /// A reserved id for the echoes that measure round-trip times.
    static let echo = GroupID(rawValue: .max)
}

/// One node of the cluster, as the stored membership names it.
package struct Member: Hashable, Sendable {
    /// The member's Raft id. See ``nodeID(for:)`` for founders and ``joining(name:incarnation:address:)`` for later
    /// members.
    package var id: NodeID
    /// The node's name, as given with `--id`.
    package var name: String
    /// The identity of the node's data folder. A wiped node gets a new one.
    package var incarnation: String
    /// host:port of the gRPC listener.
    package var address: String

    /// Creates a founding member, whose id is derived from its name.
    package init(name: String, incarnation: String, address: String) {
        self.id = Member.nodeID(for: name)
        self.name = name
        self.incarnation = incarnation
        self.address = address
    }

    /// Creates a member with a known id.
    package init(id: NodeID, name: String, incarnation: String, address: String) {
        self.id = id
        self.name = name
        self.incarnation = incarnation
        self.address = address
    }

    /// Creates a member that joins an existing cluster.
    ///
    /// Its id also depends on the incarnation. A wiped node has forgotten its votes, so Raft must treat it as a new
    /// member even under its old name.
    package static func joining(name: String, incarnation: String, address: String) -> Member {
        Member(
            id: nodeID(for: "\(name)\u{0}\(incarnation)"), name: name, incarnation: incarnation, address: address)
    }

    /// The member's name and address, for redirecting clients.
    package var memberAddress: MemberAddress { MemberAddress(name: name, address: address) }

    /// The number by which Raft knows a name: FNV-1a, 64 bits, never 0. Two names of one cluster that collide are
    /// refused when the cluster forms.
    package static func nodeID(for name: String) -> NodeID {
        let hash = fnv1a(Array(name.utf8))
        return NodeID(hash == 0 ? 1 : hash)
    }
}

/// 64-bit FNV-1a: stable over processes and machines, unlike Swift's `Hasher`. Not for hostile input.
package func fnv1a(_ bytes: [UInt8], seed: UInt64 = 0xcbf2_9ce4_8422_2325) -> UInt64 {
    var hash = seed
    for byte in bytes {
        hash = (hash ^ UInt64(byte)) &* 0x0000_0100_0000_01b3
    }
    return hash
}

/// Traffic that must not wait behind other traffic travels on a lane of its own.
package enum PeerLane: UInt8, Hashable, Sendable, CaseIterable {
    /// Votes, heartbeats, acknowledgements, read confirmations: small, first.
    case control
    /// Entries and forwarded proposals.
    case bulk
    /// Snapshot chunks and the messages that control their transfer.
    case snapshot
}

// The desired membership of the cluster, as stored in the controller's log. Each group's leader reconciles its
// configuration with it step by step (MembershipReconciler.swift). Replicas that applied the same commands hold the
// same value.
import Base
package import Raft
import Synchronization

/// The role of a member in the cluster.
package enum MemberRole: UInt8, Hashable, Sendable, CaseIterable, CustomStringConvertible {
    /// Counts for majorities and may lead.
    case voter = 1
    /// Receives entries but does not count for majorities.
    case learner = 2

    /// Parses `voter` or `learner`; nil for any other word.
    package init?(_ word: String) {
        guard let role = Self.allCases.first(where: { $0.description == word }) else { return nil }
        self = role
    }

    /// The role's name: `voter` or `learner`.
    package var description: String {
        switch self {
        case .voter: "voter"
        case .learner: "learner"
        }
    }
}

/// A member together with its role.
package struct ClusterMember: Hashable, Sendable {
    /// The member's identity and address.
    package var member: Member
    /// Whether the member is a voter or a learner.
    package var role: MemberRole
    /// Pairs a member with a role.
    package init(_ member: Member, role: MemberRole = .voter) {
        self.member = member
        self.role = role
    }
}

/// A command to the controller that changes the members.
package enum MembershipCommand: Hashable, Sendable {
    /// Adds a member with the given role.
    case add(Member, MemberRole)
    /// Removes a member. Its id can never be added again.
    case remove(name: String)
    /// Makes a member a voter or a learner.
    case setRole(name: String, MemberRole)
    /// Changes a member's address. The member sends this itself, with its incarnation, so that no other data folder can
    /// move it.
    case move(name: String, incarnation: String, address: String)

    /// The first byte of an encoded command; the controller's other commands begin with others.
    package static let tags: ClosedRange<UInt8> = 2...5
    /// The maximum length of an address in bytes; a move to a longer one is refused. Host names have at most 253.
    package static let addressBytesMax = 512

    /// The command's encoding.
    ///
    /// `u8 tag | u8 role | u64 id | name | incarnation | address`, each text with a u32 length; little endian.
    package var encoded: [UInt8] {
        var writer = ByteWriter()
        func write(_ tag: UInt8, _ role: MemberRole, _ id: UInt64, _ texts: [String]) {
            writer.write(tag)
            writer.write(role.rawValue)
            writer.write(id)
            for text in texts { writer.write(counted: Array(text.utf8)) }
        }
        switch self {
        case .add(let member, let role):
            write(2, role, member.id.rawValue, [member.name, member.incarnation, member.address])
        case .remove(let name): write(3, .voter, 0, [name, "", ""])
        case .setRole(let name, let role): write(4, role, 0, [name, "", ""])
        case .move(let name, let incarnation, let address): write(5, .voter, 0, [name, incarnation, address])
        }
        return writer.bytes
    }

    /// Decodes a command; nil if the bytes are malformed.
    package init?(_ bytes: ArraySlice<UInt8>) {
        var reader = ByteReader(bytes)
        guard let tag = reader.read(UInt8.self), let role = reader.read(UInt8.self).flatMap(MemberRole.init(rawValue:)),
            let id = reader.read(UInt64.self), let name = reader.readCounted(),
            let incarnation = reader.readCounted(), let address = reader.readCounted(), reader.isAtEnd
        else { return nil }
        func text(_ bytes: ArraySlice<UInt8>) -> String { String(decoding: bytes, as: UTF8.self) }
        switch tag {
        case 2 where id != 0:
            let member = Member(
                id: NodeID(id), name: text(name), incarnation: text(incarnation), address: text(address))
            self = .add(member, role)
        case 3: self = .remove(name: text(name))
        case 4: self = .setRole(name: text(name), role)
        case 5: self = .move(name: text(name), incarnation: text(incarnation), address: text(address))
        default: return nil
        }
    }
}

/// The desired members of the cluster, as of one entry of the controller's log.
package struct ClusterMembership: Hashable, Sendable {
    /// The controller's entry of the newest change; 0 for the founders.
    package private(set) var version: UInt64 = 0
    /// The current members, sorted by name.
    package private(set) var members: [ClusterMember]
    /// The former members, whose ids must never be reused.
    package private(set) var removed: [Member] = []

    /// Creates the first membership, in which every founder is a voter.
    package init(founders: [Member]) {
        members = founders.sorted { $0.name < $1.name }.map { ClusterMember($0) }
    }

    /// Restores a stored membership.
    package init(version: UInt64, members: [ClusterMember], removed: [Member]) {
        self.version = version
        self.members = members.sorted { $0.member.name < $1.member.name }
        self.removed = removed
    }

    /// Returns the current member with this name, if any.
    package func member(named name: String) -> ClusterMember? { members.first { $0.member.name == name } }

    /// The member whose name has exactly these bytes. ``member(named:)`` takes the Kelvin sign for a K, and must go on
    /// doing so, because replicas apply old commands with it.
    package func member(spelled name: String) -> ClusterMember? {
        members.first { $0.member.name.utf8.elementsEqual(name.utf8) }
    }
    /// Returns the current member with this id, if any.
    package func member(_ id: NodeID) -> ClusterMember? { members.first { $0.member.id == id } }
    /// The ids of the voters.
    package var voters: [NodeID] { members.filter { $0.role == .voter }.map(\.member.id) }
    /// The ids of the learners.
    package var learners: [NodeID] { members.filter { $0.role == .learner }.map(\.member.id) }

    /// The configuration of a group that begins now.
    package var initial: GroupMembership {
        GroupMembership(configuration: Configuration(voters: voters, learners: learners), version: version)
    }

    /// Applies the command of entry `index`. Returns the reason if it is refused.
    package mutating func apply(_ command: MembershipCommand, at index: LogIndex) -> RequestError? {
        switch command {
        case .add(let member, let role):
            if let known = self.member(named: member.name) {
                if known.member == member, known.role == role { return nil }
                return .invalid(
                    .membership, "\(member.name) is a member already; remove it first, or change its role")
            }
            if removed.contains(where: { $0.id == member.id }) {
                return .invalid(
                    .membership,
                    "\(member.name) was removed while it had this data folder; start it again with an empty one")
            }
            if self.member(member.id) != nil {
                return .invalid(.membership, "\(member.name) hashes to another member's id; rename it")
            }
            members.append(ClusterMember(member, role: role))
            members.sort { $0.member.name < $1.member.name }
        case .remove(let name):
            guard let known = self.member(named: name) else { return unknown(name) }
            if voters == [known.member.id] { return lastVoter(name) }
            members.removeAll { $0.member.name == name }
            removed.append(known.member)
        case .setRole(let name, let role):
            guard let known = self.member(named: name) else { return unknown(name) }
            if known.role == role { return nil }
            if role == .learner, voters == [known.member.id] { return lastVoter(name) }
            for position in members.indices where members[position].member.name == name {
                members[position].role = role
            }
        case .move(let name, let incarnation, let address):
            guard let position = members.firstIndex(where: { $0.member.name == name }) else { return unknown(name) }
            guard members[position].member.incarnation == incarnation else {
                return .invalid(
                    .membership,
                    "\(name) is a member with another data folder; only the node with that folder may change its "
                        + "address")
            }
            guard (1...MembershipCommand.addressBytesMax).contains(address.utf8.count) else {
                return .invalid(
                    .membership,
                    "an address has 1 to \(MembershipCommand.addressBytesMax) bytes, not \(address.utf8.count)")
            }
            // Two members that swap their addresses have the same one for a moment: that is no fault.
            if members[position].member.address == address { return nil }
            members[position].member.address = address
        }
        version = index
        return nil
    }

    /// Returns a copy with a new address for one member and the same version. Use it for an address that the log does
    /// not record yet.
    package func reaching(_ id: NodeID, at address: String) -> ClusterMembership {
        var membership = self
        for position in members.indices where members[position].member.id == id {
            membership.members[position].member.address = address
        }
        return membership
    }

    private func unknown(_ name: String) -> RequestError {
        .invalid(
            .membership,
            "\(name) is not a member; the members are " + members.map(\.member.name).joined(separator: ", "))
    }

    private func lastVoter(_ name: String) -> RequestError {
        .invalid(.membership, "\(name) is the only voter; add another one first")
    }
}

/// The cluster's members. Any thread may read them; only the host's thread writes them.
package final class MembershipTable: Sendable {
    private let content: Mutex<ClusterMembership>
    /// This node. Its actual address overrides the one in the log.
    private let own: Member?

    /// Creates a table. The address of `own` overrides the one that any membership records for that node.
    package init(_ membership: ClusterMembership, own: Member? = nil) {
        self.own = own
        content = Mutex(own.map { membership.reaching($0.id, at: $0.address) } ?? membership)
    }

    /// The newest membership that this node knows.
    package var current: ClusterMembership {
        content.withLock { $0 }
    }

    /// Adopts a membership from the controller's log, unless it is older than the current one.
    func take(_ membership: ClusterMembership) {
        let membership = own.map { membership.reaching($0.id, at: $0.address) } ?? membership
        content.withLock { if membership.version >= $0.version { $0 = membership } }
    }

    /// Returns the name and address of a current or removed member; nil if the node is unknown.
    package func address(of node: NodeID?) -> MemberAddress? {
        guard let node else { return nil }
        let current = current
        return (current.member(node)?.member ?? current.removed.first { $0.id == node })?.memberAddress
    }
}

// Forms a cluster from nodes that know only each other's addresses, and decides which nodes a formed cluster admits.
// The logic is pure. All members must reach the same decision from the same handshakes, in any order. A node in doubt
// does not form a cluster.

/// A node's description of itself in a handshake.
package struct PeerView: Hashable, Sendable {
    /// The sending node.
    package var member: Member
    /// The id of the sender's cluster; nil until it has formed.
    package var clusterID: String?
    /// Members of the formed cluster; while forming, the nodes heard of so far, itself included.
    package var members: [Member]
    /// The number of nodes that the sender expects, including itself.
    package var expected: Int
    /// The members with which the formed cluster began.
    package var founders: [Member]
    /// Whether the sender asks to join an existing cluster.
    package var isJoining = false
    /// The sender's current start; nil from versions that don't count their starts.
    package var run: NodeRun?

    /// Creates the view of a node that is not joining.
    package init(member: Member, clusterID: String?, members: [Member], expected: Int, founders: [Member] = []) {
        self.member = member
        self.clusterID = clusterID
        self.members = members
        self.expected = expected
        self.founders = founders
    }
}

/// A cluster with a fixed identity, and its members as far as this node knows them.
package struct FormedCluster: Hashable, Sendable {
    /// The cluster's id, which never changes.
    package var id: String
    /// The newest membership that this node knows.
    package private(set) var membership: ClusterMembership
    /// The members that its logs start from.
    package var founders: [Member]

    /// A cluster that has just formed.
    package init(id: String, members: [Member]) {
        self.init(id: id, founders: members, membership: ClusterMembership(founders: members))
    }

    /// Creates a cluster whose members may differ from its founders.
    package init(id: String, founders: [Member], membership: ClusterMembership) {
        self.id = id
        self.founders = founders.sorted { $0.id < $1.id }
        self.membership = membership
    }

    /// The current members, sorted by id.
    package var members: [Member] { membership.members.map(\.member).sorted { $0.id < $1.id } }

    /// Adopts a membership if its version is newer, and returns whether it did.
    package mutating func take(_ newer: ClusterMembership) -> Bool {
        guard newer.version > membership.version else { return false }
        membership = newer
        return true
    }

    /// Returns whether the member with this name and data folder was removed.
    package func hasRemoved(_ member: Member) -> Bool {
        membership.removed.contains { $0.name == member.name && $0.incarnation == member.incarnation }
    }

    /// The message for a refused node, with the likely causes. It is the same for every cause and names only the
    /// caller, so that an unauthenticated caller learns nothing. The actual reason goes to the log.
    static func refusalMessage(to name: String) -> String {
        "\(name) is not a member of cluster (whose id is told to members only). Either the address is wrong, or the "
            + "node has to be started with --join and added, or it has another data folder than before (wiped or "
            + "replaced). The log of the node that answered names the cause"
    }

    /// Returns the refusal to send to a caller, or nil if it is admitted. Only a removed member learns the actual
    /// reason.
    package func told(_ view: PeerView) -> String? {
        guard let refusal = refusal(of: view) else { return nil }
        return hasRemoved(view.member) ? refusal : Self.refusalMessage(to: view.member.name)
    }

    /// Returns the reason for refusing a node, for the log; nil if it is admitted.
    ///
    /// The check catches mistakes, not attacks: anyone who knows a member's name and incarnation passes.
    package func refusal(of view: PeerView) -> String? {
        let name = view.member.name
        if let other = view.clusterID, other != id {
            return "\(name) belongs to cluster \(other), this is cluster \(id); point it at its own cluster's nodes"
        }
        if hasRemoved(view.member) {
            return
                "\(name) was removed from cluster \(id); to bring the node back, empty its data folder, start it with "
                + "--join and add it"
        }
        guard let known = members.first(where: { $0.name == name }) else {
            return "\(name) is not a member of cluster \(id), whose members are "
                + membership.members.map(\.member.name).joined(separator: ", ")
                + "; to add it, start it with --join"
        }
        guard known.incarnation == view.member.incarnation else {
            return "\(name) has another data folder than the member \(name) of cluster \(id): the folder was wiped or "
                + "replaced, so the node may have forgotten votes; restore its folder, or remove the member, start "
                + "the node with --join and add it"
        }
        return nil
    }
}

/// A cluster in the making, as one of its future members sees it.
package struct Formation: Sendable {
    /// This node.
    package let member: Member
    /// The number of founding nodes, including this one.
    package let expected: Int
    /// This node waits until somebody adds it to the cluster that its peers belong to.
    package let isJoining: Bool
    private var heard: [PeerView] = []

    /// Starts a formation with no known peers. `expected` must be at least 1.
    package init(member: Member, expected: Int, isJoining: Bool = false) {
        precondition(expected >= 1, "a cluster has at least one node")
        self.member = member
        self.expected = expected
        self.isJoining = isJoining
    }

    /// This node and the peers that it knows, sorted by name.
    package var known: [Member] {
        (heard.map(\.member) + [member]).sorted { $0.name < $1.name }
    }

    /// Records a peer's handshake. Returns why the two nodes can't form a cluster, or nil if they can.
    package mutating func hear(_ view: PeerView) -> String? {
        if isJoining {
            // Ignore the address: this node may have restarted at another one since it was added.
            guard view.clusterID != nil,
                view.members.contains(where: {
                    $0.id == member.id && $0.name == member.name && $0.incarnation == member.incarnation
                })
            else { return nil }
        } else if let id = view.clusterID {
            if let refusal = FormedCluster(id: id, members: view.members).refusal(
                of: PeerView(member: member, clusterID: nil, members: known, expected: expected))
            {
                return refusal
            }
        } else {
            if view.member.name == member.name {
                return "two nodes are called \(member.name); give each its own --id"
            }
            if view.member.id == member.id {
                return "the names \(member.name) and \(view.member.name) hash to the same id; rename one"
            }
            if view.expected != expected {
                return "\(view.member.name) expects \(view.expected) nodes and \(member.name) expects \(expected); "
                    + "name the same nodes in --peers everywhere"
            }
            if !known.contains(where: { $0.name == view.member.name }), known.count >= expected {
                return "\(view.member.name) would be node \(known.count + 1) of \(expected); "
                    + "name the same nodes in --peers everywhere"
            }
        }
        // A peer's first message lists no members (see PeerDirectory). It must not overwrite an earlier list.
        if view.members.isEmpty, heard.contains(where: { $0.member == view.member }) { return nil }
        heard.removeAll { $0.member.name == view.member.name }
        heard.append(view)
        return nil
    }

    /// Returns the refusal to send to a peer. It names neither this node nor other peers.
    package func told(_ view: PeerView) -> String {
        if view.member.name == member.name { return "two nodes have the same name; give each its own --id" }
        if view.expected != expected {
            return "it expects \(view.expected) nodes and the node there expects \(expected); name the same nodes in "
                + "--peers everywhere"
        }
        return FormedCluster.refusalMessage(to: view.member.name)
    }

    /// The formed cluster, or nil until then. It forms when all expected nodes report the same members, or when a node
    /// of an existing cluster lists this node as a member.
    package var outcome: FormedCluster? {
        if let formed = heard.first(where: { $0.clusterID != nil }), let id = formed.clusterID {
            let founders = formed.founders.isEmpty ? formed.members : formed.founders
            // The roles come later from the controller's log. Version 0 is older than any entry there.
            let membership = ClusterMembership(
                version: 0, members: formed.members.map { ClusterMember($0) }, removed: [])
            return FormedCluster(id: id, founders: founders, membership: membership)
        }
        if isJoining { return nil }
        let known = known
        guard known.count == expected else { return nil }
        for view in heard {
            guard view.members.sorted(by: { $0.name < $1.name }) == known else { return nil }
        }
        var text: [UInt8] = []
        for member in known { text += Array("\(member.name)\u{0}\(member.incarnation)\u{0}".utf8) }
        let id = String(fnv1a(text), radix: 16) + String(fnv1a(text, seed: 0x9e37_79b9_7f4a_7c15), radix: 16)
        return FormedCluster(id: id, members: known)
    }
}

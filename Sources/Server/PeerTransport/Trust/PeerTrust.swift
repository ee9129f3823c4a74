// Decides what a certificate entitles the other end of a connection to, in both directions. TLS has verified the chain
// before. These are pure functions. They must never accept a name or a Raft id that a node claims and that its
// certificate does not support.
import Cluster
import FrontEndKit
import Raft
import ServerConfig

/// What the transport has proved about the other end of a connection.
enum PeerTrust: Hashable, Sendable {
    /// The connection has no TLS, and this node accepts that: the other end's claims are believed.
    case unverified
    /// The other end has the certificate of the node of this name.
    case node(String)
    /// The other end is no peer, whatever it says.
    case unauthenticated(why: String)

    /// The message that `PeerService` answers when it refuses a certificate, whatever the reason.
    static let refusalMessage = "peers need TLS and a node certificate for their own name"

    /// - Parameter mode: of this node; nil without TLS.
    init(mode: TLSMode?, isEncrypted: Bool, certificate: CertificateIdentity?) {
        guard isEncrypted else {
            let why = "it does not use TLS; start it with --tls-mode prefer or require"
            self = mode == .require ? .unauthenticated(why: why) : .unverified
            return
        }
        switch certificate {
        case .node(let name): self = .node(name)
        case .user(let name):
            self = .unauthenticated(why: "it has the certificate of the user \(name); a node's has OU=strata-node")
        case nil: self = .unauthenticated(why: "it shows no certificate with a name")
        }
    }

    /// Why the other end is not the member that it claims to be; nil when it may be.
    func refusal(ofClaim claim: Member, in cluster: FormedCluster?) -> String? {
        switch self {
        case .unverified: return nil
        case .unauthenticated(let why): return why
        case .node(let name):
            guard name == claim.name else {
                return "it has the certificate of \(name) but gives another name; the CN must equal its --id"
            }
            // The host knows the sender of a message by its Raft id alone.
            let known = cluster?.membership.member(named: name)?.member
            guard let known, known.incarnation == claim.incarnation, known.id != claim.id else { return nil }
            return "it has the certificate of \(name) but the Raft id of another node"
        }
    }

    /// Why the other end may not open a lane. A node that has no cluster yet can't check the claim, and no member
    /// opens a lane to it.
    func refusal(ofLaneFrom claim: Member, in cluster: FormedCluster?) -> String? {
        if case .node = self, cluster == nil {
            return "it opens a Raft connection before this node belongs to a cluster"
        }
        return refusal(ofClaim: claim, in: cluster)
    }

    /// Why this node says nothing to the other end, which it has dialled.
    /// - Parameter expected: the node that it meant to reach; nil when it asks who is there.
    func refusal(asAnswerFor expected: String?, in cluster: FormedCluster?) -> String? {
        switch self {
        case .unverified: return nil
        case .unauthenticated(let why): return why
        case .node(let name):
            if let expected, name != expected { return "it has the certificate of \(name), not that of \(expected)" }
            guard let membership = cluster?.membership, membership.member(named: name) == nil,
                membership.removed.contains(where: { $0.name == name })
            else { return nil }
            return "it has the certificate of \(name), which was removed from the cluster"
        }
    }

    /// Whether a refusal from the other end may end this node. Under TLS, only a member may dismiss a member.
    func mayDismiss(from cluster: FormedCluster?) -> Bool {
        switch self {
        case .unverified: true
        case .unauthenticated: false
        case .node(let name): cluster.map { $0.membership.member(named: name) != nil } ?? true
        }
    }
}

extension PeerDirectory {
    /// What is proved about a caller. A connection that the gate does not know counts as one without TLS.
    func trust(in connection: AcceptedConnection?) -> PeerTrust {
        PeerTrust(
            mode: certificates?.mode, isEncrypted: connection?.isEncrypted ?? false,
            certificate: connection?.certificate)
    }
}

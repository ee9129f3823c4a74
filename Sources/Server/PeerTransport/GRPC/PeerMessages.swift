// Converts handshakes between the engine's types and protobuf, and validates them.
package import Cluster
import Raft
import ServerConfig
import StrataProtocol
import SwiftProtobuf

/// Version of the peer protocol; nodes with different protocol versions refuse each other.
let peerProtocolVersion: UInt32 = 2

extension Strata_V1_PeerIdentity {
    /// Describes this node as far as `disclosure` allows. With `.nothing`, only the protocol version is set.
    init(_ directory: PeerDirectory, _ disclosure: PeerDisclosure) {
        self.init()
        protocolVersion = peerProtocolVersion
        guard let view = directory.view(disclosure) else { return }
        featureLevel = directory.featureLevel
        let tcpAddress = directory.tcpAddress
        (tcpHost, tcpPort) = (tcpAddress.host, UInt32(tcpAddress.port))
        nodeID = view.member.name
        incarnation = view.member.incarnation
        address = view.member.address
        clusterID = view.clusterID ?? ""
        raftID = view.member.id.rawValue
        joining = view.isJoining
        runNumber = view.run?.number ?? 0
        runNonce = view.run?.nonce ?? 0
        earlierNonces = view.run?.earlier ?? []
        members = view.members.map { Strata_V1_PeerMember($0) }
        founders = view.founders.map { Strata_V1_PeerMember($0) }
        expectedMembers = UInt32(view.expected)
        heartbeatMilliseconds = UInt32(clamping: directory.timing.heartbeatMilliseconds)
        electionMilliseconds = UInt32(clamping: directory.timing.electionMilliseconds)
    }

    package var view: PeerView {
        var view = PeerView(
            member: Member(id: NodeID(raftID), name: nodeID, incarnation: incarnation, address: address),
            clusterID: clusterID.isEmpty ? nil : clusterID, members: members.map(\.member),
            expected: Int(expectedMembers), founders: founders.map(\.member))
        view.isJoining = joining
        view.run = runNumber == 0 ? nil : NodeRun(number: runNumber, nonce: runNonce, earlier: earlierNonces)
        return view
    }

    /// The reason to refuse a sender with another protocol version; nil if the versions match.
    var versionRefusal: String? {
        protocolVersion == peerProtocolVersion
            ? nil
            : "it speaks version \(protocolVersion) of the peer protocol, this node version \(peerProtocolVersion)"
    }

    /// The reason to refuse a sender that is older than the release before this one; nil if it is not. Both nodes log
    /// the text, so it must make sense to each.
    var releaseRefusal: String? {
        featureLevel >= FeatureLevel.oldest
            ? nil
            : "\(nodeID.excerpt) supports feature level \(featureLevel), but a node of level "
                + "\(FeatureLevel.supported) talks only to nodes of level \(FeatureLevel.oldest) or higher; "
                + FeatureLevel.upgradeAdvice
    }

    /// The reason to refuse a sender that doesn't support the cluster's feature level; nil if it does.
    func featureRefusal(_ level: UInt32) -> String? {
        featureLevel >= level
            ? nil
            : "it can read commands of feature level \(featureLevel), the cluster uses those of level \(level); "
                + "upgrade it, or start it without --feature-level"
    }

    /// Whether the sender identifies itself.
    var hasName: Bool { !nodeID.isEmpty && !incarnation.isEmpty && raftID != 0 }

    /// The reason to refuse a malformed or incompatible identity, regardless of the membership.
    var formRefusal: PeerRefusalReason? {
        (versionRefusal ?? (hasName ? boundsRefusal ?? releaseRefusal : "it does not say who it is")).map {
            PeerRefusalReason(why: $0, told: $0)
        }
    }

    /// The reason to refuse an identity that exceeds a limit or has inconsistent member lists.
    var boundsRefusal: String? {
        if tcpPort > UInt32(UInt16.max) {
            return "it names port \(tcpPort) for its TCP transport, but the highest port is 65535"
        }
        guard runNumber <= NodeRun.numberMax, earlierNonces.count <= NodeRun.earlierMax else {
            return "it reports more starts of its data folder than a handshake may hold"
        }
        guard max(members.count, founders.count) <= PeerLimits.handshakeMembersMax else {
            return "it names more than \(PeerLimits.handshakeMembersMax) members"
        }
        let texts = [nodeID, incarnation, address, clusterID, tcpHost] + (members + founders).flatMap(\.texts)
        guard texts.allSatisfy({ $0.utf8.count <= PeerLimits.handshakeTextBytesMax }) else {
            return "its handshake has a name or an address of more than \(PeerLimits.handshakeTextBytesMax) bytes"
        }
        for list in [members, founders] {
            guard !list.contains(where: { $0.raftID == 0 }), Set(list.map(\.raftID)).count == list.count,
                Set(list.map(\.nodeID)).count == list.count
            else { return "it names a member twice, or one without a Raft id" }
        }
        return nil
    }
}

extension Strata_V1_PeerMember {
    fileprivate var texts: [String] { [nodeID, incarnation, address] }

    init(_ member: Member) {
        self.init()
        raftID = member.id.rawValue
        nodeID = member.name
        incarnation = member.incarnation
        address = member.address
    }

    package var member: Member {
        Member(id: NodeID(raftID), name: nodeID, incarnation: incarnation, address: address)
    }
}

extension Strata_V1_PeerIdentity {
    /// The reason to refuse a sender whose timing differs from `own`.
    func timingRefusal(_ own: PeerTiming) -> PeerRefusalReason? {
        guard
            Int(heartbeatMilliseconds) != own.heartbeatMilliseconds
                || Int(electionMilliseconds) != own.electionMilliseconds
        else { return nil }
        let text =
            "it was started with --heartbeat-interval \(heartbeatMilliseconds) and --election-timeout "
            + "\(electionMilliseconds), this node with \(own.heartbeatMilliseconds) and \(own.electionMilliseconds): "
            + "these "
            + "are equal on all members; to change them, stop all members and start all with the new ones"
        return PeerRefusalReason(why: text, told: text)
    }
}

// What a certificate entitles a peer to, and when the connections of a removed member end. No socket and no clock.
import Cluster
import Raft
import SuiteTraits
import Synchronization
import Testing

@testable import FrontEndKit
@testable import PeerNetworking
@testable import ServerConfig

@Suite(.shared) struct PeerTrustTests {
    private let a = Member(name: "a", incarnation: "1", address: "a:1")
    private let b = Member(name: "b", incarnation: "2", address: "b:1")
    private let gone = Member(name: "gone", incarnation: "3", address: "gone:1")
    private let back = Member.joining(name: "gone", incarnation: "4", address: "gone:1")

    private func cluster(_ members: Member...) -> FormedCluster {
        let membership = ClusterMembership(version: 1, members: members.map { ClusterMember($0) }, removed: [gone])
        return FormedCluster(id: "c", founders: [a, b, gone], membership: membership)
    }

    @Test(arguments: TLSMode.allCases) func onlyItsOwnNodeCertificateProvesAName(mode: TLSMode) {
        let certificates: [CertificateIdentity?] = [nil, .user("a"), .node("b"), .node("a")]
        for certificate in certificates {
            let trust = PeerTrust(mode: mode, isEncrypted: true, certificate: certificate)
            let refusals = [
                trust.refusal(ofClaim: a, in: nil), trust.refusal(ofLaneFrom: a, in: cluster(a, b)),
                trust.refusal(asAnswerFor: "a", in: nil),
            ]
            let expected = certificate == .node("a") ? 0 : 3
            #expect(refusals.compactMap { $0 }.count == expected)
        }
        let isAccepted = PeerTrust(mode: mode, isEncrypted: false, certificate: nil) == .unverified
        #expect(isAccepted == (mode != .require))
    }

    @Test func aNodeCannotSpeakUnderAnothersNumber() {
        var forged = a
        forged.id = b.id
        #expect(PeerTrust.node("a").refusal(ofLaneFrom: forged, in: cluster(a, b)) != nil)
        #expect(PeerTrust.node("a").refusal(ofLaneFrom: forged, in: nil) != nil)
    }

    @Test func aRemovedNameIsRefusedUntilItIsAddedAgain() {
        let trust = PeerTrust.node("gone")
        #expect(trust.refusal(asAnswerFor: nil, in: cluster(a, b)) != nil)
        #expect(!trust.mayDismiss(from: cluster(a, b)))
        #expect(PeerTrust.node("a").mayDismiss(from: cluster(a, b)))
        #expect(trust.refusal(ofClaim: back, in: cluster(a, b)) == nil)
        #expect(trust.refusal(asAnswerFor: nil, in: cluster(a, b, back)) == nil)
        // The old data folder gets as far as the directory, which tells it of its removal.
        #expect(trust.refusal(ofClaim: gone, in: cluster(a, b, back)) == nil)
    }

    @Test func onlyAMemberThatStaysUnneededIsCutOff() {
        let connections = OpenPeerConnections()
        let closed = Mutex<[String]>([])
        for member in [a, gone] { _ = connections.add(member.id) { closed.withLock { $0.append(member.name) } } }
        _ = connections.check(unneeded: [gone.id])
        _ = connections.check(unneeded: [])
        for _ in 1..<OpenPeerConnections.farewellChecks { #expect(connections.check(unneeded: [gone.id]).isEmpty) }
        #expect(connections.check(unneeded: [gone.id]) == [gone.id])
        let names = closed.withLock { $0 }
        #expect(names == ["gone"])
    }

    @Test func aBrokenConnectionIsNoRefusal() {
        #expect(PeerDial.refusal(inTLSError: "uncleanShutdown") == nil)
        let why = PeerDial.refusal(inTLSError: "OPENSSL_internal:TLSV1_ALERT_UNKNOWN_CA at tls_record.cc")
        #expect(why?.contains("alert unknown_ca;") == true)
    }
}

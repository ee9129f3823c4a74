// The TCP transport with TLS over real sockets: queues are bounded, batches arrive in order, disconnects are reported,
// and both sides refuse a wrong certificate.
import Crypto
import Foundation
import Logging
import NIOCore
import NIOPosix
import Raft
import StrataClient
import StrataProtocol
import SuiteTraits
import SwiftASN1
import TestSupport
import Testing
import X509

@testable import Cluster
@testable import FrontEndKit
@testable import PeerNetworking
@testable import ServerConfig

@Suite(.exclusive) struct EncryptedLaneTests {
    private let members = ["a", "b", "c"].map { Member(name: $0, incarnation: $0, address: "\($0):1") }
    private let authorityKey = Certificate.PrivateKey(P256.Signing.PrivateKey())
    private let loop = MultiThreadedEventLoopGroup.singleton.next()
    private let inbox = HostInbox(wake: {}, takeTurn: {})

    private func directory(of member: Member, certifiedAs name: String) throws -> PeerDirectory {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        let authority = try DistinguishedName { CommonName("authority") }
        func issue(_ subject: DistinguishedName, _ key: Certificate.PrivateKey, _ kind: BasicConstraints) throws
            -> String
        {
            try Certificate(
                version: .v3, serialNumber: .init(), publicKey: key.publicKey, notValidBefore: Date() - 3600,
                notValidAfter: Date() + 3600, issuer: authority, subject: subject, signatureAlgorithm: .ecdsaWithSHA256,
                extensions: Certificate.Extensions { Critical(kind) }, issuerPrivateKey: authorityKey
            ).serializeAsPEM().pemString
        }
        func store(_ file: String, _ text: String) throws -> String {
            try text.write(toFile: "\(folder.path)/\(file)", atomically: false, encoding: .utf8)
            return "\(folder.path)/\(file)"
        }
        let key = P256.Signing.PrivateKey()
        let subject = try DistinguishedName {
            OrganizationalUnitName(CertificateIdentity.nodeUnit)
            CommonName(name)
        }
        let settings = try TLSSettings(
            certificate: store("node", issue(subject, .init(key), .notCertificateAuthority)),
            key: store("key", key.pemRepresentation),
            authority: store("ca", issue(authority, authorityKey, .isCertificateAuthority(maxPathLength: nil))))
        return PeerDirectory(
            member: member, expected: 3, formed: FormedCluster(id: "c", members: members),
            certificates: try NodeCertificates(settings, node: nil))
    }

    /// Opens the lanes of a caller to the member a.
    private func withLanes(from caller: PeerDirectory, _ dial: PeerDial, _ body: (TCPPeerChannel) async throws -> Void)
        async throws
    {
        let own = try directory(of: members[0], certifiedAs: "a")
        let listener = try await TCPPeerListener(
            host: "127.0.0.1", port: 0, directory: own, inbox: inbox,
            connections: ConnectionGate(certificates: own.certificates, isSecured: true), group: .ofTests,
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        // A listener whose task is cancelled closes its port.
        defer { Task { try await listener.run() }.cancel() }
        let lanes = try await TCPPeerChannel(
            host: "127.0.0.1", port: listener.port, identity: Strata_V1_PeerIdentity(caller, .itself), dial: dial,
            group: loop, liveness: SocketLiveness(connectTimeout: .seconds(60), unacknowledgedMax: .seconds(60)))
        try await body(lanes)
    }

    /// Waits for events of the host. Returns the size of each batch, and -1 for a lost connection.
    private func events(_ count: Int) async throws -> [Int] {
        var sizes: [Int] = []
        _ = try await until {
            let events = inbox.drain()
            for event in events.control + events.bulk {
                if case .received(_, let batch) = event { sizes.append(batch.byteCount) }
                if case .disconnected = event { sizes.append(-1) }
            }
            return sizes.count >= count
        }
        return sizes
    }

    @Test func snapshotsAreBoundedAndInOrderAndEachEndIsReported() async throws {
        let caller = try directory(of: members[1], certifiedAs: "b")
        try await withLanes(from: caller, PeerDial(caller, to: "a")) { lanes in
            let running = Task { try await lanes.run() }
            let sizes = (0..<20).map { PeerLimits.waitingBytesMax(.snapshot) / 16 - $0 }
            // On the lane's own event loop, so that nothing is written meanwhile.
            try await loop.submit {
                for size in sizes { lanes.push(PeerBatch([UInt8](repeating: 0xff, count: size)), lane: .snapshot) }
            }.get()
            #expect(lanes.dropped == 4)
            #expect(try await events(16) == Array(sizes.prefix(16)))
            for lane in PeerLane.allCases { lanes.push(PeerBatch([1, 2, 3]), lane: lane) }
            #expect(try await events(3) == [3, 3, 3])
            running.cancel()
            try await running.value
            #expect(try await events(3) == [-1, -1, -1])
        }
    }

    @Test(arguments: [PeerLane.control, .bulk])
    func recordsOfTheSendingThreadAndOfTheLoopKeepTheirOrder(lane: PeerLane) async throws {
        let caller = try directory(of: members[1], certifiedAs: "b")
        try await withLanes(from: caller, PeerDial(caller, to: "a")) { lanes in
            // With the loop busy the socket fills, so that a direct write is cut short.
            let sizes = (0..<120).map { $0.isMultiple(of: 7) && $0 > 90 ? BulkLane.directBytesMax + $0 : 8000 + $0 }
            try await loop.submit {
                for size in sizes { lanes.push(PeerBatch([UInt8](repeating: 0xff, count: size)), lane: lane) }
            }.get()
            var received: [Int] = []
            while received.reduce(0, +) < sizes.reduce(0, +), !received.contains(-1) {
                let more = try await events(1)
                try #require(!more.isEmpty)
                received += more
            }
            // The control lane joins the batches that wait.
            #expect(
                lanes.dropped == 0
                    && (lane == .control ? received.reduce(0, +) == sizes.reduce(0, +) : received == sizes))
        }
    }

    @Test func aLaneToAnotherNodeDoesNotOpen() async throws {
        let caller = try directory(of: members[1], certifiedAs: "b")
        let dial = PeerDial(caller, to: "c")
        await #expect(throws: (any Error).self) { try await withLanes(from: caller, dial) { _ in } }
        #expect(dial.refusal?.reason == "it has the certificate of a, not that of c")
    }

    @Test func aCallerWithAnothersCertificateIsCutOff() async throws {
        let caller = try directory(of: members[1], certifiedAs: "c")
        let dial = PeerDial(caller)
        // The first lane may be closed before the last one is open.
        try? await withLanes(from: caller, dial) { lanes in
            lanes.push(PeerBatch([1, 2, 3]), lane: .control)
            try await lanes.run()
        }
        #expect(dial.trust == .node("a"))
        #expect(inbox.drain().control.isEmpty)
    }
}

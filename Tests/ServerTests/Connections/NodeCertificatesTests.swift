// A node reports bad certificates and unsafe listeners at its start. A reload never replaces good files with bad ones.
import ArgumentParser
import Crypto
import CryptoExtras
import Foundation
import SuiteTraits
import SwiftASN1
import Testing
import X509

@testable import FrontEndKit
@testable import ServerCommands
@testable import ServerConfig

@Suite(.shared) struct NodeCertificatesTests {
    private let authority: IssuingAuthority
    private let foreign: IssuingAuthority

    init() throws { (authority, foreign) = (try IssuingAuthority(), try IssuingAuthority()) }

    private func problem(_ body: () throws -> Any) -> String {
        do { _ = try body() } catch { return "\(error)" }
        return ""
    }

    @Test func wrongFilesAreNamed() throws {
        let (good, other) = (try authority.issue("n1"), try foreign.issue("n1"))
        let cases: [(TLSSettings, String, String)] = [
            (.init(certificate: good.certificate, key: "/nowhere", authority: good.authority), "n1", "can't be read"),
            (.init(certificate: good.certificate, key: other.key, authority: good.authority), "n1", "does not match"),
            (.init(certificate: good.certificate, key: good.key, authority: other.authority), "n1", "no authority"),
            (.init(certificate: good.key, key: good.key, authority: good.authority), "n1", "no usable certificate"),
            (good, "n2", "CN=n2"), (try authority.issue("old", days: -1), "old", "expired"),
            (try authority.issue("ada", unit: "people"), "ada", "OU=strata-node"),
        ]
        for (files, node, words) in cases {
            let message = problem { try NodeCertificates(files, node: node) }
            #expect(message.contains(words))
        }
    }

    @Test func onlyGoodFilesReplaceTheOldOnes() throws {
        let certificates = try NodeCertificates(authority.issue("n1"), node: nil)
        let first = certificates.current.expiry
        #expect(certificates.reload() == .unchanged)
        try authority.issue("n1", days: -1)
        #expect("\(certificates.reload())".contains("expired"))
        #expect(certificates.reload() == .unchanged && certificates.current.expiry == first)
        try authority.issue("n1", days: 2)
        #expect(certificates.reload() == .reloaded && certificates.current.expiry > first)
    }

    @Test func certificatesThatNobodyCouldConnectWithAreRefusedEverywhere() throws {
        let files = try authority.issue("n1")
        let certificates = try NodeCertificates(files, node: "n1")
        let first = certificates.current.files
        let line = ["--tls-certificate", files.certificate, "--tls-key", files.key, "--tls-authority", files.authority]
        let configuration = try NodeOptions.parse(line).sources(environment: [:]).effective().configuration()
        let usual = Certificate.PrivateKey(P256.Signing.PrivateKey())
        let rsa = Certificate.PrivateKey(try _RSA.Signing.PrivateKey(keySize: .bits2048))
        let unknown = Certificate.Extension(oid: [1, 3, 6, 1, 4, 1, 32473, 1], critical: true, value: [5, 0])
        let cases: [(Certificate.PrivateKey, Certificate.Extensions, String)] = [
            (.init(Curve25519.Signing.PrivateKey()), .init(), "Ed25519"),
            (.init(P521.Signing.PrivateKey()), .init(), "P-521"),
            (usual, try .init { KeyUsage(keyEncipherment: true) }, "digitalSignature"),
            (usual, try .init { try ExtendedKeyUsage([.serverAuth]) }, "clientAuth"),
            // The TLS library loads this one, and refuses it only in a handshake.
            (rsa, try .init { KeyUsage(keyEncipherment: true) }, "digitalSignature"),
            (usual, try .init([unknown]), "trial handshake"),
        ]
        for (key, extensions, words) in cases {
            try authority.issue("n1", key: key, extensions)
            #expect("\(certificates.reload())".contains(words))
            #expect(certificates.current.files == first)
            #expect(problem { try NodeCertificates(files, node: "n1") }.contains(words))
            #expect(DoctorFinding.certificates(of: configuration).map(\.verdict) == [.bad])
        }
        try authority.issue("n1", key: .init(P384.Signing.PrivateKey()), .init())
        #expect("\(certificates.reload(now: Date(timeIntervalSinceNow: -1_000_000)))".contains("not valid before"))
        #expect(certificates.reload() == .reloaded)
        #expect(DoctorFinding.certificates(of: configuration).map(\.verdict) == [.good])
    }

    @Test func halfWrittenAuthoritiesAreRefused() throws {
        let files = try authority.issue("n1")
        let certificates = try NodeCertificates(files, node: "n1")
        let own = try String(contentsOfFile: files.authority, encoding: .utf8) + "\n"
        let other = try String(contentsOfFile: foreign.issue("n1").authority, encoding: .utf8)
        for length in [1, 12, 27, 28, 100, other.count - 3] {
            try (own + other.prefix(length)).write(toFile: files.authority, atomically: false, encoding: .utf8)
            #expect(certificates.reload() != .reloaded, "\(length) bytes of the second authority")
        }
        try (own + other).write(toFile: files.authority, atomically: false, encoding: .utf8)
        #expect(certificates.reload() == .reloaded)
    }

    @Test func aNewCertificateKeepsTheHostThatClientsAreSentTo() throws {
        func issue(_ hosts: GeneralName...) throws {
            try authority.issue("n1", key: .init(P256.Signing.PrivateKey()), .init { SubjectAlternativeNames(hosts) })
        }
        let files = try authority.issue("n1")
        try issue(.dnsName("n1.example"), .ipAddress(ASN1OctetString(contentBytes: [127, 0, 0, 1])))
        let certificates = try NodeCertificates(files, node: "n1")
        try issue(.dnsName("n2.example"))
        for host in ["n1.example", "127.0.0.1"] {
            #expect("\(certificates.reload(host: host))".contains("does not name \(host)"))
        }
        try issue(.dnsName("*.example"))
        #expect(certificates.reload(host: "N1.example") == .reloaded)
    }

    @Test func onlyASecuredNodeListensBeyondLoopback() {
        let tls = "--tls-certificate c --tls-key k --tls-authority a"
        let cases = [
            "--address 127.0.0.2:1 --http localhost:2": "", "--resp 0.0.0.0:1": "--insecure-listen",
            "--http [::]:1": "--insecure-listen", "--address 0.0.0.0:1 --insecure-listen": "",
            "--address 0.0.0.0:1 \(tls)": "", "--address 0.0.0.0:1 \(tls) --tls-mode prefer": "--tls-mode require",
            "--address 0.0.0.0:1 \(tls) --auth-mode optional": "--auth-mode require", "--tls-mode allow": "--tls-key",
        ]
        for (line, words) in cases {
            let message = problem {
                try NodeOptions.parse(line.components(separatedBy: " ")).sources(environment: [:]).effective()
                    .configuration().checkExposure()
            }
            #expect(words.isEmpty ? message.isEmpty : message.contains(words), "\(line): \(message)")
        }
    }
}

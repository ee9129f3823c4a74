// A node reports bad certificates and unsafe listeners at its start. A reload never replaces good files with bad ones.
import ArgumentParser
import Foundation
import SuiteTraits
import Testing

@testable import FrontEndKit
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
            let sentence = problem { try NodeCertificates(files, node: node) }
            #expect(sentence.contains(words))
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

    @Test func onlyASecuredNodeListensBeyondLoopback() {
        let tls = "--tls-certificate c --tls-key k --tls-authority a"
        let cases = [
            "--address 127.0.0.2:1 --http localhost:2": "", "--resp 0.0.0.0:1": "--insecure-listen",
            "--http [::]:1": "--insecure-listen", "--address 0.0.0.0:1 --insecure-listen": "",
            "--address 0.0.0.0:1 \(tls)": "", "--address 0.0.0.0:1 \(tls) --tls-mode prefer": "--tls-mode require",
            "--address 0.0.0.0:1 \(tls) --auth-mode optional": "--auth-mode require", "--tls-mode allow": "--tls-key",
        ]
        for (line, words) in cases {
            let sentence = problem {
                try NodeOptions.parse(line.components(separatedBy: " ")).sources(environment: [:]).effective()
                    .configuration().checkExposure()
            }
            #expect(words.isEmpty ? sentence.isEmpty : sentence.contains(words), "\(line): \(sentence)")
        }
    }
}

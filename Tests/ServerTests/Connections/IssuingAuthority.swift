// Issues valid and invalid certificates for the TLS tests, in a temporary folder.
import Crypto
import Foundation
import SwiftASN1
import TestSupport
import X509

@testable import FrontEndKit
@testable import ServerConfig

struct IssuingAuthority {
    private let folder: TemporaryFolder
    private let key = Certificate.PrivateKey(P256.Signing.PrivateKey())
    private let name: DistinguishedName

    init() throws {
        folder = try TemporaryFolder()
        name = try DistinguishedName { CommonName("authority") }
        try sign(name, key, days: 30, .isCertificateAuthority(maxPathLength: nil), to: folder.path + "/ca.pem")
    }

    /// Writes a new key and its certificate, replacing earlier ones of that name.
    @discardableResult
    func issue(_ name: String, unit: String = CertificateIdentity.nodeUnit, days: Double = 1) throws -> TLSSettings {
        let files = TLSSettings(
            certificate: "\(folder.path)/\(name).pem", key: "\(folder.path)/\(name).key",
            authority: folder.path + "/ca.pem")
        let key = P256.Signing.PrivateKey()
        try key.pemRepresentation.write(toFile: files.key, atomically: false, encoding: .utf8)
        let subject = try DistinguishedName {
            OrganizationalUnitName(unit)
            CommonName(name)
        }
        try sign(subject, .init(key), days: days, .notCertificateAuthority, to: files.certificate)
        return files
    }

    /// Writes a node's files with a chosen key and extensions.
    func issue(_ name: String, key own: Certificate.PrivateKey, _ extensions: Certificate.Extensions) throws {
        try own.serializeAsPEM().pemString.write(
            toFile: "\(folder.path)/\(name).key", atomically: false, encoding: .utf8)
        let subject = try DistinguishedName {
            OrganizationalUnitName(CertificateIdentity.nodeUnit)
            CommonName(name)
        }
        try sign(subject, own, days: 1, .notCertificateAuthority, extensions, to: "\(folder.path)/\(name).pem")
    }

    private func sign(
        _ subject: DistinguishedName, _ own: Certificate.PrivateKey, days: Double, _ constraints: BasicConstraints,
        _ more: Certificate.Extensions = .init(), to path: String
    ) throws {
        var extensions = more
        try extensions.append(.init(constraints, critical: true))
        let certificate = try Certificate(
            version: .v3, serialNumber: .init(), publicKey: own.publicKey,
            notValidBefore: Date(timeIntervalSinceNow: -864_000),
            notValidAfter: Date(timeIntervalSinceNow: days * 86_400),
            issuer: name, subject: subject, signatureAlgorithm: .ecdsaWithSHA256,
            extensions: extensions, issuerPrivateKey: key)
        try certificate.serializeAsPEM().pemString.write(toFile: path, atomically: false, encoding: .utf8)
    }
}

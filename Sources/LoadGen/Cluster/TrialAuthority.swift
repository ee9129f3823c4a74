// A certificate authority for one embedded cluster. Its own key never leaves the process.
import Crypto
import Foundation
import LoadCore
import SwiftASN1
import X509

struct TrialAuthority {
    /// Certificates are valid this long before and after now, because chaos runs shift the nodes' clocks.
    private static let validSeconds = 10.0 * 365 * 86_400

    /// Only its owner can read it.
    let folder: String
    private let key = Certificate.PrivateKey(P256.Signing.PrivateKey())
    private let name: DistinguishedName

    /// The authority's certificate.
    var file: String { folder + "/ca.pem" }

    /// Creates the folder and ``file``.
    init(folder: String) throws {
        self.folder = folder
        name = try DistinguishedName { CommonName("LoadGen \(UUID())") }
        try FileManager.default.createDirectory(
            atPath: folder, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        let extensions = try Certificate.Extensions {
            Critical(BasicConstraints.isCertificateAuthority(maxPathLength: 0))
            Critical(KeyUsage(keyCertSign: true))
        }
        _ = try write(sign(name, key.publicKey, extensions), as: "ca.pem")
    }

    /// Writes a certificate and its key, and returns their paths.
    /// - Parameter hosts: the IPv4 addresses of a node; empty for a user.
    func issue(_ holder: String, hosts: [String] = []) throws -> (certificate: String, key: String) {
        let key = P256.Signing.PrivateKey()
        let subject = try DistinguishedName {
            if !hosts.isEmpty { OrganizationalUnitName("strata-node") }
            CommonName(holder)
        }
        let addresses = hosts.map { host in
            GeneralName.ipAddress(
                ASN1OctetString(contentBytes: host.split(separator: ".").compactMap { UInt8($0) }[...]))
        }
        let usage = try ExtendedKeyUsage(hosts.isEmpty ? [.clientAuth] : [.serverAuth, .clientAuth])
        let extensions = try Certificate.Extensions {
            Critical(KeyUsage(digitalSignature: true))
            usage
            if !hosts.isEmpty { SubjectAlternativeNames(addresses) }
        }
        return (
            try write(sign(subject, .init(key.publicKey), extensions), as: holder + ".pem"),
            try write(key.pemRepresentation, as: holder + ".key")
        )
    }

    /// Writes a file into the folder, and returns its path.
    func write(_ text: String, as name: String) throws(LoadGenError) -> String {
        let path = "\(folder)/\(name)"
        guard
            FileManager.default.createFile(
                atPath: path, contents: Data((text + "\n").utf8), attributes: [.posixPermissions: 0o600])
        else { throw .cluster("can't write \(path); run LoadGen in a folder you may write") }
        return path
    }

    private func sign(
        _ subject: DistinguishedName, _ publicKey: Certificate.PublicKey, _ extensions: Certificate.Extensions
    ) throws -> String {
        try Certificate(
            version: .v3, serialNumber: .init(), publicKey: publicKey, notValidBefore: Date() - Self.validSeconds,
            notValidAfter: Date() + Self.validSeconds, issuer: name, subject: subject,
            signatureAlgorithm: .ecdsaWithSHA256, extensions: extensions, issuerPrivateKey: key
        ).serializeAsPEM().pemString
    }
}

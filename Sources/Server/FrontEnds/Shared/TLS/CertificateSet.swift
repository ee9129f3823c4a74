// One version of a node's certificate, key and authorities, checked, with the TLS contexts that are made of them. Files
// that the node's peers would refuse must never become a set: the operator learns the reason here, in one message, and
// not from failed handshakes.
import Crypto
package import Foundation
import NIOCore
package import NIOSSL
import ServerConfig
import SwiftASN1
import UserInput
import X509

/// The content of a node's three PEM files.
package struct CertificateFiles: Equatable, Sendable {
    /// The largest file of certificates or of a key. With a larger one a node does not start, and a running node keeps
    /// its old files.
    static let fileBytesMax = 1024 * 1024

    package let certificate: [UInt8]
    package let key: [UInt8]
    package let authority: [UInt8]

    /// Reads the files, which blocks.
    init(_ settings: TLSSettings) throws(ServerError) {
        certificate = try Self.read(settings.certificate, .tlsCertificate)
        key = try Self.read(settings.key, .tlsKey)
        authority = try Self.read(settings.authority, .tlsAuthority)
    }

    private static func read(_ path: String, _ setting: Setting) throws(ServerError) -> [UInt8] {
        // Without O_NONBLOCK, a named pipe would hold this thread for ever.
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else {
            let reason = String(cString: strerror(errno))
            throw .configuration("\(setting.flag) \(path) can't be read: \(reason); check its path and its owner")
        }
        defer { close(descriptor) }
        let handle = FileHandle(fileDescriptor: descriptor, closeOnDealloc: false)
        guard let data = try? handle.read(upToCount: fileBytesMax + 1), (1...fileBytesMax).contains(data.count) else {
            throw .configuration("\(setting.flag) \(path) is not a file of 1 to \(fileBytesMax) bytes; give a PEM file")
        }
        let text: [UInt8]
        do throws(InputError) {
            text = try TextFile.decode(Array(data))
        } catch {
            throw .configuration("\(setting.flag) \(path) can't be read: \(error)")
        }
        guard !text.isEmpty else { throw .configuration("\(setting.flag) \(path) is empty; give a PEM file") }
        return text
    }
}

/// A node's certificate with its key, and the authorities that the node trusts.
package struct CertificateSet: Sendable {
    package let files: CertificateFiles
    /// The node that the certificate names.
    package let node: String
    /// When the first certificate between the node's own and its authority's expires.
    package let expiry: Date
    /// The alternative names of the node's certificate.
    private let hosts: [GeneralName]
    private let acceptingGRPC: NIOSSLContext
    private let acceptingHTTP: NIOSSLContext
    private let dialingGRPC: NIOSSLContext
    private let acceptingWithoutALPN: NIOSSLContext
    private let dialingWithoutALPN: NIOSSLContext

    /// - Parameter node: the name that the certificate must have; nil for any.
    init(_ files: CertificateFiles, settings: TLSSettings, node: String?, now: Date) throws(ServerError) {
        let source = "--tls-certificate \(settings.certificate)"
        let chain = try Self.parse(files.certificate, source)
        let roots = try Self.parse(files.authority, "--tls-authority \(settings.authority)")
        guard let key = try? NIOSSLPrivateKey(bytes: files.key, format: .pem) else {
            throw .configuration("--tls-key \(settings.key) holds no key; give one in PEM, without a passphrase")
        }
        self.files = files
        self.node = try Self.name(in: chain.parsed[0], expected: node, source)
        expiry = try Self.expiry(of: chain.parsed, roots: roots.parsed, now: now, source)
        hosts = (try? chain.parsed[0].extensions.subjectAlternativeNames).map { Array($0) } ?? []
        try Self.checkKey(of: chain.parsed[0], source)

        func context(_ verification: CertificateVerification, _ alpn: [String]) throws(ServerError) -> NIOSSLContext {
            var configuration = TLSConfiguration.makeServerConfiguration(
                certificateChain: chain.loaded.map { .certificate($0) }, privateKey: .privateKey(key))
            configuration.minimumTLSVersion = .tlsv13
            configuration.trustRoots = .certificates(roots.loaded)
            configuration.certificateVerification = verification
            configuration.applicationProtocols = alpn
            // Closing sends close_notify and does not wait for the other side's (RFC 8446 §6.1).
            configuration.shutdownTimeout = .zero
            do { return try NIOSSLContext(configuration: configuration) } catch {
                throw .configuration(
                    "--tls-key \(settings.key) does not match \(source) (\(error)); give the certificate's own key")
            }
        }
        acceptingWithoutALPN = try context(.optionalVerification, [])
        dialingWithoutALPN = try context(.noHostnameVerification, [])
        acceptingGRPC = try context(.optionalVerification, ["h2", "http/1.1"])
        acceptingHTTP = try context(.optionalVerification, ["http/1.1"])
        dialingGRPC = try context(.noHostnameVerification, ["h2"])
        let pairs = [
            (dialingWithoutALPN, acceptingWithoutALPN), (dialingGRPC, acceptingGRPC),
            (dialingWithoutALPN, acceptingHTTP),
        ]
        for (dialing, accepting) in pairs {
            guard let failure = TrialHandshake.failure(dialing: dialing, accepting: accepting) else { continue }
            throw .configuration(
                "\(source) fails a trial handshake (\(failure)); check it with `openssl verify -purpose sslserver`, "
                    + "and with `-purpose sslclient`")
        }
    }

    /// Whether a client that dials this host accepts the certificate (RFC 6125, section 6.4).
    func covers(host: String) -> Bool {
        var bytes: [UInt8]?
        // Unsafe: the addresses are C structures, which are copied at once.
        switch try? SocketAddress(ipAddress: host, port: 0) {
        case .v4(let address)?: bytes = withUnsafeBytes(of: address.address.sin_addr) { Array($0) }
        case .v6(let address)?: bytes = withUnsafeBytes(of: address.address.sin6_addr) { Array($0) }
        default: break
        }
        let name = host.lowercased()
        guard !hosts.isEmpty else { return bytes == nil && name == node.lowercased() }
        return hosts.contains { entry in
            switch entry {
            case .ipAddress(let address): bytes == Array(address.bytes)
            case .dnsName(let pattern):
                bytes == nil && [name, "*" + name.drop { $0 != "." }].contains(pattern.lowercased())
            default: false
            }
        }
    }

    /// The TLS context for the connections that a listener accepts. It verifies a client's certificate if the client
    /// has one.
    func serverContext(for listener: Advertised.Listener) -> NIOSSLContext {
        switch listener {
        case .grpc: acceptingGRPC
        case .http: acceptingHTTP
        case .resp, .peers: acceptingWithoutALPN
        }
    }

    /// The TLS context for connections to peers. Of the protocols in `alpn` it offers only `h2`: no listener for peers
    /// selects another.
    package func dialContext(alpn: [String]) -> NIOSSLContext { alpn.contains("h2") ? dialingGRPC : dialingWithoutALPN }

    /// Returns at least one certificate.
    private static func parse(
        _ bytes: [UInt8], _ source: String
    ) throws(ServerError) -> (loaded: [NIOSSLCertificate], parsed: [Certificate]) {
        guard let loaded = try? NIOSSLCertificate.fromPEMBytes(bytes), !loaded.isEmpty,
            let parsed = try? loaded.map({ try Certificate(derEncoded: $0.toDERBytes()) })
        else { throw .configuration("\(source) holds no usable certificate; give X.509 certificates in PEM") }
        // The parser takes the beginning of a BEGIN line for a comment.
        let lastLine = bytes.split { "\r\n".utf8.contains($0) }.last ?? []
        guard !"-----BEGIN CERTIFICATE-----".utf8.starts(with: lastLine) else {
            throw .configuration("\(source) ends within a certificate; write all of it, and rename it into place")
        }
        return (loaded, parsed)
    }

    /// Names the common reasons for a failed handshake, which the TLS library reports by numbers.
    private static func checkKey(of leaf: Certificate, _ source: String) throws(ServerError) {
        let isP521 = P521.Signing.PublicKey(leaf.publicKey) != nil
        if isP521 || Curve25519.Signing.PublicKey(leaf.publicKey) != nil {
            throw .configuration(
                "\(source) has a key of the kind \(isP521 ? "P-521" : "Ed25519"), which peers and many clients refuse; "
                    + "use P-256, P-384 or RSA")
        }
        if let usage = try? leaf.extensions.keyUsage, !usage.digitalSignature {
            throw .configuration(
                "\(source) needs digitalSignature in its key usage, because TLS 1.3 signs with the key")
        }
    }

    private static func name(in leaf: Certificate, expected: String?, _ source: String) throws(ServerError) -> String {
        guard case .node(let name) = CertificateIdentity(subject: leaf.subject), name == expected ?? name,
            Setting.id.problem(with: name) == nil
        else {
            throw .configuration(
                "\(source) names '\(leaf.subject)'; this node needs a certificate with "
                    + "OU=\(CertificateIdentity.nodeUnit) and CN=\(expected ?? "<the node's name>")")
        }
        if let uses = try? leaf.extensions.extendedKeyUsage, !uses.contains(.serverAuth) || !uses.contains(.clientAuth)
        {
            throw .configuration("\(source) needs both serverAuth and clientAuth as its extended key usage")
        }
        return name
    }

    /// Follows the signatures from the node's certificate to a self-signed authority, and checks the dates on the way.
    private static func expiry(
        of chain: [Certificate], roots: [Certificate], now: Date, _ source: String
    ) throws(ServerError) -> Date {
        var (current, expiry) = (chain[0], Date.distantFuture)
        for _ in 0..<chain.count + roots.count {
            guard now <= current.notValidAfter else {
                throw .configuration("\(source): '\(current.subject)' expired at \(current.notValidAfter); renew it")
            }
            guard now >= current.notValidBefore else {
                throw .configuration(
                    "\(source): '\(current.subject)' is not valid before \(current.notValidBefore); check the clock")
            }
            expiry = min(expiry, current.notValidAfter)
            if current.issuer == current.subject, roots.contains(current) { return expiry }
            let signed = current
            func issuer(among candidates: [Certificate]) -> Certificate? {
                candidates.filter {
                    $0.subject == signed.issuer && $0.publicKey.isValidSignature(signed.signature, for: signed)
                }
                .max { $0.notValidAfter < $1.notValidAfter }
            }
            guard let next = issuer(among: roots) ?? issuer(among: chain) else { break }
            current = next
        }
        throw .configuration("\(source) is signed by no authority in --tls-authority; add '\(current.issuer)' there")
    }
}

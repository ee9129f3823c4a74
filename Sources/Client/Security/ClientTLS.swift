// The client's side of TLS 1.3: which servers it trusts, and which certificate it shows. No public setting turns off
// the check of the server's certificate or of its name.
package import NIOCore
package import NIOSSL
internal import UserInput

/// The certificates of a client that speaks TLS. Several clients can share one value.
public struct ClientTLS: Hashable, Sendable {
    /// How long a closing connection waits for the server's last message. The calls on a dead connection fail only
    /// after this wait.
    private static let shutdownTimeout = TimeAmount.milliseconds(100)
    /// The size limit of a PEM file; a larger one is refused. A system's whole bundle of authorities is far smaller.
    private static let fileBytesMax: Int = 16 * 1024 * 1024

    /// The same settings for protocols other than gRPC.
    package let configuration: TLSConfiguration
    private let context: NIOSSLContext

    /// Reads the PEM files, once.
    /// - Parameters:
    ///   - authorityFile: the authorities that sign the servers' certificates; nil trusts the system's authorities.
    ///   - certificateFile: the client's certificate, whose common name is a user of the cluster.
    ///   - keyFile: the private key of that certificate.
    /// - Throws: ``ClientError/Code/invalid`` with the name of the file that can't be used.
    public init(
        authorityFile: String? = nil, certificateFile: String? = nil, keyFile: String? = nil
    ) throws(ClientError) {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.minimumTLSVersion = .tlsv13
        configuration.shutdownTimeout = Self.shutdownTimeout
        if let authorityFile { configuration.trustRoots = .certificates(try Self.certificates(in: authorityFile)) }
        if let certificateFile, let keyFile {
            configuration.certificateChain = try Self.certificates(in: certificateFile).map { .certificate($0) }
            guard let text = Self.text(of: keyFile), let key = try? NIOSSLPrivateKey(bytes: text, format: .pem)
            else {
                throw ClientError(.invalid, "no private key can be read from \(keyFile); give an unencrypted PEM file")
            }
            configuration.privateKey = .privateKey(key)
        } else if certificateFile != nil || keyFile != nil {
            throw ClientError(.invalid, "a client certificate needs its private key; give both files")
        }
        var grpc = configuration
        grpc.applicationProtocols = ["h2"]
        guard let context = try? NIOSSLContext(configuration: grpc) else {
            throw ClientError(.invalid, "TLS can't be set up; check that the key belongs to the certificate")
        }
        self.configuration = configuration
        self.context = context
    }

    /// For a node that calls another one over gRPC with its own context, which must offer `h2`.
    package init(context: NIOSSLContext) {
        configuration = .makeClientConfiguration()
        self.context = context
    }

    /// The text of a PEM file; nil if it is empty or can't be read.
    private static func text(of file: String) -> [UInt8]? {
        guard let text = try? TextFile.read(file, bytesMax: fileBytesMax), !text.isEmpty else { return nil }
        return text
    }

    private static func certificates(in file: String) throws(ClientError) -> [NIOSSLCertificate] {
        guard let text = Self.text(of: file), let certificates = try? NIOSSLCertificate.fromPEMBytes(text),
            !certificates.isEmpty
        else {
            throw ClientError(.invalid, "no certificate can be read from \(file); give a PEM file")
        }
        return certificates
    }

    /// Puts TLS first in the pipeline of a gRPC connection. Call it on the channel's event loop.
    /// - Returns: the handler that was added.
    @discardableResult
    package func secure(_ channel: any Channel, host: String) throws -> NIOSSLClientHandler {
        // An IP address is no server name (RFC 6066, section 3). NIOSSL compares it with the certificate's IP SANs.
        let isAddress = (try? SocketAddress(ipAddress: host, port: 0)) != nil
        let handler = try NIOSSLClientHandler(context: context, serverHostname: isAddress ? nil : host)
        try channel.pipeline.syncOperations.addHandler(handler, position: .first)
        return handler
    }

    /// Two values are equal when one is a copy of the other.
    public static func == (left: Self, right: Self) -> Bool { left.context === right.context }

    /// Hashes the identity that copies share.
    public func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(context)) }
}

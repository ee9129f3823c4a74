// TLS and credentials for the cluster under load. One process loads one cluster at a time, so all its clients and
// probes share them. A result stores the command line, with the user's name and the paths, but no secret.
package import ArgumentParser
import NIOSSL
package import StrataClient
import Synchronization

/// The flags for a secured cluster, as Server's commands have them.
package struct AccessOptions: ParsableArguments, SecurityFlags {
    @Flag(help: "Connect with TLS, and trust the system's authorities.")
    package var tls = false
    @Option(help: "Connect with TLS, and trust the authorities in this PEM file.")
    package var caFile: String?
    @Option(help: "A user's certificate, as a PEM file.")
    package var certFile: String?
    @Option(help: "The private key of that certificate, as a PEM file.")
    package var keyFile: String?
    @Option(help: "The user who signs in with a password.")
    package var user: String?
    @Option(help: "A file whose first line is that user's password.")
    package var passwordFile: String?
    @Option(help: "A file whose first line is a token.")
    package var tokenFile: String?

    package init() {}

    /// The flags that were given.
    package var arguments: [String] {
        let values: KeyValuePairs<String, String?> = [
            "ca-file": caFile, "cert-file": certFile, "key-file": keyFile, "user": user, "password-file": passwordFile,
            "token-file": tokenFile,
        ]
        return (tls ? ["--tls"] : []) + values.compactMap { name, value in value.map { "--\(name)=\($0)" } }
    }
}

/// The TLS settings and credentials of a client. The empty value connects in plain text, without credentials.
package struct ClusterAccess: Sendable {
    package private(set) var tls: ClientTLS?
    package var credentials: Credentials?
    /// The password of `credentials`, if it is not UTF-8.
    private var passwordBytes: [UInt8]?
    /// For RESP connections.
    private(set) var context: NIOSSLContext?
    /// For a load's own gRPC connections.
    private(set) var grpcContext: NIOSSLContext?
    /// The flags that give another LoadGen process the same access.
    package private(set) var arguments: [String] = []
    /// The security level, as a result's identity names it; nil without TLS.
    package private(set) var label: String?

    private static let shared = Mutex(ClusterAccess())

    /// The main thread sets it before the load begins.
    package static var current: ClusterAccess {
        get { shared.withLock { $0 } }
        set { shared.withLock { $0 = newValue } }
    }

    package init() {}

    /// Reads the files that the flags of ``AccessOptions`` name.
    /// - Parameter environment: the variables that stand in for flags; none for a cluster that LoadGen has started.
    package init(arguments: [String], environment: [String: String] = [:]) throws(LoadGenError) {
        self.arguments = arguments
        do {
            let flags = try SecuritySettings(AccessOptions.parse(arguments), environment: environment)
            let options = try flags.readOptions(environment: [:])
            tls = options.tls
            credentials = options.credentials
            passwordBytes = options.passwordBytes
            context = try options.tls.map { try NIOSSLContext(configuration: $0.configuration) }
            grpcContext = try options.tls.map { (tls: ClientTLS) -> NIOSSLContext in
                var configuration = tls.configuration
                configuration.applicationProtocols = ["h2"]
                return try NIOSSLContext(configuration: configuration)
            }
            let hasUser = options.credentials != nil || flags.certFile != nil
            if tls != nil { label = (hasUser ? SecurityLevel.full : .tls).rawValue }
        } catch {
            throw .usage("\(error)")
        }
    }

    /// The value of the `Authorization` header; nil without credentials.
    package var authorization: String? { credentials?.authorization(passwordBytes: passwordBytes) }

    /// False when the credentials would cross a network in plain text, or the token is malformed.
    package func mayConnect(to address: SocketAddress) -> Bool {
        guard let credentials else { return true }
        return (try? credentials.checkSending(to: address.host, isEncrypted: tls != nil)) != nil
    }

    /// A client of the cluster with this access.
    package func client(endpoints: [String], options: ClientOptions = ClientOptions()) throws(ClientError)
        -> StrataClient
    {
        var options = options
        options.tls = tls
        options.credentials = credentials
        options.passwordBytes = passwordBytes
        return try StrataClient(endpoints: endpoints, options: options)
    }

    /// As ``client(endpoints:options:)``, for callers that end the run when there is no client.
    package func connect(_ endpoints: [String], options: ClientOptions) throws(LoadGenError) -> StrataClient {
        try LoadGenError.wrapping(client(endpoints: endpoints, options: options)) { .cluster("\($0)") }
    }

    /// The first request of a RESP connection, whose answer shows that the connection is ready; nil if none is needed.
    var respGreeting: [UInt8]? {
        let words: [String]
        switch credentials {
        case .password(let user, let password): words = ["AUTH", user, password]
        case .token(let token): words = ["AUTH", token]
        case nil where tls != nil: words = ["PING"]
        case nil: return nil
        }
        var arguments = words.map { Array($0.utf8) }
        if let passwordBytes { arguments[arguments.count - 1] = passwordBytes }
        return arguments.reduce(into: Array("*\(words.count)\r\n".utf8)) { request, argument in
            request += "$\(argument.count)\r\n".utf8
            request += argument
            request += "\r\n".utf8
        }
    }
}

/// The values of `--security`.
package enum SecurityLevel: String, TypedArgument, Sendable {
    case off, tls, full
}

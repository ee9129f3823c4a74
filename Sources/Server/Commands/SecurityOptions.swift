// The flags with which a command reaches a secured node. None of them takes a secret: they name files.
import ArgumentParser
import ServerConfig
import StrataClient
import Synchronization

/// TLS and credentials of a command that calls a node.
struct SecurityOptions: ParsableArguments, SecurityFlags {
    /// The advice printed when authentication fails.
    static let credentialsAdvice = "check --token-file, --user with --password-file, or --cert-file with --key-file"

    /// Caches loaded options by flag values. A command may make several calls, and a pipe can be read only once.
    private static let loaded = Mutex<[[String?]: ClientOptions]>([:])

    @Flag(help: "Connect with TLS, and trust the system's authorities.")
    var tls = false
    @Option(help: "Connect with TLS, and trust the authorities in this PEM file.")
    var caFile: String?
    @Option(help: "A user's certificate, as a PEM file.")
    var certFile: String?
    @Option(help: "The private key of --cert-file, as a PEM file.")
    var keyFile: String?
    @Option(help: "The user whose password is in --password-file.")
    var user: String?
    @Option(help: "A file whose first line is the password of --user.")
    var passwordFile: String?
    @Option(help: "A file whose first line is a token.")
    var tokenFile: String?

    /// The default options of a client, with TLS and credentials.
    func clientOptions() throws(CommandError) -> ClientOptions {
        let flags = ["\(tls)", caFile, certFile, keyFile, user, passwordFile, tokenFile]
        if let options = Self.loaded.withLock({ $0[flags] }) { return options }
        do throws(ClientError) {
            let options = try readOptions()
            Self.loaded.withLock { $0[flags] = options }
            return options
        } catch {
            throw .usage(error.description)
        }
    }
}

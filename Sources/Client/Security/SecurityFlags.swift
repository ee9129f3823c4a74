// The meaning of the security flags that Server's commands and LoadGen share. Secrets come from files, never from
// arguments: every user of a machine can read those.
internal import Foundation
internal import UserInput

/// The security flags of a command line.
package protocol SecurityFlags {
    var tls: Bool { get }
    var caFile: String? { get }
    var certFile: String? { get }
    var keyFile: String? { get }
    var user: String? { get }
    var passwordFile: String? { get }
    var tokenFile: String? { get }
}

extension SecurityFlags {
    /// The longest password or token in the first line of a file. A longer one is refused.
    private static var secretBytesMax: Int { 4096 }

    /// Reads the files, and returns the default options with TLS and credentials.
    /// - Parameter environment: the variables that stand in for flags which are not given.
    package func readOptions(
        environment: [String: String] = ProcessInfo.processInfo.environment
    ) throws(ClientError) -> ClientOptions {
        let given = try SecuritySettings(self, environment: environment)
        var options = ClientOptions()
        if given.tls || given.caFile != nil || given.certFile != nil || given.keyFile != nil {
            options.tls = try ClientTLS(
                authorityFile: given.caFile, certificateFile: given.certFile, keyFile: given.keyFile)
        }
        switch (given.user, given.passwordFile, given.tokenFile) {
        case (nil, nil, nil): break
        case (let user?, let file?, nil):
            let bytes = try Self.secret(in: file)
            let text = String(validating: bytes, as: UTF8.self)
            options.credentials = .password(user: user, password: text ?? "")
            if text == nil { options.passwordBytes = bytes }
        case (nil, nil, let file?):
            guard let token = String(validating: try Self.secret(in: file), as: UTF8.self) else {
                throw ClientError(.invalid, "\(file) holds no token; a token is one word of ASCII characters")
            }
            options.credentials = .token(TypedValue.trimmed(token))
        default:
            throw ClientError(
                .invalid,
                "give either --user with --password-file, or --token-file; their variables are STRATA_USER, "
                    + "STRATA_PASSWORD_FILE and STRATA_TOKEN_FILE")
        }
        return options
    }

    /// The first line of a file, which may be a pipe, as `TextFile` decodes it.
    package static func secret(in file: String) throws(ClientError) -> [UInt8] {
        let line: [UInt8]
        do throws(InputError) {
            line = try TextFile.firstLine(file, bytesMax: secretBytesMax)
        } catch {
            throw ClientError(.invalid, error.description)
        }
        guard !line.isEmpty else {
            throw ClientError(.invalid, "the first line of \(file) must hold a secret of 1 to \(secretBytesMax) bytes")
        }
        return line
    }
}

/// The security flags of a command, completed from the environment.
package struct SecuritySettings: SecurityFlags {
    package private(set) var tls: Bool
    package private(set) var caFile: String?
    package private(set) var certFile: String?
    package private(set) var keyFile: String?
    package private(set) var user: String?
    package private(set) var passwordFile: String?
    package private(set) var tokenFile: String?

    /// A flag goes before its variable. If flags choose a password, a token or a certificate, the variables of the
    /// other two are ignored, so that the command never signs in as somebody else. An empty variable counts as unset.
    package init(_ flags: some SecurityFlags, environment: [String: String]) throws(ClientError) {
        func variable(_ name: String) -> String? {
            environment[name].flatMap { TypedValue.trimmed($0).isEmpty ? nil : $0 }
        }
        let hasPassword = flags.user != nil || flags.passwordFile != nil
        let hasCertificate = flags.certFile != nil || flags.keyFile != nil
        let isOpen = !hasPassword && !hasCertificate && flags.tokenFile == nil
        let isAsked: Bool
        do throws(InputError) {
            isAsked = try TypedValue.flag(flags.tls ? "true" : variable("STRATA_TLS") ?? "false")
        } catch {
            throw ClientError(.invalid, "the environment variable STRATA_TLS is not usable: \(error)")
        }
        tls = isAsked
        caFile = flags.caFile ?? variable("STRATA_CA_FILE")
        if hasCertificate || isOpen {
            certFile = flags.certFile ?? variable("STRATA_CERT_FILE")
            keyFile = flags.keyFile ?? variable("STRATA_KEY_FILE")
        } else if variable("STRATA_CERT_FILE") != nil {
            // The certificate is not shown, but the connection stays encrypted.
            tls = true
        }
        if hasPassword || isOpen {
            user = flags.user ?? variable("STRATA_USER").map(TypedValue.trimmed)
            passwordFile = flags.passwordFile ?? variable("STRATA_PASSWORD_FILE")
        }
        tokenFile = isOpen ? variable("STRATA_TOKEN_FILE") : flags.tokenFile
    }
}

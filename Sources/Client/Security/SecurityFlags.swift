// The meaning of the security flags that Server's commands and LoadGen share. Secrets come from files, never from
// arguments: every user of a machine can read those.
internal import Foundation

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
    /// The longest file with a password or a token.
    private static var secretBytesMax: Int { 4096 }

    /// Reads the files, and returns the default options with TLS and credentials.
    package func readOptions() throws(ClientError) -> ClientOptions {
        var options = ClientOptions()
        if tls || caFile != nil || certFile != nil || keyFile != nil {
            options.tls = try ClientTLS(authorityFile: caFile, certificateFile: certFile, keyFile: keyFile)
        }
        switch (user, passwordFile, tokenFile) {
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
            options.credentials = .token(token)
        default: throw ClientError(.invalid, "give either --user with --password-file, or --token-file")
        }
        return options
    }

    /// The first line of a file, which may be a pipe. The bytes may be in any encoding.
    package static func secret(in file: String) throws(ClientError) -> [UInt8] {
        guard let handle = FileHandle(forReadingAtPath: file) else {
            throw ClientError(.invalid, "\(file) can't be read; check its name and its permissions")
        }
        defer { try? handle.close() }
        let bytes = (try? handle.read(upToCount: secretBytesMax + 1)) ?? Data()
        let line = bytes.prefix { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") }
        guard (1...secretBytesMax).contains(line.count) else {
            throw ClientError(.invalid, "the first line of \(file) must hold a secret of 1 to \(secretBytesMax) bytes")
        }
        return Array(line)
    }
}

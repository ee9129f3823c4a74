// A node's TLS settings: three files and a mode. An incomplete set must be an error, and never mean "no TLS": a node
// that ignored a missing key would serve in plain text.

/// Whether a node with certificates still speaks plain text. A running cluster goes through the modes in this order.
package enum TLSMode: String, CaseIterable, Sendable {
    /// Accepts TLS and plain text on the same ports, and dials its peers in plain text.
    case allow
    /// Accepts both, and dials its peers with TLS.
    case prefer
    /// Speaks TLS only.
    case require
}

/// The paths of a node's PEM files, and its mode.
package struct TLSSettings: Hashable, Sendable {
    package var certificate: String
    package var key: String
    package var authority: String
    package var mode = TLSMode.require
}

extension TLSSettings {
    /// Nil when no setting of TLS is given.
    /// - Parameter text: the checked value of a setting.
    init?(_ text: (Setting) throws -> String?) throws {
        let files = [Setting.tlsCertificate, .tlsKey, .tlsAuthority]
        let paths = try files.compactMap(text)
        let mode = try text(.tlsMode).flatMap(TLSMode.init(rawValue:))
        if paths.isEmpty, mode == nil { return nil }
        guard paths.count == files.count else {
            let missing = try files.filter { try text($0) == nil }.map(\.flag).joined(separator: " and ")
            throw ServerError.configuration(
                "TLS needs \(missing) too; Scripts/dev-certs makes certificates for testing")
        }
        self.init(certificate: paths[0], key: paths[1], authority: paths[2], mode: mode ?? .require)
    }
}

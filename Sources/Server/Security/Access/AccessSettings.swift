// What a node is told about authentication, the audit log and rates. A node must never require credentials while it
// still accepts them in plain text.

/// Whether callers must say who they are. A running cluster goes through the modes in this order.
enum AuthMode: String, CaseIterable, Sendable {
    /// Credentials are ignored.
    case off
    /// Credentials are checked if they are given. A caller without any may do everything.
    case optional
    case require
}

/// The values of ``Setting/ofAccess``.
struct AccessSettings: Sendable {
    /// What one node, client or user may use in a second; 0 for no limit.
    struct Rate: Hashable, Sendable {
        var requests: UInt64 = 0
        var bytes: UInt64 = 0
    }

    var mode = AuthMode.off
    /// Holds the one-time token for the first administrator; nil if the node makes one.
    var bootstrapFile: String?
    /// Nil: no audit log.
    var auditFile: String?
    var nodeRate = Rate()
    var clientRate = Rate()
    var userRate = Rate()
    /// 0: no limit.
    var userConnectionsMax = 0
    /// The domain names, in lower case, that `Host` may hold besides local ones; nil for any. No flag sets them. The
    /// node derives them from its HTTP addresses when it is neither secured nor started with --insecure-listen.
    var hostNames: Set<String>?
}

extension AccessSettings {
    /// - Parameters:
    ///   - text: the checked value of a setting.
    ///   - data: the data folder.
    init(_ text: (Setting) throws -> String?, tls: TLSMode?, data: String) throws {
        func number(_ setting: Setting) throws -> UInt64 { try text(setting).flatMap { UInt64($0) } ?? 0 }
        self.init()
        mode = try text(.authMode).flatMap { AuthMode(rawValue: $0) } ?? (tls == .require ? .require : .off)
        guard mode != .require || tls == .require else {
            throw ServerError.configuration(
                "--auth-mode require needs TLS with --tls-mode require, or passwords would travel in plain text")
        }
        bootstrapFile = try text(.authBootstrapFile)
        auditFile = try text(.auditFile) ?? (mode == .off ? nil : data + "/audit.log")
        nodeRate = try .init(requests: number(.limitRequests), bytes: number(.limitBytes))
        clientRate = try .init(requests: number(.limitClientRequests), bytes: number(.limitClientBytes))
        userRate = try .init(requests: number(.limitUserRequests), bytes: number(.limitUserBytes))
        userConnectionsMax = Int(clamping: try number(.limitUserConnections))
    }
}

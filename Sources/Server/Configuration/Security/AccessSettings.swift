// A node's settings for authentication, the audit log and rate limits. A node must never require credentials while it
// still accepts them in plain text.

/// Whether callers must say who they are. A running cluster goes through the modes in this order.
package enum AuthMode: String, CaseIterable, Sendable {
    /// Credentials are ignored.
    case off
    /// Credentials are checked if they are given. A caller without any may do everything.
    case optional
    case require
}

/// The values of ``Setting/ofAccess``.
package struct AccessSettings: Sendable {
    /// The requests and bytes per second that one node, client or user may use; 0 for no limit.
    package struct Rate: Hashable, Sendable {
        package var requests: UInt64
        package var bytes: UInt64

        package init(requests: UInt64 = 0, bytes: UInt64 = 0) {
            self.requests = requests
            self.bytes = bytes
        }
    }

    package var mode: AuthMode
    /// Whether the mode is `off` only because `--auth-mode` was not given.
    package private(set) var isOffByDefault = false
    /// Holds the one-time token for the first administrator; nil if the node makes one.
    package var bootstrapFile: String?
    /// Nil: no audit log.
    package var auditFile: String?
    package var nodeRate = Rate()
    package var clientRate: Rate
    package var userRate: Rate
    /// 0: no limit.
    package var userConnectionsMax = 0
    /// The domain names, in lower case, that `Host` may hold besides local ones; nil for any. A node takes them from
    /// ``ServerConfiguration/acceptedHostNames`` once its addresses are settled.
    package var hostNames: Set<String>?

    package init(mode: AuthMode = .off, clientRate: Rate = Rate(), userRate: Rate = Rate()) {
        self.mode = mode
        self.clientRate = clientRate
        self.userRate = userRate
    }
}

extension AccessSettings {
    /// Why a node whose mode is off by default must not serve a cluster that has users.
    package static let usersWouldBeIgnored = ServerError.configuration(
        "the cluster has users, but this node would serve anybody without credentials; give --tls-certificate, "
            + "--tls-key and --tls-authority with --tls-mode require (Docs/Run/Security.md), or accept that with "
            + "--auth-mode off")

    /// - Parameters:
    ///   - text: the checked value of a setting.
    ///   - data: the data folder.
    package init(_ text: (Setting) throws -> String?, tls: TLSMode?, data: String) throws {
        func number(_ setting: Setting) throws -> UInt64 { try text(setting).flatMap { UInt64($0) } ?? 0 }
        self.init()
        let given = try text(.authMode).flatMap { AuthMode(rawValue: $0) }
        mode = given ?? (tls == .require ? .require : .off)
        isOffByDefault = given == nil && mode == .off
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

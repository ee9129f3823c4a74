// The settings of authentication, of the audit log, and of the rates that clients may use. None of them may hold a
// secret: other users of the machine can read a process's arguments.
package import ArgumentParser

extension Setting {
    static let authMode = Setting(
        "auth", "mode", kind: .word(AuthMode.allCases.map(\.rawValue)),
        standard: "require if TLS is required, else off",
        help:
            "Whether callers need credentials: off, optional or require. Use optional only while you secure a cluster: "
            + "it checks the credentials that are given, but a caller without any may do everything.")
    static let authBootstrapFile = Setting(
        "auth", "bootstrap", "file", kind: .text, standard: "the node makes <data>/bootstrap-token",
        help: "The file with the one-time token that creates the first administrator.")
    package static let auditFile = Setting(
        "audit", "file", kind: .text, standard: "<data>/audit.log; none without authentication",
        help: "Where administrative changes and refused attempts are written, as JSON lines.")
    static let limitRequests = Setting(
        "limit", "requests", kind: .number(0...UInt64(Int64.max), unit: "requests a second"), standard: "0",
        help: "Requests a second that this node allows all clients together; 0: no limit.")
    static let limitClientRequests = Setting(
        "limit", "client", "requests", kind: .number(0...UInt64(Int64.max), unit: "requests a second"), standard: "0",
        help: "Requests a second that this node allows one IP address; 0: no limit.")
    static let limitUserRequests = Setting(
        "limit", "user", "requests", kind: .number(0...UInt64(Int64.max), unit: "requests a second"), standard: "0",
        help: "Requests a second that this node allows one user; 0: no limit.")
    static let limitBytes = Setting(
        "limit", "bytes", kind: .number(0...UInt64(Int64.max), unit: "bytes a second"), standard: "0",
        help: "Bytes of requests and answers a second that this node allows all clients together; 0: no limit.")
    static let limitClientBytes = Setting(
        "limit", "client", "bytes", kind: .number(0...UInt64(Int64.max), unit: "bytes a second"), standard: "0",
        help: "Bytes of requests and answers a second that this node allows one IP address; 0: no limit.")
    static let limitUserBytes = Setting(
        "limit", "user", "bytes", kind: .number(0...UInt64(Int64.max), unit: "bytes a second"), standard: "0",
        help: "Bytes of requests and answers a second that this node allows one user; 0: no limit.")
    static let limitUserConnections = Setting(
        "limit", "user", "connections", kind: .number(0...10_000_000, unit: "connections"), standard: "0",
        help: "The most open connections of one user to this node; 0: no limit.")

    static let ofAccess = [
        authMode, authBootstrapFile, auditFile, limitRequests, limitClientRequests, limitUserRequests, limitBytes,
        limitClientBytes, limitUserBytes, limitUserConnections,
    ]
}

/// The flags of ``Setting/ofAccess``.
package struct AccessOptions: ParsableArguments {
    @Option(help: Setting.authMode.flagHelp) var authMode: String?
    @Option(help: Setting.authBootstrapFile.flagHelp) var authBootstrapFile: String?
    @Option(help: Setting.auditFile.flagHelp) package var auditFile: String?
    @Option(help: Setting.limitRequests.flagHelp) var limitRequests: String?
    @Option(help: Setting.limitClientRequests.flagHelp) var limitClientRequests: String?
    @Option(help: Setting.limitUserRequests.flagHelp) var limitUserRequests: String?
    @Option(help: Setting.limitBytes.flagHelp) var limitBytes: String?
    @Option(help: Setting.limitClientBytes.flagHelp) var limitClientBytes: String?
    @Option(help: Setting.limitUserBytes.flagHelp) var limitUserBytes: String?
    @Option(help: Setting.limitUserConnections.flagHelp) var limitUserConnections: String?

    package init() {}

    package var given: [(Setting, String?)] {
        [
            (.authMode, authMode), (.authBootstrapFile, authBootstrapFile), (.auditFile, auditFile),
            (.limitRequests, limitRequests), (.limitClientRequests, limitClientRequests),
            (.limitUserRequests, limitUserRequests), (.limitBytes, limitBytes), (.limitClientBytes, limitClientBytes),
            (.limitUserBytes, limitUserBytes), (.limitUserConnections, limitUserConnections),
        ]
    }
}

// The settings that all listeners share: TLS, the limits of connections, and whether a node without security may listen
// beyond loopback. Leaving one of them out must never open a node to the network.
package import ArgumentParser

extension Setting {
    package static let tlsCertificate = Setting(
        "tls", "certificate", kind: .text, standard: "none: no TLS",
        help: "PEM file with the node's certificate (OU=strata-node, CN=its name); read again when it changes.")
    package static let tlsKey = Setting(
        "tls", "key", kind: .text, standard: "none", help: "PEM file with the private key of the node's certificate.")
    package static let tlsAuthority = Setting(
        "tls", "authority", kind: .text, standard: "none",
        help: "PEM file with the authorities that sign the certificates of nodes and users.")
    static let tlsMode = Setting(
        "tls", "mode", kind: .word(TLSMode.allCases.map(\.rawValue)), standard: "require, with a certificate",
        help: "require accepts only TLS. While you move a cluster to TLS, allow and prefer accept plain text too; "
            + "allow connects to peers without TLS, and prefer with TLS.")
    static let insecureListen = Setting(
        "insecure", "listen", kind: .flag, standard: "false",
        help: "Listen beyond loopback without requiring TLS and credentials. Anybody who connects controls the cluster."
    )
    static let hostNames: Setting = Setting(
        "host", "names", kind: .hostNames, standard: "none",
        help: "Further names by which clients reach the node, separated by commas. Without required TLS, HTTP "
            + "refuses a name that is neither among these nor in the node's addresses.")
    static let limitConnections = Setting(
        "limit", "connections", kind: .number(0...10_000_000, unit: "connections"),
        standard: "\(ConnectionLimits().connectionsMax)",
        help: "The most open connections of clients on all listeners together; 0: no limit.")
    static let limitClientConnections = Setting(
        "limit", "client", "connections", kind: .number(0...10_000_000, unit: "connections"), standard: "0",
        help: "The most open connections from one IP address; 0: no limit.")

    package static let ofListeners = [
        tlsCertificate, tlsKey, tlsAuthority, tlsMode, insecureListen, hostNames, limitConnections,
        limitClientConnections,
    ]
}

/// The flags of ``Setting/ofListeners``.
package struct ListenerOptions: ParsableArguments {
    @Option(help: Setting.tlsCertificate.flagHelp) package var tlsCertificate: String?
    @Option(help: Setting.tlsKey.flagHelp) package var tlsKey: String?
    @Option(help: Setting.tlsAuthority.flagHelp) package var tlsAuthority: String?
    @Option(help: Setting.tlsMode.flagHelp) var tlsMode: String?
    @Flag(help: Setting.insecureListen.flagHelp) var insecureListen = false
    @Option(help: Setting.hostNames.flagHelp) var hostNames: String?
    @Option(help: Setting.limitConnections.flagHelp) var limitConnections: String?
    @Option(help: Setting.limitClientConnections.flagHelp) var limitClientConnections: String?

    package init() {}

    package var given: [(Setting, String?)] {
        [
            (.tlsCertificate, tlsCertificate), (.tlsKey, tlsKey), (.tlsAuthority, tlsAuthority), (.tlsMode, tlsMode),
            (.insecureListen, insecureListen ? "true" : nil), (.hostNames, hostNames),
            (.limitConnections, limitConnections), (.limitClientConnections, limitClientConnections),
        ]
    }
}

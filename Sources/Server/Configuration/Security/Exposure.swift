// How well a node's listeners are protected, and the rule that follows from it: a node that does not require both TLS
// and credentials must never listen beyond loopback, unless its operator has said so with `--insecure-listen`.
import NIOCore
package import Telemetry

/// A node's security settings, as `/status` and the metrics report them.
package struct Exposure: Hashable, Sendable {
    /// Nil without TLS.
    package let tls: TLSMode?
    /// The value of `--auth-mode`.
    package let auth: String
    /// The node is not secured, and may listen beyond loopback all the same.
    package let isInsecureListen: Bool

    package func write(to body: inout JSONText) {
        body.write("tls", tls?.rawValue ?? "off")
        body.write("auth", auth)
        body.write("insecureListen", isInsecureListen)
    }

    package func write(to text: inout PrometheusText) {
        text.family("strata_insecure_listen", .gauge, "1 when the node is not secured and runs with --insecure-listen.")
        text.sample("strata_insecure_listen", [], isInsecureListen ? 1 : 0)
    }
}

extension ServerConfiguration {
    /// Whether the node requires TLS and, except on public HTTP routes, credentials.
    package var isSecured: Bool { tls?.mode == .require && access.mode == .require }

    package var exposure: Exposure {
        Exposure(tls: tls?.mode, auth: access.mode.rawValue, isInsecureListen: allowsInsecureListen && !isSecured)
    }

    /// The value of ``AccessSettings/hostNames``. If TLS is required, the browser itself refuses a name that is not in
    /// the certificate. gRPC's port counts too, because it serves etcd's gateway.
    package var acceptedHostNames: Set<String>? {
        guard tls?.mode != .require else { return nil }
        let addresses = [address, http].compactMap(\.self) + advertised.addresses.values
        let names = hostNames + addresses.map(\.host) + [advertised.host].compactMap(\.self)
        return Set(names.map { ($0.hasSuffix(".") ? String($0.dropLast()) : $0).lowercased() })
    }

    /// Fails when a listener would be open to the network without security. May wait for the resolver.
    package func checkExposure() throws(ServerError) {
        if isSecured || allowsInsecureListen { return }
        // The peer port is bound on the host of `--address`.
        for (setting, address) in [(Setting.address, address), (.http, http), (.resp, resp)] {
            guard let address, !address.isLoopback else { continue }
            let remedy =
                tls == nil
                ? "--tls-certificate, --tls-key and --tls-authority" : "--tls-mode require and --auth-mode require"
            throw .configuration(
                "\(setting.flag) \(address) is beyond loopback, and anybody who reaches it would control the cluster; "
                    + "give \(remedy) (Docs/Run/Security.md), or accept that with --insecure-listen")
        }
    }
}

extension ListenAddress {
    /// Whether the address that a listener would bind is one of loopback. May wait for the resolver.
    package var isLoopback: Bool {
        guard let ip = try? SocketAddress.makeAddressResolvingHost(host, port: port).ipAddress else { return false }
        return ip == "::1" || ip.starts(with: "127.") || ip.starts(with: "::ffff:127.")
    }
}

// The addresses that this node advertises to peers and clients. Nobody can dial a wildcard (0.0.0.0, ::), so for such a
// listener the host comes from `--advertise`, or from the interface that routes to the peers. A wildcard must never be
// advertised to a cluster.
import Foundation
import UserInput

/// The value of `--advertise`: `node1.example`, `node1.example:9092`, `http=www.example:80,peers=10.0.0.1:7004`.
package struct Advertised: Hashable, Sendable {
    /// The listeners whose addresses are advertised.
    package enum Listener: String, CaseIterable, Sendable {
        /// The listener for clients, and for the handshakes of peers. The default for an entry that names no listener.
        case grpc
        case http, resp
        /// The framed TCP transport of peers.
        case peers
    }

    /// The host of the listeners that have no entry in `addresses`.
    package var host: String?
    package private(set) var addresses: [Listener: ListenAddress] = [:]

    init() {}

    /// Nil unless each item is `host`, `host:port` or `<listener>=host:port`, each listener once.
    init?(items: [String]) {
        for item in items {
            let parts = item.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
            let listener = parts.count == 1 ? .grpc : Listener(rawValue: TypedValue.word(parts[0]))
            guard let listener, let text = parts.last, addresses[listener] == nil else { return nil }
            if let address = try? ListenAddress(parsing: text) {
                guard address.isDialable else { return nil }
                addresses[listener] = address
                if parts.count == 1 {
                    guard host == nil else { return nil }
                    host = address.host
                }
            } else {
                // A host without a port: each listener keeps its own port.
                let name = TypedValue.endpoint(text).address
                var buffer = in6_addr()
                let isIPv6 = inet_pton(AF_INET6, name, &buffer) == 1
                guard parts.count == 1, host == nil,
                    let address = try? ListenAddress(parsing: isIPv6 ? "[\(name)]:1" : "\(name):1"),
                    address.isDialable
                else { return nil }
                host = address.host
            }
        }
    }

    /// Where others reach the listener that is bound at `bound`.
    package func address(of listener: Listener, bound: ListenAddress) -> ListenAddress {
        addresses[listener] ?? ListenAddress(host: host ?? bound.host, port: bound.port)
    }
}

/// Finds out by which address of this machine the peers may reach it.
enum ReachableHost {
    /// Returns the local address that routes to the first resolvable peer. Falls back to the address of the default
    /// route, then to the machine's host name.
    ///
    /// `wildcard` is the listener's bound address; an IPv4 wildcard restricts the search to IPv4. Nothing is sent to
    /// the peers. May block on the resolver.
    static func find(towards peers: [ListenAddress], wildcard: String) -> String {
        let family = wildcard == "0.0.0.0" ? AF_INET : AF_UNSPEC
        // Documentation addresses (RFC 5737, RFC 3849) belong to nobody and are routed like any external address.
        let outside = ["192.0.2.1", "2001:db8::1"].map { ListenAddress(host: $0, port: 9) }
        for target in peers + outside {
            let address = ResolvedAddress.all(of: target.host, port: target.port, family: family).first
            if let host = address?.source?.host { return host }
        }
        return ProcessInfo.processInfo.hostName
    }
}

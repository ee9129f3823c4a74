// Tells gRPC the IP addresses of a server's name, again whenever they change. gRPC's own resolver is not asked after a
// failed attempt to connect, so it would dial the old address of a restarted server for ever.
internal import GRPCCore
internal import GRPCNIOTransportHTTP2
internal import Synchronization

/// The target of one connection, and the sequence of its addresses.
final class NamedServer: ResolvableTarget, AsyncSequence, Sendable {
    /// How long calls wait for a name that has never been resolved. Then they fail, and can go to another server.
    private static let lookupWait = Duration.seconds(1)
    /// How soon the name is looked up after a dial.
    private static let pause = Duration.milliseconds(250)
    /// The time between lookups without a dial. The old address may answer because another server has it now.
    private static let refreshInterval = Duration.seconds(30)

    private let host: String
    private let port: Int
    private let names: HostNames
    private let hasDialled = Atomic<Bool>(false)

    init(host: String, port: Int, names: HostNames) {
        self.host = host
        self.port = port
        self.names = names
    }

    /// Reports an attempt to connect.
    func noteDial() { hasDialled.store(true, ordering: .relaxed) }

    func makeAsyncIterator() -> Iterator { Iterator(server: self) }

    struct Iterator: AsyncIteratorProtocol {
        let server: NamedServer
        var known: Set<String> = []

        /// Returns the first addresses, and then waits until they change.
        mutating func next() async throws -> NameResolutionResult? {
            while true {
                if !known.isEmpty { try await server.waitUntilDue() }
                let found = try await server.names.addresses(of: server.host, timeout: NamedServer.lookupWait)
                guard Set(found) != known else { continue }
                known = Set(found)
                let port = server.port
                let endpoint = Endpoint(
                    addresses: found.map {
                        $0.contains(":") ? .ipv6(host: $0, port: port) : .ipv4(host: $0, port: port)
                    })
                return NameResolutionResult(endpoints: [endpoint], serviceConfig: nil)
            }
        }
    }

    private func waitUntilDue() async throws {
        let due = ContinuousClock.now + Self.refreshInterval
        repeat {
            try await Task.sleep(for: Self.pause)
        } while !hasDialled.exchange(false, ordering: .relaxed) && .now < due
    }

    struct Resolvers: NameResolverFactory {
        func resolver(for target: NamedServer) -> NameResolver {
            let host = target.host.contains(":") ? "[\(target.host)]" : target.host
            return NameResolver(
                names: RPCAsyncSequence(wrapping: target), updateMode: .push, authority: "\(host):\(target.port)")
        }
    }
}

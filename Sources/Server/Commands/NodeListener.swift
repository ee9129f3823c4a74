// Finds the listener that a command needs from the address of another listener. The probes carry no credentials. The
// requests that follow them do, but never in plain text beyond loopback.
//
// Behind a tunnel or a mapped port, an advertised address may lead to another cluster. So it is used only if the same
// cluster answers there.
import FrontEndKit
import ServerConfig
import StrataClient

/// A listener whose protocol is known.
struct NodeListener: Sendable {
    enum Kind: String, Sendable {
        case grpc = "gRPC"
        case http = "HTTP"
        case resp = "RESP"
    }

    /// How long a probe waits. A command goes on without its answer.
    private static let probeTime: Duration = .seconds(1)
    private static let memberTime: Duration = .milliseconds(500)
    private static let questionTime: Duration = .seconds(5)

    let kind: Kind
    let address: ListenAddress
    private let options: ClientOptions

    /// Probes an address. Returns nil if nothing answers there in one of a node's protocols.
    static func at(_ address: ListenAddress, options: ClientOptions) async -> NodeListener? {
        let exchange = RawExchange(address: address, tls: options.tls, timeout: probeTime)
        let greeting = await exchange.send(HTTP2Greeting.bytes, protocols: ["h2", "http/1.1"]) {
            $0.count >= HTTP2Greeting.headBytes
        }
        guard let greeting else { return nil }
        if HTTP2Greeting.isSettings(greeting) { return NodeListener(kind: .grpc, address: address, options: options) }
        if greeting.first == UInt8(ascii: "-") { return NodeListener(kind: .resp, address: address, options: options) }
        let version: [UInt8] = Array("HTTP/1.".utf8)
        let request: [UInt8] = Array("GET /healthz HTTP/1.1\r\nHost: \(address)\r\nConnection: close\r\n\r\n".utf8)
        let answer = await exchange.send(request, protocols: ["http/1.1"]) { $0.count >= version.count }
        guard let answer, answer.starts(with: version) else { return nil }
        return NodeListener(kind: .http, address: address, options: options)
    }

    /// Returns gRPC addresses behind HTTP and RESP addresses. Returns nil if one of the addresses is a gRPC address
    /// itself, or if none is a node's.
    static func grpcAddresses(
        behind addresses: [ListenAddress], options: ClientOptions
    ) async throws(CommandError) -> [ListenAddress]? {
        let (answers, answer) = AsyncStream<NodeListener?>.makeStream()
        // The tasks aren't awaited: a silent node must not delay the command.
        for address in addresses {
            Task.detached { answer.yield(await NodeListener.at(address, options: options)) }
        }
        var listeners: [NodeListener] = []
        for await case let listener? in answers.prefix(addresses.count) {
            if listener.kind == .grpc { return nil }
            listeners.append(listener)
        }
        guard let last = listeners.popLast() else { return nil }
        for listener in listeners {
            if let found = try? await listener.grpcAddress() { return await listener.members(beside: found) }
        }
        do {
            return await last.members(beside: try await last.grpcAddress())
        } catch {
            throw last.failure(toFind: .grpc, error)
        }
    }

    /// Adds the other members that answer at once, so that a long command such as `lock` outlives one node.
    private func members(beside found: ListenAddress) async -> [ListenAddress] {
        let told = try? await ask(found) { try await $0.cluster(at: $1, within: Self.probeTime) }
        let others = (told?.members ?? []).compactMap { try? Self.dialable($0, toldBy: found) }.filter { $0 != found }
        return await withTaskGroup(of: ListenAddress?.self) { tasks in
            for other in others {
                tasks.addTask {
                    let id = try? await ask(other) { try await $0.clusterID(at: $1, within: Self.memberTime) }
                    return id == told?.id ? other : nil
                }
            }
            return await tasks.reduce(into: [found]) { if let other = $1 { $0.append(other) } }
        }
    }

    /// Returns the HTTP address of this node, or of the leader that a RESP listener names.
    func httpAddress() async throws -> ListenAddress {
        do {
            let grpc = try await grpcAddress()
            let (details, id) = try await ask(grpc) { client, at in
                (
                    try await client.describeNode(at: at, within: Self.questionTime),
                    try await client.clusterID(at: at, within: Self.questionTime)
                )
            }
            guard let http = details.listeners["http"] else { throw CommandError.failed("the node advertises none") }
            let found = try Self.dialable(http, toldBy: grpc)
            guard try await cluster(at: found).cluster == id else { throw Self.otherCluster(at: found) }
            return found
        } catch {
            throw failure(toFind: .http, error)
        }
    }

    private func ask<Value>(
        _ grpc: ListenAddress, _ question: (StrataClient, String) async throws -> Value
    ) async throws -> Value {
        let client = try StrataClient(endpoints: [grpc.description], options: options)
        do {
            let answer = try await question(client, grpc.description)
            await BrokerOptions.close(client)
            return answer
        } catch {
            await BrokerOptions.close(client)
            throw error
        }
    }

    private func cluster(at http: ListenAddress) async throws -> ClusterDocument {
        try await HTTPCall(address: http, options: options, mayRedirect: false).send("GET", "/cluster", body: nil)
    }

    private static func otherCluster(at address: ListenAddress) -> CommandError {
        .failed("it advertises \(address), where another cluster answers")
    }

    private func failure(toFind wanted: Kind, _ error: any Error) -> CommandError {
        .failed(
            "\(address) speaks \(kind.rawValue) and does not report a usable \(wanted.rawValue) address (\(error)); "
                + "give that address with --endpoint")
    }

    /// Returns the first advertised address at which this listener's cluster answers.
    private func grpcAddress() async throws -> ListenAddress {
        let told: (cluster: String, addresses: [String])
        switch kind {
        case .grpc: return address
        case .resp: told = try await leader()
        case .http:
            let document = try await cluster(at: address)
            told = (document.cluster, document.members.map(\.address))
        }
        let (answers, answer) = AsyncStream<Result<ListenAddress, any Error>>.makeStream()
        // The tasks aren't awaited: a silent member must not delay the command.
        for text in told.addresses {
            Task.detached {
                do {
                    let found = try Self.dialable(text, toldBy: address)
                    let id = try await ask(found) { try await $0.clusterID(at: $1, within: Self.questionTime) }
                    answer.yield(id == told.cluster ? .success(found) : .failure(Self.otherCluster(at: found)))
                } catch {
                    answer.yield(.failure(error))
                }
            }
        }
        var last: Result<ListenAddress, any Error> = .failure(CommandError.failed("it knows no members"))
        for await result in answers.prefix(told.addresses.count) {
            last = result
            if case .success = result { break }
        }
        return try last.get()
    }

    /// Asks a RESP listener for its cluster, and for the gRPC address of the keys' leader.
    private func leader() async throws -> (cluster: String, addresses: [String]) {
        try options.credentials?.checkSending(to: address.host, isEncrypted: options.tls != nil)
        let exchange = RawExchange(address: address, tls: options.tls, timeout: Self.questionTime)
        let answer = await exchange.send(signIn + Self.command([Array("INFO".utf8)]), protocols: []) {
            $0.last == UInt8(ascii: "\n") && Self.lines($0).contains { $0.hasPrefix("-") || $0.hasPrefix("healthy:") }
        }
        let lines = Self.lines(answer ?? [])
        if let refusal = lines.first(where: { $0.hasPrefix("-") }) {
            throw CommandError.failed(String(refusal.dropFirst().prefix(200)))
        }
        func field(_ name: String) -> String {
            String(lines.first { $0.hasPrefix(name + ":") }?.dropFirst(name.count + 1) ?? "")
        }
        guard !field("leader_address").isEmpty else { throw CommandError.failed("it knows no leader") }
        return (field("cluster_id"), [field("leader_address")])
    }

    /// RESP's AUTH command; empty without credentials.
    private var signIn: [UInt8] {
        let name: [UInt8] = Array("AUTH".utf8)
        switch options.credentials {
        case .password(let user, let password):
            return Self.command([name, Array(user.utf8), options.passwordBytes ?? Array(password.utf8)])
        case .token(let token): return Self.command([name, Array(token.utf8)])
        case nil: return []
        }
    }

    private static func command(_ words: [[UInt8]]) -> [UInt8] {
        var bytes: [UInt8] = Array("*\(words.count)\r\n".utf8)
        for word in words {
            bytes += "$\(word.count)\r\n".utf8
            bytes += word
            bytes += "\r\n".utf8
        }
        return bytes
    }

    private static func lines(_ bytes: [UInt8]) -> [Substring] {
        String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isNewline)
    }

    /// A single node that listens on all interfaces doesn't know its host. Uses the host that was asked instead.
    private static func dialable(_ text: String, toldBy asked: ListenAddress) throws -> ListenAddress {
        let told = try ListenAddress(parsing: text)
        guard told.isDialable else { return ListenAddress(host: asked.host, port: told.port) }
        guard asked.isLoopback || !told.isLoopback else {
            throw CommandError.failed("it advertises \(told), which only its own machine can reach")
        }
        return told
    }
}

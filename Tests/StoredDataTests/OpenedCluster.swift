// Today's Server on the data folders of a release, and the ways in which the comparisons call it.
import Foundation
import GRPCCore
import GRPCNIOTransportHTTP2Posix
import StrataClient
import TestSupport
import Testing

struct OpenedCluster {
    typealias Connection = GRPCClient<HTTP2ClientTransport.Posix>

    let nodes: [TestNode]
    let contents: Contents
    /// Calls as the administrator.
    let client: StrataClient

    /// A backup is restored on one node. Its counters jump, and its history begins anew.
    var isRestored: Bool { nodes.count == 1 }

    /// Starts the nodes on their folders, and runs `body` once they serve at their new addresses.
    static func open(
        _ cluster: TestCluster, engine: String, _ body: (OpenedCluster) async throws -> Void
    ) async throws {
        let contents = try Contents(folder: cluster.folder.path)
        var options = ClientOptions()
        options.requestTimeout = .seconds(60)
        if !contents.users.isEmpty { options.credentials = .token(contents.adminToken) }
        // Pinned peers are never dialled at their stored addresses, which are not this test's.
        let peers = cluster.nodes.map { "\($0.name)=127.0.0.1:\($0.grpc)" }.joined(separator: ",")
        for node in cluster.nodes {
            node.peers = []
            // Without TLS a node can't require credentials, but it checks those that are given.
            node.extraArguments = ["--engine", engine, "--auth-mode", contents.users.isEmpty ? "off" : "optional"]
            if cluster.nodes.count > 1 { node.extraArguments += ["--peers", peers] }
            try node.start()
        }
        let client = try StrataClient(endpoints: cluster.nodes.map { "127.0.0.1:\($0.grpc)" }, options: options)
        let opened = OpenedCluster(nodes: cluster.nodes, contents: contents, client: client)
        do {
            for node in cluster.nodes { try await opened.waitUntilServing(node) }
            try await body(opened)
        } catch {
            await client.close()
            throw TestFailure("\(error)\n" + cluster.nodes.map { "\($0.name): \($0.log.suffix(2_000))" }.joined())
        }
        await client.close()
    }

    private struct Overview: Decodable {
        struct Member: Decodable {
            var address: String
        }

        var members: [Member]
    }

    private func waitUntilServing(_ node: TestNode) async throws {
        let addresses = Set(client.endpoints)
        try await until("\(node.name) serves, and knows the members' addresses") {
            try node.curl("HOST/readyz").status == 200
                && Set(get(Overview.self, "/cluster", at: node).members.map(\.address)) == addresses
        }
    }

    /// Repeats `holds` until it is true. An error counts as false.
    func until(_ what: String, _ holds: () async throws -> Bool) async throws {
        let deadline = ContinuousClock.now + .seconds(60)
        var reason = ""
        while ContinuousClock.now < deadline {
            do {
                if try await holds() { return }
            } catch {
                reason = "; \(error)"
            }
            try await Task.sleep(for: .milliseconds(50))
        }
        throw TestFailure("not within 60 s: \(what)\(reason)")
    }

    // MARK: HTTP

    /// The options with which curl shows a token; none for an empty one.
    static func bearer(_ token: String) -> String { token.isEmpty ? "" : "-H 'Authorization: Bearer \(token)'" }

    /// Calls a route. Repeats the call while the node asks for that, so a write must be one of a session.
    func http(_ options: String, _ path: String, at node: TestNode? = nil) async throws -> (status: Int, body: String) {
        var answer = (status: 0, body: "")
        try await until("\(path) is answered") {
            answer = try (node ?? nodes[0]).curl("\(options) 'HOST\(path)'")
            return ![0, 503, 504].contains(answer.status)
        }
        return answer
    }

    /// Reads a document as the administrator.
    func get<Document: Decodable>(_: Document.Type, _ path: String, at node: TestNode) throws -> Document {
        try Self.decode(node.curl("\(Self.bearer(contents.adminToken)) 'HOST\(path)'"))
    }

    static func decode<Document: Decodable>(_ answer: (status: Int, body: String)) throws -> Document {
        guard answer.status == 200 else { throw TestFailure("HTTP \(answer.status): \(answer.body)") }
        return try JSONDecoder().decode(Document.self, from: Data(answer.body.utf8))
    }

    // MARK: gRPC

    /// Calls one node as the administrator, for requests and fields that StrataClient does not offer.
    func grpc<Value: Sendable>(
        at node: TestNode, _ body: @Sendable (Connection, Metadata) async throws -> Value
    ) async throws -> Value {
        let token = contents.adminToken
        let metadata: Metadata = token.isEmpty ? [:] : ["authorization": .string("Bearer " + token)]
        return try await withGRPCClient(
            transport: .http2NIOPosix(
                target: .ipv4(address: "127.0.0.1", port: node.grpc), transportSecurity: .plaintext)
        ) { try await body($0, metadata) }
    }

    /// Asks one node after the other, until one is in charge and `ask` returns its answer.
    func askAround<Value: Sendable>(
        _ what: String, _ ask: @Sendable (Connection, Metadata) async throws -> Value?
    ) async throws -> Value {
        var (answer, attempt) = (Value?.none, 0)
        try await until(what) {
            attempt += 1
            answer = try await grpc(at: nodes[attempt % nodes.count], ask)
            return answer != nil
        }
        return try #require(answer)
    }
}

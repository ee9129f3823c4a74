// One table of permission cases, asked over every front end. A refused write must leave the store untouched.
import AccessControl
import Cluster
import Foundation
import GRPCCore
import Logging
import NIOPosix
import ServiceLifecycle
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import FrontEndKit
@testable import GRPCFrontEnd
@testable import HTTPFrontEnd
@testable import RESPFrontEnd
@testable import ServerConfig

@Suite(.exclusive) struct KeyPermissionTests {
    private enum Ask {
        case get, put, delete, increment, openSession
        /// Of a session that belongs to somebody else.
        case closeForeignSession
    }

    private enum Verdict {
        case allowed, denied, unauthenticated, sessionOver, other
    }

    private struct Case {
        let user: String?
        let ask: Ask
        var key = "a/1"
        let verdict: Verdict

        var authorization: String? { user.map { "Basic " + Data("\($0):secret".utf8).base64EncodedString() } }
    }

    private static let foreignSession: UInt64 = 1 << 50

    /// `ada` may read and write `a/*`; `bob` has no role. Cases of one user follow each other on one connection.
    private static let cases: [Case] =
        [Ask.put, .get, .delete, .increment].flatMap { ask in
            [
                Case(user: nil, ask: ask, key: "b", verdict: .unauthenticated),
                Case(user: "ada", ask: ask, verdict: .allowed), Case(user: "ada", ask: ask, key: "b", verdict: .denied),
                Case(user: "ada", ask: ask, verdict: .allowed), Case(user: "bob", ask: ask, key: "b", verdict: .denied),
                Case(user: "root", ask: ask, key: "c", verdict: .allowed),
            ]
        } + [
            Case(user: nil, ask: .openSession, verdict: .unauthenticated),
            Case(user: "bob", ask: .openSession, verdict: .denied),
            Case(user: "bob", ask: .openSession, verdict: .denied),
            Case(user: "ada", ask: .openSession, verdict: .allowed),
            Case(user: "ada", ask: .closeForeignSession, verdict: .sessionOver),
        ]

    /// Kafka's protocol has no keys.
    @Test(arguments: FrontEnd.allCases.filter { $0 != .kafka })
    func everyFrontEndGivesTheSameVerdicts(frontEnd: FrontEnd) async throws {
        let (users, store) = (try await FakeUsers(), FakeStore())
        try users.apply(.addUser(name: "bob", password: try await users.hasher.hash(Array("secret".utf8)), roles: []))
        store.set("b", [48])
        let verdicts =
            switch frontEnd {
            case .resp: try await overRESP(store, users.authenticator())
            case .grpc: try await overGRPC(store, users.authenticator())
            case .http: try await overHTTP(store, users.authenticator())
            case .etcd: try await overEtcd(store, users.authenticator())
            case .kafka: [Verdict]()
            }
        #expect(verdicts.count == Self.cases.count)
        for (expected, verdict) in zip(Self.cases, verdicts) { #expect(verdict == expected.verdict, "\(expected)") }
        #expect(store.value("b") == [48])
    }

    @Test func eachOperationOfAPipelineGetsItsOwnVerdict() async throws {
        let (users, store) = (try await FakeUsers(), FakeStore())
        store.set("b", [48])
        let cases = Self.cases.filter { $0.user == "ada" && [.get, .put, .delete, .increment].contains($0.ask) }
        let operations = cases.map { each in
            Strata_V1_PipelineOperation.with {
                switch each.ask {
                case .get: $0.get.key = Data(each.key.utf8)
                case .put: $0.put.key = Data(each.key.utf8)
                case .delete: $0.delete.key = Data(each.key.utf8)
                default: $0.increment.key = Data(each.key.utf8)
                }
            }
        }
        let request = Strata_V1_PipelineRequest.with { $0.operations = operations + [.init()] }
        let (port, server) = try await bindGRPC([], store, authenticator: users.authenticator())
        let serving = Task { try await server.serve() }
        defer { serving.cancel() }
        let results = try await withLoopbackClient(port: port) { client in
            let keys = Strata_V1_KeyValue.Client(wrapping: client)
            let refusal = await #expect(throws: RPCError.self) {
                try await keys.pipeline(request, metadata: ["authorization": "Basic YWRhOng="]) {
                    for try await _ in $0.messages {}
                }
            }
            #expect(refusal?.code == .unauthenticated)
            return try await keys.pipeline(request, metadata: ["authorization": .string(cases[0].authorization ?? "")])
            {
                try await $0.messages.reduce(into: [Strata_V1_PipelineResult]()) { $0 += $1.results }
            }
        }
        let statuses = results.sorted { $0.position < $1.position }.map(\.failure.status)
        #expect(statuses == cases.map { $0.verdict == .denied ? 7 : 0 } + [12])
        #expect(store.value("b") == [48] && store.value("a/1") == [50])
    }

    private func overRESP(_ store: FakeStore, _ authenticator: Authenticator) async throws -> [Verdict] {
        let server = try await RESPServer.start(
            host: "127.0.0.1", port: 0, group: .ofTests, layer: store.layer,
            status: FakeNode(), authenticator: authenticator)
        var verdicts: [Verdict] = []
        for each in Self.cases {
            let command =
                switch each.ask {
                case .get: "GET \(each.key)"
                case .put: "SET \(each.key) 1"
                case .delete: "DEL \(each.key)"
                case .increment: "INCR \(each.key)"
                case .openSession: "SESSION OPEN"
                case .closeForeignSession: "SESSION CLOSE \(Self.foreignSession)"
                }
            let client = try LoopbackClient(port: server.port)
            try await client.send((each.user.map { "AUTH \($0) secret\r\n" } ?? "") + command + "\r\n")
            client.closeSending()
            let answer = try await client.receiveAll().dropFirst(each.user == nil ? 0 : "+OK\r\n".count)
            let words: [(String, Verdict)] = [
                ("-NOAUTH", .unauthenticated), ("-NOPERM", .denied), ("-ERR session", .sessionOver), ("-", .other),
            ]
            verdicts.append(words.first { answer.hasPrefix($0.0) }?.1 ?? (answer.isEmpty ? .other : .allowed))
        }
        await server.close()
        return verdicts
    }

    private func overGRPC(_ store: FakeStore, _ authenticator: Authenticator) async throws -> [Verdict] {
        let (port, server) = try await bindGRPC([], store, authenticator: authenticator)
        let serving = Task { try await server.serve() }
        defer { serving.cancel() }
        return try await withLoopbackClient(port: port) { client in
            let keys = Strata_V1_KeyValue.Client(wrapping: client)
            var verdicts: [Verdict] = []
            for each in Self.cases {
                let (key, metadata) = (
                    Data(each.key.utf8), each.authorization.map { ["authorization": .string($0)] } ?? Metadata()
                )
                do {
                    switch each.ask {
                    case .get: _ = try await keys.get(.with { $0.key = key }, metadata: metadata)
                    case .put: _ = try await keys.put(.with { $0.key = key }, metadata: metadata)
                    case .delete: _ = try await keys.delete(.with { $0.key = key }, metadata: metadata)
                    case .increment: _ = try await keys.increment(.with { $0.key = key }, metadata: metadata)
                    case .openSession: _ = try await keys.openSession(.init(), metadata: metadata)
                    case .closeForeignSession:
                        _ = try await keys.closeSession(.with { $0.client = Self.foreignSession }, metadata: metadata)
                    }
                    verdicts.append(.allowed)
                } catch let error as RPCError {
                    let codes: [RPCError.Code: Verdict] = [
                        .unauthenticated: .unauthenticated, .permissionDenied: .denied, .aborted: .sessionOver,
                    ]
                    verdicts.append(codes[error.code] ?? .other)
                }
            }
            return verdicts
        }
    }

    /// etcd's API has no increment and opens no sessions: a transaction and a lease need the same permissions. The fake
    /// store refuses all but puts, once the permissions are checked.
    private func overEtcd(_ store: FakeStore, _ authenticator: Authenticator) async throws -> [Verdict] {
        let (port, server) = try await bindGRPC([], store, authenticator: authenticator)
        let serving = Task { try await server.serve() }
        defer { serving.cancel() }
        return try await withLoopbackClient(port: port) { client in
            let (keys, leases) = (Etcdserverpb_KV.Client(wrapping: client), Etcdserverpb_Lease.Client(wrapping: client))
            var verdicts: [Verdict] = []
            for each in Self.cases {
                var metadata = each.authorization.map { ["authorization": .string($0)] } ?? Metadata()
                let key = Data(each.key.utf8)
                do {
                    switch each.ask {
                    case .get: _ = try await keys.range(.with { $0.key = key }, metadata: metadata)
                    case .put: _ = try await keys.put(.with { $0.key = key }, metadata: metadata)
                    case .delete: _ = try await keys.deleteRange(.with { $0.key = key }, metadata: metadata)
                    case .increment:
                        let put = Etcdserverpb_RequestOp.with { $0.requestPut.key = key }
                        _ = try await keys.txn(.with { $0.failure = [put] }, metadata: metadata)
                    case .openSession: _ = try await leases.leaseGrant(.init(), metadata: metadata)
                    case .closeForeignSession:
                        metadata.addString("\(Self.foreignSession),1,0", forKey: "strata-session")
                        _ = try await keys.put(.with { $0.key = key }, metadata: metadata)
                    }
                    verdicts.append(.allowed)
                } catch let error as RPCError {
                    let texts: [String: Verdict] = [
                        "etcdserver: user name is empty": .unauthenticated, "etcdserver: permission denied": .denied,
                        "this store is a fake": .allowed,
                    ]
                    verdicts.append(texts[error.message] ?? (error.code == .aborted ? .sessionOver : .other))
                }
            }
            return verdicts
        }
    }

    /// A user's first request on a connection is served by Hummingbird, and the next ones on the event loop.
    private func overHTTP(_ store: FakeStore, _ authenticator: Authenticator) async throws -> [Verdict] {
        let (ports, port) = AsyncStream<Int>.makeStream()
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let server = HTTPServer(
            address: ListenAddress(host: "127.0.0.1", port: 0), layer: store.layer, node: FakeNode(),
            hashes: .running(FakeHashes()), cluster: BusyCluster(), group: MultiThreadedEventLoopGroup.singleton,
            logger: logger,
            authenticator: authenticator, connections: authenticator.connections, metrics: { "" },
            onListening: { port.yield($0) })
        let services = ServiceGroup(configuration: .init(services: [server], logger: logger))
        let serving = Task { try await services.run() }
        let client = try LoopbackClient(port: try #require(await ports.first { _ in true }))
        var verdicts: [Verdict] = []
        for each in Self.cases {
            let line =
                switch each.ask {
                case .get: "GET /get?key=\(each.key)"
                case .put: "PUT /put?key=\(each.key)&val=1"
                case .delete: "DELETE /delete?key=\(each.key)"
                case .increment: "POST /increment?key=\(each.key)"
                case .openSession: "POST /session"
                case .closeForeignSession: "DELETE /session?client=\(Self.foreignSession)"
                }
            let credentials = each.authorization.map { "Authorization: \($0)\r\n" } ?? ""
            try await client.send("\(line) HTTP/1.1\r\nHost: localhost\r\n\(credentials)\r\n")
            let answer = String(
                decoding: try await client.receive { $0.last == UInt8(ascii: "}") ? 0 : 1 }, as: UTF8.self)
            let codes: [Substring: Verdict] = [
                "200": .allowed, "401": .unauthenticated, "403": .denied, "410": .sessionOver,
            ]
            verdicts.append(codes[answer.dropFirst("HTTP/1.1 ".count).prefix(3)] ?? .other)
        }
        client.closeSending()
        await services.triggerGracefulShutdown()
        try await serving.value
        return verdicts
    }
}

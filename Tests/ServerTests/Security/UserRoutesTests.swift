// The bootstrap token's file, and the routes for users over a real socket, with a table in memory.
import AccessControl
import Foundation
import Logging
import NIOPosix
import ServiceLifecycle
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import FrontEndKit
@testable import HTTPFrontEnd
@testable import ServerConfig

@Suite(.exclusive) struct UserRoutesTests {
    private final class Users: AccessService {
        private let table = Mutex(AccessTable())

        func accessTable() -> AccessTable? { table.withLock { $0 } }

        func change(_ change: AccessChange, completion: @escaping @Sendable (Result<Void, AccessError>) -> Void) {
            do throws(AccessError) {
                try table.withLock { (table) throws(AccessError) in try table.apply(change, at: table.version + 1) }
                completion(.success(()))
            } catch {
                completion(.failure(error))
            }
        }

        func change(
            _ change: AccessChange, unless objection: @escaping @Sendable (AccessTable) -> AccessError?,
            completion: @escaping @Sendable (Result<Void, AccessError>) -> Void
        ) {
            if let error = objection(table.withLock { $0 }) { return completion(.failure(error)) }
            self.change(change, completion: completion)
        }
    }

    private let folder: TemporaryFolder
    private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    private let token: BootstrapToken
    private let routes: UserRoutes
    private var path: String { folder.path + "/bootstrap-token" }

    init() throws {
        let users = Users()
        let authenticator = Authenticator(
            AccessSettings(mode: .require), hasher: PasswordHasher(rounds: 2),
            clock: AccessClock(now: { 1 }, seconds: { 100 }, sleep: { _ in }), table: { users.accessTable() })
        folder = try TemporaryFolder()
        token = BootstrapToken(data: folder.path, authenticator: authenticator, logger: logger)
        routes = UserRoutes(service: .running(users), authenticator: authenticator, bootstrapToken: token)
    }

    private func secret() throws -> String {
        #expect(token.reconcile())
        return String(try String(contentsOfFile: path, encoding: .utf8).dropLast())
    }

    @Test func theTokenIsPrivateOutlastsARestartAndCannotBeGuessedFast() throws {
        #expect(token.refusal(of: [], from: "a") == .usersUnknown)
        let secret = Array(try secret().utf8)
        let mode = try FileManager.default.attributesOfItem(atPath: path)[.posixPermissions] as? NSNumber
        #expect(mode?.intValue == 0o600)
        let restarted = BootstrapToken(data: folder.path, authenticator: routes.authenticator, logger: logger)
        #expect(restarted.reconcile())
        for _ in 0..<PasswordChecks.failuresPerSecond * PasswordChecks.burstSeconds {
            #expect(restarted.refusal(of: [], from: "a")?.reason == .unauthenticated)
        }
        #expect(restarted.refusal(of: secret, from: "a") == .tooManyAttempts)
        #expect(restarted.refusal(of: secret, from: "b") == nil)
    }

    @Test func usersAreManagedOverHTTP() async throws {
        let (ports, port) = AsyncStream<Int>.makeStream()
        let server = HTTPServer(
            address: ListenAddress(host: "127.0.0.1", port: 0), layer: FakeStore().layer, node: FakeNode(),
            hashes: .running(FakeHashes()), cluster: BusyCluster(), group: MultiThreadedEventLoopGroup.singleton,
            logger: logger,
            authenticator: routes.authenticator, routes: [routes.add], connections: routes.authenticator.connections,
            metrics: { "" }, onListening: { port.yield($0) })
        let services = ServiceGroup(configuration: .init(services: [server], logger: logger))
        async let running: Void = services.run()
        for await number in ports.prefix(1) { try await manageUsers(at: number) }
        await services.triggerGracefulShutdown()
        try await running
    }

    private func manageUsers(at port: Int) async throws {
        let admin = "Basic " + Data("ada:a password".utf8).base64EncodedString()
        @discardableResult
        func ask(_ line: String, _ body: String = "", as caller: String? = nil, _ status: Int) async throws -> String {
            let client = try LoopbackClient(port: port)
            let head = "\(line) HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nAuthorization: \(caller ?? admin)"
            try await client.send(Array("\(head)\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(body)".utf8))
            let answer = try await client.receiveAll()
            #expect(answer.hasPrefix("HTTP/1.1 \(status)"), "\(line): \(answer)")
            return String(answer.drop { $0 != "{" })
        }
        let first = #"{"token":"\#(try secret())","name":"ada","password":"a password"}"#
        try await ask("POST /bootstrap", #"{"token":"","name":"ada","password":"a password"}"#, 401)
        try await ask("POST /bootstrap", first, 200)
        try await ask("POST /bootstrap", first, 409)
        #expect(token.reconcile() == false)
        #expect(FileManager.default.fileExists(atPath: path) == false)

        try await ask("PUT /roles/app", #"{"permissions":["read:key"]}"#, 400)
        try await ask("PUT /roles/app", #"{"permissions":["read:key:app/*"]}"#, 200)
        try await ask("POST /users", #"{"name":"b@c","roles":["app"]}"#, 200)
        try await ask("PATCH /users/ada", #"{"roles":[]}"#, 409)
        try await ask("POST /users/ada/tokens", #"{"seconds":18446744073709551615}"#, 400)
        let answer = try await ask("POST /users/b%40c/tokens", #"{"seconds":5}"#, 200)
        let made = try JSONDecoder().decode(TokenDocument.self, from: Data(answer.utf8))
        let bearer = "Bearer \(made.token ?? "")"
        let caller = try await ask("GET /whoami", as: bearer, 200)
        #expect(caller == #"{"permissions":["read:key:app/*"],"roles":["app"],"user":"b@c"}"#)
        let list = try await ask("GET /users", "", 200)
        let expected = """
            {"users":[{"hasPassword":true,"name":"ada","roles":["admin"],"tokens":[]},\
            {"hasPassword":false,"name":"b@c","roles":["app"],"tokens":[{"expires":105,"id":"\(made.id)"}]}]}
            """
        #expect(list == expected)
        try await ask("POST /users/ada/tokens", as: bearer, 403)
        try await ask("DELETE /users/b@c/tokens/\(made.id)", "", 200)
        try await ask("GET /whoami", as: bearer, 401)

        // The other administrator has no credentials, and then a token that expires.
        try await ask("PATCH /users/b@c", #"{"roles":["admin"]}"#, 200)
        #expect(try await ask("DELETE /users/ada", "", 409).contains("--force"))
        try await ask("POST /users/b@c/tokens", #"{"seconds":5}"#, 200)
        #expect(try await ask("PATCH /users/ada", #"{"roles":[]}"#, 409).contains("after 5 s"))
        let lasting = try JSONDecoder().decode(
            TokenDocument.self, from: Data(await ask("POST /users/b@c/tokens", "{}", 200).utf8))
        let (other, revocation) = ("Bearer \(lasting.token ?? "")", "DELETE /users/b@c/tokens/\(lasting.id)")
        try await ask("DELETE /users/ada", "", 200)
        try await ask(revocation, as: other, 409)
        try await ask(revocation + "?force=yes", as: other, 400)
        try await ask(revocation + "?force=true", as: other, 200)
    }
}

// Credentials, the throttle, rates, cross-site requests and the audit log, on a clock that only the test moves.
import AccessControl
import Foundation
import HTTPTypes
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import FrontEndKit
@testable import HTTPFrontEnd
@testable import ServerConfig

/// A table in which `ada`, with the password `secret` and a token, may use the keys `a/*` and the topic `orders`.
final class FakeUsers: Sendable {
    let hasher = PasswordHasher(rounds: 2)
    let token = AccessToken()
    private let seconds = Atomic<UInt64>(1)
    private let table = Mutex(AccessTable())

    init() async throws {
        let hash = try await hasher.hash(Array("secret".utf8))
        let texts = ["read:key:a/*", "write:key:a/*", "write:topic:orders"]
        try apply(.bootstrap(name: "root", password: hash))
        try apply(.setRole(Role(name: "app", permissions: texts.compactMap { Permission($0) })))
        try apply(.addUser(name: "ada", password: hash, roles: ["app"]))
        let stored = User.Token(id: token.id, digest: token.digest, expirySeconds: 100)
        try apply(.addToken(user: "ada", token: stored, nowSeconds: 0))
    }

    func apply(_ change: AccessChange) throws { try table.withLock { try $0.apply(change, at: $0.version + 1) } }

    func advance(seconds count: UInt64) { seconds.add(count, ordering: .relaxed) }

    func authenticator(
        _ settings: AccessSettings = AccessSettings(mode: .require), audit: AuditLog? = nil, lease: UsersLease? = nil
    ) -> Authenticator {
        let now: @Sendable () -> UInt64 = { self.seconds.load(ordering: .relaxed) }
        return Authenticator(
            settings, audit: audit, hasher: hasher,
            clock: AccessClock(now: { now() * 1_000_000_000 }, seconds: now, sleep: { _ in }),
            table: { self.table.withLock { $0 } }, lease: lease)
    }
}

extension Authenticator {
    fileprivate func refusal(_ user: String, _ password: String, from host: String = "a") async -> AccessRefusal? {
        let origin = RequestOrigin(listener: .http, host: host)
        guard case .failure(let refusal) = await attempt(.password(user: user, Array(password.utf8)), from: origin)
        else { return nil }
        return refusal
    }
}

@Suite(.exclusive) struct AuthenticatorTests {
    private let origin = RequestOrigin(listener: .http, host: "a")

    @Test func aRightPasswordIsHashedOnceAndEachWrongOneAgain() async throws {
        let users = try await FakeUsers()
        let (node, before) = (users.authenticator(), users.hasher.count)
        await withTaskGroup(of: AccessRefusal?.self) { group in
            for _ in 0..<100 { group.addTask { await node.refusal("ada", "secret") } }
            for await refusal in group { #expect(refusal == nil) }
        }
        #expect(await node.refusal("ada", "secret", from: "b") == nil)
        #expect(users.hasher.count == before + 1)
        #expect(await node.refusal("ada", "guess") == .wrongCredentials)
        #expect(await node.refusal("nobody", "secret") == .wrongCredentials)
        #expect(users.hasher.count == before + 3)
        #expect(await Authenticator(AccessSettings(mode: .require)).refusal("ada", "secret") == .usersUnknown)
    }

    @Test func guessersAreThrottledAndVerifiedClientsAreNot() async throws {
        let users = try await FakeUsers()
        let node = users.authenticator()
        #expect(await node.refusal("ada", "secret") == nil)
        for number in 0..<30 { _ = await node.refusal("ada", "\(number)", from: "b") }
        #expect(await node.refusal("ada", "secret", from: "b") == .tooManyAttempts, "the cache confirms no guess")
        for number in 0..<30 { _ = await node.refusal("ada", "\(number)") }
        #expect(await node.refusal("ada", "guess", from: "c") == .tooManyAttempts)
        #expect(await node.refusal("ada", "secret") == nil)
        users.advance(seconds: 1)
        #expect(await node.refusal("ada", "secret", from: "b") == nil)
    }

    @Test func aGuesserAtAVerifiedAddressIsThrottled() async throws {
        let users = try await FakeUsers()
        let node = users.authenticator()
        for host in ["b", "c"] { #expect(await node.refusal("ada", "secret", from: host) == nil) }
        for number in 0..<60 { _ = await node.refusal("ada", "\(number)", from: "b") }
        #expect(await node.refusal("ada", "secret", from: "b") == .tooManyAttempts)
        #expect(await node.refusal("ada", "secret", from: "c") == nil)
        users.advance(seconds: 1)
        #expect(await node.refusal("ada", "secret", from: "b") == nil)
    }

    @Test func rightsEndWithTheirCredentials() async throws {
        let users = try await FakeUsers()
        let (node, key) = (users.authenticator(), Resource.key(Array("a/1".utf8)))
        let basic = try await node.authenticate(Credentials(authorization: "Basic YWRhOnNlY3JldA=="), from: origin)
        let bearer = try await node.authenticate(Credentials(authorization: "bearer " + users.token.text), from: origin)
        #expect(basic.allows(.read, key) && !basic.allows(.read, .cluster))
        try users.apply(.changeUser(name: "ada", password: try await users.hasher.hash([1]), roles: nil))
        #expect(!basic.allows(.read, key) && bearer.allows(.read, key))
        #expect(await node.refusal("ada", "secret") == .wrongCredentials)
        users.advance(seconds: 100)
        #expect(!bearer.allows(.read, key))
    }

    @Test func ratesRefuseAndRecover() async throws {
        let users = try await FakeUsers()
        let limits = users.authenticator(AccessSettings(clientRate: .init(requests: 2), userRate: .init(bytes: 10)))
            .limits
        func admits(_ host: String, _ user: String? = nil) -> Bool {
            limits.admit(requests: 1, bytes: .limited(15), host: host, user: user) == nil
        }
        #expect([admits("a"), admits("a"), admits("a")] == [true, true, false])
        #expect([admits("b", "ada"), admits("c", "ada"), admits("c", "bob")] == [true, false, true])
        users.advance(seconds: 1)
        #expect(admits("a", "ada"))
    }

    @Test(arguments: [
        ("127.0.0.1:80", "Origin", "http://127.0.0.1:80", true), ("[::1]:80", "Sec-Fetch-Site", "none", true),
        ("node.example", "Accept", "*/*", true), ("rebound.example", "Accept", "*/*", false),
        ("Node.Example.:80", "Accept", "*/*", true), ("rebound.example.", "Accept", "*/*", false),
        ("localhost:80", "Origin", "http://localhost:81", false), ("localhost", "Origin", "null", false),
        ("localhost", "Sec-Fetch-Site", "same-site", false), ("localhost", "Sec-Fetch-Site", "cross-site", false),
    ])
    func otherSitesAreRefused(host: String, name: String, value: String, isAllowed: Bool) throws {
        var request = HTTPRequest(method: .get, scheme: "http", authority: host, path: "/put?key=a&val=b")
        let field = try #require(HTTPField.Name(name))
        request.headerFields[field] = value
        #expect((CrossSite.refusal(of: request, hostNames: ["node.example"]) == nil) == isAllowed)
    }

    @Test func refusalsPushNoChangeOutOfTheAuditLog() async throws {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        let path = folder.path + "/audit.log"
        let log = try AuditLog(path: path, bytesMax: 1000)
        let node = try await FakeUsers().authenticator(audit: log)
        node.anonymous(from: origin).record("user.add", "user:first", .ok)
        for _ in 0..<100 {
            _ = await node.refusal("hunter2", "hunter2")
            log.flush()
        }
        let text = try String(contentsOfFile: path, encoding: .utf8)
        #expect(text.contains("user:first") && text.contains("unauthenticated") && !text.contains("hunter2"))
        for _ in 0..<10 { node.anonymous(from: origin).record("user.add", "user:next", .ok) }
        log.flush()
        let files = try FileManager.default.contentsOfDirectory(atPath: folder.path).sorted()
        #expect(files == ["audit.log", "audit.log.1", "audit.log.refused", "audit.log.refused.1"])
    }
}

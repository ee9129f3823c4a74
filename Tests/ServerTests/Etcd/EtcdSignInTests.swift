// Authenticate, and the token that it gives: it stands for a password on every member, and for nothing else.
import AccessControl
import Foundation
import GRPCCore
import ServerConfig
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import EtcdFrontEnd
@testable import FrontEndKit

@Suite(.exclusive) struct EtcdSignInTests {
    private let origin = RequestOrigin(listener: .grpc, host: "a")

    private func user(of token: String, at node: Authenticator) async -> String? {
        try? await node.attempt(.token(token), from: origin).get().user
    }

    @Test func aTokenHoldsOnEveryMemberUntilItsPasswordOrItsTimeEnds() async throws {
        let users = try await FakeUsers()
        let (first, second) = (users.authenticator(), users.authenticator())
        let token = try await first.signIn("ada", password: Array("secret".utf8), from: origin).get()
        #expect(await user(of: token, at: second) == "ada")
        let sealed = try #require(Base64.decoded(Array(token.split(separator: "_")[1].utf8)))
        #expect(!sealed.contains(Array("secret".utf8)))
        #expect(await user(of: token.replacing("_ada", with: "_nobody"), at: second) == nil)
        #expect(await user(of: token.replacing("signin_", with: "signin_AAAA"), at: second) == nil)
        users.advance(seconds: SignInToken.lifeSeconds)
        #expect(await user(of: token, at: second) == nil)

        let renewed = try await first.signIn("ada", password: Array("secret".utf8), from: origin).get()
        #expect(await user(of: renewed, at: second) == "ada")
        let rehashed = try await users.hasher.hash(Array("secret".utf8))
        try users.apply(.changeUser(name: "ada", password: rehashed, roles: nil))
        #expect(await user(of: renewed, at: second) == nil)
    }

    @Test func theStoredHashAloneMakesNoToken() async throws {
        let node = try await FakeUsers().authenticator()
        let hash = try #require(node.table()?.user(named: "root")?.password)
        let made = try #require(SignInToken(user: "root", password: hash.digest, hash: hash, atSeconds: 1))
        #expect(await user(of: made.text, at: node) == nil)
        let longest = [UInt8](repeating: 1, count: PasswordHasher.passwordBytesMax)
        let name = String(repeating: "n", count: AccessLimits.nameBytesMax)
        let long = try #require(SignInToken(user: name, password: longest, hash: hash, atSeconds: 1))
        #expect(long.password(for: hash, atSeconds: 1) == longest)
        #expect(("Bearer " + long.text).utf8.count <= Credentials.fieldBytesMax)
    }

    @Test(arguments: [AuthMode.off, .require])
    func clientsGetTheTextsThatMakeThemSignIn(mode: AuthMode) async throws {
        let authenticator = try await FakeUsers().authenticator(AccessSettings(mode: mode))
        let (port, server) = try await bindGRPC([], authenticator: authenticator)
        let serving = Task { try await server.serve() }
        defer { serving.cancel() }
        let texts = try await withLoopbackClient(port: port) { client in
            let (auth, keys) = (Etcdserverpb_Auth.Client(wrapping: client), Etcdserverpb_KV.Client(wrapping: client))
            var (texts, token) = ([String](), "")
            for password in ["wrong", "secret"] {
                do {
                    token = try await auth.authenticate(.with { ($0.name, $0.password) = ("ada", password) }).token
                } catch let error as RPCError {
                    texts.append(error.message)
                }
            }
            for (key, token) in [("a/1", ""), ("a/1", "stale"), ("a/1", token), ("b", token)] {
                do {
                    _ = try await keys.put(.init(key), metadata: ["token": .string(token)])
                    texts.append("ok")
                } catch let error as RPCError {
                    texts.append(error.message)
                }
            }
            let maintenance = Etcdserverpb_Maintenance.Client(wrapping: client)
            return texts + [try await maintenance.status(.init(), metadata: ["token": .string(token)]).version]
        }
        let off = Array(repeating: "etcdserver: authentication is not enabled", count: 2) + ["ok", "ok", "ok", "ok"]
        let required = [
            "etcdserver: authentication failed, invalid user ID or password", "etcdserver: user name is empty",
            "etcdserver: invalid auth token", "ok", "etcdserver: permission denied",
        ]
        #expect(texts == (mode == .off ? off : required) + ["3.5.24"])
    }
}

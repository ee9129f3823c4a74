// Compares the users, their credentials and their permissions with what the release was told to store.
import Foundation
import TestSupport
import Testing

extension OpenedCluster {
    private struct Role: Decodable {
        var name: String
        var isBuiltIn: Bool
        var permissions: [String]
    }

    private struct User: Decodable {
        struct Token: Decodable {
            var id: String
            var expires: Double?
        }

        var name: String
        var roles: [String]
        var hasPassword: Bool
        var tokens: [Token]
    }

    private struct Caller: Decodable {
        var user: String
        var permissions: [String]
    }

    /// Compares the lists of every node.
    func compareUsers() throws {
        for node in nodes {
            let roles = try get([String: [Role]].self, "/roles", at: node)["roles", default: []]
            let own = roles.filter { !$0.isBuiltIn }.map { ($0.name, Set($0.permissions)) }
            #expect(Dictionary(uniqueKeysWithValues: own) == contents.roles.mapValues(Set.init))
            let users = try get([String: [User]].self, "/users", at: node)["users", default: []]
            #expect(users.map(\.name).sorted() == contents.users.keys.sorted())
            for user in users {
                let written = try #require(contents.users[user.name])
                #expect(Set(user.roles) == Set(written.roles) && user.hasPassword == (written.password != nil))
                let tokens = written.tokens.filter { !$0.isRevoked }
                #expect(user.tokens.map(\.id) == tokens.map(\.id), "\(user.name)")
                #expect(user.tokens.map(\.expires) == tokens.map(\.expires), "\(user.name)")
            }
        }
    }

    /// A password that was set at feature level 7 or later has keys for both mechanisms.
    func signInByScram() throws {
        guard contents.featureLevel ?? 0 >= 7 else { return }
        let script = URL(filePath: #filePath).appending(path: "../../Scripts/sign-in-by-scram").standardized.path
        // The first password came with its user, and the second from a change.
        for (name, bits) in [("admin", "256"), ("reader", "512")] {
            let password = try #require(contents.users[name]?.password)
            let end = try Program.run(script, ["\(nodes[0].grpc)", bits, name, password], folder: nodes[0].folder)
            #expect(end.status == 0, "\(name): \(end.errors)")
        }
    }

    /// Signs in with each password and each token. Those that hold must give their user's permissions, and no more.
    func signIn() async throws {
        #expect(try await http("-u admin:another-password", "/whoami").status == 401)
        for (name, user) in contents.users {
            var valid = user.password.map { ["-u \"\(name):\($0)\""] } ?? []
            for token in user.tokens {
                // One token lasts ten years. From then on it must be refused, like the one that lasted a second.
                if token.isRevoked || token.expires ?? .infinity <= Date().timeIntervalSince1970 {
                    #expect(try await http(Self.bearer(token.token), "/whoami").status == 401, "\(name) \(token.id)")
                } else {
                    valid.append(Self.bearer(token.token))
                }
            }
            let permissions = user.roles.flatMap { contents.roles[$0] ?? [] }
            let isAdmin = user.roles.contains("admin")
            for credentials in valid {
                let caller: Caller = try Self.decode(await http(credentials, "/whoami"))
                #expect(caller.user == name && Set(caller.permissions).isSuperset(of: permissions), "\(caller)")
            }
            let credentials = try #require(valid.last)
            let readsShop = isAdmin || permissions.contains("read:key:shop/*")
            #expect(try await http(credentials, "/get?key=shop/open").status == (readsShop ? 200 : 403), "\(name)")
            #expect(try await http(credentials, "/get?key=empty").status == (isAdmin ? 200 : 403), "\(name)")
        }
    }
}

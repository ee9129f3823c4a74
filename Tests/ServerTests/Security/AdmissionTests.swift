// Each operation of an operator needs its own permission, and no other one will do.
import AccessControl
import SuiteTraits
import Testing

@testable import FrontEndKit
@testable import ServerConfig

@Suite(.exclusive) struct AdmissionTests {
    private static let needs: [(operation: ServiceOperation, permission: String)] = [
        (.describeCluster, "read:cluster"), (.manageCluster, "manage:cluster"), (.declareMember("n"), "manage:cluster"),
        (.removeMember("n"), "manage:cluster"), (.transferLeadership(to: "n"), "manage:cluster"),
        (.manageUsers, "manage:users"), (.changeUsers(.removeUser(name: "bob")), "manage:users"), (.hashState, "admin"),
    ]

    private func isPerformed(_ operation: ServiceOperation, for caller: Caller) async -> Bool {
        (try? await ServiceAdmission().perform(operation, from: caller, rates: .paid) { _ in true }) ?? false
    }

    @Test(arguments: ["read:cluster", "manage:cluster", "manage:users", "write:key:*"])
    func anOperatorNeedsThePermission(held: String) async throws {
        let users = try await FakeUsers()
        let permission = try #require(Permission(held))
        try users.apply(.setRole(Role(name: "app", permissions: [permission])))
        let (node, origin) = (users.authenticator(), RequestOrigin(listener: .http, host: "a"))
        let ada = try await node.authenticate(.password(user: "ada", Array("secret".utf8)), from: origin)
        for (operation, needed) in Self.needs {
            #expect(await isPerformed(operation, for: ada) == (needed == held), "\(operation)")
            #expect(await !isPerformed(operation, for: Caller(.node, origin, node)), "\(operation)")
            #expect(await !isPerformed(operation, for: node.anonymous(from: origin)), "\(operation)")
        }
    }

    @Test func aTokenInThePlaceOfItsIDStaysOutOfTheAuditLog() {
        let token = AccessToken()
        #expect(ServiceOperation.changeUsers(.revokeToken(user: "ada", id: token.id)).audit?.action == "token.revoke")
        #expect(ServiceOperation.changeUsers(.revokeToken(user: "ada", id: token.text)).audit == nil)
    }
}

// The Swift client against a real secured node: each way to sign in works, and each refusal has its own code. A client
// that retried a refusal would end with `unavailable` instead.
import StrataClient
import SuiteTraits
import TestSupport
import Testing

@testable import LabCluster
@testable import LoadCore

extension ProcessTests {
    @Suite(.exclusive) struct SecuredClientTests {
        private typealias Request = @Sendable (StrataClient) async throws -> Void

        /// The code with which a request fails; nil when it succeeds.
        private static func failure(
            _ endpoint: String, _ tls: ClientTLS?, _ credentials: Credentials?,
            _ request: @escaping Request = { _ = try await $0.put([1], [2]) }
        ) throws -> ClientError.Code? {
            try Blocking.run { () -> ClientError.Code? in
                var options = ClientOptions()
                options.requestTimeout = .seconds(waitSecondsMax)
                options.tls = tls
                options.credentials = credentials
                var client: StrataClient?
                var code: ClientError.Code?
                do {
                    let opened = try StrataClient(endpoints: [endpoint], options: options)
                    client = opened
                    try await request(opened)
                } catch let error as ClientError {
                    code = error.code
                }
                await client?.close()
                return code
            }
        }

        @Test func usersGetInAndRefusalsHaveTheirCodes() throws {
            let folder = try TemporaryFolder()
            var options = EmbeddedCluster.Options(nodes: 1, folder: folder.path, seed: .random(in: 0 ... .max))
            options.security = .full
            let cluster = try EmbeddedCluster(options, serverExecutable: Program.server)
            defer { withExtendedLifetime(folder) { cluster.close(keepLogs: false) } }
            try cluster.startAll()
            let security = try #require(cluster.security)
            var access = try security.admitClients(to: cluster)
            let (node, tls, token) = (cluster.nodes[0].grpc.description, access.tls, access.credentials)
            func certificate(of user: String, by authority: TrialAuthority) throws -> ClientTLS {
                let files = try authority.issue(user)
                return try ClientTLS(
                    authorityFile: security.authority.file, certificateFile: files.certificate, keyFile: files.key)
            }
            let produce: Request = { client in
                _ = try await client.withProducer { try await $0.send(OutgoingRecord(value: [1]), to: "events") }
            }
            let consume: Request = { for try await _ in $0.records(of: "events", from: .earliest) { break } }

            access.credentials = .password(user: "admin", password: security.password)
            #expect(try Self.failure(node, tls, access.credentials) == nil)
            #expect(try Self.failure(node, certificate(of: "admin", by: security.authority), nil) == nil)
            let create: Request = { _ = try await $0.createTopic("events", partitions: 1) }
            for request in [create, produce, consume] { #expect(try Self.failure(node, tls, token, request) == nil) }

            let admin = NodeProbe(address: cluster.nodes[0].http, access: access)
            let role = #"{"permissions":["manage:topic:events","write:topic:other"]}"#
            #expect(admin.refusal("PUT", "/roles/\(EmbeddedSecurity.user)", json: role, seconds: waitSecondsMax) == nil)
            #expect(try Self.failure(node, tls, token) == .permissionDenied)
            #expect(try Self.failure(node, tls, token, produce) == .permissionDenied)
            #expect(try Self.failure(node, tls, token, consume) == .permissionDenied)
            #expect(try Self.failure(node, tls, nil) == .unauthenticated)
            #expect(try Self.failure(node, tls, .password(user: "admin", password: "wrong")) == .unauthenticated)

            let unauthenticated = try TrialAuthority(folder: folder.path + "/stranger")
            #expect(try Self.failure(node, ClientTLS(authorityFile: unauthenticated.file), token) == .tlsRefused)
            #expect(try Self.failure(node, certificate(of: "admin", by: unauthenticated), nil) == .tlsRefused)
            #expect(try Self.failure("192.0.2.1:9092", nil, token) == .invalid)

            _ = cluster.kill(0)
            _ = try security.authority.issue(cluster.nodes[0].name, hosts: ["192.0.2.1"])
            try cluster.startAll()
            #expect(try Self.failure(node, tls, token) == .tlsRefused, "the certificate names another address")
        }
    }
}

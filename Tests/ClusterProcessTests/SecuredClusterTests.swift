// Real secured nodes fail closed: secrets and names are bytes, a revocation holds on a node that is cut off, and the
// administrators can't lock themselves out by mistake.
import Foundation
import StrataClient
import SuiteTraits
import TestSupport
import Testing

@testable import LabCluster
@testable import LoadCore

/// A secured cluster, and shell lines against it.
private final class SecuredRun {
    let folder: TemporaryFolder
    let cluster: EmbeddedCluster
    /// The access of a user who may use all keys, topics and groups.
    let access: ClusterAccess
    /// The flag that trusts the cluster's authority.
    let trust: String
    /// The flags of the administrator, without an endpoint.
    var admin: String { "\(trust) --user admin --password-file admin.password" }

    init(nodes: Int) throws {
        folder = try TemporaryFolder()
        var options = EmbeddedCluster.Options(nodes: nodes, folder: folder.path + "/nodes", seed: 1, security: .full)
        if nodes > 1 { options.network = .proxy }
        cluster = try EmbeddedCluster(options, serverExecutable: Program.server)
        do {
            try cluster.startAll()
            let security = try #require(cluster.security)
            access = try security.admitClients(to: cluster)
            trust = "--ca-file \(security.authority.file)"
            try security.password.write(toFile: folder.path + "/admin.password", atomically: false, encoding: .utf8)
        } catch {
            cluster.close(keepLogs: false)
            throw error
        }
    }

    func close() { cluster.close(keepLogs: false) }

    func start(_ line: String) throws -> Program {
        try Program.startShell("cd \(folder.path) && \(line)", folder: folder.path, name: UUID().uuidString)
    }

    /// The line of `Server users`, as the administrator unless `flags` say otherwise.
    func usersLine(_ words: String, as flags: String? = nil, at node: Int = 0) -> String {
        "Server users \(words) \(flags ?? admin) --endpoint \(cluster.nodes[node].http)"
    }

    /// Runs `Server users` until it succeeds, because the cluster may be electing.
    @discardableResult
    func users(_ words: String, as flags: String? = nil, at node: Int = 0) throws -> String {
        var result: ProgramResult?
        try eventually("users \(words): \(result?.errors ?? "")") {
            result = try start(usersLine(words, as: flags, at: node)).wait()
            return result?.status == 0
        }
        return result?.output ?? ""
    }
}

extension ProcessTests {
    @Suite(.exclusive) struct SecuredClusterTests {
        @Test func passwordsAndArgumentsAreBytes() throws {
            let run = try SecuredRun(nodes: 1)
            defer { run.close() }
            // Two words of eight letters in Windows-1251.
            for (file, first) in [("right", UInt8(0xe0)), ("wrong", 0xf0)] {
                try Data(first..<first + 8).write(to: URL(fileURLWithPath: "\(run.folder.path)/\(file)"))
            }
            try run.users("add ivan --role admin --new-password-file right")
            for (file, status) in [("right", Int32(0)), ("wrong", 1)] {
                let flags = "\(run.trust) --user ivan --password-file \(file)"
                let topics = "Server topics list \(flags) --endpoint \(run.cluster.nodes[0].grpc)"
                for line in [run.usersLine("list", as: flags), topics] {
                    let result = try run.start(line).wait()
                    #expect(result.status == status, "\(line): \(result.errors)")
                }
            }
            let lines = [
                run.usersLine(#"set-role r $'read:key:\xe0*'"#), #"STRATA_RACK=$'\xe0' Server config show"#,
                #"printf 'strata:\n  rack: \xe0\n' >c.yaml && Server config check c.yaml"#,
            ]
            for line in lines {
                let result = try run.start(line).wait()
                #expect(result.status != 0 && result.errors.contains("not UTF-8"), "\(line): \(result.errors)")
            }
        }

        @Test func equivalentNamesAreNotTheSame() async throws {
            let run = try SecuredRun(nodes: 1)
            defer { run.close() }
            var options = ClientOptions()
            options.requestTimeout = .seconds(waitSecondsMax)
            let client = try run.access.client(endpoints: ["\(run.cluster.nodes[0].grpc)"], options: options)
            _ = try await client.createTopic("K", partitions: 1)
            await #expect(throws: ClientError.self) { try await client.deleteTopic("\u{212a}") }
            _ = try? await client.createTopic("K", partitions: 1)
            func offsets(_ offset: UInt64) -> [GroupOffset] { [GroupOffset(topic: "K", partition: 0, offset: offset)] }
            // The last two pairs share a coordinator.
            var (groups, refused) = (0, 0)
            for number in [0, 1, 1001, 1003] {
                let (one, other) = ("caf\u{e9}-\(number)", "cafe\u{301}-\(number)")
                try await client.resetOffsets(of: one, to: offsets(1))
                #expect(try await client.committedOffsets(of: other).isEmpty)
                do {
                    try await client.resetOffsets(of: other, to: offsets(2))
                    groups += 2
                } catch {
                    #expect("\(error)".contains("different Unicode normalization"))
                    await #expect(throws: ClientError.self) { try await client.deleteGroup(other) }
                    (groups, refused) = (groups + 1, refused + 1)
                }
                #expect(try await client.committedOffsets(of: one) == offsets(1))
            }
            #expect(refused == 2)
            #expect(try await client.groups().count == groups)
            await client.close()
        }

        @Test func aRevokedTokenWritesNothingThroughANodeThatWasCutOff() throws {
            let run = try SecuredRun(nodes: 3)
            defer { run.close() }
            let cluster = run.cluster
            let owner = NodeProbe(address: cluster.nodes[0].http, access: run.access)
            func curl(_ token: String, _ path: String, at node: Int) -> String {
                "curl -sf \(run.trust.replacing("ca-file", with: "cacert")) -H 'Authorization: Bearer \(token)' "
                    + "'https://\(cluster.nodes[node].http)\(path)'"
            }
            let user = EmbeddedSecurity.user
            let token = try run.users("token \(user)").trimmingCharacters(in: .newlines)
            var leader = 0
            try eventually("a leader is known") {
                let name = owner.status(seconds: waitSecondsMax)?.leader
                leader = cluster.nodes.firstIndex { $0.name == name || "\($0.grpc)" == name } ?? -1
                return leader >= 0
            }
            let away = (leader + 1) % 3
            try eventually("the token writes") {
                try run.start(curl(token, "/put?key=secret&val=v", at: away)).wait().status == 0
            }
            try cluster.network.isolate(away, of: 3, .closed)
            // This one is sent while the token holds, and may be parked.
            var calls = [try run.start(curl(token, "/put?key=early&val=v", at: away))]
            try run.users("revoke \(user) \(token.split(separator: "_")[1])", at: leader)
            calls += try ["/put?key=late&val=v", "/get?key=secret"].map { try run.start(curl(token, $0, at: away)) }
            // The verdict does not depend on this pause. It lets the calls arrive before the cut heals.
            usleep(300_000)
            try cluster.network.heal()
            for call in calls { #expect(try call.wait().status != 0, "\(call.output)") }
            let healed = NodeProbe(address: cluster.nodes[away].http, access: run.access)
            try eventually("the node serves again") {
                healed.get("/put?key=after&val=v", seconds: waitSecondsMax) != nil
            }
            for key in ["early", "late"] {
                var text = ""
                try eventually("\(key) is read") {
                    let answer = healed.answer("GET", "/get?key=\(key)", json: "", seconds: waitSecondsMax)
                    text = String(decoding: answer?.body ?? [], as: UTF8.self)
                    return text.contains(#""found":"#)
                }
                #expect(text.contains(#""found":false"#), "\(text)")
            }
        }

        @Test func twoChangesAtOnceLeaveAnAdministratorWhoCanSignIn() throws {
            let run = try SecuredRun(nodes: 3)
            defer { run.close() }
            try run.users("add nobody --role admin")
            try run.users("set-role manager manage:users")
            try run.users("add manager --role manager --new-password-file admin.password")
            let manager = "\(run.trust) --user manager --password-file admin.password"
            try run.users("add second --role admin --new-password-file admin.password")
            for node in 0..<3 { try run.users("list", as: manager, at: node) }

            // Both wait for the cluster, and go on at the same moment.
            for node in 0..<3 { run.cluster.pause(node) }
            let changes = try [("remove admin", 1), ("change second --no-roles", 2)].map {
                try run.start(run.usersLine($0, as: manager, at: $1))
            }
            usleep(300_000)
            for node in 0..<3 { run.cluster.resume(node) }
            #expect(try changes.count { try $0.wait().status == 0 } <= 1)

            let rows = try run.users("list", as: manager).split(separator: "\n").map { $0.split(separator: " ") }
            let left = rows.filter { $0.dropFirst().starts(with: ["yes", "admin"]) }.map { $0[0] }
            let last = try #require(left.last)
            for other in left.dropLast() { try run.users("remove \(other)", as: manager) }
            try eventually("the removal of the last one is refused") {
                let result = try run.start(run.usersLine("remove \(last)", as: manager)).wait()
                return result.status == 1 && result.errors.contains("--force")
            }
            try run.users("remove \(last) --force", as: manager)
        }
    }
}

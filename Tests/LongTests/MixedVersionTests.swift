// The last release and today's Server in one cluster: up, one node at a time, and back, while a client writes.
import Foundation
import StrataClient
import SuiteTraits
import TestSupport
import Testing

@Suite(.exclusive(minutes: 60)) struct MixedVersionTests {
    /// The last release's Server. Scripts/build-release knows where it is kept, and builds it if it is not there.
    private func lastRelease(folder: String) throws -> String {
        let commit = try #require(KeptRelease.all().last).commit
        let script = URL(filePath: #filePath).appending(path: "../../../Scripts/build-release").standardized.path
        let built = try Program.run(script, [commit], folder: folder, seconds: 2 * 3_600)
        try #require(built.status == 0, "\(built.errors.suffix(3_000))")
        return built.output.trimmingCharacters(in: .newlines) + "/Server"
    }

    /// The highest feature level that a Server supports.
    private func highestLevel(of executable: String) throws -> Int {
        let lone = try TestCluster(size: 1)
        lone.nodes[0].executable = executable
        try lone.start()
        defer { withExtendedLifetime(lone) {} }
        return try settledLevel(lone.nodes[0])
    }

    /// With a short log the stores flush, so that each version opens files that the other one wrote.
    private func options(for engine: String) -> [String] {
        ["--engine", engine, "--log-retained", "65536"] + (engine == "lsm" ? ["--history", "on"] : [])
    }

    /// Follows "Upgrade" in Docs/Run/Operations.md: the level stays, so that the way back is open.
    @Test(arguments: ["lsm", "hashlog"])
    func nothingAcknowledgedIsLostOnTheWayUpAndBack(engine: String) async throws {
        let cluster = try TestCluster()
        let old = try lastRelease(folder: cluster.folder.path)
        let options = options(for: engine)
        for node in cluster.nodes { (node.executable, node.extraArguments) = (old, options) }
        try cluster.start()
        let level = try settledLevel(cluster.nodes[0])
        let load = try await NumberedLoad(endpoints: cluster.nodes.map { "127.0.0.1:\($0.grpc)" })
        try await load.run {
            for node in cluster.nodes {
                try node.stopWell()
                (node.executable, node.extraArguments) = (Program.server, options + ["--feature-level", "\(level)"])
                try await bringBack(node, under: load)
                try expectEqualState(of: "controller", on: cluster.nodes)
            }
            // On the way back the old version must also recover what today's leaves after a crash.
            for node in cluster.nodes {
                try node.kill()
                (node.executable, node.extraArguments) = (old, options)
                try await bringBack(node, under: load)
            }
        }
        for node in cluster.nodes { #expect(try node.status()["featureLevel"] as? Int == level) }
        try await load.checkAndClose()
        for group in ["kv", "controller"] { try expectEqualState(of: group, on: cluster.nodes) }
    }

    /// The level rises to today's highest with the last node, while the client writes. Then the way back is closed.
    ///
    /// A last release that has today's level too is held one level below, so that there always is a level to raise.
    @Test(arguments: ["lsm", "hashlog"])
    func theLevelWaitsForTheLastNodeAndThenNothingIsLost(engine: String) async throws {
        let cluster = try TestCluster()
        let old = try lastRelease(folder: cluster.folder.path)
        let options = options(for: engine)
        let highest = try highestLevel(of: Program.server)
        let level = try min(highestLevel(of: old), highest - 1)
        let oldOptions = options + ["--feature-level", "\(level)"]
        for node in cluster.nodes { (node.executable, node.extraArguments) = (old, oldOptions) }
        try cluster.start()
        let (first, write) = (cluster.nodes[0], "-X PUT -d held 'HOST/v1/kv/lock?ttl=1h'")
        #expect(try settledLevel(first) == level)
        let load = try await NumberedLoad(endpoints: cluster.nodes.map { "127.0.0.1:\($0.grpc)" })
        try await load.run {
            for node in cluster.nodes {
                #expect(try first.status()["featureLevel"] as? Int == level)
                try node.stopWell()
                (node.executable, node.extraArguments) = (Program.server, options)
                try await bringBack(node, under: load)
            }
            #expect(try settledLevel(first) == highest)
            try eventually("a write is taken", seconds: 60) { try first.curl(write).status == 200 }
            // Each node recovers entries of both levels, and leads.
            for node in cluster.nodes {
                try node.kill()
                try await bringBack(node, under: load)
            }
        }
        try await load.checkAndClose()
        for node in cluster.nodes { #expect(try node.get("lock") == "held") }
        for group in ["kv", "controller"] { try expectEqualState(of: group, on: cluster.nodes) }

        let last = cluster.nodes[2]
        try last.stopWell()
        (last.executable, last.extraArguments) = (old, oldOptions)
        try last.start()
        try eventually("the last release is refused") {
            first.log.contains("commands of feature level \(level), the cluster uses those of level \(highest)")
        }
    }

    /// A node that the last release holds at level 8 says in its handshake what the release before it says.
    @Test(arguments: ["tcp", "grpc"])
    func anOlderClusterRefusesARollingUpgradeAndOpensAfterAStop(transport: String) throws {
        let cluster = try TestCluster()
        let old = try lastRelease(folder: cluster.folder.path)
        let options = ["--transport", transport]
        for node in cluster.nodes {
            (node.executable, node.extraArguments) = (old, options + ["--feature-level", "8"])
        }
        try cluster.start()
        let (first, second, new) = (cluster.nodes[0], cluster.nodes[1], Program.server)
        #expect(try settledLevel(first) == 8)
        try succeed(old, "topics create state --replication-factor 3", at: first)
        try succeed(old, "produce --topic state --message a --message b", at: first)

        try first.stopWell()
        (first.executable, first.extraArguments) = (new, options)
        try first.start()
        for node in [first, second] {
            try eventually("\(node.name) tells the way to upgrade") { node.log.contains("stop all nodes once") }
        }
        try second.put("meanwhile", "kept")
        #expect(try first.curl("HOST/readyz").status == 503)

        let joiner = try TestNode(name: "joiner", folder: cluster.folder.path)
        (joiner.executable, joiner.extraArguments) = (old, ["--feature-level", "8", "--join"])
        joiner.peers = [first.grpc]
        try joiner.start()
        defer { try? joiner.kill() }
        try eventually("an older node can't join") { joiner.log.contains("stop all nodes once") }

        for node in cluster.nodes { try node.stopWell() }
        for node in cluster.nodes { (node.executable, node.extraArguments) = (new, options) }
        for node in [first, second] { try node.start() }
        for command in ["produce --topic state --message c", "topics create other"] {
            try eventually("\(command) tells the way to upgrade") {
                let errors = try run(new, command, at: first).errors
                return errors.contains("stop all nodes once") && !errors.contains("check that a server runs")
            }
        }
        try cluster.nodes[2].start()
        _ = try cluster.waitForLeader()
        #expect(try settledLevel(first) == highestLevel(of: new))
        #expect(try first.curlUntilServed("HOST/v1/kv/meanwhile").body == "kept")
        #expect(try succeed(new, "consume --topic state --exit-at-end --from-beginning", at: first) == "a\nb\n")
    }

    /// Runs a command whose words have no spaces.
    private func run(_ program: String, _ command: String, at node: TestNode) throws -> ProgramResult {
        let words = "\(command) --endpoint :\(node.grpc)".split(separator: " ").map(String.init)
        return try Program.run(program, words, folder: node.folder)
    }

    /// Returns the output of a command that must succeed.
    @discardableResult
    private func succeed(_ program: String, _ command: String, at node: TestNode) throws -> String {
        let end = try run(program, command, at: node)
        guard end.status == 0 else { throw TestFailure("\(command): \(end.errors)") }
        return end.output
    }

    /// Writes go on without the node, then with it as a follower, and then with it as the leader of every group.
    private func bringBack(_ node: TestNode, under load: NumberedLoad) async throws {
        try await load.waitForProgress()
        try node.start()
        try eventually("\(node.name) has caught up", seconds: 60) { try node.curl("HOST/readyz").status == 200 }
        try await load.waitForProgress()
        try eventually("\(node.name) takes the lead", seconds: 60) {
            try Program.run(
                node.executable, ["cluster", "transfer", node.name, "--endpoint", ":\(node.http)"], folder: node.folder
            ).status == 0 && node.status()["leader"] as? String == node.name
        }
        try writeWithRevisions(at: node)
        try writeToDatabases(at: node)
        try await load.transact()
        try await load.waitForProgress()
    }

    /// Deadlines, leases and transactions, which both versions must apply alike.
    private func writeWithRevisions(at node: TestNode) throws {
        let granted = try node.curlUntilServed(#"HOST/v1/leases -d '{"ttl":"1h"}'"#).body
        let lease = try #require(granted.firstMatch(of: /"id":"(\d+)"/), "\(granted)").1
        let steps = #"[{"op":"increment","key":"turns"},{"op":"delete","key":"leased"}]"#
        for request in [
            "-X PUT -d 1 'HOST/v1/kv/brief?ttl=100ms'", "HOST/v1/txn -d '{\"then\":\(steps)}'",
            "-X PUT -d 1 'HOST/v1/kv/leased?lease=\(lease)'",
        ] {
            #expect(try node.curlUntilServed(request).status == 200, "\(request)")
        }
    }

    /// A script, and keys in other databases. The hashes of the stores show whether both versions apply them alike.
    private func writeToDatabases(at node: TestNode) throws {
        let commands =
            #"SELECT 1\nEVAL "return redis.call(ARGV[1], KEYS[1])" 1 turns INCR\nCOPY turns turns DB 2 REPLACE\n"#
        try eventually("\(node.name) writes to other databases") {
            try Program.shell("printf '\(commands)' | nc -N 127.0.0.1 \(node.resp)", folder: node.folder).output
                .wholeMatch(of: /\+OK\r\n:\d+\r\n:1\r\n/) != nil
        }
    }

    /// The cluster's feature level, once it is the highest that its members support.
    private func settledLevel(_ node: TestNode) throws -> Int {
        struct Overview: Decodable {
            var featureLevel: Int
            var members: [Member]
        }
        struct Member: Decodable {
            var featureLevel: Int?
        }
        var level = 0
        try eventually("the feature level is the members'", seconds: 60) {
            let overview = try JSONDecoder().decode(Overview.self, from: Data(node.curl("HOST/cluster").body.utf8))
            level = overview.featureLevel
            return overview.members.allSatisfy { $0.featureLevel == level }
        }
        return level
    }

    private func expectEqualState(of group: String, on nodes: [TestNode]) throws {
        struct State: Decodable, Hashable {
            var applied: UInt64
            var hash: String
            var sessions: String?
        }
        var states: [State] = []
        try eventually("all nodes have applied the same entries of \(group)", seconds: 60) {
            states = try nodes.map {
                try JSONDecoder().decode(State.self, from: Data($0.curl("'HOST/hash?group=\(group)'").body.utf8))
            }
            return Set(states.map(\.applied)).count == 1
        }
        #expect(Set(states).count == 1, "\(group): \(states)")
    }
}

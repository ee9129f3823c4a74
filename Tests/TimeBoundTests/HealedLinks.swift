// How soon a healed link is used again, after a cut that dropped its packets silently. Needs root and iproute2.
import Base
import Foundation
import LabKit
import StrataClient
import SuiteTraits
import TestSupport
import Testing

@testable import LabCluster

extension TimeBounds {
    @Suite(.exclusive, .enabled(if: NamespaceNetwork.isPossible, "needs root and iproute2 for network namespaces"))
    struct HealedLinks {
        private static func cluster(_ folder: TemporaryFolder, _ arguments: [String]) throws -> EmbeddedCluster {
            var options = EmbeddedCluster.Options(folder: folder.path, seed: UInt64.random(in: 0 ... .max))
            options.network = .namespaces
            options.serverArguments = arguments
            return try EmbeddedCluster(options, serverExecutable: Program.server)
        }

        /// Writes a key. Returns the status, followed by the node's answer if the request failed.
        private static func set(_ key: String, at node: EmbeddedNode, _ folder: TemporaryFolder) throws -> String {
            let answer = try Program.shell(
                "curl -s -w '%{stderr}%{http_code}' 'http://\(node.http)/put?key=\(key)&val=v'",
                folder: folder.path)
            return answer.errors == "200" ? "200" : "\(answer.errors) \(answer.output)"
        }

        /// TCP retransmits 6.2 s and 12.6 s after the cut begins, so TCP alone would always resume 3.6 s after the link
        /// heals. The best of three attempts counts.
        @Test(arguments: [["--transport", "tcp"], ["--transport", "grpc"]])
        func aHealedWayIsUsedAgainWithinASecond(arguments: [String]) throws {
            let isInTime = try (1...3).contains { _ in
                let (caughtUp, written) = try Self.timesAfterACut(arguments)
                print("\(arguments): caught up \(caughtUp) s after the cut, a write acknowledged after \(written) s")
                return caughtUp < 1 && written < 1.5
            }
            #expect(isInTime)
        }

        /// Isolates a node for 9 s. Returns the seconds from healing until the node has caught up, and until a write
        /// that needs it is acknowledged.
        private static func timesAfterACut(_ arguments: [String]) throws -> (caughtUp: Double, written: Double) {
            let folder = try TemporaryFolder()
            let cluster = try Self.cluster(folder, arguments)
            defer { cluster.close(keepLogs: false) }
            try cluster.startAll()
            let leader = try cluster.waitForLeader()
            let (one, other) = ((leader + 1) % 3, (leader + 2) % 3)
            #expect(try Self.set("before", at: cluster.nodes[leader], folder) == "200")
            try cluster.network.isolate(one, of: 3)
            #expect(try Self.set("while", at: cluster.nodes[leader], folder) == "200")
            let cutAt = MonotonicClock.now()
            while MonotonicClock.now() < cutAt + 9_000_000_000 { MonotonicClock.sleep(seconds: 0.05) }
            let target = try #require(cluster.nodes[leader].probe.status()).commitIndex
            // Now the node that was cut off is needed for a quorum.
            _ = cluster.kill(other)
            let healedAt = MonotonicClock.now()
            try cluster.network.heal()
            while cluster.nodes[one].probe.status()?.commitIndex ?? 0 < target {
                try #require(MonotonicClock.now() < healedAt + 20_000_000_000, "\(cluster.logTails())")
                MonotonicClock.sleep(seconds: 0.01)
            }
            let caughtUp = MonotonicClock.seconds(from: healedAt, to: MonotonicClock.now())
            #expect(try Self.set("after", at: cluster.nodes[one], folder) == "200", "\(cluster.logTails())")
            return (caughtUp, MonotonicClock.seconds(from: healedAt, to: MonotonicClock.now()))
        }

        /// A client keeps its connections during a cut. After healing, the next TCP retransmission can take as long as
        /// the cut lasted.
        @Test func aClientUsesAHealedWayAgainWithinTwoSeconds() async throws {
            for _ in 1...3 where try await Self.waitAfterACut() < .seconds(2) { return }
            Issue.record("in none of three times")
        }

        /// The time from the end of a cut of 20 s until a client's request is answered.
        private static func waitAfterACut() async throws -> Duration {
            let folder = try TemporaryFolder()
            let cluster = try Self.cluster(folder, [])
            defer { cluster.close(keepLogs: false) }
            try cluster.startAll()
            _ = try cluster.waitForLeader()
            guard case .namespaces(let network) = cluster.network else { preconditionFailure("asked for namespaces") }
            var options = ClientOptions()
            options.requestTimeout = .seconds(5)
            let client = try StrataClient(endpoints: cluster.nodes.map { "\($0.grpc)" }, options: options)
            let key = Array("key".utf8)
            try await client.put(key, [1])
            for node in cluster.nodes.indices { try network.cutFromClients(node) }
            let cutAt = ContinuousClock.now
            var failures = 0
            while ContinuousClock.now - cutAt < .seconds(20) {
                do {
                    try await client.put(key, [2])
                    Issue.record("a write was answered through the cut")
                } catch {
                    failures += 1
                }
            }
            let healedAt = ContinuousClock.now
            try network.heal()
            while true {
                do {
                    try await client.put(key, [3])
                    break
                } catch {
                    try #require(ContinuousClock.now - healedAt < .seconds(30), "\(error)")
                }
            }
            let waited = ContinuousClock.now - healedAt
            print("\(failures) requests failed in the cut; the first after it was answered after \(waited)")
            #expect(try await client.get(key) == [3])
            await client.close()
            return waited
        }
    }
}

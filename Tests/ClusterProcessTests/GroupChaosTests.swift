// Consumer processes join, leave, are killed, and pause for longer than their sessions. Their coordinator dies during a
// rebalance, and every node restarts. The consumers' logs must show that no partition had two owners at once and that
// no committed offset was lost. Members also restart while nodes are frozen or cut off and partitions are added; then
// no record may be missed. STRATA_GROUP_CHAOS_ROUNDS=20 runs longer.
import Foundation
import LoadCore
import StrataClient
import SuiteTraits
import TestSupport
import Testing

@testable import LabCluster

extension ProcessTests {
    @Suite(.exclusive) struct GroupChaosTests {
        private static let rounds =
            ProcessInfo.processInfo.environment["STRATA_GROUP_CHAOS_ROUNDS"].flatMap(Int.init) ?? 1

        @Test func noPartitionIsSharedAndNoOffsetGoesBack() async throws {
            let cluster = try TestCluster()
            try cluster.start()
            var options = ClientOptions()
            options.requestTimeout = .seconds(waitSecondsMax)
            let client = try StrataClient(endpoints: cluster.nodes.map { "127.0.0.1:\($0.grpc)" }, options: options)
            let crowd = Crowd(client, folder: cluster.folder.path, partitions: 8) {
                cluster.nodes.map { "\($0.name): \($0.log.suffix(2_000))" }.joined(separator: "\n")
            }
            try await crowd.prepare(recordsPerPartition: 2_000 * Self.rounds)
            for _ in 0..<3 { try crowd.join() }
            try crowd.settle("the first members")
            for round in 1...Self.rounds {
                // Pause a member for longer than its session. It resumes unaware of the expiry.
                let sleeper = crowd.first
                sleeper.signal(SIGSTOP)
                // The coordinator dies while it assigns partitions to a new member.
                try await crowd.joinUntilKnown()
                let coordinator = try await crowd.coordinator(in: cluster)
                try coordinator.kill()
                try coordinator.start()
                try crowd.settle("round \(round): the paused member loses its partitions", without: sleeper)
                sleeper.signal(SIGCONT)
                try crowd.settle("round \(round): after the coordinator's death")

                try crowd.kill()
                for node in cluster.nodes {
                    _ = try node.stop()
                    try node.start()
                    try eventually("\(node.name) is back") { try node.status()["leader"] as? String ?? "" != "" }
                }
                try crowd.join()
                try crowd.leave()
                try crowd.settle("round \(round): after the restart of all nodes")
            }
            try await crowd.judge()
            await client.close()
        }

        @Test(.enabled(if: NamespaceNetwork.isPossible, "needs root and iproute2 for network namespaces"))
        func noRecordIsMissedWhileNodesAreFrozenOrCutOff() async throws {
            let folder = try TemporaryFolder()
            let cluster = try EmbeddedCluster.inNamespaces(folder, [])
            defer { withExtendedLifetime(folder) { cluster.close(keepLogs: false) } }
            _ = try cluster.waitForLeader(seconds: waitSecondsMax)
            var options = ClientOptions()
            options.requestTimeout = .seconds(waitSecondsMax)
            let client = try StrataClient(endpoints: cluster.nodes.map { "\($0.grpc)" }, options: options)
            let crowd = Crowd(
                client, folder: folder.path, partitions: 3, sessionSeconds: 6, memberArguments: ["--from-latest"],
                logs: cluster.logTails)
            try await crowd.prepare(recordsPerPartition: 5)
            // This member reads nothing. Its successors must begin where it did.
            try crowd.join()
            try crowd.settle("the first member")
            try await crowd.waitForOffsets()
            try crowd.leave()
            try await crowd.write()
            for _ in 0..<2 { try crowd.join() }
            try crowd.catchUp("after a stop without a record")
            for round in 0..<2 * Self.rounds {
                let (node, isFrozen) = (round % 3, round % 2 == 1)
                if isFrozen { cluster.pause(node) } else { try cluster.network.isolate(node, of: 3) }
                try crowd.kill()
                try await crowd.grow(by: 2)
                try await crowd.write()
                try crowd.join()
                try crowd.leave()
                try crowd.join()
                try crowd.catchUp("round \(round): without node \(node + 1)")
                if isFrozen { cluster.resume(node) } else { try cluster.network.heal() }
                try await crowd.write()
                try crowd.settle("round \(round): with node \(node + 1)")
                try crowd.catchUp("round \(round): with node \(node + 1)")
            }
            try await crowd.judge()
            await client.close()
        }
    }
}

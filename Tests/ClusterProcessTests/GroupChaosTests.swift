// Consumer processes join, leave, are killed, and pause for longer than their sessions. Their coordinator dies during a
// rebalance, and every node restarts. The consumers' logs must show that no partition had two owners at once and that
// no committed offset was lost. STRATA_GROUP_CHAOS_ROUNDS=20 runs longer.
import Foundation
import LabKit
import StrataClient
import SuiteTraits
import TestSupport
import Testing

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
            let crowd = Crowd(cluster, client)
            try await crowd.prepare(recordsPerPartition: 2_000 * Self.rounds)
            for _ in 0..<3 { try crowd.join() }
            try crowd.settle("the first members")
            for round in 1...Self.rounds {
                // Pause a member for longer than its session. It resumes unaware of the expiry.
                let sleeper = crowd.first
                sleeper.signal(SIGSTOP)
                // The coordinator dies while it assigns partitions to a new member.
                try await crowd.joinUntilKnown()
                let coordinator = try await crowd.coordinator()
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
    }

    /// The members of one group.
    private final class Crowd {
        private static let sessionSeconds = 1.5
        private static let topic = "orders"
        /// Its coordinator is partition 14 of the internal topic: see Docs/Formats/consumer-groups.md.
        private static let group = "billing"
        private static let coordinatorNumber = 14
        private static let partitions: UInt32 = 8

        private let cluster: TestCluster
        private let client: StrataClient
        private var living: [Program] = []
        private var all: [(name: String, program: Program)] = []

        init(_ cluster: TestCluster, _ client: StrataClient) {
            self.cluster = cluster
            self.client = client
        }

        func prepare(recordsPerPartition count: Int) async throws {
            try await client.createTopic(Self.topic, partitions: Self.partitions)
            for partition in 0..<Self.partitions {
                for start in stride(from: 0, to: count, by: 2_000) {
                    let records = (start..<min(start + 2_000, count)).map { OutgoingRecord(value: "\($0)") }
                    _ = try await client.produce(topic: Self.topic, partition: partition, records: records)
                }
            }
        }

        var first: Program { living[0] }

        func join() throws {
            let name = "member\(all.count + 1)"
            let endpoints = cluster.nodes.map { "127.0.0.1:\($0.grpc)" }.joined(separator: ",")
            let arguments = [
                "group-member", "--endpoints", endpoints, "--group", Self.group, "--topic", Self.topic, "--session-ms",
                "\(Int(Self.sessionSeconds * 1_000))",
            ]
            let program = try Program(Program.loadGen, arguments, folder: cluster.folder.path, name: name)
            living.append(program)
            all.append((name, program))
        }

        /// Starts a member, and returns as soon as the coordinator knows a new one.
        func joinUntilKnown() async throws {
            let known = Set(try await client.describeGroup(Self.group).members.map(\.id))
            try join()
            let hasJoined = try await until {
                try await client.describeGroup(Self.group).members.contains { !known.contains($0.id) }
            }
            try #require(hasJoined)
        }

        /// The newest member dies.
        func kill() throws {
            let victim = living.removeLast()
            victim.signal(SIGKILL)
            _ = try victim.wait()
        }

        /// The oldest member leaves.
        func leave() throws {
            let leaver = living.removeFirst()
            leaver.signal(SIGTERM)
            _ = try leaver.wait()
        }

        /// The node that leads the group's coordinator.
        func coordinator() async throws -> TestNode {
            var node: TestNode?
            _ = try await until {
                let topic = try await client.topics(["__consumer_groups"]).first
                let leader = topic?.partitions.first { $0.partition == UInt32(Self.coordinatorNumber) }?.leader
                node = cluster.nodes.first { leader?.hasSuffix(":\($0.grpc)") == true }
                return node != nil
            }
            return try #require(node, "nobody leads the coordinator's partition")
        }

        /// Waits until every partition has an owner and every member has some.
        func settle(_ what: String, without paused: Program? = nil) throws {
            do {
                try eventually(what) { Self.isSettled(living.filter { $0 !== paused }) }
            } catch {
                let members = living.map { "\(Self.newest($0.output)) \($0.errors)" }
                let nodes = cluster.nodes.map { "\($0.name): \($0.log.suffix(2_000))" }
                throw TestFailure("\(error)\n\((members + nodes).joined(separator: "\n"))")
            }
        }

        /// A member's last six lines other than ownership claims, followed by its last two lines.
        private static func newest(_ output: String) -> String {
            let lines = output.split(separator: "\n")
            return (lines.filter { !$0.hasPrefix("owns ") }.suffix(6) + lines.suffix(2)).joined(separator: "\n")
        }

        private static func isSettled(_ members: [Program]) -> Bool {
            let owned = members.map { program -> [UInt32] in
                let last = program.output.split(separator: "\n").last { $0.hasPrefix("owns ") }
                guard let event = last.flatMap({ GroupEvent(line: $0) }), case .owns(let owned) = event.kind else {
                    return []
                }
                return owned
            }
            return owned.allSatisfy { !$0.isEmpty } && Set(owned.joined()).count == Int(Self.partitions)
        }

        /// Ends all members and reads their logs.
        func judge() async throws {
            try eventually("there are commits to judge") {
                all.flatMap { $0.program.output.split(separator: "\n") }.count { $0.hasPrefix("committed ") } > 20
            }
            while !living.isEmpty { try leave() }
            var checker = GroupChecker()
            for (name, program) in all {
                #expect(!program.output.contains("\nended "), "\(name): \(program.output.suffix(300))")
                checker.add(program.output.split(separator: "\n").compactMap { GroupEvent(line: $0) }, of: name)
            }
            #expect(checker.violations.isEmpty, "\(checker.violations.count): \(checker.violations.prefix(5))")
            #expect(checker.counts.commits > 20, "\(checker.counts)")
            let stored = try await client.committedOffsets(of: Self.group)
            for (partition, offset) in checker.committed {
                let found = stored.first { $0.partition == partition }?.offset ?? 0
                #expect(found >= offset, "partition \(partition): \(offset) was committed, \(found) is stored")
            }
        }
    }
}

// The member processes of one consumer group, and the judgement of their logs.
import Foundation
import LabKit
import StrataClient
import TestSupport
import Testing

/// The members of one group.
final class Crowd {
    static let topic = "orders"
    /// Its coordinator is partition 14 of the internal topic: see Docs/Formats/consumer-groups.md.
    private static let group = "billing"
    private static let coordinatorNumber = 14

    private let client: StrataClient
    private let folder: String
    private let sessionSeconds: Double
    private let memberArguments: [String]
    private let logs: () -> String
    private var partitions: UInt32
    /// The acknowledged offsets of `write()`, by partition.
    private var written: [UInt32: Set<UInt64>] = [:]
    private var living: [Program] = []
    private var all: [(name: String, program: Program)] = []

    /// - Parameters:
    ///   - sessionSeconds: a member gives each of its requests a third of this.
    ///   - logs: the ends of the nodes' logs, for a failure's message.
    init(
        _ client: StrataClient, folder: String, partitions: UInt32, sessionSeconds: Double = 1.5,
        memberArguments: [String] = [], logs: @escaping () -> String
    ) {
        self.client = client
        self.folder = folder
        self.partitions = partitions
        self.sessionSeconds = sessionSeconds
        self.memberArguments = memberArguments
        self.logs = logs
    }

    func prepare(recordsPerPartition count: Int) async throws {
        try await client.createTopic(Self.topic, partitions: partitions)
        for partition in 0..<partitions {
            for start in stride(from: 0, to: count, by: 2_000) {
                let records = (start..<min(start + 2_000, count)).map { OutgoingRecord(value: "\($0)") }
                _ = try await client.produce(topic: Self.topic, partition: partition, records: records)
            }
        }
    }

    /// Adds partitions to the topic.
    func grow(by count: UInt32) async throws {
        partitions += count
        let isGrown = try await until {
            // The outcome may be unknown, and a second request is then refused.
            try? await client.addPartitions(to: Self.topic, count: partitions)
            return try await client.topics([Self.topic]).first?.partitions.count == Int(partitions)
        }
        try #require(isGrown)
    }

    /// Writes a few records to each partition, which the group must read.
    func write() async throws {
        let receipts = try await client.withProducer { producer in
            var receipts: [PendingReceipt] = []
            for partition in 0..<partitions {
                for number in 0..<3 {
                    let record = OutgoingRecord(value: "\(number)")
                    receipts.append(try await producer.enqueue(record, to: Self.topic, partition: partition))
                }
            }
            return receipts
        }
        for pending in receipts {
            let receipt = try await pending.receipt
            written[receipt.partition, default: []].insert(try #require(receipt.offset))
        }
    }

    /// Waits until the group has an offset in each partition.
    func waitForOffsets() async throws {
        let areStored = try await until { try await client.committedOffsets(of: Self.group).count == Int(partitions) }
        try #require(areStored)
    }

    /// Waits until the members have read everything that `write()` wrote.
    func catchUp(_ what: String) throws {
        try eventually("\(what): \(checker.missed(of: written)) \(living.map { Self.newest($0.output) })") {
            checker.missed(of: written).isEmpty
        }
    }

    private var checker: GroupChecker {
        var checker = GroupChecker()
        for (name, program) in all {
            checker.add(program.output.split(separator: "\n").compactMap { GroupEvent(line: $0) }, of: name)
        }
        return checker
    }

    var first: Program { living[0] }

    func join() throws {
        let name = "member\(all.count + 1)"
        let endpoints = client.endpoints.joined(separator: ",")
        let arguments = [
            "group-member", "--endpoints", endpoints, "--group", Self.group, "--topic", Self.topic, "--session-ms",
            "\(Int(sessionSeconds * 1_000))",
        ]
        let program = try Program(Program.loadGen, arguments + memberArguments, folder: folder, name: name)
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
    func coordinator(in cluster: TestCluster) async throws -> TestNode {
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
            try eventually(what) { isSettled(living.filter { $0 !== paused }) }
        } catch {
            let members = living.map { "\(Self.newest($0.output)) \($0.errors)" }
            throw TestFailure("\(error)\n\(members.joined(separator: "\n"))\n\(logs())")
        }
    }

    /// A member's last six lines other than ownership claims, followed by its last two lines.
    private static func newest(_ output: String) -> String {
        let lines = output.split(separator: "\n")
        return (lines.filter { !$0.hasPrefix("owns ") }.suffix(6) + lines.suffix(2)).joined(separator: "\n")
    }

    private func isSettled(_ members: [Program]) -> Bool {
        let owned = members.map { program -> [UInt32] in
            let last = program.output.split(separator: "\n").last { $0.hasPrefix("owns ") }
            guard let event = last.flatMap({ GroupEvent(line: $0) }), case .owns(let owned) = event.kind else {
                return []
            }
            return owned
        }
        return owned.allSatisfy { !$0.isEmpty } && Set(owned.joined()).count == Int(partitions)
    }

    /// Ends all members and reads their logs.
    func judge() async throws {
        try eventually("there are commits to judge") {
            all.flatMap { $0.program.output.split(separator: "\n") }.count { $0.hasPrefix("committed ") } > 20
        }
        while !living.isEmpty { try leave() }
        let checker = checker
        for (name, program) in all {
            #expect(!program.output.contains("\nended "), "\(name): \(program.output.suffix(300))")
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

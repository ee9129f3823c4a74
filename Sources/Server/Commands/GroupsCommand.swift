// `Server groups`: shows consumer groups with their assignments and lag, and resets their offsets.
package import ArgumentParser
import Base
import ConsumerGroups
import ServerConfig
import StrataClient
import Synchronization

/// Lists, describes, resets and deletes consumer groups.
package struct GroupsCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "groups", abstract: "Lists, describes, resets and deletes consumer groups.",
        subcommands: [List.self, Describe.self, ResetOffsets.self, Delete.self], defaultSubcommand: List.self)

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Prints all groups with their members and their lag.")
        @OptionGroup var broker: BrokerOptions

        func run() async throws {
            try await broker.withClient { client in
                var table = TextTable(["group", "state", "members", "lag"], rightAligned: [2, 3])
                let names = try await client.groups().map(\.name)
                let groups = try await Self.describeEach(names) { try await client.describeGroup($0) }
                let topics = try await GroupTopics(of: groups, client)
                for group in groups {
                    var lag = Lag()
                    for row in topics.partitions(of: group) {
                        lag.add(readable: row.readable, committed: row.committed)
                    }
                    table.add([group.info.name, group.info.state, "\(group.info.memberCount)", cell(lag.exactRecords)])
                }
                StandardOutput.write(table)
            }
        }

        /// The most groups that are asked for at a time. The others wait.
        static let requestsMax: Int = 32

        /// Describes groups concurrently, and returns them in the order of `names`. Leaves out deleted groups.
        static func describeEach<Details: Sendable>(
            _ names: [String], by describe: @escaping @Sendable (String) async throws -> Details
        ) async throws -> [Details] {
            try await withThrowingTaskGroup(of: (Int, Details?).self, returning: [Details].self) { tasks in
                var found: [Details?] = Array(repeating: nil, count: names.count)
                for (place, name) in names.enumerated() {
                    if place >= requestsMax, let answer = try await tasks.next() { found[answer.0] = answer.1 }
                    tasks.addTask {
                        do {
                            return (place, try await describe(name))
                        } catch let error as ClientError where error.code == .unknownGroup {
                            return (place, nil)
                        }
                    }
                }
                while let answer = try await tasks.next() { found[answer.0] = answer.1 }
                return found.compactMap { $0 }
            }
        }
    }

    struct Describe: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Prints each partition of a group with its committed offset, its lag, and the member that reads it.")
        @Argument(help: "The group.")
        var group: String
        @OptionGroup var broker: BrokerOptions

        func run() async throws {
            try await broker.withClient { client in
                let found = try await client.describeGroup(group)
                var readers: [AssignedPartition: String] = [:]
                for member in found.members {
                    for partition in member.assignment { readers[partition] = Self.name(of: member) }
                }
                let topics = try await GroupTopics(of: [found], client)
                StandardOutput.write(
                    "\(group)  \(found.info.state)  \(found.info.memberCount) "
                        + "member\(found.info.memberCount == 1 ? "" : "s")  "
                        + (found.assignor.isEmpty ? "" : "assignor \(found.assignor)"))
                var table = TextTable(
                    ["topic", "partition", "committed", "end", "lag", "member"], rightAligned: [1, 2, 3, 4])
                for (partition, readable, committed) in topics.partitions(of: found) {
                    var lag = Lag()
                    lag.add(readable: readable, committed: committed)
                    table.add([
                        partition.topic, "\(partition.partition)", committed.map { "\($0)" } ?? "-",
                        cell(readable?.upperBound), cell(lag.exactRecords), readers[partition] ?? "-",
                    ])
                }
                StandardOutput.write(table)
            }
        }

        private static func name(of member: GroupMemberInfo) -> String {
            let name = member.instanceID ?? (member.clientID.isEmpty ? member.id : member.clientID)
            return member.host.isEmpty ? name : "\(name) (\(member.host))"
        }
    }

    struct ResetOffsets: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "reset-offsets", abstract: "Sets the committed offsets of a group that has no members.")
        @Argument(help: "The group.")
        var group: String
        @Option(help: "The topic.")
        var topic: String
        @Option(
            parsing: .unconditionalSingleValue, help: "A partition; repeat the option for more. All when not given.")
        var partition: [PartitionArgument] = []
        @Option(
            parsing: .unconditional,
            help: "Where to resume: earliest, latest, an offset, or a time such as 2026-01-31T12:00:00Z.",
            transform: TimestampArgument.plainPosition)
        var to: String
        @Flag(help: "Only print what would change.")
        var dryRun = false
        @OptionGroup var broker: BrokerOptions

        func validate() throws {
            guard to == "earliest" || to == "latest" || UInt64(to) != nil || time != nil else {
                throw ValidationError("--to is earliest, latest, an offset, or a time such as 2026-01-31T12:00:00Z.")
            }
        }

        /// Milliseconds since 1970. A number alone is an offset.
        private var time: Int64? { Int64(to) == nil ? TimestampArgument(argument: to)?.milliseconds : nil }

        func run() async throws {
            let partition = PartitionArgument.numbers(partition)
            try await broker.withClient { client in
                guard let found = try await client.describeTopics([topic]).first(where: { $0.name == topic }) else {
                    throw CommandError.failed("there is no topic '\(topic)'; list the topics to see which there are")
                }
                if let missing = partition.first(where: { $0 >= found.partitions.count }) {
                    throw CommandError.failed("topic '\(topic)' has no partition \(missing)")
                }
                let wanted = found.partitions.filter { partition.isEmpty || partition.contains($0.partition) }
                var offsets: [GroupOffset] = []
                for partition in wanted {
                    guard let readable = partition.offsets else { throw unknownOffsets(among: wanted) }
                    let offset = try await offset(in: partition.partition, readable, client)
                    offsets.append(GroupOffset(topic: topic, partition: partition.partition, offset: offset))
                }
                if !dryRun { try await client.resetOffsets(of: group, to: offsets) }
                for offset in offsets {
                    StandardOutput.write(
                        "\(offset.topic)-\(offset.partition)  \(dryRun ? "would resume" : "resumes") "
                            + "at \(offset.offset)"
                    )
                }
            }
        }

        private func unknownOffsets(among partitions: [PartitionInfo]) -> CommandError {
            let names = partitions.filter { $0.offsets == nil }.map { "\(topic)-\($0.partition)" }
            let shown =
                names.prefix(8).joined(separator: ", ") + (names.count > 8 ? " and \(names.count - 8) more" : "")
            return .failed(
                "nothing was changed: the offsets of \(shown) are unknown, because no leader "
                    + "answers; start the nodes that are down, or choose other partitions with --partition")
        }

        /// Returns the requested offset, clamped to the partition's range.
        private func offset(
            in partition: UInt32, _ readable: Range<UInt64>, _ client: StrataClient
        ) async throws -> UInt64 {
            if let time {
                let first = Mutex<UInt64?>(nil)
                try await client.consumeBatches(
                    topic: topic, partition: partition, from: .timestamp(milliseconds: time)
                ) { batches in
                    first.withLock { $0 = batches.startOffset }
                    return nil
                }
                return first.withLock { $0 } ?? readable.upperBound
            }
            return switch to {
            case "earliest": readable.lowerBound
            case "latest": readable.upperBound
            default: min(max(UInt64(to) ?? 0, readable.lowerBound), readable.upperBound)
            }
        }
    }

    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Deletes a group that has no members, and its offsets.")
        @Argument(help: "The group.")
        var group: String
        @OptionGroup var broker: BrokerOptions

        func run() async throws {
            try await broker.withClient { client in
                try await client.deleteGroup(group)
                StandardOutput.write("deleted group \(group)")
            }
        }
    }

    package init() {}
}

private func cell(_ number: UInt64?) -> String { number.map { "\($0)" } ?? "unknown" }

/// The topics that some groups read, as their leaders describe them.
private struct GroupTopics {
    private var partitions: [String: [PartitionInfo]] = [:]

    /// Asks for all topics at once, because each request can wait for a leader until it times out.
    init(of groups: [GroupDetails], _ client: StrataClient) async throws {
        let names = Set(groups.flatMap(Self.names))
        guard !names.isEmpty else { return }
        for topic in try await client.describeTopics(names.sorted()) { partitions[topic.name] = topic.partitions }
    }

    private static func names(of group: GroupDetails) -> Set<String> {
        Set(group.offsets.map(\.topic)).union(group.members.flatMap(\.subscribedTopics))
    }

    /// Every partition of a group's topics, in order. `readable` is nil if its leader did not answer.
    func partitions(
        of group: GroupDetails
    ) -> [(partition: AssignedPartition, readable: Range<UInt64>?, committed: UInt64?)] {
        let committed = Dictionary(
            group.offsets.map { (AssignedPartition(topic: $0.topic, partition: $0.partition), $0.offset) }
        ) { $1 }
        return Self.names(of: group).sorted().flatMap { topic in
            partitions[topic, default: []].map {
                let partition = AssignedPartition(topic: topic, partition: $0.partition)
                return (partition, $0.offsets, committed[partition])
            }
        }
    }
}

// `Server groups`: shows consumer groups with their assignments and lag, and resets their offsets.
package import ArgumentParser
import Base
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
                let groups = try await client.groups()
                var lags: [String: UInt64] = [:]
                var ends = PartitionEnds()
                for group in groups {
                    let offsets = try await client.committedOffsets(of: group.name)
                    try await ends.load(Set(offsets.map(\.topic)), with: client)
                    lags[group.name] = offsets.reduce(0) { $0 + (ends.lag(of: $1) ?? 0) }
                }
                for group in groups {
                    table.add([group.name, group.state, "\(group.memberCount)", "\(lags[group.name, default: 0])"])
                }
                StandardOutput.write(table)
            }
        }
    }

    struct Describe: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Prints the partitions of a group: what it has committed, how far it is behind, and who reads them.")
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
                var committed: [AssignedPartition: GroupOffset] = [:]
                for offset in found.offsets {
                    committed[AssignedPartition(topic: offset.topic, partition: offset.partition)] = offset
                }
                let partitions = Set(readers.keys).union(committed.keys).sorted()
                var ends = PartitionEnds()
                try await ends.load(Set(partitions.map(\.topic)), with: client)
                StandardOutput.write(
                    "\(group)  \(found.info.state)  \(found.info.memberCount) "
                        + "member\(found.info.memberCount == 1 ? "" : "s")  "
                        + (found.assignor.isEmpty ? "" : "assignor \(found.assignor)"))
                var table = TextTable(
                    ["topic", "partition", "committed", "end", "lag", "member"], rightAligned: [1, 2, 3, 4])
                for partition in partitions {
                    let offset = committed[partition]
                    table.add([
                        partition.topic, "\(partition.partition)", offset.map { "\($0.offset)" } ?? "-",
                        ends.end(of: partition).map { "\($0)" } ?? "-",
                        offset.flatMap { ends.lag(of: $0) }.map { "\($0)" } ?? "-", readers[partition] ?? "-",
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
            commandName: "reset-offsets", abstract: "Moves the offsets of a group without members.")
        @Argument(help: "The group.")
        var group: String
        @Option(help: "The topic.")
        var topic: String
        @Option(
            parsing: .unconditionalSingleValue, help: "A partition; repeat the option for more. All when not given.")
        var partition: [PartitionArgument] = []
        @Option(
            parsing: .unconditional,
            help: "Where to resume: earliest, latest, an offset, or a time as 2026-01-31T12:00:00Z.")
        var to: String
        @Flag(help: "Only print what would change.")
        var dryRun = false
        @OptionGroup var broker: BrokerOptions

        func validate() throws {
            guard to == "earliest" || to == "latest" || UInt64(to) != nil || time != nil else {
                throw ValidationError("--to is earliest, latest, an offset, or a time as 2026-01-31T12:00:00Z.")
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
                    let offset = try await offset(in: partition, client)
                    offsets.append(GroupOffset(topic: topic, partition: partition.partition, offset: offset))
                }
                if !dryRun { try await client.resetOffsets(of: group, to: offsets) }
                for offset in offsets {
                    StandardOutput.write(
                        "\(offset.topic)-\(offset.partition)  \(dryRun ? "would go" : "goes") on at \(offset.offset)")
                }
            }
        }

        /// Returns the requested offset, clamped to the partition's range.
        private func offset(in partition: PartitionInfo, _ client: StrataClient) async throws -> UInt64 {
            if let time {
                let first = Mutex<UInt64?>(nil)
                try await client.consumeBatches(
                    topic: topic, partition: partition.partition, from: .timestamp(milliseconds: time)
                ) { batches in
                    first.withLock { $0 = batches.startOffset }
                    return nil
                }
                return first.withLock { $0 } ?? partition.highWatermark
            }
            return switch to {
            case "earliest": partition.logStartOffset
            case "latest": partition.highWatermark
            default: min(max(UInt64(to) ?? 0, partition.logStartOffset), partition.highWatermark)
            }
        }
    }

    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Deletes a group without members, and its offsets.")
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

/// Caches the high watermarks of partitions, so that each topic is queried once.
private struct PartitionEnds {
    private var ends: [AssignedPartition: UInt64] = [:]
    private var topics: Set<String> = []

    mutating func load(_ wanted: Set<String>, with client: StrataClient) async throws {
        let missing = wanted.subtracting(topics)
        guard !missing.isEmpty else { return }
        topics.formUnion(missing)
        for topic in try await client.describeTopics(missing.sorted()) {
            for partition in topic.partitions {
                ends[AssignedPartition(topic: topic.name, partition: partition.partition)] = partition.highWatermark
            }
        }
    }

    func end(of partition: AssignedPartition) -> UInt64? { ends[partition] }

    /// The number of records from a committed offset to the high watermark; nil if the partition no longer exists.
    func lag(of offset: GroupOffset) -> UInt64? {
        ends[AssignedPartition(topic: offset.topic, partition: offset.partition)].map { $0 - min($0, offset.offset) }
    }
}

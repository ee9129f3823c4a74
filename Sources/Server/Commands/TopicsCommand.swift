// `Server topics`: lists, creates and describes topics with `--list`, `--create` and `--describe`. All other operations
// are subcommands; see TopicsCommand+Changes.swift.
package import ArgumentParser
import Base
import ServerConfig
import StrataClient
import UserInput

/// Lists, creates or describes topics.
package struct TopicsCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "topics", abstract: "Lists, creates, describes and changes topics.",
        subcommands: [
            Flags.self, List.self, Describe.self, Create.self, Delete.self, DeleteRecords.self, Alter.self,
            Balance.self, Reassign.self,
        ], defaultSubcommand: Flags.self)

    /// `topics --list`, `--create` and `--describe`.
    struct Flags: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "flags", abstract: "Lists, creates or describes topics by flags, as topics --list does.")

        @Flag(help: "Print the names of all topics (the default).")
        var list = false

        @Option(help: "Create the topic of this name.")
        var create: String?

        @Option(help: "How many partitions to create; 1 when not given.", transform: TypedOption.count)
        var partitions: UInt32?

        @Flag(help: "Print each partition with its leader and its offsets.")
        var describe = false

        @Argument(help: "Describe these topics only.")
        var topics: [String] = []

        @Option(help: "Describe this topic only.")
        var topic: String?

        @OptionGroup var broker: BrokerOptions

        func validate() throws {
            guard [list, create != nil, describe].count(where: { $0 }) <= 1 else {
                throw ValidationError("Give one of --list, --create and --describe.")
            }
            guard partitions == nil || create != nil else {
                throw ValidationError("--partitions goes with --create NAME.")
            }
            guard partitions != 0 else { throw ValidationError("A topic has at least one partition.") }
            guard topic == nil || describe else { throw ValidationError("--topic goes with --describe.") }
            if let word = topics.first, !describe {
                throw ValidationError("'\(word)' is not a subcommand; see \(ProgramName.server) help topics.")
            }
        }

        func run() async throws {
            try await broker.withClient { client in
                if let name = create {
                    let count = partitions ?? 1
                    try await client.createTopic(name, partitions: count, failIfExists: true)
                    StandardOutput.write("created topic \(name) with \(count) partition\(count == 1 ? "" : "s")")
                    return
                }
                if describe { return try await TopicsCommand.describe(topics + (topic.map { [$0] } ?? []), client) }
                try await TopicsCommand.list(client)
            }
        }
    }

    static func list(_ client: StrataClient) async throws {
        for name in try await client.topics().map(\.name).sorted() { StandardOutput.write(name) }
    }

    /// Formats a topic as a row of `topics list --long`. Its partitions must be described by their leaders.
    static func row(_ topic: TopicInfo) -> [String] {
        let policy = topic.settings.first { $0.name == "cleanup.policy" }?.value ?? "delete"
        let known = topic.partitions.compactMap(\.cleaning?.dirtyBytes)
        let dirty = known.count == topic.partitions.count ? "\(known.reduce(0, &+))" : "unknown"
        return [topic.name, "\(topic.partitions.count)", policy, policy == "delete" ? "-" : dirty]
    }

    /// Prints each partition on one line.
    static func describe(_ names: [String], _ client: StrataClient) async throws {
        let topics = try await client.describeTopics(names)
        let found = Set(topics.map(\.name))
        if let missing = names.first(where: { !found.contains($0) }) {
            throw CommandError.failed("there is no topic '\(missing)'; create it first")
        }
        for topic in topics.sorted(by: { $0.name < $1.name }) {
            for partition in topic.partitions { StandardOutput.write(Self.line(topic.name, partition)) }
        }
    }

    /// Formats a partition as one line, including any problem of the answering node's replica.
    static func line(_ topic: String, _ partition: PartitionInfo) -> String {
        let cleaning = partition.cleaning.map {
            "  cleaned to \($0.cleanedOffset)  \($0.dirtyBytes) bytes left to clean"
        }
        return "\(topic)-\(partition.partition)  leader \(partition.leader ?? "none")  "
            + "offsets \(partition.offsets.map { "\($0.lowerBound) to \($0.upperBound)" } ?? "unknown")  "
            + "replicas \(partition.replicas.joined(separator: ","))"
            + (cleaning ?? "")
            + (partition.problem.map { "  out of service on this node: \($0)" } ?? "")
    }

    package init() {}
}

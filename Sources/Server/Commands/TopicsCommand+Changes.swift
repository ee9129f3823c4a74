// The subcommands of `Server topics`: equivalents of its flags, and all changes to topics and their placement.
import ArgumentParser
import Base
import CommandOptions
import Foundation
import ServerConfig
import StrataClient
import UserInput

extension TopicsCommand {
    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Prints the names of all topics.")
        @Flag(help: "Also print the number of partitions, the cleanup policy, and the bytes that are left to clean.")
        var long: Bool = false
        @OptionGroup var broker: BrokerOptions

        func run() async throws {
            try await broker.withClient { client in
                guard long else { return try await TopicsCommand.list(client) }
                var table = TextTable(["TOPIC", "PARTITIONS", "POLICY", "BYTES TO CLEAN"])
                for topic in try await client.describeTopics().sorted(by: { $0.name < $1.name }) {
                    table.add(TopicsCommand.row(topic))
                }
                StandardOutput.write(table)
            }
        }
    }

    struct Describe: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Prints the partitions of topics with their leaders, replicas and offsets, and the settings.")
        @Argument(help: "The topics; all when none is named.")
        var topics: [String] = []
        @OptionGroup var broker: BrokerOptions

        func run() async throws {
            try await broker.withClient { client in
                let known = try await client.topics(topics)
                try await TopicsCommand.describe(topics, client)
                for topic in known.sorted(by: { $0.name < $1.name }) {
                    let factor = topic.replicationFactor == 0 ? "every member" : "\(topic.replicationFactor)"
                    let settings = topic.settings.map { "\($0.name)=\($0.value)\($0.isDefault ? " (default)" : "")" }
                    StandardOutput.write(
                        "\(topic.name)  replication factor \(factor)  " + settings.joined(separator: "  "))
                }
            }
        }
    }

    /// Settings as they are typed: `--set retention.ms=86400000`.
    struct SettingsOptions: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "A setting, such as retention.ms=7d; repeat the option for more. An empty value resets the setting.",
                discussion: """
                    Old records: cleanup.policy (delete, compact or compact,delete), retention.ms, retention.bytes. \
                    Compaction: delete.retention.ms, min.compaction.lag.ms, max.compaction.lag.ms, \
                    min.cleanable.dirty.ratio. Storage: segment.bytes, segment.ms, max.message.bytes, flush, \
                    compression.type, message.timestamp.type, min.insync.replicas, kafka.acks.one. \
                    Docs/Use/Topics.md has all settings.
                    """))
        var set: [String] = []

        func parsed() throws -> [String: String] {
            var settings: [String: String] = [:]
            for text in set {
                guard let sign = text.firstIndex(of: "="), sign > text.startIndex else {
                    throw CommandError.usage(
                        "'\(text)' is not a setting; write name=value, such as retention.ms=86400000")
                }
                let name = text[..<sign].trimmingCharacters(in: .whitespaces).lowercased()
                settings[name] = try Self.plain(String(text[text.index(after: sign)...]), of: name)
            }
            return settings
        }

        /// Converts a value to the form that the cluster takes. The end of a setting's name says its unit.
        private static func plain(_ text: String, of name: String) throws -> String {
            let word = TypedValue.word(text)
            guard !word.isEmpty else { return text }
            // The cluster checks the range, and knows where -1 means no limit.
            guard Int64(word) == nil else { return word }
            do {
                if name.hasSuffix(".ms") { return String(try TypedValue.whole(text, of: .milliseconds(1))) }
                if name.hasSuffix(".bytes") { return String(try TypedValue.bytes(text)) }
                return word
            } catch {
                throw CommandError.failed("\(name) can't be \"\(text.prefix(64))\": \(error)")
            }
        }
    }

    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Creates a topic.")
        @Argument(help: "The topic's name.")
        var name: String
        @Option(help: "How many partitions to create.", typed: TypedOption.count)
        var partitions: UInt32 = 1
        @Option(help: "Replicas of each partition; 3, or as many as there are voting members, when not given.")
        var replicationFactor: UInt32?
        @OptionGroup var settings: SettingsOptions
        @OptionGroup var broker: BrokerOptions

        func validate() throws {
            guard partitions > 0 else { throw ValidationError("A topic has at least one partition.") }
            guard replicationFactor != 0 else { throw ValidationError("A partition has at least one replica.") }
        }

        func run() async throws {
            let settings = try settings.parsed()
            try await broker.withClient { client in
                try await client.createTopic(
                    name, partitions: partitions, replicationFactor: replicationFactor, settings: settings,
                    failIfExists: true)
                StandardOutput.write("created topic \(name) with \(partitions) partition\(partitions == 1 ? "" : "s")")
            }
        }
    }

    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Deletes a topic with all its records.")
        @Argument(help: "The topic's name.")
        var name: String
        @OptionGroup var broker: BrokerOptions

        func run() async throws {
            try await broker.withClient { client in
                try await client.deleteTopic(name)
                StandardOutput.write("deleted topic \(name)")
            }
        }
    }

    struct Alter: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Changes a topic's settings, its replication factor, or the number of its partitions.")
        @Argument(help: "The topic's name.")
        var name: String
        @Option(
            help: "The new number of partitions; it can only grow. A key may then map to another partition.",
            transform: TypedOption.count)
        var partitions: UInt32?
        @Option(help: "Replicas of each partition.")
        var replicationFactor: UInt32?
        @OptionGroup var settings: SettingsOptions
        @OptionGroup var broker: BrokerOptions

        func validate() throws {
            guard partitions != nil || replicationFactor != nil || !settings.set.isEmpty else {
                throw ValidationError("Give --partitions, --replication-factor or --set.")
            }
            guard replicationFactor != 0 else { throw ValidationError("A partition has at least one replica.") }
        }

        func run() async throws {
            let settings = try settings.parsed()
            try await broker.withClient { client in
                if !settings.isEmpty || replicationFactor != nil {
                    try await client.changeTopic(name, settings: settings, replicationFactor: replicationFactor)
                }
                if let partitions { try await client.addPartitions(to: name, count: partitions) }
                StandardOutput.write("changed topic \(name)")
            }
        }
    }

    struct DeleteRecords: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Removes the oldest records of one partition. They can't be brought back.")
        @Argument(help: "The topic's name.")
        var name: String
        @Option(help: "The partition.")
        var partition: UInt32
        @Option(help: "Remove the records before this offset. Give the partition's end offset to remove all.")
        var before: UInt64
        @OptionGroup var broker: BrokerOptions

        func run() async throws {
            try await broker.withClient { client in
                let start = try await client.deleteRecords(of: name, partition: partition, before: before)
                StandardOutput.write("\(name)-\(partition) begins at offset \(start)")
            }
        }
    }

    struct Balance: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Spreads the replicas of all topics evenly over the members.")
        @Flag(help: "Only print what would move.")
        var dryRun = false
        @OptionGroup var broker: BrokerOptions

        func run() async throws {
            try await broker.withClient { client in
                let moves = try await client.balanceReplicas(isDryRun: dryRun)
                guard !moves.isEmpty else {
                    return _ = StandardOutput.write("the replicas are balanced; nothing moves")
                }
                var table = TextTable(["PARTITION", "REPLICAS NOW", "NEW REPLICAS"])
                for move in moves {
                    table.add([
                        "\(move.topic)-\(move.partition)", move.before.joined(separator: ","),
                        move.after.joined(separator: ","),
                    ])
                }
                StandardOutput.write(table)
                if !dryRun {
                    StandardOutput.write(
                        "the replicas move in the background; see \(ProgramName.server) topics describe")
                }
            }
        }
    }

    struct Reassign: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Moves the replicas of one partition to other members.")
        @Argument(help: "The topic's name.")
        var name: String
        @Argument(help: "The partition.")
        var partition: UInt32
        @Option(help: "Names of members, with commas between them; the first one leads when it can.")
        var to: String
        @Flag(help: "Only print what would move.")
        var dryRun = false
        @OptionGroup var broker: BrokerOptions

        func run() async throws {
            let members = TypedValue.list(to)
            try await broker.withClient { client in
                let topic = try await client.topics([name]).first
                guard let before = topic?.partitions.first(where: { $0.partition == partition })?.replicas else {
                    throw CommandError.failed("there is no partition \(partition) of a topic '\(name)'")
                }
                try await client.place(topic: name, partition: partition, on: members, isDryRun: dryRun)
                StandardOutput.write(
                    "\(name)-\(partition) \(dryRun ? "would move" : "moves") from \(before.joined(separator: ",")) to "
                        + members.joined(separator: ","))
            }
        }
    }
}

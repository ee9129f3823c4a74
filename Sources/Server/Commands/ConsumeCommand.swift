// `Server consume`: prints the records of all or some partitions of a topic. It stops when interrupted, after
// `--max-messages`, or at the end with `--exit-at-end`. A failure must never look like complete output.
package import ArgumentParser
import ServerConfig
import StrataClient
import UserInput

/// Prints the messages of a topic.
package struct ConsumeCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "consume", abstract: "Prints the messages of a topic, one a line, and waits for more.",
        discussion: """
            Without --from-beginning, --offset or --timestamp it begins after the last message. Messages of one \
            partition come in order; those of several partitions are mixed. A group that has read the topic before \
            continues at its committed offsets. The messages of a transaction come once it is committed. An open \
            transaction delays all later messages of its partitions.
            """)

    /// How long a partition may be without a leader. An election can take longer than one request may.
    static let resumeTimeMax: Duration = .seconds(60)

    @Option(help: "The topic.")
    var topic: String

    @Option(
        parsing: .unconditionalSingleValue,
        help: "A partition; repeat the option for more, or give -1 for all. All when not given, 0 with --offset.")
    var partition: [PartitionArgument] = []

    @Flag(help: "Begin with the oldest message that is kept.")
    var fromBeginning = false

    @Option(parsing: .unconditional, help: "Begin with the message of this offset.")
    var offset: UInt64?

    @Option(
        help: "Begin with the first message of this time or later: 2026-01-31, 2026-01-31T12:00:00Z, or ms since 1970.")
    var timestamp: TimestampArgument?

    @Option(
        help: """
            Read as a member of this consumer group. Each partition has one reader at a time, which begins at the \
            group's committed offset.
            """)
    var group: String?

    @Flag(help: "Wait for more at the end (the default).")
    var follow = false

    @Flag(help: "End after the last message instead of waiting for more.")
    var exitAtEnd = false

    @Flag(help: "Also print the messages of open and of aborted transactions.")
    var uncommitted: Bool = false

    @Option(parsing: .unconditional, help: "End after this many messages.", transform: TypedOption.count)
    var maxMessages: UInt64?

    @Option(
        help: "How a message is printed: text (its value as it is), hex, or json with all its fields.")
    var format: RecordFormat = .text

    @Option(
        parsing: .unconditional, help: "Print the key too, with this separator before the value. \\t stands for a tab.")
    var keySeparator: String?

    @Option(
        parsing: .unconditional,
        help: "Print this text for a key or a value that is null, such as the value of a tombstone.")
    var nullMarker: String?

    @OptionGroup var broker: BrokerOptions

    package init() {}

    package func validate() throws {
        guard [offset != nil, fromBeginning, timestamp != nil].count(where: { $0 }) <= 1 else {
            throw ValidationError("Give one of --from-beginning, --offset and --timestamp.")
        }
        guard group == nil || partition.isEmpty && offset == nil && !exitAtEnd else {
            throw ValidationError("--group decides what is read: leave out --partition, --offset and --exit-at-end.")
        }
        guard !follow || !exitAtEnd else { throw ValidationError("Give --follow or --exit-at-end, not both.") }
        guard format != .json || keySeparator == nil && nullMarker == nil else {
            throw ValidationError("--key-separator and --null-marker go with --format text or hex.")
        }
        guard keySeparator != "" else { throw ValidationError("--key-separator needs at least one character.") }
    }

    var marks: RecordFormat.Marks {
        RecordFormat.Marks(
            keySeparator: keySeparator.map { Array($0.replacing("\\t", with: "\t").utf8) },
            null: Array((nullMarker ?? "").utf8))
    }

    var start: ConsumeStart {
        if fromBeginning { return .earliest }
        if let offset { return .offset(offset) }
        return timestamp.map { .timestamp(milliseconds: $0.milliseconds) } ?? .latest
    }

    package func run() async throws {
        let wanted = maxMessages ?? .max
        guard wanted > 0 else { return }
        if let warning = timestamp?.warning { StandardError.write(line: warning) }
        let numbers = PartitionArgument.numbers(partition)
        let partitions = partition.isEmpty ? offset.map { _ in [0] } : numbers.isEmpty ? nil : numbers
        try await broker.withClient { client in
            if let group { return try await consume(in: group, client, wanted) }
            // Copy the options once, to avoid going through `@Option` for each record.
            let (topic, format, marks) = (self.topic, self.format, self.marks)
            var options = ReadOptions(follows: !exitAtEnd)
            options.readsUncommitted = uncommitted
            options.resumeTimeout = Self.resumeTimeMax
            let records = client.records(of: topic, partitions: partitions, from: start, options: options)
            try await OutputBuffer.around { output in
                var printed: UInt64 = 0
                for try await record in records {
                    guard try output.append({ format.write(record, of: topic, marks: marks, to: &$0) }) else { return }
                    printed += 1
                    if printed == wanted { return }
                }
            }
        }
    }
}

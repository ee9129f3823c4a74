// `Server produce`: appends messages from the command line, a file or standard input, and prints the offset of each. It
// prints `?` if the receipt has no offset. Retries are left to `Producer`.
package import ArgumentParser
import CommandOptions
import Glibc
import ServerConfig
import StrataClient
import Synchronization
import UserInput

/// Appends messages to a topic.
package struct ProduceCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "produce", abstract: "Appends messages to a topic and prints their partitions and offsets.",
        discussion: """
            Without --message and --file, each line of standard input is a message. An unknown topic is created with \
            one partition. Each message is stored once, even when it has to be sent again.
            """)

    @Option(help: "The topic.")
    var topic: String

    @Option(
        parsing: .unconditional,
        help: "The partition for all messages, whatever their keys. By default, or with -1, --partitioner chooses.")
    var partition: PartitionArgument?

    @Option(parsing: .unconditionalSingleValue, help: "A message; repeat the option for more.")
    var message: [String] = []

    @Option(
        parsing: .unconditional, help: "Send the messages of the command line this many times.",
        typed: TypedOption.count)
    package var count: UInt64 = 1

    @Option(help: "Send the lines of this file.", transform: TypedOption.path)
    var file: String?

    @Option(parsing: .unconditional, help: "The key of all messages.")
    var key: String?

    @Option(
        parsing: .unconditional,
        help: "Split each message into key and value at this text. A message without it has no key. \\t is a tab.")
    var keySeparator: String?

    @Option(
        parsing: .unconditional,
        help: "A value that equals this text is sent as null: a tombstone, which deletes its key in a compacted topic.")
    var nullMarker: String?

    @Option(
        parsing: .unconditionalSingleValue, help: "A header of all messages, name=value; repeat the option for more.")
    var header: [HeaderArgument] = []

    @Option(help: "Where messages go: key (by its hash, as Kafka's Java client does), round-robin or sticky.")
    var partitioner: PartitionerArgument = .key

    @Option(help: "How batches are compressed: none, gzip, snappy, lz4 or zstd.")
    var compression = CompressionArgument(.none)

    @Option(help: "The acknowledgement to wait for: none, leader or quorum.")
    var acks: AcksArgument = .quorum

    @Flag(
        help: "Send lines byte for byte: accept binary data, and keep a byte order mark and a final carriage return.")
    var raw: Bool = false

    @Flag(help: "Don't print the partitions and offsets.")
    var quiet = false

    @OptionGroup var broker: BrokerOptions

    package init() {}

    package func validate() throws {
        guard message.isEmpty || file == nil else { throw ValidationError("Give --message or --file, not both.") }
        guard count == 1 || !message.isEmpty else { throw ValidationError("--count goes with --message.") }
        guard count > 0 else { throw ValidationError("--count is at least 1.") }
        guard key == nil || keySeparator == nil else {
            throw ValidationError("Give --key or --key-separator, not both.")
        }
        guard keySeparator != "" else { throw ValidationError("--key-separator needs at least one character.") }
    }

    package func run() async throws {
        let lines = try input()
        var options = ProducerOptions()
        options.acks = acks.acknowledgement
        options.partitioner = partitioner.partitioner
        options.compression = compression.compression
        try await broker.withClient { [options] client in
            let report = ProduceReport(topic: topic, isQuiet: quiet, showsProgress: lines != nil)
            try await client.withProducer(options) { producer in
                try await withThrowingTaskGroup(of: Void.self) { group in
                    group.addTask { try await report.run() }
                    group.addTask {
                        defer { report.finish() }
                        var separator = keySeparator.map { KeySeparator($0) }
                        if let lines {
                            var isWarningDue = !raw
                            while let more = try await lines.nextLines() {
                                if isWarningDue, more.contains(where: { $0.contains(UInt8(ascii: "\r")) }) {
                                    isWarningDue = false
                                    StandardError.write(line: Self.carriageReturnWarning)
                                }
                                try await send(more, &separator, producer, client, report)
                            }
                        } else {
                            let messages = message.map { Array($0.utf8) }
                            for _ in 0..<count { try await send(messages, &separator, producer, client, report) }
                        }
                        if let warning = separator?.warning { StandardError.write(line: warning) }
                    }
                    // The first failure ends the other task too.
                    while try await group.next() != nil {}
                }
            }
        }
    }

    private static let carriageReturnWarning: String =
        "\(ProgramName.server): warning: a carriage return (CR) within a line stays in its record; "
        + "end lines with LF or CRLF, "
        + "or give --raw"

    /// Opens the input. Returns nil if the messages are given on the command line.
    private func input() throws(CommandError) -> StandardInput? {
        guard let file else { return message.isEmpty ? StandardInput(isRaw: raw) : nil }
        let descriptor = open(file, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            throw .failed("\(file) can't be read: \(String(cString: strerror(errno)).lowercased())")
        }
        return StandardInput(descriptor: descriptor, name: file, isRaw: raw)
    }

    private func send(
        _ messages: [[UInt8]], _ separator: inout KeySeparator?, _ producer: Producer, _ client: StrataClient,
        _ report: ProduceReport
    ) async throws {
        for message in messages {
            try await report.waitForCapacity()
            let place = separator?.find(in: message)
            report.add(try await enqueue(record(message, separatedAt: place), producer, client))
        }
    }

    func record(_ message: [UInt8], separatedAt place: Range<Int>?) -> OutgoingRecord {
        let key = place.map { Array(message[..<$0.lowerBound]) } ?? self.key.map { Array($0.utf8) }
        let value = place.map { Array(message[$0.upperBound...]) } ?? message
        let isNull = nullMarker?.utf8.elementsEqual(value) == true
        return OutgoingRecord(key: key, value: isNull ? nil : value, headers: header.map(\.header))
    }

    /// Hands the record to the producer; creates the topic first when there is none.
    private func enqueue(
        _ record: OutgoingRecord, _ producer: Producer, _ client: StrataClient
    ) async throws -> PendingReceipt {
        do {
            return try await producer.enqueue(record, to: topic, partition: partition?.number)
        } catch {
            // `catch … where` on a typed error crashes the 6.3.1 compiler.
            // A new topic has partition 0 only: none is made for a message that belongs in another.
            guard error.code == .unknownTopic, partition?.number ?? 0 == 0 else { throw error }
        }
        try await client.createTopic(topic, partitions: 1)
        return try await producer.enqueue(record, to: topic, partition: partition?.number)
    }
}

// `Server transactions`: shows transactional ids and their transactions. It ends none: each ends by its timeout.
package import ArgumentParser
import Base
import NIOCore
import ServerConfig
import StrataClient
import UserInput

/// Lists and describes transactional ids.
package struct TransactionsCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "transactions", abstract: "Lists and describes the transactions of producers.",
        subcommands: [List.self, Describe.self], defaultSubcommand: List.self)

    enum Format: String, ExpressibleByArgument, CaseIterable {
        case text, json

        init?(argument: String) { self.init(typed: argument) }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Prints all transactional ids, with the state and the age of their transactions.")
        @Flag(help: "Only the ids whose transaction is open or ending, the oldest first.")
        var open: Bool = false
        @Option(help: "text for a table, or json for one object a line.")
        var format: Format = .text
        @OptionGroup var broker: BrokerOptions

        func run() async throws {
            let all = try await broker.withClient { try await $0.listTransactions(onlyUnfinished: open) }
            let shown = open ? all.sorted { $0.age ?? .zero > $1.age ?? .zero } : all
            guard format == .json else { return StandardOutput.write(table(of: shown)) }
            for transaction in shown { write(json(of: transaction)) }
        }
    }

    struct Describe: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Prints a transactional id, and the partitions of its transaction.",
            discussion: "If a transaction commits a group's offsets, a partition of __consumer_groups is listed too.")
        @Argument(help: "The transactional id.")
        var id: String
        @Option(help: "text for tables, or json for one object.")
        var format: Format = .text
        @OptionGroup var broker: BrokerOptions

        func run() async throws {
            let found = try await broker.withClient { try await $0.describeTransaction(id) }
            if format == .json {
                var object = json(of: found)
                object.write("partitions", found.partitions.map(json))
                return write(object)
            }
            StandardOutput.write(table(of: [found]))
            guard !found.partitions.isEmpty else { return }
            var partitions = TextTable(["topic", "partition"], rightAligned: [1])
            for partition in found.partitions { partitions.add([partition.topic, "\(partition.partition)"]) }
            StandardOutput.write("")
            StandardOutput.write(partitions)
        }
    }

    private static func table(of transactions: [TransactionInfo]) -> TextTable {
        var table = TextTable(["id", "state", "age", "timeout", "producer", "epoch"], rightAligned: [2, 3, 4, 5])
        for transaction in transactions {
            table.add([
                transaction.id, transaction.state, transaction.age.map(seconds) ?? "-", seconds(transaction.timeout),
                "\(transaction.producerID)", "\(transaction.producerEpoch)",
            ])
        }
        return table
    }

    private static func json(of transaction: TransactionInfo) -> JSONText {
        var object = JSONText()
        object.write("id", transaction.id)
        object.write("state", transaction.state)
        if let age = transaction.age { object.write("ageMs", milliseconds(age)) }
        object.write("timeoutMs", milliseconds(transaction.timeout))
        object.write("producerId", transaction.producerID)
        object.write("epoch", Int64(transaction.producerEpoch))
        return object
    }

    private static func json(of partition: AssignedPartition) -> JSONText {
        var object = JSONText()
        object.write("topic", partition.topic)
        object.write("partition", UInt64(partition.partition))
        return object
    }

    private static func write(_ object: JSONText) {
        StandardOutput.write(Array(String(buffer: object.finished()).printableJSON.utf8))
    }

    private static func milliseconds(_ time: Duration) -> Int64 { Int64((time / .milliseconds(1)).rounded()) }

    /// As `12.3s`.
    private static func seconds(_ time: Duration) -> String {
        let tenths = milliseconds(time) / 100
        return "\(tenths / 10).\(tenths % 10)s"
    }

    package init() {}
}

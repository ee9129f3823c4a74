// `Server consume --group`: prints records as a member of a consumer group. When interrupted, it leaves the group, so
// that the other members take over at once.
import ArgumentParser
import ServerConfig
import StrataClient
import UnixSignals
import UserInput

extension ConsumeCommand {
    /// Prints the records of the assigned partitions, until interrupted or until `wanted` messages are printed.
    func consume(in group: String, _ client: StrataClient, _ wanted: UInt64) async throws {
        // A group may subscribe to a future topic, but a user who types a name means an existing one.
        guard try await client.topics([topic]).contains(where: { $0.name == topic }) else {
            throw CommandError.failed("there is no topic '\(topic)'; create it first")
        }
        let signals = await UnixSignalsSequence(trapping: .sigint, .sigterm)
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            tasks.addTask {
                try await OutputBuffer.around { try await read(in: group, client, wanted, to: $0) }
            }
            tasks.addTask { for await _ in signals { return } }
            try await tasks.next()
            tasks.cancelAll()
            // The consumer commits the printed records when it ends.
            try await tasks.waitForAll()
        }
    }

    private func read(
        in group: String, _ client: StrataClient, _ wanted: UInt64, to output: OutputBuffer
    ) async throws {
        var options = ConsumerOptions()
        options.start = start
        options.commitInterval = .seconds(1)
        options.readsUncommitted = uncommitted
        options.clientID = "consume"
        let marks = self.marks
        do {
            try await client.withConsumer(group: group, topics: [topic], options: options) { consumer in
                async let _: Void = Self.warn(of: consumer)
                var printed: UInt64 = 0
                for try await record in consumer {
                    _ = try output.append { format.write(record.record, of: record.topic, marks: marks, to: &$0) }
                    // Flush before the record can be committed: returning from the body marks it as processed.
                    guard try output.flush() else { throw NobodyReads() }
                    printed += 1
                    if printed == wanted { return }
                }
            }
        } catch is NobodyReads {}
    }

    /// Prints on standard error why no records arrive, when an outage begins or grows.
    private static func warn(of consumer: Consumer) async {
        var (seconds, count) = (0, 0)
        while (try? await Task.sleep(for: .seconds(1))) != nil {
            let problems = consumer.problems
            seconds = problems.isEmpty ? 0 : seconds + 1
            if problems.isEmpty { count = 0 }
            // A problem that passes at once, such as a deleted topic, is not worth a line.
            guard seconds > 2, problems.count > count, let first = problems.first else { continue }
            count = problems.count
            StandardError.write(
                "\(ProgramName.server): "
                    + "\(first)\(count > 1 ? " (and \(count - 1) more)" : ""); still trying\n")
        }
    }

    /// The reader has closed the output, as `head` does.
    private struct NobodyReads: Error {}
}

// One member of a consumer group in its own process, for tests that kill, pause and resume it. It logs its assigned
// partitions, reads and commits to standard output. `GroupChecker` checks the logs of all members.
package import ArgumentParser
import Base
import CommandOptions
import LabKit
package import LoadCore
import StrataClient
import UserInput

/// `LoadGen group-member`.
package struct GroupMemberCommand: ParsableCommand, DirectCommand {
    package static let configuration = CommandConfiguration(
        commandName: "group-member", abstract: "Consumes in a group and writes down what it owns, reads and commits.",
        shouldDisplay: false)

    @Option(help: "gRPC addresses, host:port,…")
    package var endpoints: String

    @Option(help: "The group.")
    var group: String

    @Option(help: "The topic.")
    var topic: String

    @Option(help: "The member's session timeout, in milliseconds.", typed: TypedOption.milliseconds)
    var sessionMs: Int = 2_000

    @Option(help: "The time to process one record, in milliseconds.", typed: TypedOption.milliseconds)
    var workMs: Int = 3

    @Flag(help: "Begin at the end of a topic that is new to the group.")
    var fromLatest = false

    package init() {}

    /// How often the member logs its assignment.
    private static let claimInterval = Duration.milliseconds(5)

    /// Consumes until it is asked to stop.
    package func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        SignalThread.start()
        var options = ConsumerOptions()
        options.sessionTimeout = .milliseconds(sessionMs)
        options.rebalanceTimeout = .milliseconds(sessionMs * 2)
        options.commitInterval = .seconds(1)
        if fromLatest { options.start = .latest }
        let (command, chosen) = (self, options)
        try Blocking.run {
            let client = try StrataClient(endpoints: TypedValue.list(command.endpoints))
            try await client.withConsumer(group: command.group, topics: [command.topic], options: chosen) { consumer in
                await withTaskGroup(of: Void.self) { group in
                    group.addTask { await command.claim(consumer) }
                    group.addTask { await command.process(consumer) }
                    while !Interruption.isRequested { try? await Task.sleep(for: .milliseconds(20)) }
                    group.cancelAll()
                }
            }
            await client.close()
        }
        return .success
    }

    private func claim(_ consumer: Consumer) async {
        while !Task.isCancelled {
            // Read the clock first: at that time, each listed partition belonged to this member or to nobody.
            let time = MonotonicClock.now()
            write(GroupEvent(time: time, kind: .owns(consumer.assignment.map(\.partition))))
            try? await Task.sleep(for: Self.claimInterval)
        }
    }

    private func process(_ consumer: Consumer) async {
        var records = consumer.makeAsyncIterator()
        do throws(ClientError) {
            while let record = try await records.next() {
                write(
                    GroupEvent(
                        time: MonotonicClock.now(), kind: .reads(partition: record.partition, offset: record.offset)))
                try? await Task.sleep(for: .milliseconds(workMs))
                let since = MonotonicClock.now()
                do throws(ClientError) {
                    try await consumer.commit()
                    write(
                        GroupEvent(
                            time: MonotonicClock.now(),
                            kind: .committed(partition: record.partition, offset: record.offset + 1, since: since)))
                } catch {
                    StandardOutput.write("refused \(MonotonicClock.now()) \(error)\n")
                }
            }
        } catch {
            StandardOutput.write("ended \(MonotonicClock.now()) \(error)\n")
        }
    }

    private func write(_ event: GroupEvent) { StandardOutput.write(event.line + "\n") }
}

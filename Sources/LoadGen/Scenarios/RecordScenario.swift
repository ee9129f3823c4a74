// Records one at a time, as an application writes them: many senders share one producer, each hands over one record,
// waits until that record is stored, and goes on with the next. The producer adds no delay of its own; records that
// wait for the same partition at the same moment travel together. Each record has its own receipt and fails by itself.
import LabKit
import LoadCore
import StrataClient

struct RecordScenario: Sendable {
    private static let recordBytes: Int = 100

    var endpoints: [String]
    var topic: String
    var partitions: UInt32
    /// Its clients are the senders, each with one record under way.
    var loop: LoopPlan

    func createTopic() throws(LoadGenError) {
        try Blocking.run {
            try await withStrataClient(endpoints) {
                try await IngestScenario.createTopic(topic, partitions: partitions, $0)
            }
        }
    }

    func run(live: LiveCounters) throws(LoadGenError) -> LoopResult {
        try TaskWire.run(loop, live: live) { turns in
            try await withStrataClient(endpoints) { client in
                try await client.withProducer { producer in
                    await withDiscardingTaskGroup { group in
                        for sender in 0..<loop.clients { group.addTask { await send(as: sender, by: producer, turns) } }
                    }
                }
            }
        }.result
    }

    private func send(as sender: Int, by producer: Producer, _ turns: TaskWire.Turns) async {
        let record = OutgoingRecord(
            value: [UInt8](repeating: UInt8(truncatingIfNeeded: sender), count: Self.recordBytes))
        while await turns.next(sender) {
            do throws(ClientError) {
                try await producer.send(record, to: topic)
                turns.finish(sender)
            } catch {
                turns.fail(sender, error, mayBeApplied: error.code == .unknown)
            }
        }
    }

    func row(_ result: LoopResult) -> ScenarioResult {
        ScenarioResult(
            result.all, scenario: "produce_record_\(loop.clients)", operation: "produce",
            title: "\(loop.clients) senders of one Producer, each waits for its record of \(Self.recordBytes) B; "
                + "\(partitions) partitions, acks=quorum",
            clients: loop.clients, offered: nil, operationBytes: Self.recordBytes)
    }
}

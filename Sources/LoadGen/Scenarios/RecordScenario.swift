// Writes records one at a time, as an application does. Many senders share one producer. Each sender hands over one
// record, waits until it is stored, and continues with the next. The producer adds no delay of its own; records that
// wait for the same partition at the same moment travel together. Each record has its own receipt and fails by itself.
import LabKit
package import LoadCore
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
        let wire = ProducerWire(endpoints: endpoints, topic: topic, clients: loop.clients)
        defer { wire.close() }
        var senders = RecordAppender(recordBytes: Self.recordBytes)
        return try LoadLoop.run(loop, &senders, over: wire, live: live)
    }

    func row(_ result: LoopResult) -> ScenarioResult {
        ScenarioResult(
            result.all, scenario: "produce_record_\(loop.clients)", operation: "produce",
            title: "\(loop.clients) senders of one Producer, each waits for its record of \(Self.recordBytes) B; "
                + "\(partitions) partitions, acks=quorum",
            clients: loop.clients, offered: nil, operationBytes: Self.recordBytes)
    }
}

/// Appends the same record again and again.
package struct RecordAppender: LoopWorkload, Sendable {
    package let scratchBytes: Int

    package init(recordBytes: Int) { scratchBytes = recordBytes }

    package func begin(_ client: Int, due: UInt64) -> Int { 0 }

    package func request(_ client: Int, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        scratch.initializeMemory(as: UInt8.self, repeating: UInt8(ascii: "r"))
        return .append(record: UnsafeRawBufferPointer(scratch))
    }

    package func complete(_ client: Int, _ reply: Reply) -> Completion { .done }

    package func abandon(_ client: Int, mayBeApplied: Bool) {}
}

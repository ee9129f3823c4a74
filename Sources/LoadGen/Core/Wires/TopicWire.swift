// Record batches through a producer for each partition, which finds its leader and follows it. With readers, a batch is
// done when it is acknowledged and each reader that follows its partition has it.
import Base
import Records
import StrataClient

package final class TopicWire: Wire {
    /// One partition of a topic.
    package struct Log: Sendable {
        package let topic: String
        package let partition: UInt32
        package let codec: IngestCodec
        /// Where readers begin.
        package var offset: UInt64 = 0

        package init(topic: String, partition: UInt32, codec: IngestCodec) {
            self.topic = topic
            self.partition = partition
            self.codec = codec
        }
    }

    private struct Batch: Hashable {
        var log: Int
        var number: UInt64
    }

    private enum Event {
        case answered(Result<UInt64, ClientError>)
        case read(by: Int)
    }

    private struct Pending {
        var client: Int
        var offset: UInt64?
        /// One bit for each reader that has the batch.
        var readers: UInt64 = 0
    }

    private let readers: Int
    private let mailbox: Mailbox<(Batch, Event)>
    private let producers: [any BatchProducer]
    private let tasks: [Task<Void, Never>]
    private var pending: [Batch: Pending] = [:]

    /// - Parameter readers: the number of readers of each partition, at most 64.
    package init(_ logs: [Log], by client: any BatchClient, acks: ProducerAcks, readers: Int) {
        let mailbox = Mailbox<(Batch, Event)>()
        self.mailbox = mailbox
        self.readers = readers
        producers = logs.enumerated().map { index, log in
            client.producer(topic: log.topic, partition: log.partition, acks: acks) { number, result in
                mailbox.post((Batch(log: index, number: number), .answered(result)))
            }
        }
        var tasks = producers.map { producer in Task { await producer.run() } }
        for (index, log) in logs.enumerated() {
            for reader in 0..<readers {
                // A reader that fails leaves its batches undelivered, which the loop counts.
                let following = Task { () -> Void in
                    try? await client.readBatches(topic: log.topic, partition: log.partition, following: log.offset) {
                        let batches = try RecordBatchView.batches(in: $0)
                        // The offset does not give the batch's number, because refused batches have no offset.
                        for number in batches.compactMap(log.codec.claimedNumber) {
                            mailbox.post((Batch(log: index, number: number), .read(by: reader)))
                        }
                        return batches.last?.endOffset
                    }
                }
                tasks.append(following)
            }
        }
        self.tasks = tasks
    }

    package func send(_ request: Request, of client: Int, isRetry: Bool) throws {
        guard case .produce(let log, let number, let batch) = request else {
            throw LoadGenError.usage("a topic takes only batches of records")
        }
        pending[Batch(log: log, number: number)] = Pending(client: client)
        producers[log].enqueue(batch, id: number)
    }

    package func exchange(until deadline: UInt64, _ answer: (Int, Reply, UInt64) throws -> Void) throws {
        for ((batch, event), time) in mailbox.drain(until: deadline) {
            guard var state = pending.removeValue(forKey: batch) else { continue }
            switch event {
            case .answered(.failure(let error)):
                try answer(state.client, Reply(error), time)
                continue
            case .answered(.success(let offset)): state.offset = offset
            case .read(let reader): state.readers |= 1 << UInt64(reader)
            }
            if let offset = state.offset, state.readers.nonzeroBitCount == readers {
                try answer(state.client, .stored(offset: offset), time)
            } else {
                pending[batch] = state
            }
        }
    }

    package func cancel(_ client: Int) {
        if let index = pending.firstIndex(where: { $0.value.client == client }) { pending.remove(at: index) }
    }

    /// Stops the producers, so that no abandoned batch is stored after a later read-back.
    package func close() {
        for producer in producers { producer.finish() }
        for task in tasks { task.cancel() }
        try? Blocking.run { [tasks] in for task in tasks { await task.value } }
    }
}

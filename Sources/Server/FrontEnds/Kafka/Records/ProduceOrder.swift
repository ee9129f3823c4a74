// Decides when the pipelined batches of one connection go to the broker. Kafka's clients send a batch before the last
// one is answered, which holds three dangers:
// - A partition takes any first sequence of a producer that it does not know. If the second batch were stored after
//   the first had failed, the first could never be (KAFKA-15591).
// - A first batch may wait while the node learns of its topic, and the second would overtake it.
// - librdkafka answers OUT_OF_ORDER_SEQUENCE_NUMBER with a new epoch, in which it stores batches of unknown outcome
//   again. So a gap that a temporary failure has left must get a code that means only "send it again".
import Broker
import Cluster
import Records

/// The order of a connection's batches, for each partition and producer. It does no I/O.
struct ProduceOrder<Batch> {
    struct Key: Hashable, Sendable {
        let topic: String
        let partition: UInt32
        /// -1 without idempotence.
        let producer: Int64
    }

    /// Goes to the broker with a batch, and comes back with its result.
    struct Ticket: Sendable {
        fileprivate let key: Key
        /// Later batches wait for this one's result.
        fileprivate let isProbe: Bool
        /// An earlier batch had no result yet.
        fileprivate let isBehind: Bool
    }

    enum Step {
        case send(Ticket)
        /// ``ProduceOrder/finish(_:with:)`` returns the batch later.
        case hold
        /// Answer with ``ProduceOrder/behindFailure``.
        case refuse
    }

    /// What follows from a batch's result.
    struct Outcome {
        /// The answer for the batch itself.
        var result: Result<ProduceReceipt, RequestError>
        /// To be sent, in this order.
        var released: [(batch: Batch, ticket: Ticket)] = []
        /// To be answered with ``ProduceOrder/behindFailure``.
        var refused: [Batch] = []
    }

    private enum Mode {
        /// One batch is on its way, and the others are held.
        case probing
        /// The partition knows the producer in its epoch, and refuses gaps itself.
        case open
        /// A batch has failed. Later ones are refused until the client goes back to an earlier sequence.
        case failed
    }

    private struct Lane {
        var mode: Mode = .failed
        /// The producer id, epoch and sequence of the batch that arrived last.
        var newest: RecordBatch.Producer?
        var unanswered: Int = 0
        var held: [Batch] = []

        /// Whether a batch comes after the newest one. Sequences wrap at 2^31.
        func isContinued(by producer: RecordBatch.Producer) -> Bool {
            guard let newest, newest.epoch == producer.epoch else { return false }
            return (1..<1 << 30).contains((producer.baseSequence &- newest.baseSequence) & Int32.max)
        }
    }

    /// With more lanes (pairs of partition and producer), those without a batch in flight are forgotten. The next batch
    /// of a forgotten lane is sent alone.
    static var lanesMax: Int { 4096 }

    static var behindFailure: RequestError {
        .unavailable("an earlier batch of this producer was not stored; send the batches again, in order")
    }

    private var lanes: [Key: Lane] = [:]
    private var purgeCount: Int = Self.lanesMax

    var laneCount: Int { lanes.count }

    /// - Parameter batch: made only if it is held.
    mutating func add(
        _ batch: @autoclosure () -> Batch, to topic: String, _ partition: UInt32, by producer: RecordBatch.Producer
    ) -> Step {
        if lanes.count > purgeCount {
            lanes = lanes.filter { $0.value.unanswered > 0 }
            purgeCount = max(Self.lanesMax, 2 * lanes.count)
        }
        let key: Key = Key(topic: topic, partition: partition, producer: producer.isIdempotent ? producer.id : -1)
        return Self.add(batch, by: producer, to: &lanes[key, default: Lane()], key)
    }

    private static func add(
        _ batch: () -> Batch, by producer: RecordBatch.Producer, to lane: inout Lane, _ key: Key
    ) -> Step {
        defer { lane.newest = producer }
        switch lane.mode {
        case .probing:
            lane.held.append(batch())
            return .hold
        case .failed where lane.isContinued(by: producer): return .refuse
        case .failed: lane.mode = .probing
        // Sequences begin again, and the first batch may be refused while its transaction can't be confirmed.
        case .open where key.producer >= 0 && lane.newest?.epoch != producer.epoch: lane.mode = .probing
        case .open: break
        }
        lane.unanswered += 1
        return .send(Ticket(key: key, isProbe: lane.mode == .probing, isBehind: lane.unanswered > 1))
    }

    /// Call it once for each ticket.
    mutating func finish(_ ticket: Ticket, with result: Result<ProduceReceipt, RequestError>) -> Outcome {
        Self.finish(ticket, with: result, in: &lanes[ticket.key, default: Lane()])
    }

    private static func finish(
        _ ticket: Ticket, with result: Result<ProduceReceipt, RequestError>, in lane: inout Lane
    ) -> Outcome {
        var outcome: Outcome = Outcome(result: result)
        var hasFailed = false
        switch result {
        case .failure(.invalid(.outOfOrderSequence, _)) where ticket.isBehind: outcome.result = .failure(behindFailure)
        // These answers show that the partition knows the producer.
        case .success, .failure(.invalid(.outOfOrderSequence, _)), .failure(.invalid(.duplicateSequence, _)),
            .failure(.invalid(.staleProducerEpoch, _)):
            break
        // Without sequences, no batch depends on an earlier one.
        case .failure: hasFailed = ticket.key.producer >= 0
        }
        lane.unanswered -= 1
        guard ticket.isProbe else {
            if hasFailed, lane.mode == .open { lane.mode = .failed }
            return outcome
        }
        lane.mode = hasFailed ? .failed : .open
        if hasFailed {
            outcome.refused = lane.held
        } else {
            outcome.released = lane.held.map { ($0, Ticket(key: ticket.key, isProbe: false, isBehind: true)) }
            lane.unanswered += lane.held.count
        }
        lane.held = []
        return outcome
    }
}

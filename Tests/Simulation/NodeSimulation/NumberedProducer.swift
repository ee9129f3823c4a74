// An idempotent producer for simulations. It resends a batch to any node until it is acknowledged, sometimes twice at
// once or again much later. Each batch must be in the log once, at the offset that every answer gave.
import Broker
import Cluster
import Records
import StrataNode
import Synchronization
import Testing

final class NumberedProducer: Sendable {
    struct Batch: Hashable, Sendable {
        var sequence: Int32
        var count: Int32
    }
    private struct State {
        var next = Batch(sequence: 0, count: 1)
        /// The offsets of the stored batches.
        var offsets: [(batch: Batch, offset: UInt64)] = []
        var contradictions: [String] = []
    }
    private let state = Mutex(State())
    private let id: Int64

    init(id: Int64) { self.id = id }

    /// The stored batches, in order.
    var stored: [(batch: Batch, offset: UInt64)] { state.withLock { $0.offsets } }
    var contradictions: [String] { state.withLock { $0.contradictions } }

    /// Sends the next batch, or repeats a recent one.
    func send(to node: Node, isRepetition: Bool = false) {
        let batch = state.withLock { state in
            isRepetition ? state.offsets.suffix(5).first?.batch ?? state.next : state.next
        }
        var records = RecordBatch(producer: .init(id: id, epoch: 0, baseSequence: batch.sequence))
        for number in batch.sequence..<batch.sequence + batch.count {
            records.append(key: nil, value: Array("\(id):\(number)".utf8), timestamp: 1)
        }
        node.broker.produce(topic: TopicOracle.topic, partition: 0, batch: records.encoded(), acks: .quorum) {
            [self] in take($0, for: batch)
        }
    }

    private func take(_ result: Result<ProduceReceipt, RequestError>, for batch: Batch) {
        state.withLock { state in
            switch result {
            case .success(let receipt):
                if let known = state.offsets.first(where: { $0.batch == batch }) {
                    guard known.offset != receipt.baseOffset else { return }
                    state.contradictions.append("\(batch) is at \(known.offset) and at \(receipt.baseOffset)")
                } else {
                    state.offsets.append((batch, receipt.baseOffset))
                    state.next = Batch(
                        sequence: batch.sequence + batch.count, count: 1 + (batch.sequence + batch.count) % 3)
                }
            case .failure(.invalid(.duplicateSequence, _)) where state.next != batch:
                // An answer to a repetition that came too late.
                break
            case .failure(.invalid(_, let why)): state.contradictions.append("\(batch): \(why)")
            case .failure: break
            }
        }
    }

    /// Compares with the log of the partition.
    /// - Parameter values: the values of all records, starting at offset `first`.
    func check(_ values: [String], from first: UInt64, _ comment: Comment) {
        #expect(contradictions == [], comment)
        let missing = stored.filter { batch, offset in
            offset >= first
                && (0..<batch.count).contains { number in
                    let place = Int(offset - first) + Int(number)
                    return place >= values.count || values[place] != "\(id):\(batch.sequence + number)"
                }
        }
        #expect(missing.isEmpty, comment)
        let own = values.filter { $0.hasPrefix("\(id):") }.compactMap { Int($0.split(separator: ":")[1]) }
        #expect(own == Array((own.first ?? 0)..<(own.first ?? 0) + own.count), comment)
    }
}

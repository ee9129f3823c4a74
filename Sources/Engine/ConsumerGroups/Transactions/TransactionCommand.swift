// The commands and questions about transactions, and their bytes; see Docs/Formats/consumer-groups.md. They share a
// coordinator's log with ``GroupCommand``.
import Base

/// A transaction, as its participants know it.
package struct TransactionNumber: Hashable, Sendable {
    package let producerID: Int64
    /// Counts the transactions of one transactional id, from 1.
    package let number: UInt64

    package init(producerID: Int64, number: UInt64) { (self.producerID, self.number) = (producerID, number) }
}

/// One command of a coordinator. Times are the leader's, in milliseconds.
package enum TransactionCommand: Hashable, Sendable {
    /// A new instance takes an id.
    /// - `caller`: the id, with the instance's former producer id and epoch, or -1 for both.
    /// - `spareID`: an unused producer id, or -1 if the leader expects that none is needed.
    case initProducer(caller: TransactionalProducer, timeoutMs: Int32, spareID: Int64, time: UInt64)
    /// - `marked`: the number of the last transaction if all its markers are written, else 0.
    case add([TopicPartition], to: TransactionalProducer, marked: UInt64, time: UInt64)
    /// - `number`: 0 if the leader does not have the id in memory.
    case end(TransactionalProducer, number: UInt64, commits: Bool, time: UInt64)
    /// Aborts what has timed out, and finishes the transactions whose markers are all written.
    case tick(time: UInt64, marked: [TransactionNumber], expiresIDs: Bool)
    case cut(CutStep, number: UInt64)
    /// Makes a group's coordinator keep offsets until the transaction's marker comes.
    case holdOffsets(OffsetCommit, TransactionNumber, epoch: Int16)
    /// Gives a group's coordinator the transaction's marker.
    case mark(TransactionNumber, commits: Bool)

    /// Whether bytes begin with the tag of one of these commands.
    package static func isTag(_ byte: UInt8?) -> Bool { byte.map { (32...38).contains($0) } ?? false }

    package var time: UInt64? {
        switch self {
        case .initProducer(_, _, _, let time), .add(_, _, _, let time), .end(_, _, _, let time), .tick(let time, _, _):
            time
        case .holdOffsets(let commit, _, _): commit.time
        case .cut, .mark: nil
        }
    }

    /// The id that the command is about, if it is about one.
    package var transactionalID: String? {
        switch self {
        case .initProducer(let producer, _, _, _), .add(_, let producer, _, _), .end(let producer, _, _, _): producer.id
        case .tick, .cut, .holdOffsets, .mark: nil
        }
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .initProducer(let caller, let timeoutMs, let spareID, let time):
            writer.put(UInt8(32), caller, timeoutMs, spareID, time)
        case .add(let participants, let producer, let marked, let time):
            writer.put(UInt8(33), participants, producer, marked, time)
        case .end(let producer, let number, let commits, let time):
            writer.put(UInt8(34), producer, number, commits, time)
        case .tick(let time, let marked, let expiresIDs): writer.put(UInt8(35), time, marked, expiresIDs)
        case .cut(let change, let number): writer.put(UInt8(36), change.rawValue, number)
        case .holdOffsets(let commit, let transaction, let epoch): writer.put(UInt8(37), commit, transaction, epoch)
        case .mark(let transaction, let commits): writer.put(UInt8(38), transaction, commits)
        }
        return writer.bytes
    }

    /// Nil if the bytes are malformed.
    package init?(_ bytes: ArraySlice<UInt8>) {
        var reader = ByteReader(bytes)
        let command: TransactionCommand? =
            switch reader.read(UInt8.self) {
            case 32:
                reader.take(TransactionalProducer.self, Int32.self, Int64.self, UInt64.self).map(Self.initProducer)
            case 33:
                reader.take([TopicPartition].self, TransactionalProducer.self, UInt64.self, UInt64.self).map(Self.add)
            case 34: reader.take(TransactionalProducer.self, UInt64.self, Bool.self, UInt64.self).map(Self.end)
            case 35: reader.take(UInt64.self, [TransactionNumber].self, Bool.self).map(Self.tick)
            case 36:
                reader.take(UInt8.self, UInt64.self).flatMap { change, number in
                    CutStep(rawValue: change).map { .cut($0, number: number) }
                }
            case 37: reader.take(OffsetCommit.self, TransactionNumber.self, Int16.self).map(Self.holdOffsets)
            case 38: reader.take(TransactionNumber.self, Bool.self).map(Self.mark)
            default: nil
            }
        guard let command, reader.isAtEnd else { return nil }
        self = command
    }
}

/// What a participant asks a coordinator's leader. It travels like a command, and never enters the log.
package enum TransactionQuestion: Hashable, Sendable {
    /// The number of the producer's open transaction, if that has this participant.
    case number(producerID: Int64, epoch: Int16, TopicPartition)
    /// Refused unless the participant can still expect a marker.
    case awaitsMarker(producerID: Int64, epoch: Int16, TopicPartition)
    /// The number of transactions that were committed before a held cut and still lack markers.
    case commitsUnderWay(cut: UInt64)
    /// Refused unless a backup with this or a lower number is running.
    case hasCut(through: UInt64)

    package static func isTag(_ byte: UInt8?) -> Bool { byte.map { (48...51).contains($0) } ?? false }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .number(let id, let epoch, let participant): writer.put(UInt8(48), id, epoch, participant)
        case .awaitsMarker(let id, let epoch, let participant): writer.put(UInt8(49), id, epoch, participant)
        case .commitsUnderWay(let cut): writer.put(UInt8(50), cut)
        case .hasCut(let number): writer.put(UInt8(51), number)
        }
        return writer.bytes
    }

    /// Nil if the bytes are malformed.
    package init?(_ bytes: ArraySlice<UInt8>) {
        var reader = ByteReader(bytes)
        let question: TransactionQuestion? =
            switch reader.read(UInt8.self) {
            case 48: reader.take(Int64.self, Int16.self, TopicPartition.self).map(Self.number)
            case 49: reader.take(Int64.self, Int16.self, TopicPartition.self).map(Self.awaitsMarker)
            case 50: reader.read(UInt64.self).map(Self.commitsUnderWay)
            case 51: reader.read(UInt64.self).map(Self.hasCut)
            default: nil
            }
        guard let question, reader.isAtEnd else { return nil }
        self = question
    }
}

extension TransactionalProducer: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.put(id, producerID, epoch) }

    init?(from reader: inout ByteReader) {
        guard let (id, producerID, epoch) = reader.take(String.self, Int64.self, Int16.self) else { return nil }
        self.init(id: id, producerID: producerID, epoch: epoch)
    }
}

extension TransactionNumber: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.put(producerID, number) }

    init?(from reader: inout ByteReader) {
        guard let (producerID, number) = reader.take(Int64.self, UInt64.self) else { return nil }
        self.init(producerID: producerID, number: number)
    }
}

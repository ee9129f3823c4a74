// A client's session: how a write whose answer was lost is applied once although it is sent again (Ongaro's thesis
// §6.3). Sessions are replicated state: they are kept in the store beside the users' keys, under keys that no user can
// name, and change in the same batch as the write that they guard.
import Base
import Cluster

/// Identifies one write of one client session.
package struct WriteSequence: Hashable, Sendable {
    /// The client number from ``KeyOperation/openSession(_:)``.
    package var client: UInt64
    /// Counts the client's writes from 1. A write that is sent again keeps its number.
    package var sequence: UInt64
    /// The client has the answers of all its writes up to here, so that they can be forgotten. Less than `sequence`.
    package var acknowledged: UInt64

    /// Creates the identifier of a write.
    package init(client: UInt64, sequence: UInt64, acknowledged: UInt64 = 0) {
        self.client = client
        self.sequence = sequence
        self.acknowledged = acknowledged
    }

    /// The validation error, if any.
    var problem: RequestError? {
        acknowledged < sequence
            ? nil
            : .invalid(
                .sequenceForgotten,
                "a write's sequence (\(sequence)) must be at least 1, and above the sequence that the client "
                    + "acknowledges (\(acknowledged))"
            )
    }
}

/// Bounds of sessions. The same on every node of a cluster: they decide what is applied.
package struct SessionLimits: Hashable, Sendable {
    /// The maximum number of sessions in a cluster. A further session evicts the least recently used one.
    package var sessionsMax = 4096
    /// The maximum number of answers kept per session. A further answer evicts the one with the lowest sequence.
    package var answersMax = 64
    /// The idle time after which a session expires. The leader stamps the time, so it stops while there is none.
    package var idleMillisecondsMax: UInt64 = 3_600_000
    /// Creates the default limits.
    package init() {}
}

/// The messages of a `notAnInteger` error.
package enum IncrementRefusal {
    /// The key's value is not a 64-bit integer.
    package static let notAnInteger = "the value is not an integer of 64 bits; only such can be incremented"
    /// The sum does not fit.
    package static let outOfRange = "the increment would leave the range of 64 bits"
}

/// The stored answer to a write.
struct KeptAnswer: Hashable {
    enum Outcome: UInt8 {
        case success = 0, notAnInteger = 1, outOfRange = 2
        /// The answer is in a row of its own, and `value` is its size.
        case inRow = 3
    }
    var sequence: UInt64
    var outcome: Outcome
    var value: UInt64

    init(sequence: UInt64 = 0, _ outcome: Outcome, value: UInt64 = 0) {
        self.sequence = sequence
        self.outcome = outcome
        self.value = value
    }

    var result: Result<UInt64, RequestError> {
        switch outcome {
        case .success, .inRow: .success(value)
        case .notAnInteger:
            .failure(.invalid(.notAnInteger, IncrementRefusal.notAnInteger))
        case .outOfRange: .failure(.invalid(.notAnInteger, IncrementRefusal.outOfRange))
        }
    }
}

struct ClientSession: Hashable {
    let client: UInt64
    /// Entry that used it last.
    var lastIndex: UInt64
    /// That entry's time, in milliseconds of the cluster's clock.
    var lastTime: UInt64
    /// Answers up to this sequence are forgotten.
    var forgottenThrough: UInt64 = 0
    /// Ascending by sequence.
    var answers: [KeptAnswer] = []

    /// The most bytes of answers that a session keeps in rows. A further answer evicts those with the lowest sequences.
    static let answerBytesMax: UInt64 = 32 * 1024 * 1024

    /// The sequences whose answers are in rows.
    var answerRows: [UInt64] { answers.compactMap { $0.outcome == .inRow ? $0.sequence : nil } }

    init(client: UInt64, index: UInt64, time: UInt64) {
        self.client = client
        lastIndex = index
        lastTime = time
    }

    /// - Returns: the sequences whose rows are no longer needed.
    @discardableResult
    mutating func forget(through sequence: UInt64) -> [UInt64] {
        guard sequence > forgottenThrough else { return [] }
        forgottenThrough = sequence
        var rows: [UInt64] = []
        for answer in answers where answer.sequence <= sequence && answer.outcome == .inRow {
            rows.append(answer.sequence)
        }
        answers.removeAll { $0.sequence <= sequence }
        return rows
    }

    func answer(to sequence: UInt64) -> KeptAnswer? {
        answers.last { $0.sequence == sequence }
    }

    /// - Returns: the sequences whose rows are no longer needed.
    @discardableResult
    mutating func keep(_ answer: KeptAnswer, atMost max: Int) -> [UInt64] {
        let place = answers.lastIndex { $0.sequence < answer.sequence }.map { $0 + 1 } ?? 0
        answers.insert(answer, at: place)
        var rows: [UInt64] = []
        while answers.count > max || answer.outcome == .inRow && rowBytes > Self.answerBytesMax {
            let oldest = answers.removeFirst()
            forgottenThrough = oldest.sequence
            if oldest.outcome == .inRow { rows.append(oldest.sequence) }
        }
        return rows
    }

    private var rowBytes: UInt64 { answers.reduce(0) { $1.outcome == .inRow ? $0 &+ $1.value : $0 } }

    /// `u64 client | u64 last index | u64 last time | u64 forgotten through | {u64 sequence, u8 outcome, u64 value}*`,
    /// little endian.
    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(32 + answers.count * 17)
        for word in [client, lastIndex, lastTime, forgottenThrough] { bytes.append(littleEndian: word) }
        for answer in answers {
            bytes.append(littleEndian: answer.sequence)
            bytes.append(answer.outcome.rawValue)
            bytes.append(littleEndian: answer.value)
        }
        return bytes
    }

    init?(_ bytes: [UInt8]) {
        var reader = ByteReader(bytes[...])
        guard let client = reader.read(UInt64.self), let index = reader.read(UInt64.self),
            let time = reader.read(UInt64.self), let forgottenThrough = reader.read(UInt64.self)
        else { return nil }
        self.init(client: client, index: index, time: time)
        self.forgottenThrough = forgottenThrough
        while !reader.isAtEnd {
            guard let sequence = reader.read(UInt64.self),
                let outcome = reader.read(UInt8.self).flatMap(KeptAnswer.Outcome.init(rawValue:)),
                let value = reader.read(UInt64.self)
            else { return nil }
            answers.append(KeptAnswer(sequence: sequence, outcome, value: value))
        }
    }
}

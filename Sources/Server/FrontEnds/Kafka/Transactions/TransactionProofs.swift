// EndTxn does not say which transaction it means. One that was delayed on an abandoned connection could end the
// producer's next transaction (KAFKA-17754). So a connection may end only a transaction that it has added to, or one
// that is older than the connection.
import GroupService

/// What one connection knows of transactions.
struct TransactionProofs {
    /// The most producers whose last addition to a transaction is remembered. A client has one producer, but a proxy
    /// may have many. The EndTxn of a forgotten producer may close the connection; the client then repeats it.
    static let producersMax: Int = 64

    private let connectedAt: UInt64
    /// The producer that has added last comes last.
    private var numbers: [(producerID: Int64, number: UInt64)] = []

    /// - Parameter connectedAt: in nanoseconds of the monotonic clock.
    init(connectedAt: UInt64) { self.connectedAt = connectedAt }

    mutating func remember(_ number: UInt64, of producerID: Int64) {
        numbers.removeAll { $0.producerID == producerID }
        if numbers.count == Self.producersMax { numbers.removeFirst() }
        numbers.append((producerID, number))
    }

    var lastProducerID: Int64? { numbers.last?.producerID }

    func proof(for producerID: Int64) -> TransactionProof {
        TransactionProof(number: numbers.last { $0.producerID == producerID }?.number, connectedAt: connectedAt)
    }
}

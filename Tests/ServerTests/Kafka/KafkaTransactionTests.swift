// What a connection remembers of transactions, and the codes after which clients abort, repeat or give up.
import GroupService
import KafkaProtocol
import SuiteTraits
import Testing

@testable import KafkaFrontEnd

@Suite(.shared) struct KafkaTransactionTests {
    @Test func aConnectionProvesTheLastNumberOfEachProducer() {
        var proofs = TransactionProofs(connectedAt: 99)
        for (number, producer) in [(1, 7), (5, 8), (2, 7)] as [(UInt64, Int64)] {
            proofs.remember(number, of: producer)
        }
        let expected = [2, 5, nil].map { TransactionProof(number: $0, connectedAt: 99) }
        #expect([7, 8, 9].map { proofs.proof(for: $0) } == expected)
    }

    @Test func theProducerThatHasWaitedLongestIsForgotten() {
        var proofs = TransactionProofs(connectedAt: 99)
        let count = Int64(TransactionProofs.producersMax)
        for producer in Array(0..<count) + [0, count] { proofs.remember(1, of: producer) }
        let forgotten = (0...count).filter { proofs.proof(for: $0) == TransactionProof(number: nil, connectedAt: 99) }
        #expect(forgotten == [1])
    }

    @Test func oldVersionsDoNotKnowTheFencedProducer() {
        #expect(KafkaErrorCode.producerFenced.forClient(knowsFenced: true) == .producerFenced)
        #expect(KafkaErrorCode.producerFenced.forClient(knowsFenced: false) == .invalidProducerEpoch)
        #expect(KafkaErrorCode.invalidTxnState.forClient(knowsFenced: false) == .invalidTxnState)
    }

    @Test func aCommitInATransactionGetsOnlyCodesThatClientsExpect() {
        let codes: [Int16] = [0, 25, 27, 42, 48, 51, 69, 90]
        let sent = codes.map { KafkaErrorCode(rawValue: $0).forTransactionalCommit.rawValue }
        #expect(sent == [0, 25, 22, 22, 48, 14, 22, 47])
    }
}

// The codes that decide whether a Kafka client sends a batch again, looks for another leader, or gives up.
import Broker
import Cluster
import KafkaProtocol
import SuiteTraits
import Testing

@testable import KafkaFrontEnd

@Suite(.shared) struct RecordFailureTests {
    private func produced(_ error: RequestError, isLeader: Bool = true, version: Int16 = 9) -> KafkaErrorCode {
        KafkaFailure(producing: error, isLeader: isLeader, version: version).code
    }

    @Test(arguments: [true, false]) func anUnknownOutcomeIsNeverCalledNotWritten(isLeader: Bool) {
        #expect(produced(.unknown("no quorum"), isLeader: isLeader) == .requestTimedOut)
    }

    @Test func onlyANodeThatDoesNotLeadSendsTheProducerAway() {
        #expect(produced(.unavailable("busy")) == .notEnoughReplicas)
        #expect(produced(.unavailable("starting"), isLeader: false) == .notLeaderOrFollower)
    }

    @Test func aTransactionsBatchIsRefusedWithKafkasCodes() {
        let kinds: [RequestError.Invalid] = [.outsideTransaction, .staleProducerEpoch, .tooManyTransactions]
        #expect(kinds.map { produced(.invalid($0, "")).rawValue } == [48, 47, 19])
    }

    @Test func oldVersionsDoNotKnowTheStorageError() {
        #expect(produced(.storage("disk"), version: 3) == .notLeaderOrFollower)
        #expect(produced(.storage("disk"), version: 4) == .kafkaStorageError)
        #expect(KafkaFailure(reading: .storage("disk"), knowsStorageError: false).code == .notLeaderOrFollower)
    }

    @Test func aLeaderEpochMustBeTheTerm() {
        let codes = [-1, 4, 5, 6].map { (epoch: Int32) in KafkaFailure(leaderEpoch: epoch, term: 5)?.code.rawValue }
        #expect(codes == [nil, 74, nil, 75])
    }
}

// The list of error codes against what clients are known to do. The checks with real clients hold the node to the list.
import Cluster
import ConsumerGroups
import KafkaProtocol
import SuiteTraits
import Testing

@testable import KafkaFrontEnd

@Suite(.shared) struct ErrorCodeListTests {
    private func numbers(_ key: KafkaAPIKey, _ level: Int) -> [Int16] {
        Set(key.errorCodes(at: level).map(\.rawValue)).sorted()
    }

    /// On these answers depend positions, records and the owners of partitions.
    @Test func theCallsOfProducersAndConsumersHaveTheseCodes() {
        #expect(numbers(.metadata, 0) == [] && numbers(.metadata, 1) == [3, 5, 17, 29, 44, 100])
        #expect(numbers(.metadata, 2) == [5])
        #expect(numbers(.produce, 2) == [2, 3, 6, 7, 10, 17, 19, 21, 29, 32, 35, 43, 45, 46, 47, 48, 53, 56, 87])
        #expect(numbers(.fetch, 0) == [70] && numbers(.fetch, 2) == [1, 3, 6, 17, 29, 42, 56, 74, 75])
        #expect(numbers(.offsetForLeaderEpoch, 2) == [3, 6, 17, 29, 56, 74, 75])
        #expect(numbers(.offsetFetch, 1) == [16, 30] && numbers(.offsetFetch, 3) == [16, 29, 30, 88])
        #expect(numbers(.offsetCommit, 2) == [3, 12, 16, 22, 24, 25, 27, 29, 30, 42, 44, 82, 113])
        #expect(numbers(.txnOffsetCommit, 2) == [3, 12, 14, 16, 22, 24, 25, 29, 30, 42, 44, 47, 48, 49, 53, 82])
        #expect(numbers(.joinGroup, 0) == [16, 23, 24, 25, 26, 29, 30, 42, 44, 79, 81, 82])
        #expect(numbers(.consumerGroupHeartbeat, 0) == [16, 25, 29, 30, 35, 42, 69, 81, 110, 111, 112])
    }

    @Test func eachRefusalOfAHeartbeatBecomesACodeThatClientsActOn() {
        let errors: [GroupError] = [
            .unknownMember(group: "", member: ""), .fencedMemberEpoch(member: "", epoch: 0), .invalidGroup(""),
            .inconsistentProtocol(group: "", reason: ""), .instanceInUse(instance: "", member: ""), .invalidPattern(""),
            .fencedInstanceID(instance: "", member: ""), .groupFull(group: "", membersMax: 0), .unsupportedAssignor(""),
            .invalidSessionTimeout(milliseconds: 0, allowed: 1...1), .limitExceeded("", max: 0), .invalidRequest(""),
        ]
        let codes = errors.map { KafkaErrorCode(rawValue: $0.code).forConsumers }
        #expect(codes.filter { !KafkaAPIKey.consumerGroupHeartbeat.errorCodes(at: 0).contains($0) } == [])
    }

    @Test func anAnswerTellsOfItsCodesAndTheirLevels() throws {
        var (response, topic, partition) = (MetadataResponse(), MetadataResponse.Topic(), MetadataResponse.Partition())
        (topic.errorCode, partition.errorCode) = (.invalidTopic, .leaderNotAvailable)
        topic.partitions = [partition, partition]
        response.topics = [MetadataResponse.Topic(), topic]
        var seen: [[Int]] = []
        _ = try KafkaFrame.response(response, to: MetadataRequest.self, version: 9, correlationID: 0) {
            seen = $0.map { [$0.level, Int($0.code.rawValue)] }
        }
        #expect(seen == [[1, 17], [2, 5]])
    }
}

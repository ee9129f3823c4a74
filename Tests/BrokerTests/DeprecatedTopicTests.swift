// The deprecated properties of a topic. The test is marked deprecated, so that the old names cause no warning.
import Cluster
import Raft
import SuiteTraits
import Testing

@testable import Broker

@Suite(.shared) struct DeprecatedTopicTests {
    @available(*, deprecated)
    @Test func aTopicNamesItsFirstGroupAndItsMembers() throws {
        let member = Member(name: "a", incarnation: "i", address: "a:1")
        var state = ControllerState(founders: [member])
        _ = state.apply(.featureLevel(2), at: 1)
        _ = state.apply(
            .topics(.create(name: "t", partitions: 2, replicationFactor: 1, settings: TopicSettings())), at: 2)
        let topic = try #require(state.record(named: "t"))
        #expect(
            topic.firstGroup == .firstPartition && topic.initial.configuration == Configuration(voters: [member.id]))
    }
}

// How Kafka's joins and settings are translated for the engine, and back.
import Broker
import KafkaProtocol
import SuiteTraits
import Testing

@testable import ConsumerGroups
@testable import KafkaFrontEnd

@Suite(.shared) struct GroupTranslationTests {
    @Test func aNewMemberGetsAnIDThatFitsWhateverItsName() throws {
        var request = JoinGroupRequest()
        (request.groupID, request.protocolType, request.sessionTimeoutMs) = ("g", "consumer", 6_000)
        request.instanceID = ""
        request.protocols = [JoinGroupRequest.Offer(name: "range", metadata: [])]
        let joins = (0..<2).map { _ in ClassicJoin(request, clientID: String(repeating: "é", count: 999), host: "h") }
        try GroupLimits().check(joins[0])
        #expect(joins[0].isNew && joins[0].memberID != joins[1].memberID && joins[0].instanceID == nil)
        #expect(joins[0].rebalanceTimeoutMs == 6_000)
        request.memberID = "m"
        let again = ClassicJoin(request, clientID: "c", host: "h")
        #expect(!again.isNew && again.memberID == "m")
    }

    @Test func aRestartedStaticLeaderAssignsNothing() {
        let joined = ClassicJoined(
            generation: 4, protocolName: "range", leader: "m", memberID: "m",
            members: [ClassicJoined.Member(id: "m", instanceID: "i", metadata: [1])], keepsAssignments: true)
        let new = JoinGroupResponse(joined, protocolType: "consumer", version: 9)
        #expect(new.skipAssignment && new.leader == "m" && new.members.count == 1)
        let old = JoinGroupResponse(joined, protocolType: "consumer", version: 8)
        #expect(old.leader != old.memberID && old.members.isEmpty && old.generationID == 4)
    }
}

@Suite(.shared) struct TopicConfigsTests {
    private func changes(_ name: String, _ operation: Int8, _ value: String?)
        -> Result<[TopicSettings.Change], KafkaFailure>
    {
        TopicConfigs.changes([IncrementalAlterConfigsRequest.Config(name: name, operation: operation, value: value)])
    }

    @Test func whatStrataCannotDoIsRefused() {
        let refused: [(String, Int8, String?)] = [
            ("cleanup.policy", 0, "squeeze"), ("cleanup.policy", 2, "squeeze"), ("preallocate", 0, "perhaps"),
            ("compression.type", 2, "producer"), ("no.such", 0, "1"), ("retention.ms", 0, nil),
            ("retention.ms", 0, "soon"), ("retention.ms", 2, "1"), ("retention.ms", 9, "1"),
        ]
        for (name, operation, value) in refused {
            #expect(changes(name, operation, value).errorCode == .invalidConfig, "\(name), operation \(operation)")
        }
    }

    @Test func settingsAreSetAndReset() throws {
        #expect(try changes("retention.ms", 0, "5").get() == [TopicSettings.Change(.retentionMilliseconds, 5)])
        #expect(try changes("retention.ms", 1, "5").get() == [TopicSettings.Change(.retentionMilliseconds, nil)])
    }

    @Test(
        arguments: [
            ("delete", 2, "compact", "delete,compact"), ("compact", 2, "compact", "compact"),
            ("compact,delete", 3, "delete", "compact"), ("delete", 3, "compact", "delete"),
        ] as [(String, Int8, String, String)])
    func aPolicyIsAList(before: String, operation: Int8, item: String, after: String) throws {
        let settings = TopicSettings().applying([try .init(name: "cleanup.policy", value: before)])
        let config = IncrementalAlterConfigsRequest.Config(name: "cleanup.policy", operation: operation, value: item)
        #expect(settings.applying(try TopicConfigs.changes([config], to: settings).get()).cleanupPolicy == after)
    }

    @Test func aGivenDefaultIsDescribedAsGiven() throws {
        let settings = TopicSettings().applying(try changes("cleanup.policy", 0, "delete").get())
        let described = TopicConfigs.described(settings, replicas: 5)
        #expect(described.filter { !$0.isDefault }.map(\.name) == ["cleanup.policy"])
        #expect(described.first { $0.name == "min.insync.replicas" }?.value == "3")
    }

    /// Tools read all settings, change one, and send all back.
    @Test func everyDescribedValueIsAccepted() throws {
        var settings = TopicSettings()
        settings.apply(TopicSettings.Change(.retentionMilliseconds, 5))
        let described = TopicConfigs.described(settings, replicas: 3)
        #expect(described.filter { !$0.isDefault }.map(\.name) == ["retention.ms"])
        let configs = described.map { CreateTopicsRequest.Config(name: $0.name, value: $0.value) }
        #expect(try TopicConfigs.changes(setting: configs).get().count == TopicSettings.Key.allCases.count - 1)
        #expect(!described.contains { $0.name == "restore.time.ms" })
        #expect(TopicConfigs.changes(setting: configs + configs).errorCode == .invalidRequest)
    }

    @Test func theAuditLogGetsNoValueOfAnUnknownSetting() {
        let configs = [("retention.ms", "5"), ("ssl.key.password", "secret")]
        let text = TopicConfigs.text(of: configs.map { CreateTopicsRequest.Config(name: $0.0, value: $0.1) })
        #expect(text == "retention.ms=5, ssl.key.password")
    }
}

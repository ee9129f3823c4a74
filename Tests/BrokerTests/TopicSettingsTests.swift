// Kafka's settings as applications send them: what is accepted, how it is described, and what older members get.
import Cluster
import SuiteTraits
import Testing

@testable import Broker

@Suite(.shared) struct TopicSettingsTests {
    private func settings(_ given: [String: String]) throws -> TopicSettings {
        TopicSettings().applying(try given.map { try TopicSettings.Change(name: $0.key, value: $0.value) })
    }

    @Test(arguments: [
        ("cleanup.policy", "compact"), ("cleanup.policy", "delete,compact"), ("cleanup.policy", "compact,delete"),
        ("retention.ms", "9223372036854775807"), ("retention.bytes", "-1"), ("delete.retention.ms", "0"),
        ("max.compaction.lag.ms", "9223372036854775807"), ("min.cleanable.dirty.ratio", "0.01"),
        ("min.insync.replicas", "2"), ("flush.messages", "1"), ("preallocate", "false"),
        ("remote.storage.enable", "false"), ("message.timestamp.type", "LogAppendTime"), ("compression.type", "zstd"),
    ])
    func aValueIsStoredAndDescribedAsGiven(name: String, value: String) throws {
        let command = TopicCommand.create(
            name: "t", partitions: 1, replicationFactor: 3, settings: try settings([name: value]))
        guard case .create(_, _, _, let stored)? = TopicCommand(command.encoded[...]) else {
            Issue.record("the command can't be read")
            return
        }
        #expect(stored.described.map { "\($0.name)=\($0.value)" } == ["\(name)=\(value)"])
    }

    @Test func spacesAndCapitalsDoNotCount() throws {
        let given = try settings(["cleanup.policy": " compact, delete", "preallocate": "False"])
        #expect(given.compacts && given.deletes && given.described.map(\.value) == ["compact,delete", "false"])
        #expect(try !settings(["cleanup.policy": "compact"]).deletes && !TopicSettings().compacts)
    }

    @Test(arguments: ["-0.1", "1.5", "nan", "inf", "half"])
    func aRatioIsBetweenZeroAndOne(text: String) {
        #expect(throws: RequestError.self) { try TopicSettings.Change(name: "min.cleanable.dirty.ratio", value: text) }
    }

    @Test func theLargestNumberIsNoLimit() throws {
        let given = try settings(["retention.ms": "\(Int64.max)", "retention.bytes": "\(Int64.max)"])
        #expect(given.retentionMilliseconds == nil && given.retentionBytes == nil)
    }

    @Test func aPromiseThatWouldNotBeKeptIsRefused() throws {
        let two = try settings(["min.insync.replicas": "2"])
        #expect((1...3).map { two.problem(replicas: $0) == nil } == [false, true, true])
        #expect(try settings(["min.insync.replicas": "3"]).problem(replicas: 3) != nil)
        #expect(try settings(["flush.messages": "1", "flush": "os"]).problem(replicas: 3) != nil)
        #expect(try settings(["flush.messages": "\(Int64.max)", "flush": "os"]).problem(replicas: 3) == nil)
        let lags = try settings(["min.compaction.lag.ms": "2", "max.compaction.lag.ms": "1"])
        #expect(lags.problem(replicas: 3) != nil)
    }

    @Test func theWeakFormOfAcksOneIsAskedForAndWaitsForLevel10() throws {
        let weak = try settings(["kafka.acks.one": "leader"])
        #expect(weak.kafkaAcksOne == .leader && TopicSettings().kafkaAcksOne == .quorum)
        #expect(TopicCommand.createAssigned(name: "t", replicas: [], settings: weak).requiredLevel == 10)
        #expect(weak.changes.map(\.requiredLevel) == [10] && weak.changes.map(\.isDefaultOfOwnSetting) == [false])
        // Kafka's AlterConfigs resets every setting that it does not name.
        let given = try settings(["preallocate": "false", "kafka.acks.one": "quorum"]).changes
        #expect((given + [.init(.kafkaAcksOne, nil)]).map(\.isDefaultOfOwnSetting) == [false, true, true])
    }

    /// Below level 10, a missing `retention.ms` means a week.
    @Test func aCommandThatLeavesTheRetentionOutWaitsForLevel10() throws {
        func level(_ name: String, _ settings: TopicSettings) -> UInt32 {
            TopicCommand.create(name: name, partitions: 1, replicationFactor: 1, settings: settings).requiredLevel
        }
        #expect(level("t", TopicSettings()) == 10 && level(TopicRecord.consumerGroups, TopicSettings()) == 9)
        #expect(try level("t", settings(["retention.ms": "-1"])) == 9)
        let reset = TopicCommand.change(id: 1, replicationFactor: 0, settings: [.init(.retentionMilliseconds, nil)])
        #expect(reset.requiredLevel == 10)
    }

    @Test func everyDefaultIsAValue() throws {
        for key in TopicSettings.Key.allCases {
            let text = TopicSettings().text(of: key, replicas: 3)
            #expect(try settings([key.name: text]).text(of: key, replicas: 1) == text)
        }
    }
}

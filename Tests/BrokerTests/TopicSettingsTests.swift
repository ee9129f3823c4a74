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

    /// Release 3aae4aa2 took these settings, so they must still be taken while it is a member.
    @Test func olderMembersGetTheSameMeaningOrNothing() throws {
        let given = try settings(["cleanup.policy": "delete", "retention.ms": "\(Int64.max)"]).changes
        #expect(given.allSatisfy { $0.requiredLevel == FeatureLevel.compaction })
        let older = try #require(TopicSettings.Change.olderForm(of: given + [.init(.timestampType, nil)], level: 6))
        #expect(try older == [TopicSettings.Change(name: "retention.ms", value: "-1")])
        #expect(older.allSatisfy { $0.requiredLevel == FeatureLevel.topicPlacement })
        #expect(
            try TopicSettings.Change.olderForm(of: settings(["cleanup.policy": "compact"]).changes, level: 6) == nil)
    }

    /// Release a0428014 stops at a command that it can't read.
    @Test(arguments: [
        ("retention.ms", "0"), ("max.message.bytes", "10485760"), ("preallocate", "true"), ("segment.index.bytes", "4"),
        ("message.timestamp.after.max.ms", "1"), ("local.retention.ms", "5"), ("index.interval.bytes", "1"),
    ])
    func newValuesWaitForLevel8(name: String, value: String) throws {
        let changes = try settings([name: value]).changes
        #expect(changes.map(\.requiredLevel) == [8] && TopicSettings.Change.olderForm(of: changes, level: 7) == nil)
    }

    @Test func membersOfLevel7StillGetWhatTheyTook() throws {
        let given = try settings(["segment.bytes": "100", "index.interval.bytes": "4096"]).changes
        let older = try TopicSettings.Change(name: "segment.bytes", value: "65536")
        #expect(TopicSettings.Change.olderForm(of: given, level: 7) == [older])
    }

    @Test func theWeakFormOfAcksOneIsAskedForAndWaitsForLevel10() throws {
        let weak = try settings(["kafka.acks.one": "leader"])
        #expect(weak.kafkaAcksOne == .leader && TopicSettings().kafkaAcksOne == .quorum)
        #expect(TopicCommand.createAssigned(name: "t", replicas: [], settings: weak).requiredLevel == 10)
        #expect(TopicSettings.Change.olderForm(of: weak.changes, level: 8) == nil)
        // Kafka's AlterConfigs resets every setting that it does not name.
        let given = try settings(["segment.bytes": "100", "preallocate": "true"]).changes
        #expect(TopicSettings.Change.olderForm(of: given + [.init(.kafkaAcksOne, nil)], level: 8) == given)
    }

    @Test func everyDefaultIsAValue() throws {
        for key in TopicSettings.Key.allCases {
            let text = TopicSettings().text(of: key, replicas: 3)
            #expect(try settings([key.name: text]).text(of: key, replicas: 1) == text)
        }
    }
}

// Tests the topic setting `flush`: parsing, display, and the feature level that keeps it from older members.
import Base
import Cluster
import SuiteTraits
import Testing

@testable import Broker

@Suite(.shared) struct TopicFlushTests {
    @Test(arguments: FlushPolicy.allCases)
    func wordsAreReadAndShown(policy: FlushPolicy) throws {
        var settings = TopicSettings()
        #expect(settings.flush == .sync)
        settings.apply(try .init(name: "flush", value: policy.name))
        #expect(settings.flush == policy)
        #expect(settings.described.map { "\($0.name)=\($0.value)" } == ["flush=\(policy.name)"])
        let shown = try #require(settings.effective.first { $0.name == "flush" })
        #expect(shown == ("flush", policy.name, false))
        let command = TopicCommand.create(name: "a", partitions: 1, replicationFactor: 1, settings: settings)
        #expect(TopicCommand(command.encoded[...]) == command)
        settings.apply(try .init(name: "flush", value: ""))
        #expect(settings == TopicSettings())
    }

    @Test(arguments: ["never", "Sync", "2", "-1"])
    func anythingElseIsRefused(word: String) {
        let error = #expect(throws: RequestError.self) { try TopicSettings.Change(name: "flush", value: word) }
        #expect("\(String(describing: error))".contains("flush can't be"))
    }

    /// A policy number from a later version must not be mistaken for a known policy.
    @Test func anUnknownNumberIsUnreadable() throws {
        var settings = TopicSettings()
        settings.apply(.init(.flush, 3))
        let command = TopicCommand.create(name: "a", partitions: 1, replicationFactor: 1, settings: settings)
        #expect(TopicCommand(command.encoded[...]) == nil)
    }
}

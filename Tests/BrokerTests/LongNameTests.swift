// A refusal repeats only the start of a long name, and keeps its advice.
import Cluster
import Foundation
import SuiteTraits
import Testing

@testable import Broker

@Suite(.shared) struct LongNameTests {
    private let long = String(repeating: "x", count: 20_000)

    @Test func anExcerptIsShortAndPrintable() {
        let longestGroup = String(repeating: "g", count: 255)
        #expect(longestGroup.excerpt == longestGroup)
        #expect("a\nb".excerpt == #"a\nb"#)
        #expect(long.excerpt == String(repeating: "x", count: 64) + "... (20000 bytes)")
    }

    @Test func refusalsOfTopicsAndSettingsAreShort() {
        let errors: [RequestError?] = [
            BrokerLimits.check(topic: long, partitions: 1),
            BrokerLimits.check(lengthOf: long),
            #expect(throws: RequestError.self) { _ = try TopicSettings.Change(name: long, value: "1") },
            #expect(throws: RequestError.self) { _ = try TopicSettings.Change(name: "flush", value: long) },
        ]
        for error in errors { #expect(error?.description.contains("... (20000 bytes)") == true) }
        #expect(BrokerLimits.check(lengthOf: String(repeating: "t", count: BrokerLimits.topicNameBytesMax)) == nil)
    }

    @Test func anyRefusalKeepsItsStartAndItsAdvice() {
        let text = RequestError.invalid(.membership, "member \(long) is not known; join again").description
        #expect(text.utf8.count < 400)
        #expect(text.hasPrefix("member xxx") && text.hasSuffix("is not known; join again"))
    }
}

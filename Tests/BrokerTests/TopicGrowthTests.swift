// A disk that topics fill is reported early, with their names, and not again and again.
import FileIO
import SuiteTraits
import Testing

@testable import Broker

@Suite(.shared) struct TopicGrowthTests {
    private var growth = TopicGrowth()

    /// Sizes are MiB, on a disk of 1024.
    private mutating func check(_ sizes: [String: UInt64]) -> String? {
        let space = DiskSpace(freeBytes: (1024 - sizes.values.reduce(0, +)) << 20, totalBytes: 1024 << 20)
        return growth.warning(sizes: sizes.mapValues { $0 << 20 }, space: space)
    }

    @Test mutating func warnsEachTimeThatHalfOfTheRestIsUsed() {
        var warnings: [UInt64: String] = [:]
        for size in 0...800 as ClosedRange<UInt64> { warnings[size] = check(["events": size, "idle": 100]) }
        #expect(warnings.keys.sorted() == [412, 668, 796])
        #expect(warnings[412]?.contains("grown most: events (412 MiB), idle (100 MiB); bound a topic") == true)
        #expect(warnings[668]?.contains("grown most: events (668 MiB); bound a topic") == true)
    }

    @Test mutating func aBoundedTopicIsNotReportedAgain() {
        let warnings = ([600, 500, 600, 500, 600] as [UInt64]).map { check(["events": $0]) != nil }
        #expect(warnings == [true, false, false, false, false])
    }
}

// Only a consumer of many partitions that gets few records rests, and never for longer than it may wait.
import SuiteTraits
import Testing

@testable import KafkaFrontEnd

@Suite(.shared) struct FetchPaceTests {
    private static let millisecond: UInt64 = 1_000_000

    private func rest(
        partitions: Int, bytes: Int = 100, isCut: Bool = false, after pause: UInt64 = 0, wait: Int32 = 500
    ) -> Int64 {
        var pace = FetchPace()
        pace.noteAnswer(at: 0, partitions: 500, bytes: 0, isCut: false)
        pace.noteAnswer(at: Self.millisecond, partitions: partitions, bytes: bytes, isCut: isCut)
        return pace.rest(at: (1 + pause) * Self.millisecond, waitMilliseconds: wait)
    }

    @Test func theRestGrowsWithThePartitionsUpToAQuarterOfASecond() {
        #expect([1, 99, 100, 500, 10_000].map { rest(partitions: $0) } == [0, 0, 40, 200, 250])
        #expect(FetchPace().rest(at: 0, waitMilliseconds: 500) == 0)
    }

    @Test func theTimeThatTheClientTookCounts() {
        #expect([50, 200, 9000].map { rest(partitions: 500, after: $0) } == [150, 0, 0])
    }

    @Test func aFetchRestsNoLongerThanItMayWait() {
        #expect([.min, 0, 10].map { rest(partitions: 500, wait: $0) } == [0, 0, 10])
    }

    @Test func aConsumerThatIsBehindOrGetsMuchNeverRests() {
        #expect(rest(partitions: 500, isCut: true) == 0)
        #expect([511_999, 512_000].map { rest(partitions: 500, bytes: $0) } == [200, 0])
    }
}

// When processors count as short.
import SuiteTraits
import Testing

@testable import ServerRuntime

@Suite(.shared) struct ProcessorWaitTests {
    /// Looks once in each interval.
    private func shortages(_ statistics: [String?]) -> [Bool] {
        var wait = ProcessorWait()
        return statistics.enumerated().map { place, text in
            wait.showsShortage(now: UInt64(place + 1) * ProcessorWait.interval) { text }
        }
    }

    @Test func onlyTheWaitSinceTheLastLookCounts() {
        let much = ProcessorWait.interval / ProcessorWait.parts
        let totals = [100 * much, 101 * much - 1, 102 * much - 1, 102 * much]
        #expect(shortages(totals.map { "999999999999 \($0) 7\n" }) == [false, false, true, false])
    }

    @Test func withoutStatisticsProcessorsAreNeverShort() {
        let statistics = [nil, "1 99999999999 1", "", "1", "1 x 1", "1 99999999999 1", "1 5 1", nil]
        #expect(!shortages(statistics).contains(true))
    }

    @Test func theKernelIsAskedOnceInAnInterval() {
        var wait = ProcessorWait()
        var questions = 0
        for step in 10..<40 as Range<UInt64> {
            _ = wait.showsShortage(now: step * ProcessorWait.interval / 10) {
                questions += 1
                return ProcessorWait.statisticsOfThisThread()
            }
        }
        #expect(questions == 3)
    }
}

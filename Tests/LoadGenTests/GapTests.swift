// What a load's live counters tell: the gaps in its answers, and the latencies of the last seconds.
import LabKit
import SuiteTraits
import Testing

@testable import LoadCore

@Suite(.shared) struct GapTests {
    private let live = LiveCounters()

    private func succeed(_ due: UInt64, _ time: UInt64) { live.succeed(from: due * 1_000_000, at: time * 1_000_000) }
    private func fail(_ due: UInt64, _ time: UInt64) { live.fail(from: due * 1_000_000, at: time * 1_000_000) }

    @Test func aSilenceInWhichNothingWaitsIsNoGap() {
        for second in 1...5 as ClosedRange<UInt64> { succeed(second * 1000, second * 1000 + 2) }
        #expect(live.gaps(since: 0).isEmpty)
    }

    @Test func aGapBeginsWithTheOldestOperationThatWaitedInIt() {
        succeed(990, 1000)
        succeed(1990, 2000)
        succeed(1500, 2001)
        succeed(2990, 3000)
        #expect(live.gaps(since: 1_000_000_000) == [AnswerGap(fromSeconds: 0.5, seconds: 0.5)])
    }

    @Test func failuresDoNotEndAGap() {
        succeed(990, 1000)
        fail(1250, 1251)
        fail(1500, 1501)
        #expect(live.gaps(since: 0) == [AnswerGap(fromSeconds: 1.25, seconds: 0.251, isCensored: true)])
        succeed(1999, 2000)
        #expect(live.gaps(since: 0) == [AnswerGap(fromSeconds: 1.25, seconds: 0.75)])
    }

    @Test func onlyTheLongestAreKept() {
        for second in 1...1500 as ClosedRange<UInt64> {
            succeed(second * 1000, second * 1000 + (second == 7 ? 500 : 30))
        }
        let gaps = live.gaps(since: 0)
        #expect(gaps.count <= AnswerGap.countMax + 1 && gaps.contains(AnswerGap(fromSeconds: 7, seconds: 0.5)))
    }

    @Test func aSlowAnswerLeavesTheDisplayAfterFiveSeconds() {
        for second in 1...6 as ClosedRange<UInt64> {
            succeed(second * 1000 - (second == 1 ? 900 : 1), second * 1000)
            _ = live.takeInterval(at: second * 1_000_000_000)
            #expect(live.recent.count == min(second, 5))
            #expect(live.recent.maximum == (second < 6 ? 900_000_000 : 1_000_000))
        }
    }
}

// The search finds a capacity that is known, is not misled by one bad trial, and judges a trial by what was due.
import LabKit
import SuiteTraits
import Testing

@testable import LabScenarios
@testable import LoadCore

@Suite(.shared) struct RateSearchTests {
    /// - Parameter isSustained: says whether a rate is sustained in the n-th trial.
    private func run(from first: Double, _ isSustained: (Double, Int) -> Bool) -> (answer: Double?, trials: Int) {
        var search = RateSearch(from: first)
        for trial in 1...100 {
            switch search.next {
            case .probe(let rate), .confirm(let rate): search.record(isSustained: isSustained(rate, trial))
            case .done(let answer): return (answer, trial - 1)
            }
        }
        Issue.record("the search does not end")
        return (nil, 100)
    }

    @Test(arguments: [37.0, 999, 12_345, 480_000]) func theCapacityIsFoundFromBelowAndFromAbove(capacity: Double) throws
    {
        for first in [1000.0, 100_000] {
            let found = run(from: first) { rate, _ in rate <= capacity }
            let answer = try #require(found.answer)
            #expect(answer <= capacity && answer >= capacity * 0.94)
            #expect(found.trials <= 30)
        }
    }

    @Test func oneBadTrialIsNotBelieved() throws {
        let found = run(from: 1000) { rate, trial in rate <= 20_000 && trial != 3 }
        #expect(try #require(found.answer) >= 18_800)
    }

    /// Short trials pass up to 20 000, longer ones only up to 15 000.
    @Test func theAnswerIsConfirmed() throws {
        var search = RateSearch(from: 1000)
        while true {
            switch search.next {
            case .probe(let rate): search.record(isSustained: rate <= 20_000)
            case .confirm(let rate): search.record(isSustained: rate <= 15_000)
            case .done(let answer):
                let answer = try #require(answer)
                #expect(answer <= 15_000 && answer > 12_000)
                return
            }
        }
    }

    @Test func aSystemThatDoesNothingHasNoRate() {
        #expect(run(from: 1000) { _, _ in false }.answer == nil)
        #expect(run(from: 1000) { _, _ in true }.answer ?? 0 > 20e6)
    }
}

@Suite(.shared) struct RateTrialTests {
    private static let second: UInt64 = 1_000_000_000

    /// - Parameter service: the n-th operation's latency in nanoseconds; nil if it fails after a second.
    private func point(
        rate: Double = 1000, _ objective: String = "max<10s", _ service: (UInt64) -> UInt64?
    ) throws -> RatePoint {
        var tally = LoopTally(window: Self.second..<3 * Self.second, isPaced: true)
        for number in 0..<UInt64(3 * 1000) {
            let due = number * 1_000_000
            if let service = service(number) {
                tally.succeed(from: due, at: due + service)
            } else {
                tally.fail(from: due, at: due + Self.second, mayBeApplied: false)
            }
        }
        return RateTrial(offeredPerSecond: rate, tally).point(try Objective(parsing: objective))
    }

    @Test func onlyTheWindowCounts() throws {
        let point = try point { $0 < 1000 ? 500_000_000 : 2_000_000 }
        #expect(point.response.count == 2000 && point.response.maximum == 0.002)
        #expect(point.counts == OperationCounts(ok: 2000))
        #expect(point.isSustained, "\(point.misses)")
    }

    @Test func aGrowingQueueIsSeen() throws {
        // Each operation waits 0.5 ms longer than the previous one, so the queue grows by a third of the offered rate.
        let point = try point { $0 * 500_000 }
        #expect(!point.isSustained)
        #expect(point.backlogPerSecond > 250 && point.backlogPerSecond < 420, "\(point.backlogPerSecond)")
    }

    @Test func whatFailedCountsWithTheTimeItWaited() throws {
        let point = try point("p99<10ms,errors<1%") { $0 % 20 == 0 ? nil : 1_000_000 }
        #expect(point.response.maximum == 1 && point.counts.error == 100)
        #expect(point.misses.count >= 2)
    }

    @Test func aGeneratorThatDoesNotKeepUpIsNoProof() throws {
        #expect(try !point(rate: 2000) { _ in 1_000_000 }.isSustained)
    }

    @Test func arrivalsHaveTheirRate() {
        for arrivals in [Arrivals.uniform, .poisson(seed: 4)] {
            var schedule = ArrivalSchedule(arrivals, perSecond: 10_000, start: 7)
            var (count, last) = (0, schedule.due)
            while schedule.due < 10 * Self.second {
                #expect(schedule.due >= last)
                last = schedule.due
                count += 1
                schedule.advance()
            }
            #expect(abs(count - 100_000) < 1300, "four standard deviations of a Poisson process are 1265")
        }
    }
}

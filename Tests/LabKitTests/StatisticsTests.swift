// Statistics of small samples: against values worked out by hand, published examples, and scipy's answers in
// Fixtures/statistics.json, which Fixtures/statistics.py wrote.
import Base
import Foundation
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

/// What scipy says.
private struct Answers: Decodable {
    struct Trimmed: Decodable {
        var logarithms: [Double]
        var p: Double
    }
    struct Ratio: Decodable {
        var above: [Double]
        var below: [Double]
        var low: Double
        var high: Double
    }
    var trimmed: [Trimmed]
    var student: [[Double]]
    var ratios: [Ratio]
    var normal: [[Double]]

    static func load() throws -> Answers {
        let file = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .appendingPathComponent("Fixtures/statistics.json")
        return try JSONDecoder().decode(Answers.self, from: Data(contentsOf: file))
    }
}

private func isClose(_ value: Double, _ expected: Double, within tolerance: Double = 1e-9) -> Bool {
    abs(value - expected) <= tolerance * max(1, abs(expected))
}

@Suite(.shared) struct StatisticsTests {
    @Test func quantilesInterpolate() {
        let sample = Sample([4, 1, 3, 2])
        #expect(sample.median == 2.5)
        #expect(sample.quantile(0) == 1)
        #expect(sample.quantile(1) == 4)
        #expect(sample.quantile(0.25) == 1.75)
        #expect(sample.mean == 2.5)
        #expect(abs((sample.standardDeviation ?? 0) - 1.2909944487358056) < 1e-12)
    }

    @Test func tooFewValuesHaveNoInterval() {
        #expect(Sample([]).median == nil)
        #expect(Sample([]).mean == nil)
        #expect(Sample([7]).median == 7)
        #expect(Sample([7]).standardDeviation == nil)
        #expect(BootstrapRatio([1, 2], by: [1, 2, 3]) == nil)
        #expect(VerdictRule.judge([]).isEmpty)
    }

    @Test func trimmedMeansAreTestedAsByScipy() throws {
        for answer in try Answers.load().trimmed {
            let row = try #require(
                PairedComparison(
                    baseline: answer.logarithms.map { _ in 1 }, other: answer.logarithms.map(exp), isLessBetter: false,
                    isPrimary: true))
            #expect(isClose(row.pValue, answer.p), "\(row.blocks) values: \(row.pValue), not \(answer.p)")
        }
    }

    @Test func studentsDistributionIsThatOfScipy() throws {
        for answer in try Answers.load().student {
            let distribution = StudentDistribution(degrees: Int(answer[0]))
            #expect(isClose(distribution.point(twoSided: answer[1]), answer[2], within: 1e-7))
            #expect(isClose(distribution.twoSided(-answer[2]), answer[1]))
        }
    }

    /// The worked example of Wikipedia's article on the Holm–Bonferroni method.
    @Test func holmOfAPublishedExample() {
        let tests = HolmCorrection.test([0.01, 0.04, 0.03, 0.005].map { ($0, 1) }, significance: 0.05)
        #expect(zip(tests, [0.03, 0.06, 0.06, 0.02]).allSatisfy { isClose($0.pValue, $1) })
        #expect(zip(tests, [0.05 / 3, 0.025, 0.025, 0.0125]).allSatisfy { isClose($0.level, $1) })
        let weighted = HolmCorrection.test([(0.03, 4), (0.03, 1)], significance: 0.05)
        #expect(isClose(weighted[0].pValue, 0.0375) && isClose(weighted[1].level, 0.05))
    }

    /// Both resample at random, so their ends differ by a small part of the interval.
    @Test func bootstrapRatiosAreThoseOfScipy() throws {
        for answer in try Answers.load().ratios {
            let ratio = try #require(BootstrapRatio(answer.above, by: answer.below))
            let estimate = ratio.estimate(seed: 7)
            let width = answer.high - answer.low
            #expect(abs(estimate.low - answer.low) < width / 20 && abs(estimate.high - answer.high) < width / 20)
            #expect(ratio.estimate(resamples: 100, seed: 7) == ratio.estimate(resamples: 100, seed: 7))
        }
        let equal = try #require(BootstrapRatio([2, 2, 2], by: [4, 4, 4])).estimate(seed: 1)
        #expect(equal.low == 0.5 && equal.high == 0.5)
    }

    @Test func normalQuantilesAreThoseOfScipy() throws {
        for pair in try Answers.load().normal {
            #expect(isClose(NormalDistribution.quantile(pair[0]), pair[1], within: 1e-8))
        }
    }

    @Test func randomNumbersRepeatAndSpread() {
        var first = SeededRandom(seed: 9, stream: 1)
        var second = SeededRandom(seed: 9, stream: 1)
        var other = SeededRandom(seed: 9, stream: 2)
        let values = (0..<1000).map { _ in first.below(10) }
        #expect(values == (0..<1000).map { _ in second.below(10) })
        #expect(values != (0..<1000).map { _ in other.below(10) })
        #expect((0..<10).allSatisfy { digit in values.count { $0 == digit } > 50 })
    }
}

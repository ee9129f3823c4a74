// The verdict rule on rows whose answer is known. LoadGenTests simulates whole comparisons.
import Base
import Foundation
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

/// A row whose ratios lie in turn `spread` above and below `ratio`.
private func row(_ ratio: Double, spread: Double, blocks: Int = 8, isPrimary: Bool = true) throws -> PairedComparison {
    let baseline = (0..<blocks).map { 100.0 * Double($0 + 1) }
    let other = baseline.enumerated().map { $1 * ratio * exp($0 % 2 == 0 ? spread : -spread) }
    return try #require(PairedComparison(baseline: baseline, other: other, isLessBetter: false, isPrimary: isPrimary))
}

@Suite(.shared) struct PairedComparisonTests {
    @Test func eachVerdictHasItsCase() throws {
        let rows = try [
            row(1.5, spread: 0.1), row(0.7, spread: 0.1), row(1, spread: 0.01), row(1.02, spread: 0.001),
            row(1.05, spread: 0.2),
        ]
        #expect(VerdictRule.judge(rows).map(\.verdict) == [.better, .worse, .same, .same, .unclear])
    }

    @Test func anIntervalExcludesOneExactlyIfTheRowIsSignificant() throws {
        var random = SeededRandom(seed: 3)
        for _ in 0..<50 {
            let rows = try (0..<6).map {
                try row(.random(in: 0.7...1.4, using: &random), spread: 0.12, isPrimary: $0 < 2)
            }
            for judged in VerdictRule.judge(rows) {
                let isApart = judged.ratio.low > 1 || judged.ratio.high < 1
                #expect(isApart == (judged.pValue < VerdictRule.significance))
                #expect(!(isApart && judged.verdict == .unclear))
            }
        }
    }

    @Test func aPrimaryRowNeedsLessEvidence() throws {
        let others = try (0..<3).map { _ in try row(1, spread: 0.3, isPrimary: false) }
        let primary = try [row(0.87, spread: 0.11), row(1, spread: 0.3, isPrimary: false)]
        let detail = try [row(0.87, spread: 0.11, isPrimary: false), row(1, spread: 0.3)]
        #expect(VerdictRule.judge(primary + others)[0].verdict == .worse)
        #expect(VerdictRule.judge(detail + others)[0].verdict == .unclear)
    }

    @Test func lessMemoryIsBetter() throws {
        let row = try #require(
            PairedComparison(baseline: [100, 100, 100], other: [50, 50, 50], isLessBetter: true, isPrimary: true))
        let judged = VerdictRule.judge([row])[0]
        #expect(judged.verdict == .better && abs(judged.ratio.value - 2) < 1e-9)
        #expect(judged.ratio.low < 1.99, "equal ratios don't prove that there is no noise")
    }

    @Test(
        arguments: [[1, 1], [1, 1, 0], [1, 1, -1], [1, 1, .infinity], [1, 1, .nan], [1, 1, 1, 1]] as [[Double]])
    func unusableSamplesGiveNoRow(other: [Double]) {
        let baseline = [Double](repeating: 1, count: min(other.count, 3))
        #expect(PairedComparison(baseline: baseline, other: other, isLessBetter: false, isPrimary: true) == nil)
    }

    @Test func aMeasurementStopsOnlyOnStrongEvidence() throws {
        func progress(_ rows: PairedComparison..., precision: Double? = nil) -> VerdictRule.Progress {
            VerdictRule(primaryRows: 1, otherRows: 1).progress(of: rows, precision: precision)
        }
        #expect(try progress(row(1, spread: 0.01)) == .narrow)
        #expect(try progress(row(1, spread: 0.01, blocks: 4)) == .undecided)
        #expect(try progress(row(1, spread: 0.1)) == .undecided)
        #expect(try progress(row(1, spread: 0.1), precision: 0.2) == .narrow)
        #expect(try progress(row(5, spread: 0.1)) == .narrow)
        #expect(try progress(row(5, spread: 0.1), precision: 0.05) == .decided)
        // Enough for a verdict at the end, but not to stop for.
        #expect(try progress(row(0.85, spread: 0.1), precision: 0.2) == .promising)
        #expect(try progress(row(1, spread: 0.01), row(0.85, spread: 0.1, isPrimary: false)) == .undecided)
    }
}

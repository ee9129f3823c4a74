// Verdicts on simulated machines whose truth is known.
import Base
import Foundation
import SuiteTraits
import Testing

@testable import LabKit

/// A machine whose blocks drift by a fifth and whose runs scatter by `noise`.
private struct Machine {
    var random: SeededRandom
    let noise: Double

    mutating func normal() -> Double {
        NormalDistribution.quantile((Double(random.below(1 << 30)) + 0.5) / Double(1 << 30))
    }

    /// A row whose configuration is `factor` times the baseline.
    mutating func row(blocks: Int, factor: Double) throws -> PairedComparison {
        var runs: [[Double]] = [[], [], []]
        for _ in 0..<blocks {
            let block = exp(0.2 * normal())
            for side in runs.indices { runs[side].append(block * exp(noise * normal()) * (side == 2 ? factor : 1)) }
        }
        return try #require(PairedComparison(baseline: runs[0], again: runs[1], other: runs[2]))
    }
}

@Suite(.shared) struct PairedComparisonTests {
    /// Forty tables of ten rows of equal things: at most one table in twenty may have a wrong row.
    @Test func equalThingsAreNotToldApart() throws {
        var machine = Machine(random: SeededRandom(seed: 4), noise: 0.05)
        var wrong = 0
        var held = 0
        for _ in 0..<40 {
            let rows = PairedComparison.judge(try (0..<10).map { _ in try machine.row(blocks: 9, factor: 1) })
            wrong += rows.contains { $0.verdict == .better || $0.verdict == .worse } ? 1 : 0
            held += rows.count { $0.ratio.low <= 1 && $0.ratio.high >= 1 }
        }
        #expect(wrong <= 2)
        #expect((370...394).contains(held), "\(held) of 400 intervals of 95 % hold the truth")
    }

    @Test func whatIsDetectableIsFound() throws {
        var machine = Machine(random: SeededRandom(seed: 5), noise: 0.02)
        let rows = PairedComparison.judge(
            try (0..<10).map { try machine.row(blocks: 10, factor: $0 < 5 ? 1.15 : 1 / 1.15) })
        #expect(rows.prefix(5).allSatisfy { $0.verdict == .better })
        #expect(rows.suffix(5).allSatisfy { $0.verdict == .worse })
        #expect(rows.allSatisfy { (PairedComparison.leastEffect..<0.15).contains($0.detectable ?? 0) })
    }

    @Test func quietEqualThingsAreTheSame() throws {
        var machine = Machine(random: SeededRandom(seed: 6), noise: 0.005)
        #expect(PairedComparison.judge([try machine.row(blocks: 8, factor: 1)])[0].verdict == .same)
    }

    @Test func fewBlocksGiveNoVerdict() throws {
        var machine = Machine(random: SeededRandom(seed: 7), noise: 0.001)
        #expect(PairedComparison.judge([try machine.row(blocks: 5, factor: 2)])[0].verdict == .none)
        let rows = PairedComparison.judge(try (0..<20).map { _ in try machine.row(blocks: 6, factor: 2) })
        #expect(rows.allSatisfy { $0.verdict == .none && $0.detectable == nil }, "Holm needs more for twenty rows")
        #expect(PairedComparison(baseline: [1], again: [1], other: [1]) == nil)
    }

    @Test func lessMemoryIsBetter() throws {
        let row = try #require(
            PairedComparison(
                baseline: [100, 101, 99, 100, 100, 102], again: [100, 100, 100, 101, 99, 100],
                other: [50, 50, 51, 49, 50, 50], isLessBetter: true))
        #expect(PairedComparison.judge([row])[0].verdict == .better)
        #expect(abs(row.ratio.value - 2) < 0.05)
    }

    @Test func moreRowsNeedMoreBlocks() {
        #expect(PairedComparison.blocksNeeded(rows: 1) == 6)
        #expect(PairedComparison.blocksNeeded(rows: 12) == 9)
        #expect(PairedComparison.blocksNeeded(rows: 26) == 11)
    }
}

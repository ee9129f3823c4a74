// How often whole comparisons find a real difference, and how often they invent one. Docs/Internals/Lab.md quotes the
// bounds of these tests. VERDICT_TABLES sets the number of tables for each rate.
import ArgumentParser
import Foundation
import LabKit
import SuiteTraits
import Testing

@testable import LabComparison

struct SimulatedComparison: Sendable, CustomTestStringConvertible {
    var testDescription: String
    var measurements = 1
    var sides = 2
    var hasDetails = true
    var noise = SimulatedMachine.Noise.normal
    /// Takes the measurements, rows, sides and times from this preset.
    var preset: ComparisonKind?
    /// The least share of tables in which a ratio of 0.8 must be found.
    var foundMin: Double

    static let tables = ProcessInfo.processInfo.environment["VERDICT_TABLES"].flatMap { Int($0) } ?? 200

    private static let slowed = "kv_write"

    /// The row that has the ratio.
    static func row(of result: ComparisonReport) -> ComparisonRow {
        result.rows.first { $0.row == slowed } ?? result.rows[0]
    }

    /// The results of `compare --quick` in which one measurement has this ratio on side B.
    func results(ratio: Double) throws -> [ComparisonReport] {
        if let preset { return try results(of: preset, ratio: ratio) }
        let length = try ComparisonLength.of("--quick", measurements: measurements)
        return (0..<Self.tables).map { table in
            let machine = SimulatedMachine(seed: UInt64(table), noise: noise)
            let works = (0..<measurements).map { index in
                let ratios = (1..<sides).map { index == 0 && $0 == 1 ? ratio : 1 }
                return machine.work("m\(index)", ratios: ratios, hasDetails: hasDetails)
            }
            return machine.compare(works, length)
        }
    }

    private func results(of preset: ComparisonKind, ratio: Double) throws -> [ComparisonReport] {
        let measured = try CompareCommand.parse([preset.rawValue, "--quick"]).measurements().filter { !$0.rows.isEmpty }
        let length = try ComparisonLength.of("--quick", measurements: measured.count)
        let sides = preset.sides(executable: "").count
        return (0..<Self.tables).map { table in
            let machine = SimulatedMachine(seed: UInt64(table), noise: noise)
            let works = measured.map { machine.work($0, sides: sides, ratio: $0.name == Self.slowed ? ratio : 1) }
            return machine.compare(works, length)
        }
    }
}

private func share(of results: [ComparisonReport], where holds: (ComparisonReport) -> Bool) -> Double {
    Double(results.count(where: holds)) / Double(results.count)
}

private func percent(_ share: Double) -> String { NumberText.fixed(100 * share, 1) + " %" }

@Suite(.shared) struct VerdictSimulationTests {
    /// Rates have 10 % noise. Without a preset, each run takes 3 s, as on a slow machine.
    @Test(arguments: [
        SimulatedComparison(testDescription: "run kv_write, aa", preset: .aa, foundMin: 0.95),
        SimulatedComparison(testDescription: "run kv_write, outliers", noise: .outliers, preset: .aa, foundMin: 0.95),
        SimulatedComparison(testDescription: "backends", preset: .backends, foundMin: 0.95),
        SimulatedComparison(testDescription: "allocators", preset: .allocators, foundMin: 0.95),
        SimulatedComparison(testDescription: "security", preset: .security, foundMin: 0.9),
        SimulatedComparison(testDescription: "three rates", measurements: 3, hasDetails: false, foundMin: 0.95),
        SimulatedComparison(testDescription: "one workload", foundMin: 0.95),
        SimulatedComparison(testDescription: "one workload, skewed", noise: .skewed, foundMin: 0.95),
        SimulatedComparison(testDescription: "one workload, outliers", noise: .outliers, foundMin: 0.75),
        SimulatedComparison(testDescription: "four workloads", measurements: 4, foundMin: 0.95),
        SimulatedComparison(testDescription: "four workloads, three sides", measurements: 4, sides: 3, foundMin: 0.8),
    ])
    func aSlowdownIsFoundAndEqualSidesAreNotToldApart(shape: SimulatedComparison) throws {
        let (slowed, equal) = try (shape.results(ratio: 0.8), shape.results(ratio: 1))
        let row = SimulatedComparison.row(of:)
        let found = share(of: slowed) { row($0).verdict == .worse }
        let covered = share(of: slowed) { (row($0).low ?? 1) <= 0.8 && 0.8 <= (row($0).high ?? 0) }
        let wrong = share(of: equal) { $0.rows.contains(where: \.differs) }
        print(
            "\(shape.testDescription), \(equal[0].rows.count) rows, \(equal[0].blocks) blocks: 0.8 is found in "
                + "\(percent(found)) and inside \(percent(covered)) of intervals; "
                + "equal sides differ in \(percent(wrong))")
        #expect(found >= shape.foundMin)
        #expect(covered >= 0.95)
        #expect(wrong <= 0.05)
    }

    /// Stopping at the first interval that excludes 1 would be wrong far more often.
    @Test func manyLooksDoNotInventADifference() throws {
        let length = try ComparisonLength.of("--budget", "10m")
        let results = (0..<SimulatedComparison.tables).map { table in
            let machine = SimulatedMachine(seed: UInt64(table))
            return machine.compare([machine.work("writes", ratios: [1])], length)
        }
        let wrong = share(of: results) { $0.rows[0].differs }
        let blocks = results.reduce(0) { $0 + $1.blocks } / results.count
        print("one rate for up to 10 min, \(blocks) blocks on average: equal sides differ in \(percent(wrong))")
        #expect(wrong <= 0.05)
        #expect((20..<100).contains(blocks), "it stops when the interval is narrow")
    }
}

// A machine with a simulated clock and seeded noise. Comparisons run on it through the code of a real one.
import ArgumentParser
import Base
import Foundation
import LabKit

@testable import LabComparison
@testable import LoadCore

/// Foundation has a type of this name too.
typealias Measurement = LabComparison.Measurement

final class SimulatedMachine: ComparisonMachine {
    enum Noise: String, Sendable {
        case normal
        /// Runs are only ever slowed down, by an exponential amount.
        case skewed
        /// As normal, and one run in twenty is half as fast.
        case outliers
    }

    private static let environment = RunEnvironment.capture(dataFolder: "/", checkout: nil)

    var seconds = 0.0
    /// What the machine says of each block.
    var checks: (_ block: Int) -> [Check] = { _ in [] }
    /// Nil discards the progress lines.
    var lines: [String]?
    private var block = 0
    private var random: SeededRandom
    private let seed: UInt64
    private let noise: Noise

    init(seed: UInt64 = 1, noise: Noise = .normal) {
        random = SeededRandom(seed: seed)
        self.seed = seed
        self.noise = noise
    }

    func prepareRun(block: Int) -> String {
        self.block = block
        return ""
    }

    func noiseChecks(after work: Measurement) -> [Check] { checks(block) }

    func say(_ line: @autoclosure () -> String) { lines?.append(line()) }

    private func uniform() -> Double { (Double(random.next() >> 11) + 0.5) / 0x1p53 }

    /// A factor around 1 whose logarithm has this standard deviation, before outliers.
    private func scatter(_ deviation: Double) -> Double {
        if noise == .skewed { return exp(deviation * (1 + log(uniform()))) }
        let normal = (-2 * log(uniform())).squareRoot() * cos(2 * .pi * uniform())
        return exp(deviation * normal) * (noise == .outliers && uniform() < 0.05 ? 0.5 : 1)
    }

    /// A rate on the sides A, B, …, which the machine's drift changes by up to a fifth from block to block.
    /// - Parameters:
    ///   - ratios: the true ratio of each side but the baseline.
    ///   - hasDetails: adds p99 with three times the noise, processor time, and memory that does not differ.
    func work(
        _ name: String, ratios: [Double], noise: Double = 0.1, runSeconds: Double = 3, hasDetails: Bool = false
    ) -> Measurement {
        var rows = [ComparedRow(name, .rate, isPrimary: true)]
        if hasDetails {
            rows += [
                ComparedRow(name + " p99", .latency), ComparedRow(name + " CPU", .cost),
                ComparedRow(name + " memory", .memory),
            ]
        }
        return Measurement(name: name, sides: Array(["A", "B", "C"].prefix(ratios.count + 1)), rows: rows) {
            [self] side, _, _ throws(LoadGenError) in
            seconds += runSeconds
            let speed = (side == 0 ? 1 : ratios[side - 1]) * (1 + 0.2 * sin(Double(block)))
            var figures: [Double?] = [1000 * speed * scatter(noise)]
            if hasDetails {
                figures += [5 / speed / scatter(3 * noise), 40 / speed / scatter(noise), 60 / scatter(noise / 5)]
            }
            return SideOutcome(figures: figures)
        }
    }

    /// A measurement of a preset, with its real rows. Only side B has this ratio.
    func work(_ measurement: Measurement, sides: Int, ratio: Double) -> Measurement {
        let rows = measurement.rows.enumerated().map { ComparedRow($1.name, $1.quantity, isPrimary: $0 == 0) }
        // With the start and the end of its processes.
        let known: [String: Double] = [
            "skiplist": 1, "failover": 4, "cold reads": 6.5, "catch-up": 3, "many partitions": 6.5, "small entries": 5,
        ]
        let runSeconds = known[measurement.name] ?? 2
        return Measurement(name: measurement.name, sides: Array(["A", "B", "C"].prefix(sides)), rows: rows) {
            [self] side, _, _ throws(LoadGenError) in
            seconds += runSeconds
            let speed = (side == 1 ? ratio : 1) * (1 + 0.2 * sin(Double(block)))
            return SideOutcome(
                figures: rows.map { row in
                    switch row.quantity {
                    case .rate: 1000 * speed * scatter(0.1)
                    case .latency: 5 / speed / scatter(0.3)
                    case .memory: 60 / scatter(0.02)
                    default: 40 / speed / scatter(0.1)
                    }
                })
        }
    }

    func compare(_ works: [Measurement], _ length: ComparisonLength) -> ComparisonReport {
        var result = ComparisonReport(
            id: "test", kind: .backends, started: "2026-11-21T10:15:02.118Z", environment: Self.environment, blocks: 1,
            seed: seed, quick: true)
        ComparisonRun(works, length: length, seed: seed, machine: self).measure(into: &result)
        return result
    }
}

extension ComparisonLength {
    /// The length that these options give to so many measurements.
    static func of(_ words: String..., measurements: Int = 1) throws -> ComparisonLength {
        let options = try BlockOptions.parse(words)
        try options.check()
        return options.length(measurements: measurements)
    }
}

// `--fail-if-slower` on a simulated machine: what passes, what fails, and what can't be told.
import ArgumentParser
import Foundation
import LabKit
import SuiteTraits
import TestSupport
import Testing

@testable import LabComparison
@testable import LoadCore

private func compare(
    ratio: Double, noise: Double = 0.1, seed: UInt64 = 1, checks: [Check] = []
) throws -> ComparisonReport {
    let machine = SimulatedMachine(seed: seed)
    machine.checks = { _ in checks }
    let work = machine.work("a|b", ratios: [ratio], noise: noise, runSeconds: 2, hasDetails: true)
    var result = machine.compare([work], try .of("--quick", "--fail-if-slower", "5%"))
    result.slowdownLimit = 0.05
    return result
}

private func status(_ result: ComparisonReport) throws -> LoadCore.ExitStatus {
    try ComparisonStage.status(of: result, isStrict: false)
}

@Suite(.shared) struct RegressionGateTests {
    /// Each run varies by a tenth.
    @Test func aSlowdownOfAFifthFailsAndEqualSidesPass() throws {
        for seed: UInt64 in 1...5 {
            let (slow, equal) = (try compare(ratio: 0.8, seed: seed), try compare(ratio: 1, seed: seed))
            #expect(try status(slow) == .thresholdMissed && status(equal) == .success, "seed \(seed)")
            #expect(slow.seconds <= 280 && equal.seconds <= 280)
        }
    }

    @Test(arguments: [(0.97, 0), (0.93, 99), (2, 0)] as [(Double, Int32)])
    func onAQuietMachineTheLimitDecides(ratio: Double, expected: Int32) throws {
        #expect(try status(compare(ratio: ratio, noise: 0.005)).rawValue == expected)
    }

    @Test func noiseAndAVoidedComparisonAreNoVerdict() throws {
        #expect(try status(compare(ratio: 1, noise: 1.5)) == .undecided)
        for ratio in [1, 0.5] {
            let voided = try compare(ratio: ratio, checks: [Check("no_steal", passed: false, detail: "stolen")])
            #expect(try status(voided) == .undecided && RegressionGate(voided)?.summary.contains("stolen") == true)
        }
        var short = try compare(ratio: 1)
        short.rows[0].samples = ComparisonRow.Samples(baseline: [1, 1], side: [1, 1])
        short.judge()
        #expect(try status(short) == .undecided)
    }

    @Test func oneRunThatRefusesWorkIsNotExcusedLikeNoise() throws {
        func result(_ name: String) -> ComparisonReport {
            let rows = [ComparedRow("a", .rate, isPrimary: true)]
            let work = Measurement(name: "a", sides: ["x", "y"], rows: rows) { side, _, seed throws(LoadGenError) in
                let check = Check(name, passed: side == 0 || seed % 10 > 0, detail: "90 not done")
                return SideOutcome(figures: [100], checks: [check])
            }
            var result = SimulatedMachine().compare([work], .blocks(10))
            result.slowdownLimit = 0.1
            return result
        }
        let refusing = result("kv_write_outcomes")
        #expect(try status(refusing) == .undecided)
        #expect(RegressionGate(refusing)?.markdown.contains("90 not done, in 1 of 10 runs of a on y") == true)
        #expect(try status(result("no_steal")) == .success && result("no_steal").failedChecks.count == 1)
        #expect(RegressionGate(result("no_other_load"))?.markdown.contains("other programs ran") == true)
    }

    @Test func aPassSaysWhatItLeavesOut() throws {
        let rows = [ComparedRow("a", .rate, isPrimary: true), ComparedRow("a p99", .latency)]
        let work = Measurement(name: "a", sides: ["x", "y"], rows: rows) { side, _, seed throws(LoadGenError) in
            SideOutcome(figures: [100, side == 0 ? 1 : 3 + Double(seed % 3) / 100])
        }
        var result = SimulatedMachine().compare([work], .blocks(10))
        result.slowdownLimit = 0.1
        #expect(RegressionGate(result)?.summary.hasSuffix("not judged by the gate: y in “a p99”.") == true)
        result.rows[0].low = 0.84
        let summary = try #require(RegressionGate(result)).summary
        #expect(summary.contains("allows a loss of up to 16") && !summary.contains("no side is slower"), "\(summary)")
    }

    @Test func checksThatWereNotMadeAreNamedForTheirSide() throws {
        let rows = [ComparedRow("a", .rate, isPrimary: true)]
        let work = Measurement(name: "a", sides: ["x", "y"], rows: rows) { side, _, _ throws(LoadGenError) in
            SideOutcome(
                figures: [100], checks: [Check("writes_synced", passed: true, detail: "")],
                unchecked: side == 0 ? nil : [SkippedCheck(check: "writes_synced", reason: "")])
        }
        var result = SimulatedMachine().compare([work], .blocks(10))
        result.slowdownLimit = 0.1
        let stored = try #require(ComparisonReport.decoded(Data(result.encoded().utf8)))
        #expect(stored.validity == "Valid: the checks that were made passed. Not checked for y: writes_synced.")
        #expect(RegressionGate(stored)?.summary.hasSuffix(" Not checked for y: writes_synced.") == true)
    }

    @Test func aDoubtfulDetailDoesNotProlongAClearResult() throws {
        let rows = [ComparedRow("a", .rate, isPrimary: true), ComparedRow("b", .count, detail: RowDetail())]
        let work = Measurement(name: "a", sides: ["x", "y"], rows: rows) { side, _, seed throws(LoadGenError) in
            let sign: Double = seed % 2 == 0 ? 1 : -1
            return SideOutcome(figures: side == 0 ? [100, 1] : [50 + sign / 10, exp(0.4 + 0.15 * sign)])
        }
        #expect(SimulatedMachine().compare([work], .budget(seconds: 280, precision: nil)).blocks == 5)
    }

    @Test func aGateWritesJUnitAndATable() throws {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        let written = try compare(ratio: 0.5, noise: 0).write(results: folder.path)
        let (junit, table) = (
            try String(contentsOfFile: written + "/junit.xml", encoding: .utf8),
            try String(contentsOfFile: written + "/gate.md", encoding: .utf8)
        )
        #expect(junit.contains("failures=\"1\"") && junit.contains("name=\"a|b: B against A\"><failure"))
        #expect(table.hasPrefix("**Gate FAILED, slower by more than 5.0 %: B in “a\\|b”.**\n"))
        #expect(table.hasSuffix("| FAILED |\n") && table.split(separator: "\n").count == 4)
    }

    @Test func aSmallLimitNeedsNarrowIntervals() throws {
        #expect(try ComparisonLength.of("--fail-if-slower", "2") == .budget(seconds: 280, precision: 0.02))
        #expect(throws: LoadGenError.self) { try ComparisonLength.of("--fail-if-slower", "0.05") }
    }
}

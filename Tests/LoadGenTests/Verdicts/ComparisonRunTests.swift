// How a comparison spends its time, and what it makes of failures and failed checks.
import Foundation
import LabKit
import SuiteTraits
import Testing

@testable import LabComparison
@testable import LoadCore

/// A rate and its p99 on two sides; `outcome` gets the side and the number of its earlier runs.
private func work(_ outcome: @escaping (Int, Int) throws(LoadGenError) -> SideOutcome) -> Measurement {
    var runs = [0, 0]
    let rows = [ComparedRow("writes", .rate, isPrimary: true), ComparedRow("writes p99", .latency)]
    return Measurement(name: "writes", sides: ["A", "B"], rows: rows) { side, _, _ throws(LoadGenError) in
        runs[side] += 1
        return try outcome(side, runs[side] - 1)
    }
}

@Suite(.shared) struct ComparisonRunTests {
    @Test func optionsGiveTheLength() throws {
        #expect(try ComparisonLength.of("--quick") == .budget(seconds: 80, precision: nil))
        #expect(try ComparisonLength.of("--quick", measurements: 5) == .budget(seconds: 280, precision: nil))
        #expect(
            try ComparisonLength.of("--budget", "5m", "--precision", "2 %") == .budget(seconds: 300, precision: 0.02))
        #expect(try ComparisonLength.of("--quick", "--blocks", "6") == .blocks(6))
        #expect(throws: LoadGenError.self) { try ComparisonLength.of("--blocks", "6", "--budget", "1m") }
        for wrong in ["--budget=0", "--budget=nan", "--budget=soon", "--precision=0.05", "--precision=inf"] {
            #expect(throws: (any Error).self, "\(wrong)") { try ComparisonLength.of(wrong) }
        }
    }

    @Test func everySideRunsOnceABlockAndTheOrderIsReversed() {
        let orders = (0..<6).map { ComparisonRun.order(sides: 4, block: $0, seed: 3) }
        #expect(orders.allSatisfy { $0.sorted() == [0, 1, 2, 3] })
        #expect(orders[1] == orders[0].reversed() && orders[3] == orders[2].reversed())
        #expect(Set(orders).count > 2)
    }

    @Test func aNumberOfBlocksIsExact() {
        let machine = SimulatedMachine()
        machine.lines = []
        let result = machine.compare([machine.work("writes", ratios: [2], noise: 0)], .blocks(9))
        #expect(result.blocks == 9 && result.seconds == 9 * 2 * 3 && result.rows[0].samples.again.isEmpty)
        #expect(machine.lines?.first == "[6 s] block 1 of 9, writes: A 1 000 ops/s, B 2 000 ops/s")
    }

    @Test func theBudgetIsKeptAndGoesToWhatIsUndecided() {
        let machine = SimulatedMachine()
        let works = [
            machine.work("narrow", ratios: [1], noise: 0.001), machine.work("open", ratios: [1]),
            machine.work("decided", ratios: [3], noise: 0.03),
        ]
        let result = machine.compare(works, .budget(seconds: 200, precision: 0.02))
        #expect(result.seconds == 198)
        #expect(result.rows.map(\.samples.side.count) == [5, 23, 5])
    }

    @Test func everyRowGetsAnIntervalEvenBeyondTheBudget() {
        let machine = SimulatedMachine()
        let result = machine.compare([machine.work("writes", ratios: [1])], .budget(seconds: 1, precision: nil))
        #expect(result.blocks == 3 && result.rows[0].low != nil)
        #expect(ComparisonPage(result).markdown.contains("took longer than the budget of 1 s"))
    }

    @Test func anInterruptionCountsOnlyCompleteBlocks() throws {
        let interrupted = work { side, run throws(LoadGenError) in
            if side == 1, run == 6 { throw .interrupted }
            return SideOutcome(figures: [1, 1])
        }
        let result = SimulatedMachine().compare([interrupted], .blocks(8))
        #expect(ComparisonText.surroundings(result).contains("; 6 blocks "))
        #expect(try ComparisonStage.status(of: result, isStrict: false) == .interrupted)
    }

    @Test func onlyAPrimaryFigureMustBeThere() {
        let machine = SimulatedMachine()
        let remote = work { side, _ in SideOutcome(figures: [1, side == 0 ? 1 : nil]) }
        #expect(machine.compare([remote], .blocks(4)).rows.map(\.row) == ["writes"])
        let broken = work { side, run in SideOutcome(figures: [side == 1 && run == 3 ? .nan : Double(side + 1), 1]) }
        let result = machine.compare([broken, machine.work("reads", ratios: [1])], .blocks(5))
        #expect(result.failures == ["writes: B gave no figure for writes"])
        #expect(result.rows.map(\.samples.side.count) == [3, 3, 5])
        #expect(result.conclusion.hasSuffix("1 measurement failed, so there is no advice."))
        #expect(throws: LoadGenError.self) { try ComparisonStage.status(of: result, isStrict: false) }
    }

    @Test(arguments: [(2, true), (3, false)])
    func aBusyMachineVoidsTheComparison(busyBlocks: Int, isValid: Bool) throws {
        let machine = SimulatedMachine()
        machine.checks = { [Check("no_other_load", passed: $0 >= busyBlocks, detail: "73 % other load")] }
        let result = machine.compare([machine.work("writes", ratios: [2])], .blocks(8))
        #expect(result.conclusion.hasPrefix("Not valid") != isValid && result.conclusion.contains("Use ") == isValid)
        for text in [ComparisonPage(result).markdown, ComparisonPage.render(result), try result.encoded()] {
            #expect(text.contains("73 % other load, in \(busyBlocks) of 8 blocks of writes"))
        }
        #expect(try result.encoded().contains("\"valid\" : \(isValid)"))
        #expect(try ComparisonStage.status(of: result, isStrict: true) == (isValid ? .success : .invalid))
        #expect(try ComparisonStage.status(of: result, isStrict: false) == .success)
    }

    @Test(arguments: [
        ("no_steal", false, 1, false), ("no_steal", true, 2, true), ("steady_disk", false, 1, true),
        ("steady_disk", false, 2, false), ("steady_disk", true, 2, true),
    ])
    func onlyHarmlessNoiseIsExcusedSilently(name: String, voids: Bool, sides: Int, warns: Bool) {
        let noisy = work { side, run in
            let check = Check(name, passed: side >= sides || run > 0, detail: "noise", voidsRun: voids)
            return SideOutcome(figures: [1, 1], checks: [check])
        }
        let result = SimulatedMachine().compare([noisy], .blocks(8))
        #expect(result.isValid && (result.validity != "Valid: every check passed.") == warns)
    }

    @Test func theChecksOfOneSideCount() throws {
        func result(_ check: Check, runs: Int) -> ComparisonReport {
            let failing = work { SideOutcome(figures: [1, 1], checks: $0 == 1 && $1 < runs ? [check, check] : []) }
            return SimulatedMachine().compare([failing], .blocks(8))
        }
        let debug = result(Check("release_build", passed: false, detail: "debug"), runs: 8)
        #expect(debug.conclusion.hasPrefix("Not valid, so don't act on it: debug, in 8 of 8 runs of writes on B"))
        #expect(result(Check("no_steal", passed: false, detail: "3 %", voidsRun: false), runs: 8).isValid)
        let lost = result(Check("read_back", passed: false, detail: "1 key lost", isAboutData: true), runs: 1)
        #expect(try !lost.isValid && ComparisonStage.status(of: lost, isStrict: false) == .dataLost)
    }
}

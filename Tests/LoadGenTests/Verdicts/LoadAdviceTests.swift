// The advice that the presets of backends and allocators give for each load.
import ArgumentParser
import Foundation
import LabKit
import SuiteTraits
import Testing

@testable import LabComparison
@testable import LoadCore

/// Runs a preset's real rows on made-up figures. Each is 10 with some noise, times its side's factor in `factors`.
private func result(_ words: String..., factors: [String: [Double]], blocks: Int = 12) throws -> ComparisonReport {
    let measured = try CompareCommand.parse(words + ["--quick"]).measurements().filter { !$0.rows.isEmpty }
    let works = measured.map { real in
        var work = Measurement(name: real.name, sides: real.sides, rows: real.rows) {
            side, _, seed throws(LoadGenError) in
            let noise = side == 0 ? 1 : [0.9, 1, 1 / 0.9][Int(seed % 3)]
            return SideOutcome(figures: real.rows.map { 10 * noise * (factors[$0.name]?[side] ?? 1) })
        }
        work.load = real.load
        return work
    }
    return SimulatedMachine().compare(works, .blocks(blocks))
}

@Suite(.shared) struct LoadAdviceTests {
    @Test func eachLoadHasItsOwnChoiceAndCauses() throws {
        let found = try result(
            "backends",
            factors: [
                "cold reads": [1, 2.5], "cold reads context switches": [1, 0.1], "cold reads server CPU": [1, 0.6],
                "catch-up": [1, 0.6], "kv_write kernel time": [1, 0.01], "kv_write stage log": [0.3, 0.3],
                "many partitions server CPU": [1, 0.5],
            ])
        #expect(
            found.conclusion.hasPrefix(
                "Use uring for pipelined reads that miss every cache: it is 2.5 times as fast as posix. "
                    + "Use posix for a consumer "
                    + "that catches up from the disk: uring is 40 % slower. No clear choice was found for "))
        let advice = Dictionary(uniqueKeysWithValues: found.loadAdvice.map { ($0.load.name, $0.text) })
        let (reads, writes) = (try #require(advice["cold reads"]), try #require(advice["kv_write"]))
        #expect(reads.contains("uring is 2.5× faster (") && reads.contains("is also better in processor time (40 %)."))
        #expect(!reads.contains("context switches"), "nine context switches can't account for 60 ms")
        #expect(writes.contains(#/^No clear choice .* uring may be from \d+ % slower to \d+ % faster\./#))
        #expect(writes.contains("a write spends 3.00 of its 10.0 ms in the log's write and sync"))
    }

    @Test(arguments: [
        (["small entries": [1, 1.5, 2.5]], "Use jemalloc for heavy writes of 32-byte values:"),
        (
            ["small entries": [1, 1.5, 2.5], "small entries peak memory": [1, 1, 3]],
            "Use arena for heavy writes of 32-byte values:"
        ),
        (
            ["small entries": [1, 1.5, 1], "small entries p99.9": [1, 3, 1]],
            "Use arena for heavy writes of 32-byte values, unless “p99.9” matters most:"
        ),
        (
            ["small entries peak memory": [1.0, 1, 3]],
            "Use system for heavy writes of 32-byte values: jemalloc needs 3.0 times more peak memory."
        ),
    ])
    func aSideWithoutALossGoesFirst(factors: [String: [Double]], choice: String) throws {
        #expect(try result("allocators", factors: factors).conclusion.hasPrefix(choice))
    }

    @Test(arguments: [29, 30]) func aTailCountsOnlyWithEnoughTime(blocks: Int) throws {
        let found = try result("backends", "--rows", "kv_write", factors: ["kv_write p99": [1, 3]], blocks: blocks)
        #expect(found.conclusion.hasPrefix("Use posix") == (blocks == 30))
    }

    @Test func aDifferenceOutsideTheLoadsIsNamed() throws {
        let found = try result("backends", "--rows", "cold reads;failover", factors: ["failover": [1, 3]])
        #expect(found.conclusion.contains(#/uring is 3.0 times slower than posix in “failover”/#))
    }

    @Test func everyFormHasTheAdviceUnlessTheComparisonIsUnsound() throws {
        var found = try result("backends", "--rows", "cold reads", factors: ["cold reads": [1, 2]])
        let (text, json) = (try #require(found.loadAdvice.first).text, try found.encoded())
        let stored = try #require(ComparisonReport.decoded(Data(json.utf8)))
        for form in [json, ComparisonPage.render(stored), ComparisonPage(stored).markdown] {
            #expect(form.contains(text))
        }
        found.failures = ["catch-up: no result"]
        #expect(found.loadAdvice.isEmpty && !found.conclusion.contains("Use "))
        (found.failures, found.checks) = ([], [Check("no_steal", passed: false, detail: "")])
        #expect(found.loadAdvice.isEmpty && !found.conclusion.contains("Use "))
        #expect(try result("backends", factors: [:], blocks: 2).conclusion.hasPrefix("There are too few blocks"))
    }
}

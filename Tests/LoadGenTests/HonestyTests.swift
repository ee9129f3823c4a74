// Two rules of CONTRIBUTING.md: a sustained rate leaves no compaction debt, and memory layout varies between blocks.
import LabKit
import SuiteTraits
import Testing

@testable import LabComparison
@testable import LabScenarios

@Suite(.shared) struct HonestyTests {
    @Test func debtThatGrowsIsTold() {
        #expect(CompactionDebt.check(before: 0, after: 0).passed)
        #expect(CompactionDebt.check(before: 100e6, after: 105e6).passed)
        let grown = CompactionDebt.check(before: 0, after: 64e6)
        #expect(!grown.passed && grown.detail.contains("from 0.0 to 64.0 MB"))
    }

    @Test func eachBlockHasAPaddingOfItsOwn() {
        let sizes = (0..<64).map { ComparisonRun.padding(ofBlock: $0).utf8.count }
        #expect(Set(sizes).count == 64 && sizes.allSatisfy { $0 < 4096 })
    }
}

// Reads of a rising counter: correct ones, ones that go back, and ones that a rebuilt node excuses.
import LabKit
import SuiteTraits
import Testing

@Suite(.shared) struct ReadOrderCheckerTests {
    /// A correct pipeline, and stale reads at node1. The first of them lasts from 10 to 15, the next from 20 to 25.
    private func checker(stale counts: [UInt64] = [0, 5, 5]) -> ReadOrderChecker {
        var checker = ReadOrderChecker()
        checker.note(pipeline: [3, 3, nil, 4], at: "node1")
        for (count, start) in zip(counts, stride(from: UInt64(10), to: 1000, by: 10)) {
            checker.note(stale: count, at: "node1", start: start, end: start + 5)
        }
        return checker
    }

    @Test func anotherNodeMayBeBehind() {
        var checker = checker()
        checker.note(stale: 1, at: "node2", start: 100, end: 105)
        let verdict = checker.verdict()
        #expect(verdict.line == "order of reads: 1 pipelines, 4 stale answers: no anomaly")
        #expect(verdict.check.passed && verdict.check.check == "reads_never_go_back")
    }

    @Test func aPipelineGoesBackAlsoAcrossAFailedRead() {
        var checker = checker()
        checker.note(pipeline: [7, nil, 6], at: "node2")
        let verdict = checker.verdict(rebuilds: [("node2", 0...1000)])
        #expect(verdict.anomalies == [.pipelineWentBack: 1] && !verdict.check.passed && verdict.check.isAboutData)
        #expect(verdict.examples == ["pipeline went back: node2 answered [7, 6]"])
    }

    @Test func aStaleReadGoesBack() {
        let verdict = checker(stale: [800, 0, 6, 802]).verdict()
        #expect(verdict.examples == ["stale read went back: node1 showed 800, and then 0"])
        #expect(!verdict.check.passed && verdict.check.isAboutData)
    }

    @Test func onlyARebuildOfThatNodeBetweenTheReadsIsAnExcuse() {
        let checker = checker(stale: [800, 6])
        #expect(checker.verdict(rebuilds: [("node1", 16...19)]).isClean)
        #expect(checker.verdict(rebuilds: [("node1", 0...1000)]).isClean)
        let others = checker.verdict(rebuilds: [("node2", 16...19), ("node1", 0...9), ("node1", 26...30)])
        #expect(others.anomalies == [.staleReadWentBack: 1])
    }

    @Test func tooFewAnswersOnlyWarn() {
        var checker = ReadOrderChecker()
        checker.note(pipeline: [nil, 4], at: "node1")
        let check = checker.verdict().check
        #expect(!check.passed && !check.voidsRun && !check.isAboutData && check.detail.hasSuffix("inconclusive"))
    }
}

// The simulation of whole clusters. Docs/Internals/Testing.md says what a seed chooses, and how to run one again.
import Foundation
import SuiteTraits
import Testing

@testable import NodeSimulation

@Suite(.shared(minutes: 180))
struct WholeClusterTests {
    static let environment = ProcessInfo.processInfo.environment
    static let first = environment["STRATA_CLUSTER_FIRST"].flatMap { UInt64($0) } ?? 0
    static let count = environment["STRATA_CLUSTER_SEEDS"].flatMap { UInt64($0) } ?? (isLongTier ? 2_000 : usualCount)
    static let usualCount: UInt64 = 30

    @Test func aClusterKeepsItsPromisesAndHeals() {
        var counts: [String: Int] = [:]
        for seed in Self.first..<Self.first + Self.count {
            // A failed assertion ends the process, so the seed is named before it runs.
            try? FileHandle.standardError.write(contentsOf: Data("\(ClusterPlan(seed: seed))\n".utf8))
            let story = WholeClusterRun.run(seed: seed, isLive: Self.count == 1).story
            counts.merge(story.counts, uniquingKeysWith: +)
            guard let problem = story.problems.first else { continue }
            let lines = Self.count == 1 ? [] : story.lines
            Issue.record("seed \(seed): \(problem.promise)\n\(lines.joined(separator: "\n"))")
        }
        print(counts.sorted { $0.key < $1.key }.map { "\($0.key) \($0.value)" }.joined(separator: ", "))
        if Self.count >= 200 {
            #expect(ClusterStory.kinds.filter { counts[$0] == nil } == [], "these never happened")
        }
    }

    /// Seeds beyond the usual ones that have found a fault. They mean something else once the plans change.
    @Test(
        arguments: [
            1675, 10024, 10202, 10640, 11293, 12556, 12633, 13158, 20753, 40173, 40378, 41090, 50579, 50775, 100_087,
            200_237, 201_217, 300_138, 301_207, 301_653, 310_863, 400_008, 400_043, 400_139, 400_152, 400_227, 400_410,
            400_438, 500_057, 500_128, 505_054, 600_599, 600_804, 700_994, 710_953, 730_124, 730_297,
        ] as [UInt64])
    func aSeedThatHasFailedPasses(seed: UInt64) {
        #expect(WholeClusterRun.run(seed: seed).story.problems.map { "\($0.promise): \($0.example)" } == [])
    }

    /// Seed 1 has pipelines that wait for memory.
    @Test(.enabled(if: first == 0, "it does not depend on the chosen seeds"), arguments: [1, 4] as [UInt64])
    func theSameSeedIsTheSameRun(seed: UInt64) {
        let runs = (0..<2).map { _ in WholeClusterRun.run(seed: seed) }
        #expect(runs[0].hash == runs[1].hash && runs[0].story.lines == runs[1].story.lines)
    }
}

// Change points of series whose truth is known: a published one, scipy's energy distances, and simulated machines.
import Base
import Foundation
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.shared) struct ChangePointTests {
    /// The Nile's yearly flow at Aswan, 1871 to 1970. It fell in 1899 (Cobb, Biometrika 1978, and many since).
    private static let nile: [Double] = [
        1120, 1160, 963, 1210, 1160, 1160, 813, 1230, 1370, 1140, 995, 935, 1110, 994, 1020, 960, 1180, 799, 958, 1140,
        1100, 1210, 1150, 1250, 1260, 1220, 1030, 1100, 774, 840, 874, 694, 940, 833, 701, 916, 692, 1020, 1050, 969,
        831, 726, 456, 824, 702, 1120, 1100, 832, 764, 821, 768, 845, 864, 862, 698, 845, 744, 796, 1040, 759, 781,
        865, 845, 944, 984, 897, 822, 1010, 771, 676, 649, 846, 812, 742, 801, 1040, 860, 874, 848, 890, 744, 749,
        838, 1050, 918, 986, 797, 923, 975, 815, 1020, 906, 901, 1170, 912, 746, 919, 718, 714, 740,
    ]

    @Test func theNileFellOnce() throws {
        let points = ChangePoints.find(Self.nile)
        #expect(points.map { 1871 + $0.index } == [1899])
        #expect(try #require(points.first).before > 1100)
        #expect(try #require(points.first).after < 850)
    }

    @Test func splitsAreThoseOfScipy() throws {
        struct Answers: Decodable {
            struct Split: Decodable {
                var values: [Double]
                var index: Int
                var distance: Double
            }
            var splits: [Split]
        }
        let file = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .appendingPathComponent("Fixtures/statistics.json")
        for answer in try JSONDecoder().decode(Answers.self, from: Data(contentsOf: file)).splits {
            let split = try #require(ChangePoints.bestSplit(answer.values))
            #expect(split.index == answer.index)
            #expect(abs(split.distance - answer.distance) < 1e-9)
        }
    }

    private static func series(_ levels: [(count: Int, level: Double)], _ random: inout SeededRandom) -> [Double] {
        levels.flatMap { count, level in
            (0..<count).map { _ in
                level * exp(0.05 * NormalDistribution.quantile((Double(random.below(1 << 30)) + 0.5) / 0x1p30))
            }
        }
    }

    @Test func steadyMachinesDoNotChange() {
        var random = SeededRandom(seed: 19)
        let found = (0..<200).count { _ in !ChangePoints.find(Self.series([(30, 100)], &random)).isEmpty }
        #expect(found <= 4, "\(found) of 200 steady series have a change")
        #expect(ChangePoints.find([]).isEmpty && ChangePoints.find([1, 1, 1, 9, 9, 9]).isEmpty)
        #expect(ChangePoints.find(Array(repeating: 7, count: 50)).isEmpty)
    }

    @Test func everyLevelIsFound() {
        var random = SeededRandom(seed: 20)
        let found = (0..<6).count { _ in
            ChangePoints.find(Self.series([(20, 100), (15, 130), (20, 90)], &random)).map(\.index) == [20, 35]
        }
        #expect(found >= 5, "both changes are in their place in \(found) of 6 series")
    }

    /// The trend names the slower commit. Invalid runs and runs with another host or other options don't affect it.
    @Test func aSlowerCommitIsInTheIndex() throws {
        var random = SeededRandom(seed: 21)
        let rates = Self.series([(12, 20_000), (8, 15_000)], &random)
        var entries = rates.enumerated().map { number, rate in
            var entry = HistoryEntry(ReportFixture.report())
            entry.run = "run\(number)"
            entry.timestamp += Int64(number) * 3600
            entry.metrics = [HistoryEntry.Metric(name: "kv_write.rate", unit: "ops/s", value: rate)]
            entry.attributes["git_commit"] = number < 12 ? "aaaaaaaa" : "bbbbbbbb"
            return entry
        }
        for number in 0..<20 {
            var other = entries[number]
            other.run += "-other"
            other.metrics[0].value = 1
            switch number % 3 {
            case 0: other.verdict = "not valid"
            case 1: other.attributes["host"] = "elsewhere"
            default: other.options = ["--value-size=4096"]
            }
            entries.append(other)
        }
        let changes = RunTrend.changes(entries)
        let change = try #require(changes.first)
        #expect(changes.count == 1 && change.entry.run == "run12" && !change.isBetter)
        #expect(RunTrend.markdown(changes).contains("| aaaaaaa..bbbbbbb |"))
        #expect(RunTrend.changes(entries, metric: "kv_read").isEmpty)
        let page = IndexPage.render(entries)
        #expect(page.contains("<h2>Changes</h2>") && page.contains("hollow"))
    }
}

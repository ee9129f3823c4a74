// Tests the range and uniform assignors for balance, stickiness and speed.
import Base
import SuiteTraits
import Testing

@testable import ConsumerGroups

@Suite(.shared) struct AssignorTests {
    private func task(
        _ counts: [UInt32], members: Int, previous: [PartitionSet]? = nil, reads: (Int, Int) -> Bool = { _, _ in true }
    ) -> AssignmentTask {
        let topics = counts.enumerated().map { TopicLayout(name: "t\($0)", id: UInt64($0), partitions: $1) }
        let subscribers = counts.indices.map { topic in (0..<members).filter { reads($0, topic) } }
        let none = [PartitionSet](repeating: PartitionSet(), count: members)
        return AssignmentTask(topics: topics, subscribers: subscribers, previous: previous ?? none)
    }

    @Test func rangesOfCoPartitionedTopicsFallTogether() {
        let result = task([7, 7], members: 3).assign(.range)
        #expect(result[0].elements == partitions(0, 0..<3) + partitions(1, 0..<3))
        #expect(result[1].elements == partitions(0, 3..<5) + partitions(1, 3..<5))
        #expect(result[2].elements == partitions(0, 5..<7) + partitions(1, 5..<7))
        #expect(task([2], members: 3).assign(.range)[2].isEmpty)
    }

    @Test func uniformMovesAsFewAsPossible() {
        let three = task([20, 1, 9], members: 3).assign(.uniform)
        #expect(three.map(\.elements.count) == [10, 10, 10])
        let four = task([20, 1, 9], members: 4, previous: three + [PartitionSet()]).assign(.uniform)
        #expect(four.map(\.elements.count).sorted() == [7, 7, 8, 8])
        for (old, new) in zip(three, four) { #expect(new.isSubset(of: old)) }
        let back = task([20, 1, 9], members: 3, previous: Array(four.dropLast())).assign(.uniform)
        for (old, new) in zip(four, back) { #expect(old.isSubset(of: new)) }
    }

    @Test func uniformIsEvenWithDifferentSubscriptions() {
        for seed in 0..<200 as Range<UInt64> {
            var random = SeededRandom(seed: seed)
            let members = 1 + random.below(8)
            let counts = (0..<1 + random.below(6)).map { _ in UInt32(random.below(12)) }
            let reads = (0..<members).map { _ in counts.map { _ in random.chance(2, in: 3) } }
            let result = task(counts, members: members) { reads[$0][$1] }.assign(.uniform)
            let owned = result.flatMap(\.elements)
            #expect(Set(owned).count == owned.count, "seed \(seed)")
            for (rich, set) in result.enumerated() {
                for element in set.elements {
                    for poor in result.indices where reads[poor][Int(element.topic)] {
                        #expect(set.elements.count - result[poor].elements.count <= 1, "seed \(seed), \(rich) \(poor)")
                    }
                }
            }
            let wanted = counts.indices.reduce(0) { sum, topic in
                sum + (reads.contains { $0[topic] } ? Int(counts[topic]) : 0)
            }
            #expect(owned.count == wanted, "seed \(seed)")
        }
    }

    @Test func aLargeGroupIsDividedQuickly() {
        let counts = [UInt32](repeating: 100, count: 100)
        let clock = ContinuousClock()
        var results: [PartitionSet] = []
        let first = clock.measure { results = task(counts, members: 999).assign(.uniform) }
        let joined = clock.measure {
            results = task(counts, members: 1_000, previous: results + [PartitionSet()]).assign(.uniform)
        }
        #expect(results.allSatisfy { $0.elements.count == 10 })
        print("10,000 partitions: 999 members \(first), one more \(joined)")
        // Generous, for builds without optimization on a busy machine.
        #expect(first + joined < .seconds(20))
    }

    @Test func mostMembersChooseTheAssignor() throws {
        var bench = GroupBench()
        try bench.join("m1", reads: ["a", "b"])
        #expect(bench.coordinator.group("g")?.assignor == "uniform")
        try bench.join("m2", reads: ["a", "b"], assignor: "range")
        #expect(bench.coordinator.group("g")?.assignor == "range")
        let targets = bench.coordinator.group("g")?.members.map(\.target)
        #expect(targets?.first == partitions(10, 0..<3) + partitions(11, 0..<3))
        try bench.restart()
        try bench.join("m3", reads: ["a", "b"], assignor: "uniform")
        #expect(bench.coordinator.group("g")?.assignor == "uniform")
    }
}

// Replicas and preferred leaders are spread evenly over nodes and racks with few moves, for one or many topics and for
// small or large clusters. The same inputs must give the same plan on every member.
import Raft
import SuiteTraits
import Testing

@testable import Broker

@Suite(.shared) struct PlacementTests {
    private static func nodes(_ count: Int) -> [NodeID] { (1...count).map { NodeID(UInt64($0) * 7919) } }

    /// How far apart the fullest and the emptiest node are.
    private static func spread(_ counts: [Int]) -> Int { (counts.max() ?? 0) - (counts.min() ?? 0) }

    private static func load(_ topic: [Placement.Replicas], nodes: Int) -> (held: [Int], led: [Int]) {
        var (held, led) = (Array(repeating: 0, count: nodes), Array(repeating: 0, count: nodes))
        for replicas in topic {
            for node in replicas { held[node] += 1 }
            if let leader = replicas.first { led[leader] += 1 }
        }
        return (held, led)
    }

    private static func moves(_ before: [Placement.Replicas], _ after: [Placement.Replicas]) -> Int {
        zip(before, after).reduce(0) { $0 + Set($1.1).subtracting($1.0).count }
    }

    @Test(arguments: [(3, 3, 1), (5, 3, 12), (6, 3, 12), (7, 3, 100), (30, 3, 1000), (5, 1, 7), (4, 4, 9), (9, 5, 31)])
    func aNewTopicIsSpreadEvenly(nodes count: Int, factor: Int, partitions: Int) {
        let placement = Placement(nodes: Self.nodes(count), racks: [:])
        let topic = placement.arranged(Array(repeating: [], count: partitions), factor: factor, seed: 17)
        for replicas in topic { #expect(replicas.count == factor && Set(replicas).count == factor) }
        let load = Self.load(topic, nodes: count)
        #expect(Self.spread(load.held) <= 1, "replicas \(load.held)")
        #expect(Self.spread(load.led) <= 1, "leaders \(load.led)")
        #expect(topic == placement.arranged(Array(repeating: [], count: partitions), factor: factor, seed: 17))
        #expect(topic == placement.arranged(topic, factor: factor, seed: 17), "what is even stays where it is")
    }

    @Test func manySmallTopicsShareTheNodesToo() {
        var placement = Placement(nodes: Self.nodes(5), racks: [:])
        for seed in 0..<40 as Range<UInt64> {
            placement.count(placement.arranged([[]], factor: 3, seed: seed))
            #expect(Self.spread(placement.held) <= 1 && Self.spread(placement.led) <= 2, "topic \(seed)")
        }
    }

    @Test func aSixthNodeTakesItsShareAndNothingElseMoves() {
        let five = Placement(nodes: Self.nodes(5), racks: [:])
        let before = five.arranged(Array(repeating: [], count: 12), factor: 3, seed: 1)
        // The new node comes last, so that the others keep their numbers.
        let six = Placement(nodes: Self.nodes(6), racks: [:])
        let after = six.arranged(before, factor: 3, seed: 1)
        let load = Self.load(after, nodes: 6)
        #expect(load.held == [6, 6, 6, 6, 6, 6] && load.led == [2, 2, 2, 2, 2, 2], "\(load)")
        #expect(Self.moves(before, after) == 6)
    }

    @Test func aTopicThatLostANodeIsMadeWholeElsewhere() {
        let placement = Placement(nodes: Self.nodes(5), racks: [:])
        let whole = placement.arranged(Array(repeating: [], count: 12), factor: 3, seed: 3)
        let lost = whole.map { $0.filter { $0 != 2 } }
        var left = Placement(nodes: Self.nodes(5).filter { $0 != placement.nodes[2] }, racks: [:])
        let renumbered = lost.map { $0.map { $0 > 2 ? $0 - 1 : $0 } }
        let after = left.arranged(renumbered, factor: 3, seed: 3)
        let load = Self.load(after, nodes: 4)
        #expect(after.allSatisfy { Set($0).count == 3 } && Self.spread(load.held) <= 1 && Self.spread(load.led) <= 1)
        #expect(Self.moves(renumbered, after) <= whole.count { $0.contains(2) } + 1)
        left.count(after)
        #expect(left.held.reduce(0, +) == 36)
    }

    @Test func replicasStandInDifferentRacks() {
        let nodes = Self.nodes(6)
        let racks = Dictionary(uniqueKeysWithValues: zip(nodes, ["a", "a", "b", "b", "c", "c"]))
        let placement = Placement(nodes: nodes, racks: racks)
        let topic = placement.arranged(Array(repeating: [], count: 20), factor: 3, seed: 5)
        for replicas in topic { #expect(Set(replicas.map { $0 / 2 }).count == 3, "\(replicas)") }
        let load = Self.load(topic, nodes: 6)
        #expect(Self.spread(load.held) <= 1 && Self.spread(load.led) <= 1, "\(load)")
        // With fewer racks than replicas no rack has all of them.
        let two = Placement(nodes: Array(nodes[..<4]), racks: racks)
        for replicas in two.arranged(Array(repeating: [], count: 9), factor: 3, seed: 6) {
            #expect(Set(replicas.map { $0 / 2 }).count == 2)
        }
    }

    /// Nodes may report their racks when they already hold replicas.
    @Test func replicasThatShareARackAreSeparated() {
        let nodes = Self.nodes(6)
        let before = Placement(nodes: nodes, racks: [:])
            .arranged(Array(repeating: [], count: 30), factor: 3, seed: 11)
        let racks = Dictionary(uniqueKeysWithValues: zip(nodes, ["a", "a", "b", "b", "c", "c"]))
        let placement = Placement(nodes: nodes, racks: racks)
        let after = placement.arranged(before, factor: 3, seed: 11)
        for replicas in after { #expect(Set(replicas.map { $0 / 2 }).count == 3, "\(replicas)") }
        let load = Self.load(after, nodes: 6)
        #expect(Self.spread(load.held) <= 1 && Self.spread(load.led) <= 1, "\(load)")
        let shared = before.count { Set($0.map { $0 / 2 }).count < 3 }
        #expect(shared > 0 && Self.moves(before, after) <= shared + 2, "\(Self.moves(before, after)) for \(shared)")
        #expect(placement.arranged(after, factor: 3, seed: 11) == after, "and then they stay")
    }

    @Test func theFactorGrowsAndShrinksInPlace() {
        let placement = Placement(nodes: Self.nodes(5), racks: [:])
        let one = placement.arranged(Array(repeating: [], count: 10), factor: 1, seed: 9)
        let three = placement.arranged(one, factor: 3, seed: 9)
        #expect(zip(one, three).allSatisfy { Set($0).isSubset(of: $1) }, "nobody has to copy more than is new")
        let two = placement.arranged(three, factor: 2, seed: 9)
        #expect(zip(two, three).allSatisfy { Set($0).isSubset(of: $1) && $0.count == 2 })
        let nine = placement.arranged(three, factor: 9, seed: 9)
        #expect(nine.allSatisfy { $0.count == 5 }, "more than there are is all")
    }
}

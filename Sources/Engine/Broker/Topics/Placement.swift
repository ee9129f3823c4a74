// Decides which nodes hold which partitions. Each member computes the plan itself when it applies a controller command,
// so the algorithm must be deterministic and may change only with the feature level
// (Docs/Decisions/0013-placement-is-applied.md). Nodes are indexes into small arrays.
import Raft

/// The nodes that may hold replicas, and what they hold already.
struct Placement {
    /// One partition's nodes by their numbers, the preferred leader first.
    typealias Replicas = [Int]

    /// Ascending.
    let nodes: [NodeID]
    private let numbers: [NodeID: Int]
    /// The rack number of each node.
    private let racks: [Int]
    private let hasRacks: Bool
    /// Replicas and preferred leaderships of all topics, by node.
    private(set) var held: [Int]
    private(set) var led: [Int]

    /// A node without a rack name counts as a rack of its own.
    init(nodes: [NodeID], racks names: [NodeID: String]) {
        self.nodes = nodes.sorted()
        numbers = Dictionary(zip(self.nodes, self.nodes.indices)) { first, _ in first }
        let known = Set(self.nodes.compactMap { names[$0] }).sorted()
        racks = self.nodes.enumerated().map { place, node in
            names[node].flatMap { known.firstIndex(of: $0) } ?? known.count + place
        }
        hasRacks = !known.isEmpty
        held = Array(repeating: 0, count: nodes.count)
        led = held
    }

    func number(of node: NodeID) -> Int? { numbers[node] }

    /// Adds a topic's replicas to the nodes' load, or subtracts them if `sign` is -1.
    mutating func count(_ topic: [Replicas], by sign: Int = 1) {
        for replicas in topic {
            for node in replicas { held[node] += sign }
            if let leader = replicas.first { led[leader] += sign }
        }
        assert(
            held.indices.allSatisfy { 0 <= led[$0] && led[$0] <= held[$0] },
            "a node leads only partitions that it holds")
    }

    /// Gives each movable partition of a topic `factor` replicas, at most one per node, in as many racks as possible.
    /// Balances this topic's replicas first, then the total load, and prefers moves that need no copy. The load must
    /// not include this topic.
    ///
    /// - Parameters:
    ///   - topic: the current replicas of each partition; empty for a new partition.
    ///   - fixed: the number of leading partitions that must not move.
    ///   - chosen: partitions that keep the replicas they have, each with the number that it needs instead of `factor`.
    ///   - seed: breaks ties, so that the same nodes don't share all their partitions.
    /// - Complexity: O(partitions × replicas × nodes) for each pass, of which a few are made.
    func arranged(
        _ topic: [Replicas], fixed: Int = 0, chosen: [Int: Int] = [:], factor: Int, seed: UInt64
    ) -> [Replicas] {
        let movable = (fixed..<topic.count).filter { chosen[$0] == nil }
        var plan = TopicPlan(topic, movable: movable, held: held, led: led, racks: hasRacks ? racks : nil)
        let wanted = min(max(factor, 1), nodes.count)
        for partition in fixed..<topic.count {
            let count = min(chosen[partition] ?? wanted, nodes.count)
            plan.shrink(partition, to: count)
            plan.grow(partition, to: count, seed: seed &+ UInt64(partition))
            if chosen[partition] == nil { plan.separate(partition) }
        }
        plan.spreadReplicas()
        plan.spreadLeaders()
        assert(plan.topic[..<fixed] == topic[..<fixed], "fixed partitions never move")
        assert(movable.allSatisfy { plan.topic[$0].count == wanted }, "each partition gets the replicas that it needs")
        return plan.topic
    }
}

/// One topic's replicas while they are being arranged.
private struct TopicPlan {
    private(set) var topic: [Placement.Replicas]
    /// The current placement. A replica on any other node has to be copied.
    private let present: [Placement.Replicas]
    /// Partitions that may change.
    private let movable: [Int]
    /// This topic's load, by node.
    private var held: [Int]
    private var led: [Int]
    /// The other topics' load, by node.
    private let heldElsewhere: [Int]
    private let ledElsewhere: [Int]
    private let racks: [Int]?
    private var nodes: Range<Int> { held.indices }

    init(_ topic: [Placement.Replicas], movable: [Int], held others: [Int], led othersLed: [Int], racks: [Int]?) {
        self.topic = topic
        present = topic
        self.movable = movable
        self.racks = racks
        heldElsewhere = others
        ledElsewhere = othersLed
        held = Array(repeating: 0, count: others.count)
        led = held
        for replicas in topic {
            for node in replicas { held[node] += 1 }
            if let leader = replicas.first { led[leader] += 1 }
        }
    }

    private func heldInAll(_ node: Int) -> Int { held[node] + heldElsewhere[node] }
    private func ledInAll(_ node: Int) -> Int { led[node] + ledElsewhere[node] }

    /// Replicas of a partition in the rack of `node`, itself not counted.
    private func neighbours(of node: Int, in replicas: Placement.Replicas) -> Int {
        guard let racks else { return 0 }
        return replicas.count { $0 != node && racks[$0] == racks[node] }
    }

    private mutating func remove(_ node: Int, from partition: Int) {
        guard let place = topic[partition].firstIndex(of: node) else { return }
        topic[partition].remove(at: place)
        held[node] -= 1
        if place == 0 {
            led[node] -= 1
            if let next = topic[partition].first { led[next] += 1 }
        }
    }

    private mutating func add(_ node: Int, to partition: Int) {
        assert(!topic[partition].contains(node), "a node holds one replica of a partition")
        if topic[partition].isEmpty { led[node] += 1 }
        topic[partition].append(node)
        held[node] += 1
    }

    /// Removes replicas from the most loaded racks and nodes, but keeps the preferred leader.
    mutating func shrink(_ partition: Int, to count: Int) {
        while topic[partition].count > count {
            let replicas = topic[partition]
            let leaving = replicas.dropFirst().max { a, b in
                (neighbours(of: a, in: replicas), held[a], heldInAll(a))
                    < (neighbours(of: b, in: replicas), held[b], heldInAll(b))
            }
            guard let leaving else { return }
            remove(leaving, from: partition)
        }
    }

    /// Adds replicas on the least loaded racks and nodes.
    mutating func grow(_ partition: Int, to count: Int, seed: UInt64) {
        while topic[partition].count < count {
            let replicas = topic[partition]
            let coming = nodes.filter { !replicas.contains($0) }.min { a, b in
                (neighbours(of: a, in: replicas), held[a], heldInAll(a), Self.mixed(seed, a))
                    < (neighbours(of: b, in: replicas), held[b], heldInAll(b), Self.mixed(seed, b))
            }
            guard let coming else { return }
            add(coming, to: partition)
        }
    }

    /// Moves replicas that share a rack to racks with fewer replicas of the partition, the least loaded node first.
    /// Needed because a node may report its rack after it got replicas.
    mutating func separate(_ partition: Int) {
        guard racks != nil else { return }
        // Each move leaves fewer pairs in one rack, so it ends.
        while true {
            let replicas = topic[partition]
            let leaving = replicas.max { a, b in
                (neighbours(of: a, in: replicas), held[a], heldInAll(a), a)
                    < (neighbours(of: b, in: replicas), held[b], heldInAll(b), b)
            }
            guard let leaving else { return }
            let others = replicas.filter { $0 != leaving }
            let coming = nodes.filter { !replicas.contains($0) }.min { a, b in
                (neighbours(of: a, in: others), held[a], heldInAll(a), a)
                    < (neighbours(of: b, in: others), held[b], heldInAll(b), b)
            }
            guard let coming, neighbours(of: coming, in: others) < neighbours(of: leaving, in: others) else { return }
            remove(leaving, from: partition)
            add(coming, to: partition)
        }
    }

    /// SplitMix64's finisher: decides between nodes that are equally good.
    private static func mixed(_ seed: UInt64, _ node: Int) -> UInt64 {
        var value = seed &+ 0x9e37_79b9_7f4a_7c15 &* UInt64(node + 1)
        value = (value ^ (value >> 30)) &* 0xbf58_476d_1ce4_e5b9
        value = (value ^ (value >> 27)) &* 0x94d0_49bb_1331_11eb
        return value ^ (value >> 31)
    }

    /// Whether moving one replica or leadership improves the topic's balance, or keeps it and improves the total one.
    private static func evens(from: (topic: Int, all: Int), to: (topic: Int, all: Int)) -> Bool {
        from.topic - to.topic >= 2 || from.topic - to.topic == 1 && from.all - to.all >= 2
    }

    // MARK: replicas

    /// Balances the replicas, first with moves that cost no extra copy, then with moves that do.
    mutating func spreadReplicas() {
        for copiesMore in [false, true] {
            var least = leastLoad
            // Each move lowers the sum of squared loads, so the loop would end without this bound too.
            for _ in 0..<64 {
                var hasMoved = false
                for partition in movable {
                    while moveOne(of: partition, above: least, copiesMore) {
                        hasMoved = true
                        least = leastLoad
                    }
                }
                if !hasMoved { break }
            }
        }
    }

    /// The smallest load of a node within the topic, and the smallest over all topics.
    private var leastLoad: (topic: Int, all: Int) { (held.min() ?? 0, nodes.map(heldInAll).min() ?? 0) }

    /// Moves one replica of a partition to a node that holds fewer, if that helps.
    /// - Parameter least: ``leastLoad``, which rules out most partitions of a nearly balanced topic at once.
    private mutating func moveOne(of partition: Int, above least: (topic: Int, all: Int), _ copiesMore: Bool) -> Bool {
        let replicas = topic[partition]
        var best: (from: Int, to: Int)?
        for from in replicas where Self.evens(from: (held[from], heldInAll(from)), to: least) {
            let isCopied = copiesMore || !present[partition].contains(from)
            for to in isCopied ? Array(nodes) : present[partition].sorted() where !replicas.contains(to) {
                let load = (from: (held[from], heldInAll(from)), to: (held[to], heldInAll(to)))
                guard Self.evens(from: load.from, to: load.to), keepsRacks(replicas, from, to) else { continue }
                if let known = best {
                    let gain = (held[from] - held[to], heldInAll(from) - heldInAll(to))
                    let knownGain = (held[known.from] - held[known.to], heldInAll(known.from) - heldInAll(known.to))
                    guard gain > knownGain else { continue }
                }
                best = (from, to)
            }
        }
        guard let best else { return false }
        remove(best.from, from: partition)
        add(best.to, to: partition)
        return true
    }

    private func keepsRacks(_ replicas: Placement.Replicas, _ from: Int, _ to: Int) -> Bool {
        guard racks != nil else { return true }
        let others = replicas.filter { $0 != from }
        return neighbours(of: to, in: others) <= neighbours(of: from, in: others)
    }

    // MARK: preferred leaders

    /// Leaderships move along chains of partitions that share nodes: a node that leads too many may share none with one
    /// that leads too few.
    mutating func spreadLeaders() {
        while let chain = improvingChain() {
            for (partition, leader) in chain { lead(partition, by: leader) }
        }
    }

    private mutating func lead(_ partition: Int, by node: Int) {
        guard let place = topic[partition].firstIndex(of: node), let before = topic[partition].first else { return }
        topic[partition].swapAt(0, place)
        led[before] -= 1
        led[node] += 1
    }

    /// Changes of leader which, all together, take one leadership from a node and give one to another.
    private func improvingChain() -> [(partition: Int, leader: Int)]? {
        guard let most = nodes.map({ led[$0] }).max(), let least = nodes.map({ led[$0] }).min(), most > least else {
            return nil
        }
        var partitions = Array(repeating: [Int](), count: held.count)
        for partition in movable {
            if let leader = topic[partition].first { partitions[leader].append(partition) }
        }
        let sources = nodes.filter { led[$0] > least }.sorted {
            (-led[$0], -ledInAll($0), $0) < (-led[$1], -ledInAll($1), $1)
        }
        for source in sources {
            if let chain = chain(from: source, partitions) { return chain }
        }
        return nil
    }

    /// The shortest chain from a node to one that leads fewer (breadth first).
    private func chain(from source: Int, _ partitions: [[Int]]) -> [(partition: Int, leader: Int)]? {
        var reachedBy = Array(repeating: -1, count: held.count)
        var reached = [source]
        var next = 0
        while next < reached.count {
            let node = reached[next]
            next += 1
            for partition in partitions[node] {
                for other in topic[partition] where other != source && reachedBy[other] < 0 {
                    reachedBy[other] = partition
                    reached.append(other)
                    let load = (from: (led[source], ledInAll(source)), to: (led[other], ledInAll(other)))
                    if Self.evens(from: load.from, to: load.to) { return steps(to: other, from: source, reachedBy) }
                }
            }
        }
        return nil
    }

    private func steps(to last: Int, from source: Int, _ reachedBy: [Int]) -> [(partition: Int, leader: Int)] {
        var steps: [(partition: Int, leader: Int)] = []
        var node = last
        while node != source, let leader = topic[reachedBy[node]].first {
            steps.append((reachedBy[node], node))
            node = leader
        }
        return steps
    }
}

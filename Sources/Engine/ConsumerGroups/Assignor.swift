// Decides which member shall own which partition. The result depends on the arguments alone: members come sorted,
// topics are taken in the order of their ids.
import Base

/// How a group's partitions are divided among its members.
package enum Assignor: String, Hashable, Sendable, CaseIterable {
    /// If all members read the same topics, their partition counts differ by at most one. Previous owners are
    /// preferred.
    case uniform
    /// Every topic is cut into consecutive ranges. Topics with the same partition count and subscribers get the same
    /// owners.
    case range
}

/// The input of an assignor. Topics and members are array indexes.
struct AssignmentTask {
    /// Sorted by id, without duplicates.
    let topics: [TopicLayout]
    /// For every topic its subscribers, in ascending order.
    let subscribers: [[Int]]
    /// Each member's previous target assignment.
    let previous: [PartitionSet]

    func assign(_ assignor: Assignor) -> [PartitionSet] {
        let owners: [[Int]]
        switch assignor {
        case .range: owners = rangeOwners()
        case .uniform:
            var division = UniformDivision(self)
            owners = division.run()
        }
        assert(
            topics.indices.allSatisfy {
                subscribers[$0].isEmpty
                    || owners[$0].count == topics[$0].partitions && Set(owners[$0]).isSubset(of: subscribers[$0])
            }, "each partition of a subscribed topic goes to a subscriber")
        var result = [[TopicPartition]](repeating: [], count: previous.count)
        for (topic, owners) in zip(topics, owners) {
            for (partition, owner) in owners.enumerated() where owner >= 0 {
                result[owner].append(TopicPartition(topic: topic.id, partition: UInt32(partition)))
            }
        }
        return result.map { PartitionSet(sorted: $0) }
    }

    private func rangeOwners() -> [[Int]] {
        zip(topics, subscribers).map { topic, members in
            guard !members.isEmpty else { return [] }
            let (share, more) = Int(topic.partitions).quotientAndRemainder(dividingBy: members.count)
            return members.prefix(Int(topic.partitions)).enumerated().flatMap { place, member in
                repeatElement(member, count: place < more ? share + 1 : share)
            }
        }
    }
}

/// The uniform assignor. It keeps previous owners, gives unowned partitions to the least loaded members, then moves
/// partitions from the most loaded members while that improves the balance.
private struct UniformDivision {
    private let task: AssignmentTask
    /// The owner of every partition of every topic; -1 for none.
    private var owners: [[Int]]
    private var loads: [Int]
    /// Topics that few members can take come first, because there is less choice for them.
    private let order: [Int]

    /// A few passes suffice when all subscriptions are equal. Chains of overlapping subscriptions need more.
    private static let passesMax = 100

    init(_ task: AssignmentTask) {
        self.task = task
        owners = task.topics.map { Array(repeating: -1, count: Int($0.partitions)) }
        loads = Array(repeating: 0, count: task.previous.count)
        order = task.topics.indices.sorted {
            (task.subscribers[$0].count, $0) < (task.subscribers[$1].count, $1)
        }
    }

    mutating func run() -> [[Int]] {
        keepPrevious()
        for topic in order { fill(topic) }
        for _ in 0..<Self.passesMax {
            var isEven = true
            if hasEqualLoads { break }
            for topic in order where balance(topic) {
                if hasEqualLoads { return owners }
                isEven = false
            }
            if isEven { break }
        }
        return owners
    }

    /// Whether the loads of all members differ by at most one.
    private var hasEqualLoads: Bool { (loads.max() ?? 0) - (loads.min() ?? 0) <= 1 }

    private mutating func keepPrevious() {
        // A member's old partitions are sorted by topic id, so each topic is looked up once per member.
        let numbers = Dictionary(uniqueKeysWithValues: task.topics.enumerated().map { ($1.id, $0) })
        for (member, previous) in task.previous.enumerated() {
            var last: (id: UInt64, topic: Int?)?
            for element in previous.elements {
                if last?.id != element.topic {
                    let topic = numbers[element.topic].flatMap { topic -> Int? in
                        let members = task.subscribers[topic]
                        let place = members.partitioningIndex { $0 >= member }
                        return place < members.count && members[place] == member ? topic : nil
                    }
                    last = (element.topic, topic)
                }
                guard let topic = last?.topic, Int(element.partition) < owners[topic].count,
                    owners[topic][Int(element.partition)] < 0
                else { continue }
                owners[topic][Int(element.partition)] = member
                loads[member] += 1
            }
        }
    }

    /// Gives each unowned partition to the least loaded subscriber.
    private mutating func fill(_ topic: Int) {
        guard !task.subscribers[topic].isEmpty, owners[topic].contains(-1) else { return }
        var poorest = LoadHeap(task.subscribers[topic].map { ($0, loads[$0]) })
        for partition in owners[topic].indices where owners[topic][partition] < 0 {
            guard let (member, _) = poorest.pop() else { return }
            owners[topic][partition] = member
            loads[member] += 1
            poorest.push(member, load: loads[member])
        }
    }

    /// Moves partitions of one topic from its most loaded owners to its least loaded subscribers. A heap entry may be
    /// stale; it is refreshed when popped, and each pass builds new heaps.
    private mutating func balance(_ topic: Int) -> Bool {
        var held = [[Int]](repeating: [], count: loads.count)
        for (partition, owner) in owners[topic].enumerated() where owner >= 0 { held[owner].append(partition) }
        var richest = LoadHeap(task.subscribers[topic].filter { !held[$0].isEmpty }.map { ($0, -loads[$0]) })
        var poorest = LoadHeap(task.subscribers[topic].map { ($0, loads[$0]) })
        var hasMoved = false
        while let (rich, richLoad) = richest.pop(), let (poor, poorLoad) = poorest.pop() {
            if -richLoad != loads[rich] || poorLoad != loads[poor] {
                richest.push(rich, load: -loads[rich])
                poorest.push(poor, load: loads[poor])
                continue
            }
            guard loads[rich] - loads[poor] >= 2, let partition = held[rich].popLast() else { break }
            owners[topic][partition] = poor
            loads[rich] -= 1
            loads[poor] += 1
            hasMoved = true
            if !held[rich].isEmpty { richest.push(rich, load: -loads[rich]) }
            poorest.push(poor, load: loads[poor])
        }
        return hasMoved
    }
}

/// A binary heap of members, least load first, then lowest number.
private struct LoadHeap {
    private var items: [(load: Int, member: Int)]

    init(_ members: [(member: Int, load: Int)]) {
        // A sorted array is a heap.
        items = members.map { ($0.load, $0.member) }.sorted { $0 < $1 }
    }

    mutating func push(_ member: Int, load: Int) {
        items.append((load, member))
        var child = items.count - 1
        while child > 0, items[child] < items[(child - 1) / 2] {
            items.swapAt(child, (child - 1) / 2)
            child = (child - 1) / 2
        }
    }

    mutating func pop() -> (member: Int, load: Int)? {
        guard let first = items.first, let last = items.popLast() else { return nil }
        guard !items.isEmpty else { return (first.member, first.load) }
        items[0] = last
        var parent = 0
        while true {
            var child = parent * 2 + 1
            guard child < items.count else { break }
            if child + 1 < items.count, items[child + 1] < items[child] { child += 1 }
            guard items[child] < items[parent] else { break }
            items.swapAt(parent, child)
            parent = child
        }
        return (first.member, first.load)
    }
}

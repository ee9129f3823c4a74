// Partitions and sets of them. A set is a sorted array, so that it has one order on every replica.
import Base

/// One partition of a topic.
package struct TopicPartition: Hashable, Comparable, Sendable {
    /// The topic's id, which no later topic of the same name has.
    package var topic: UInt64
    /// The partition's number, from 0.
    package var partition: UInt32

    /// Names a partition.
    package init(topic: UInt64, partition: UInt32) {
        self.topic = topic
        self.partition = partition
    }

    /// By topic, then by number.
    package static func < (left: Self, right: Self) -> Bool {
        left.topic == right.topic ? left.partition < right.partition : left.topic < right.topic
    }
}

/// A topic as the coordinator's leader knows it.
package struct TopicLayout: Hashable, Sendable {
    /// The topic's name.
    package var name: String
    /// The topic's id.
    package var id: UInt64
    /// How many partitions it has; this number never shrinks.
    package var partitions: UInt32

    /// Describes a topic.
    package init(name: String, id: UInt64, partitions: UInt32) {
        self.name = name
        self.id = id
        self.partitions = partitions
    }
}

/// A sorted set of partitions.
struct PartitionSet: Hashable, Sendable {
    private(set) var elements: [TopicPartition] = []

    init() {}

    init(_ elements: [TopicPartition]) {
        for element in elements.sorted() where self.elements.last != element { self.elements.append(element) }
    }

    /// - Precondition: `sorted` is in order and without duplicates.
    init(sorted: [TopicPartition]) {
        assert(
            sorted.indices.allSatisfy { $0 == 0 || sorted[$0 - 1] < sorted[$0] },
            "a set is in order, without duplicates")
        elements = sorted
    }

    var isEmpty: Bool { elements.isEmpty }

    func contains(_ element: TopicPartition) -> Bool {
        let place = elements.partitioningIndex { $0 >= element }
        return place < elements.count && elements[place] == element
    }

    func union(_ other: Self) -> Self { merged(with: other) { $0 || $1 } }
    func intersection(_ other: Self) -> Self { merged(with: other) { $0 && $1 } }
    func subtracting(_ other: Self) -> Self { merged(with: other) { $0 && !$1 } }
    func isSubset(of other: Self) -> Bool { subtracting(other).isEmpty }

    /// Merges both sets in one pass. `keeps(inSelf, inOther)` decides whether an element is in the result.
    private func merged(with other: Self, keeps: (Bool, Bool) -> Bool) -> Self {
        var result: [TopicPartition] = []
        var here = 0
        var there = 0
        while here < elements.count || there < other.elements.count {
            let isHere =
                here < elements.count && (there == other.elements.count || elements[here] <= other.elements[there])
            let isThere =
                there < other.elements.count && (here == elements.count || other.elements[there] <= elements[here])
            if keeps(isHere, isThere) { result.append(isHere ? elements[here] : other.elements[there]) }
            if isHere { here += 1 }
            if isThere { there += 1 }
        }
        return Self(sorted: result)
    }
}

extension TopicPartition: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.put(topic, partition) }

    init?(from reader: inout ByteReader) {
        guard let topic = UInt64(from: &reader), let partition = UInt32(from: &reader) else { return nil }
        self.init(topic: topic, partition: partition)
    }
}

extension TopicLayout: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.put(name, id, partitions) }

    init?(from reader: inout ByteReader) {
        guard let name = String(from: &reader), let id = UInt64(from: &reader), let partitions = UInt32(from: &reader)
        else { return nil }
        self.init(name: name, id: id, partitions: partitions)
    }
}

extension PartitionSet: GroupCoded {
    /// Writes each topic id once, followed by its partitions, because large groups are written often.
    func write(to writer: inout ByteWriter) {
        let countPlace = writer.reserveLength() - 4
        var topics: UInt32 = 0
        var next = elements.startIndex
        while next < elements.endIndex {
            let topic = elements[next].topic
            let end = elements[next...].partitioningIndex { $0.topic != topic }
            writer.put(topic, UInt32(end - next))
            for element in elements[next..<end] { writer.write(element.partition) }
            topics += 1
            next = end
        }
        writer.fill(topics, at: countPlace)
    }

    /// Refuses partitions that are out of order.
    init?(from reader: inout ByteReader) {
        guard let topics = UInt32(from: &reader) else { return nil }
        for _ in 0..<topics {
            guard let topic = UInt64(from: &reader), let count = UInt32(from: &reader) else { return nil }
            for _ in 0..<count {
                guard let partition = UInt32(from: &reader) else { return nil }
                let element = TopicPartition(topic: topic, partition: partition)
                if let last = elements.last, last >= element { return nil }
                elements.append(element)
            }
        }
    }
}

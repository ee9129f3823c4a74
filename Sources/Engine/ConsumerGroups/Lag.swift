// The one definition of a consumer group's lag, for the commands, the console and the metrics. A partition whose
// offsets are unknown must never count as read.

/// The records that a group can still read, summed over all partitions of its topics.
package struct Lag: Hashable, Sendable {
    /// The partitions that were added.
    package private(set) var partitions = 0
    /// Those of them whose offsets are unknown.
    package private(set) var unknownPartitions = 0
    private var sum: UInt64 = 0

    package init() {}

    /// The unread records in the known partitions: a lower bound if some are unknown, and nil if all are.
    package var records: UInt64? { partitions > 0 && unknownPartitions == partitions ? nil : sum }

    /// The unread records; nil if any partition is unknown.
    package var exactRecords: UInt64? { unknownPartitions == 0 ? sum : nil }

    /// Adds a partition. Without a commit all its records are unread; removed records never are.
    /// - Parameter readable: the partition's offsets; nil if they are unknown.
    package mutating func add(readable: Range<UInt64>?, committed: UInt64?) {
        partitions += 1
        guard let readable else { return unknownPartitions += 1 }
        let next = min(max(committed ?? 0, readable.lowerBound), readable.upperBound)
        sum += min(readable.upperBound - next, .max - sum)
    }
}

extension Lag {
    /// Measures a group over the topics in which it has committed, and those to which its members subscribe.
    /// - Parameters:
    ///   - layout: describes the topic with a name; nil if there is none.
    ///   - readable: returns a partition's offsets; nil if they are unknown.
    package init(
        of group: GroupDescription, offsets: [CommittedOffset], layout: (String) -> TopicLayout?,
        readable: (TopicPartition) -> Range<UInt64>?
    ) {
        self.init()
        let committed = Dictionary(offsets.map { ($0.value.partition, $0.value.offset) }) { $1 }
        let names = Set(offsets.map(\.value.topicName)).union(group.subscribedTopics)
        for topic in names.compactMap(layout) {
            for number in 0..<topic.partitions {
                let partition = TopicPartition(topic: topic.id, partition: number)
                add(readable: readable(partition), committed: committed[partition])
            }
        }
    }
}

// The committed offsets of one group. Only a commit or an administrator changes them. They expire together when the
// group has been unused for its retention time. Deleting a topic removes its offsets.
import Base

/// Where a group goes on reading a partition.
package struct CommittedOffset: Hashable, Sendable {
    /// What was committed.
    package let value: OffsetToCommit
    /// The leader's time at the commit, in milliseconds.
    package let commitTime: UInt64
    /// The earliest time at which the offset may expire, in milliseconds.
    package let expiresAt: UInt64
}

extension OffsetToCommit {
    /// A commit that takes a partition's offset back, as Kafka's clients do with a negative one. It is checked and
    /// stored like any other, so replicas of every version agree; only the queries leave it out.
    package static func clearing(_ partition: TopicPartition, topicName: String) -> OffsetToCommit {
        OffsetToCommit(partition: partition, topicName: topicName, offset: .max, leaderEpoch: .min)
    }

    var isCleared: Bool { offset == .max && leaderEpoch == .min }
}

struct OffsetTable: Hashable, Sendable {
    private(set) var entries: [TopicPartition: CommittedOffset] = [:]
    /// The latest expiry time of all offsets.
    private(set) var expiresAt: UInt64 = 0

    var sorted: [CommittedOffset] { entries.values.sorted { $0.value.partition < $1.value.partition } }

    mutating func store(_ offset: CommittedOffset) {
        // Rarely, the offset that expires last is replaced by one that expires earlier.
        let old = entries.updateValue(offset, forKey: offset.value.partition)
        if offset.expiresAt >= expiresAt {
            expiresAt = offset.expiresAt
        } else if old?.expiresAt == expiresAt {
            findEnd()
        }
    }

    /// Removes the offsets of these partitions, and returns the partitions that had one.
    mutating func remove(_ partitions: [TopicPartition]) -> [TopicPartition] {
        let gone = partitions.filter { entries.removeValue(forKey: $0) != nil }
        if !gone.isEmpty { findEnd() }
        return gone
    }

    private mutating func findEnd() { expiresAt = entries.values.map(\.expiresAt).max() ?? 0 }
}

extension CommittedOffset: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.put(value, commitTime, expiresAt) }

    init?(from reader: inout ByteReader) {
        guard let value = OffsetToCommit(from: &reader), let commitTime = UInt64(from: &reader),
            let expiresAt = UInt64(from: &reader)
        else { return nil }
        self.init(value: value, commitTime: commitTime, expiresAt: expiresAt)
    }
}

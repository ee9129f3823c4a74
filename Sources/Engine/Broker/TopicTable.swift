// The topics and open partitions of this node, readable from every thread. Only the controller's state machine changes
// the topics; the node adds and removes partitions.
package import Cluster
import Synchronization

/// Topics by name, and the local partitions by group.
package final class TopicTable: Sendable {
    private struct Content {
        var topics: [String: TopicRecord] = [:]
        var names: [UInt64: String] = [:]
        var version: UInt64 = 0
        var partitions: [GroupID: Partition] = [:]
        /// The local partitions, sorted by group.
        var sorted: [Partition] = []
        /// By topic name. Topics beyond ``countedTopicsMax`` use `sharedCounters`.
        var counters: [String: TopicCounters] = [:]
        /// The number of topics with their own counters.
        var countedTopics = 0
    }
    private let content = Mutex(Content())
    /// Shared by the topics beyond ``countedTopicsMax``.
    private let sharedCounters = TopicCounters()
    /// What was removed from the partitions that this node leads.
    package let removals = RemovalCounters()
    /// What the cleaner has done for the partitions of this node.
    package let cleaning: CleaningCounters = CleaningCounters()
    /// Whether any topic has had a codec of its own.
    private let hasCodecs: Atomic<Bool> = Atomic(false)

    /// The maximum number of topics with their own counters. Later topics are counted together.
    package static let countedTopicsMax = 100

    /// Creates an empty table.
    package init() {}

    /// Returns the topic whose name has exactly these bytes, if any.
    package func record(_ name: String) -> TopicRecord? {
        // Names are ASCII. The dictionary takes the Kelvin sign for a K, but that has more bytes.
        let record = content.withLock { $0.topics[name] }
        return record?.name.utf8.count == name.utf8.count ? record : nil
    }

    /// Returns a partition of the topic with this name, if it is open on this node.
    func partition(_ number: UInt32, of name: String) -> Partition? {
        let partition = content.withLock { content in
            content.topics[name]?.group(of: number).flatMap { content.partitions[$0] }
        }
        return partition?.topic.utf8.count == name.utf8.count ? partition : nil
    }

    /// Returns the topic with this id, if any.
    package func record(id: UInt64) -> TopicRecord? {
        content.withLock { content in content.names[id].flatMap { content.topics[$0] } }
    }

    /// The ids of all topics.
    package var ids: Set<UInt64> { content.withLock { Set($0.names.keys) } }

    /// Counts the changes of the topics.
    package var version: UInt64 { content.withLock { $0.version } }

    /// All topics, sorted by name.
    package var records: [TopicRecord] {
        content.withLock { $0.topics.values.sorted { $0.name < $1.name } }
    }

    /// Returns a group's partition if it is open on this node.
    package func partition(_ group: GroupID) -> Partition? {
        content.withLock { $0.partitions[group] }
    }

    /// All local partitions, sorted by group.
    package var partitions: [Partition] {
        content.withLock { $0.sorted }
    }

    /// Wakes all consumers whose deadline has passed.
    /// - Parameter now: on the clock of their deadlines.
    package func expireWaiting(now: UInt64) {
        // Avoids visiting thousands of idle partitions when no consumer waits.
        func isAwaited(_ counters: TopicCounters) -> Bool { counters.awaitedPartitions.load(ordering: .relaxed) > 0 }
        guard isAwaited(sharedCounters) || content.withLock({ $0.counters.values.contains(where: isAwaited) }) else {
            return
        }
        for partition in partitions { partition.expire(now: now) }
    }

    /// Whether a topic stores batches in a codec of its own.
    func hasCodec(_ name: String) -> Bool {
        hasCodecs.load(ordering: .relaxed) && record(name)?.settings.codec != nil
    }

    func insert(_ record: TopicRecord) {
        if record.settings.codec != nil { hasCodecs.store(true, ordering: .relaxed) }
        content.withLock { content in
            content.topics[record.name] = record
            content.names[record.id] = record.name
            content.version += 1
            guard content.counters[record.name] == nil, !record.isInternal else { return }
            let isCounted = content.countedTopics < Self.countedTopicsMax
            if isCounted { content.countedTopics += 1 }
            content.counters[record.name] = isCounted ? TopicCounters() : sharedCounters
        }
    }

    func remove(_ record: TopicRecord) {
        content.withLock { content in
            content.names[record.id] = nil
            content.version += 1
            guard content.topics[record.name]?.id == record.id else { return }
            content.topics[record.name] = nil
            let counters = content.counters.removeValue(forKey: record.name)
            if let counters, counters !== sharedCounters { content.countedTopics -= 1 }
        }
    }

    /// Returns a topic's traffic counters. Call it once, when a partition is opened.
    package func counters(of topic: String) -> TopicCounters {
        content.withLock { $0.counters[topic] } ?? sharedCounters
    }

    /// All counters, sorted by topic name. The shared counters come last, with a nil name.
    var counted: [(name: String?, counters: TopicCounters)] {
        let all = content.withLock { $0.counters }
        let own = all.filter { $0.value !== sharedCounters }.sorted { $0.key < $1.key }
        return own.map { (name: $0.key, counters: $0.value) } + [(name: nil, counters: sharedCounters)]
    }

    /// Removes a local partition and wakes its waiting consumers.
    package func removePartition(_ group: GroupID) {
        let removed = content.withLock { content in
            content.sorted.removeAll { $0.group == group }
            return content.partitions.removeValue(forKey: group)
        }
        removed?.endWaiting()
    }

    /// Adds or replaces a local partition.
    package func insert(_ partition: Partition) {
        content.withLock { content in
            content.partitions[partition.group] = partition
            content.sorted.removeAll { $0.group == partition.group }
            let position = content.sorted.firstIndex { $0.group > partition.group } ?? content.sorted.endIndex
            content.sorted.insert(partition, at: position)
            assert(content.sorted.count == content.partitions.count, "a group has one partition on a node")
        }
    }
}

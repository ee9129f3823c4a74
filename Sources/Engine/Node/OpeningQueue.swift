// The new replicas that wait for their files. They are opened a few at a time, and the topic with the fewest goes
// first, so that a small topic never waits for a large one. Within a topic all nodes open them in the same order, which
// lets the elections follow closely.
import Cluster

struct OpeningQueue {
    /// The waiting groups of each topic, in ascending order.
    private var topics: [String: [GroupID]] = [:]

    mutating func insert(_ group: GroupID, of topic: String) {
        let place = topics[topic]?.lastIndex { $0 <= group }
        guard place.map({ topics[topic]?[$0] != group }) ?? true else { return }
        topics[topic, default: []].insert(group, at: place.map { $0 + 1 } ?? 0)
    }

    /// Returns whether the group was waiting.
    @discardableResult mutating func remove(_ group: GroupID, of topic: String) -> Bool {
        guard let place = topics[topic]?.firstIndex(of: group) else { return false }
        topics[topic]?.remove(at: place)
        if topics[topic]?.isEmpty == true { topics[topic] = nil }
        return true
    }

    /// Removes and returns the next groups; none only if the queue is empty.
    mutating func drain(atMost count: Int) -> [GroupID] {
        var next: [GroupID] = []
        for (topic, groups) in topics.sorted(by: { ($0.value.count, $0.value[0]) < ($1.value.count, $1.value[0]) }) {
            let rest = groups.dropFirst(count - next.count)
            next += groups.dropLast(rest.count)
            topics[topic] = rest.isEmpty ? nil : Array(rest)
            if next.count == count { break }
        }
        return next
    }
}

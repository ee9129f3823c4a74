// The topics that the patterns of a coordinator's groups stand for. The leader tries a pattern only on topics that are
// new: ids rise, and a name never changes. It compares a group with the topics only after one of the two has changed,
// so most heartbeats cost nothing here.
import Base
import ConsumerGroups

struct PatternMatches: Sendable {
    /// The most bytes of remembered patterns and matches. Beyond it, the leader forgets them all and matches again.
    private static let bytesMax: Int = 1 << 20
    /// The most steps to match new topics for one heartbeat: about 0.1 s, during which the coordinator applies nothing.
    /// A new pattern that needs more is refused as invalid. For the others, a later heartbeat continues.
    static let stepsMax: Int = 20_000_000
    /// Milliseconds for which the other members leave a group's new topics to the heartbeat that carries them.
    static let retryInterval: UInt64 = 1_000

    private struct Matches {
        var ids: [UInt64] = []
        var newestTried: UInt64 = 0
    }

    /// The last comparison of a group with the topics.
    private struct Comparison {
        let state: PatternState
        let directoryVersion: UInt64
        /// When to compare again, even if neither has changed.
        let expiry: UInt64
    }

    private var byPattern: [[UInt8]: Matches] = [:]
    private var byteCount: Int = 0
    /// By group. The leader forgets them all when they are as many as the groups that fit into memory.
    private var comparisons: [String: Comparison] = [:]

    /// Adds the topics that the group's patterns have come to match, or that have grown, to a completed heartbeat.
    /// - Returns: whether the group was found to read a topic that the directory does not have.
    mutating func addMatches(
        to heartbeat: inout GroupHeartbeat, in groups: GroupCoordinator, _ directory: any TopicDirectory, now: UInt64
    ) throws(GroupError) -> Bool {
        guard let state = groups.patternState(for: heartbeat) else { return false }
        let (group, version) = (heartbeat.group, directory.version)
        if let last = comparisons[group], last.state == state, last.directoryVersion == version, now < last.expiry {
            return false
        }
        let known = directory.topicIDs.known
        let ids = known.sorted()
        var stepsLeft = Self.stepsMax
        let before = heartbeat
        heartbeat = try groups.addingMatches(to: before) { (text, isNew) throws(GroupError) in
            try topics(matching: text, among: ids, directory, stepsLeft: &stepsLeft, mustFinish: isNew)
                .compactMap(directory.layout(of:))
        }
        let isSettled = stepsLeft >= 0 && heartbeat == before
        if comparisons.count >= groups.limits.groupsMax { comparisons = [:] }
        comparisons[group] =
            state == .new
            ? nil
            : Comparison(state: state, directoryVersion: version, expiry: isSettled ? .max : now + Self.retryInterval)
        return !known.isSuperset(of: groups.topicIDs(readBy: group))
    }

    /// All topics that a pattern matches.
    mutating func topics(matching text: String, in directory: any TopicDirectory) throws(GroupError) -> [String] {
        var stepsLeft = Self.stepsMax
        let ids = directory.topicIDs.known.sorted()
        return try topics(matching: text, among: ids, directory, stepsLeft: &stepsLeft, mustFinish: true)
    }

    /// - Parameters:
    ///   - ids: those of all topics, in ascending order.
    ///   - mustFinish: if false, returns the matches so far when no steps are left.
    private mutating func topics(
        matching text: String, among ids: [UInt64], _ directory: any TopicDirectory, stepsLeft: inout Int,
        mustFinish: Bool
    ) throws(GroupError) -> [String] {
        let key = Array(text.utf8)
        let before = byPattern[key]
        var matches = before ?? Matches()
        let untried = ids[ids.partitioningIndex { $0 > matches.newestTried }...]
        if before == nil || !untried.isEmpty {
            let pattern = try TopicPattern(text)
            matches.ids.removeAll { directory.name(of: $0) == nil }
            for id in untried where stepsLeft >= 0 {
                if let name = directory.name(of: id), !directory.isInternal(name),
                    pattern.matches(name, stepsLeft: &stepsLeft)
                {
                    matches.ids.append(id)
                }
                matches.newestTried = id
            }
            if mustFinish, stepsLeft < 0 { throw .invalidPattern("it takes too long to match all topics") }
            byteCount += 8 * matches.ids.count + (before.map { -8 * $0.ids.count } ?? key.count + 64)
            byPattern[key] = matches
            if byteCount > Self.bytesMax { (byPattern, byteCount) = ([:], 0) }
        }
        return matches.ids.compactMap(directory.name(of:))
    }
}

// The topics that the patterns of a coordinator's members stand for. Every heartbeat asks, so the leader remembers the
// matches, and tries a pattern only on topics that are new: ids rise, and a name never changes.
import ConsumerGroups

struct PatternMatches: Sendable {
    /// The most bytes of remembered patterns and matches. Beyond it, the leader forgets them all and matches again.
    private static let bytesMax: Int = 1 << 20
    /// The most steps to match new topics for one heartbeat: about 0.1 s, during which the coordinator applies nothing.
    /// A pattern that needs more is refused as invalid.
    static let stepsMax: Int = 20_000_000

    private struct Matches {
        var ids: [UInt64] = []
        var newestTried: UInt64 = 0
    }

    private var byPattern: [[UInt8]: Matches] = [:]
    private var byteCount: Int = 0

    mutating func topics(matching text: String, in directory: any TopicDirectory) throws(GroupError) -> [String] {
        let (key, known) = (Array(text.utf8), directory.topicIDs.known)
        let before = byPattern[key]
        var matches = before ?? Matches()
        let untried = known.filter { $0 > matches.newestTried }.sorted()
        if before == nil || !untried.isEmpty {
            let pattern = try TopicPattern(text)
            var stepsLeft = Self.stepsMax
            matches.ids.removeAll { !known.contains($0) }
            for id in untried {
                if let name = directory.name(of: id), pattern.matches(name, stepsLeft: &stepsLeft) {
                    matches.ids.append(id)
                }
                guard stepsLeft >= 0 else { throw .invalidPattern("it takes too long to match all topics") }
                matches.newestTried = id
            }
            byteCount += 8 * matches.ids.count + (before.map { -8 * $0.ids.count } ?? key.count + 64)
            byPattern[key] = matches
            if byteCount > Self.bytesMax { self = PatternMatches() }
        }
        return matches.ids.compactMap(directory.name(of:))
    }
}

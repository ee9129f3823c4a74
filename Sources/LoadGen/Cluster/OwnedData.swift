// The record of the data that a run may have created in an external cluster, and its text in the run's heartbeat key.
// A text that is not such a record must never parse, because it would permit deletions.
import LoadCore

package struct OwnedData: Hashable, Sendable {
    /// The number of keys, from 0, that kv_write or a `kv-*` workload may have written.
    package var written: UInt32 = 0
    /// One past the last key of `search`, `sweep` or `failover`.
    package var offeredEnd: UInt32 = KeyValueCodec.firstOfferedKey
    package var keyBytes: Int = KeyValueCodec.keySizes.lowerBound
    /// A replay may have written keys that begin with the tag and a colon.
    package var hasNamedKeys: Bool = false
    /// The number of topics of each load, by the name of its first topic.
    package var topics: [String: Int] = [:]
    package var groups: Set<String> = []
    /// The meeting of generators at which this run arrived first. The meeting's data is removed with this run's.
    package var meeting: String?

    /// More than a load may have. A record with a higher number is not valid.
    private static let topicsMax: Int = 100_000

    init(written: UInt32 = 0) { self.written = written }

    /// The names of a load's topics. All but the first have a number before the first one's name.
    package static func topicNames(first: String, count: Int) -> [String] {
        (0..<count).map { $0 == 0 ? first : "t\($0)-\(first)" }
    }

    var topicNames: Set<String> { Set(topics.flatMap { Self.topicNames(first: $0.key, count: $0.value) }) }

    /// The ranges of key numbers that may have been written.
    var ranges: [Range<UInt32>] { [0..<written, KeyValueCodec.firstOfferedKey..<offeredEnd].filter { !$0.isEmpty } }

    /// `<heartbeats>[/<key bytes>][/topic:<name>:<count>]…[/group:<name>]…[/named] <written> <offeredEnd>[ <meeting>]`
    package func text(heartbeats: UInt64) -> String {
        var parts = ["\(heartbeats)"]
        if keyBytes > KeyValueCodec.keySizes.lowerBound { parts.append("\(keyBytes)") }
        parts += topics.map { "topic:\($0.key):\($0.value)" }.sorted()
        parts += groups.map { "group:\($0)" }.sorted()
        if hasNamedKeys { parts.append("named") }
        return "\(parts.joined(separator: "/")) \(written) \(offeredEnd)" + (meeting.map { " \($0)" } ?? "")
    }

    /// Returns nil unless `text` is a record whose topics and groups all end with the run's tag.
    init?(_ text: String, tag: String) {
        let words = text.split(separator: " ", maxSplits: 3)
        guard words.count >= 3, let written = UInt32(words[1]), let end = UInt32(words[2]),
            written <= KeyValueCodec.firstOfferedKey, end >= KeyValueCodec.firstOfferedKey
        else { return nil }
        (self.written, offeredEnd, meeting) = (written, end, words.count > 3 ? String(words[3]) : nil)
        let parts = words[0].split(separator: "/", omittingEmptySubsequences: false)
        guard UInt64(parts[0]) != nil else { return nil }
        for part in parts.dropFirst() {
            let fields = part.split(separator: ":").map(String.init)
            let isTagged = fields.count > 1 && fields[1].hasSuffix("-" + tag)
            if part == "named" {
                hasNamedKeys = true
            } else if let size = Int(part), KeyValueCodec.keySizes.contains(size) {
                keyBytes = size
            } else if isTagged, fields.count == 2, fields[0] == "group" {
                groups.insert(fields[1])
            } else if isTagged, fields.count == 3, fields[0] == "topic", let count = Int(fields[2]),
                (1...Self.topicsMax).contains(count)
            {
                topics[fields[1]] = count
            } else {
                return nil
            }
        }
    }
}

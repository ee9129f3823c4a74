// A group keeps the matches of a pattern once, however many members subscribe by it. Only the leader matches names; a
// heartbeat tells the replicas what is new. A match ends only with its topic, so a leader that lags revokes nothing.
import Base

/// The topics that a member's user may read.
package struct ReadableTopics: Hashable, Sendable {
    package static let all: ReadableTopics = ReadableTopics(names: [], prefixes: [""])

    private let names: [String]
    private let prefixes: [String]

    /// Sorts both lists, so that users with the same permissions share their matches.
    package init(names: [String], prefixes: [String]) {
        let isAll = prefixes.contains("")
        (self.names, self.prefixes) = isAll ? ([], [""]) : (Set(names).sorted(), Set(prefixes).sorted())
    }

    func contains(_ topic: String) -> Bool {
        prefixes.contains { topic.utf8.starts(with: $0.utf8) } || names.contains { topic.utf8.elementsEqual($0.utf8) }
    }

    fileprivate func precedes(_ other: Self) -> Bool {
        names == other.names
            ? prefixes.lexicographicallyPrecedes(other.prefixes) : names.lexicographicallyPrecedes(other.names)
    }
}

/// A pattern, for the members that may read the same topics.
struct SharedPattern: Hashable, Comparable, Sendable {
    let text: String
    let readable: ReadableTopics

    static func < (left: Self, right: Self) -> Bool {
        left.text == right.text ? left.readable.precedes(right.readable) : left.text < right.text
    }
}

/// Topics that a pattern matches.
struct PatternMatch: Hashable, Sendable {
    let pattern: SharedPattern
    var topics: [String]
}

/// The patterns of one group's members, with their matches.
struct SharedPatterns: Hashable, Sendable {
    /// Sorted names.
    private var matches: [SharedPattern: [String]] = [:]

    init() {}

    var isEmpty: Bool { matches.isEmpty }
    var all: [SharedPattern] { matches.keys.sorted() }
    /// What the matches count towards ``GroupLimits/groupBytesMax``.
    var byteCount: Int { matches.values.joined().reduce(0) { $0 + $1.utf8.count + 4 } }

    func has(_ pattern: SharedPattern) -> Bool { matches[pattern] != nil }
    func has(text: String) -> Bool { matches.keys.contains { $0.text == text } }
    func topics(of pattern: SharedPattern?) -> [String] { pattern.flatMap { matches[$0] } ?? [] }
    func isMatched(_ topic: String) -> Bool { matches.values.contains { $0.containsSorted(topic) } }

    mutating func insert(_ pattern: SharedPattern) { matches[pattern] = matches[pattern] ?? [] }

    /// Adds the matches of known patterns, as far as they fit into `freeBytes`.
    /// - Returns: whether all have fitted.
    @discardableResult
    mutating func add(_ found: [PatternMatch], freeBytes: Int) -> Bool {
        var (freeBytes, isComplete) = (freeBytes, true)
        for match in found {
            guard let known = matches[match.pattern] else { continue }
            var added: [String] = []
            for topic in Set(match.topics).sorted() where !known.containsSorted(topic) {
                guard topic.utf8.count + 4 <= freeBytes else {
                    isComplete = false
                    break
                }
                freeBytes -= topic.utf8.count + 4
                added.append(topic)
            }
            if !added.isEmpty { matches[match.pattern] = (known + added).sorted() }
        }
        return isComplete
    }

    /// Forgets the patterns that no member has, and the topics that are gone.
    mutating func keep(_ used: Set<SharedPattern>, where exists: (String) -> Bool) {
        matches = matches.filter { used.contains($0.key) }.mapValues { $0.filter(exists) }
    }
}

extension [String] {
    /// - Precondition: the array is sorted.
    func containsSorted(_ name: String) -> Bool {
        let place = partitioningIndex { $0 >= name }
        return place < count && self[place] == name
    }
}

extension ReadableTopics: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.put(names, prefixes) }

    init?(from reader: inout ByteReader) {
        guard let fields = reader.take([String].self, [String].self) else { return nil }
        (names, prefixes) = fields
    }
}

extension PatternMatch: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.put(pattern.text, pattern.readable, topics) }

    init?(from reader: inout ByteReader) {
        guard let (text, readable, topics) = reader.take(String.self, ReadableTopics.self, [String].self) else {
            return nil
        }
        self.init(pattern: SharedPattern(text: text, readable: readable), topics: topics)
    }
}

extension SharedPatterns: GroupCoded {
    func write(to writer: inout ByteWriter) {
        writer.put(all.map { PatternMatch(pattern: $0, topics: topics(of: $0)) })
    }

    init?(from reader: inout ByteReader) {
        guard let stored = [PatternMatch](from: &reader) else { return nil }
        for match in stored { matches[match.pattern] = match.topics }
    }
}

// How a request names keys: bytes or text, one key or a range. Keys are ordered as unsigned bytes.
internal import Foundation

/// A key or a value: bytes, or text that is stored as UTF-8.
public protocol KeyValueBytes {
    /// The bytes that are stored.
    var storedBytes: [UInt8] { get }
}

extension String: KeyValueBytes {
    /// The text as UTF-8.
    public var storedBytes: [UInt8] { Array(utf8) }
}

extension [UInt8]: KeyValueBytes {
    /// The bytes themselves.
    public var storedBytes: [UInt8] { self }
}

/// One key, or a range of keys. A string literal selects one key.
public struct KeySelection: Hashable, Sendable, ExpressibleByStringInterpolation {
    /// etcd's `key` and `range_end`. An empty end means one key, and a single zero byte means no end.
    var start: Data
    let end: Data

    private init(start: [UInt8], end: [UInt8]) {
        self.start = Data(start)
        self.end = Data(end)
    }

    /// Selects the key with this text.
    public init(stringLiteral key: String) { self = .key(key) }

    /// All keys.
    public static let all: KeySelection = .range(from: "")

    /// One key.
    public static func key(_ key: some KeyValueBytes) -> KeySelection { KeySelection(start: key.storedBytes, end: []) }

    /// The keys that begin with `prefix`.
    public static func prefix(_ prefix: some KeyValueBytes) -> KeySelection {
        let bytes = prefix.storedBytes
        guard let last = bytes.lastIndex(where: { $0 != 0xFF }) else { return .range(from: bytes) }
        return .range(from: bytes, to: Array(bytes[..<last]) + [bytes[last] + 1])
    }

    /// The keys from `start` on.
    public static func range(from start: some KeyValueBytes) -> KeySelection {
        let bytes = start.storedBytes
        return KeySelection(start: bytes.isEmpty ? [0] : bytes, end: [0])
    }

    /// The keys from `start` on that come before `end`.
    public static func range(from start: some KeyValueBytes, to end: some KeyValueBytes) -> KeySelection {
        let (first, bound): ([UInt8], [UInt8]) = (start.storedBytes, end.storedBytes)
        // No key comes before these two bounds, but in a message they would mean one key and all keys.
        if bound.isEmpty || bound == [0] { return KeySelection(start: [1], end: [1]) }
        return KeySelection(start: first.isEmpty ? [0] : first, end: bound)
    }

    /// The part of a range that follows `key`.
    func after(_ key: [UInt8]) -> KeySelection {
        var rest = self
        rest.start = Data(key + [0])
        return rest
    }
}

// Redis's patterns: `*`, `?`, `[abc]`, `[^a-z]`, and `\` to escape a byte. Matching must stay O(name × pattern) for
// every pattern.
import Cluster

/// A parsed glob pattern.
package struct KeyPattern {
    private enum Part {
        case any
        case one
        case byte(UInt8)
        /// One bit for each byte.
        case set(SIMD4<UInt64>)

        func matches(_ byte: UInt8) -> Bool {
            switch self {
            case .any: false
            case .one: true
            case .byte(let wanted): wanted == byte
            case .set(let bits): bits[Int(byte / 64)] >> UInt64(byte % 64) & 1 == 1
            }
        }
    }

    private var parts: [Part] = []
    /// The position of the last `*`.
    private var lastStar: Int?

    /// Parses a pattern. Any bytes are valid: an unclosed bracket extends to the end.
    package init(_ pattern: [UInt8]) {
        var index = 0
        while index < pattern.count {
            switch pattern[index] {
            case UInt8(ascii: "*"):
                // Consecutive stars are equivalent to one.
                if case .any? = parts.last { break }
                lastStar = parts.count
                parts.append(.any)
            case UInt8(ascii: "?") where lastStar == parts.count - 1:
                // `?*` matches what `*?` does, and is not tried again.
                lastStar = parts.count
                parts.insert(.one, at: parts.count - 1)
            case UInt8(ascii: "?"): parts.append(.one)
            case UInt8(ascii: "["): index = readSet(pattern, from: index + 1)
            case UInt8(ascii: "\\") where index + 1 < pattern.count:
                index += 1
                parts.append(.byte(pattern[index]))
            default: parts.append(.byte(pattern[index]))
            }
            index += 1
        }
    }

    /// Parses a set of bytes. Returns the index of the closing bracket, or of the pattern's last byte.
    private mutating func readSet(_ pattern: [UInt8], from start: Int) -> Int {
        var index = start
        let isNegated = index < pattern.count && pattern[index] == UInt8(ascii: "^")
        if isNegated { index += 1 }
        var bits = SIMD4<UInt64>()
        while index < pattern.count, pattern[index] != UInt8(ascii: "]") {
            let isEscaped = pattern[index] == UInt8(ascii: "\\") && index + 1 < pattern.count
            if isEscaped { index += 1 }
            let first = pattern[index]
            if !isEscaped, index + 2 < pattern.count, pattern[index + 1] == UInt8(ascii: "-") {
                let last = pattern[index + 2]
                bits |= Self.bits(from: min(first, last), through: max(first, last))
                index += 3
            } else {
                bits |= Self.bits(from: first, through: first)
                index += 1
            }
        }
        parts.append(.set(isNegated ? ~bits : bits))
        return min(index, pattern.count - 1)
    }

    private static func bits(from first: UInt8, through last: UInt8) -> SIMD4<UInt64> {
        var bits = SIMD4<UInt64>()
        for word in Int(first / 64)...Int(last / 64) {
            let (low, high) = (max(0, Int(first) - word * 64), min(63, Int(last) - word * 64))
            bits[word] = (UInt64.max << low) & (UInt64.max >> (63 - high))
        }
        return bits
    }

    /// The bytes with which every match begins.
    package var literalPrefix: [UInt8] {
        var prefix: [UInt8] = []
        for part in parts {
            guard case .byte(let byte) = part else { break }
            prefix.append(byte)
        }
        return prefix
    }

    /// Whether all of `name` matches.
    package func matches(_ name: some Collection<UInt8>) -> Bool {
        var steps = Int.max
        return matches(Array(name), steps: &steps)
    }

    /// Whether all of `name` matches. It counts `steps` down, and gives up below 0.
    /// - Complexity: O(name × pattern): only the latest `*` is ever tried again, and the last one never.
    package func matches(_ name: [UInt8], steps: inout Int) -> Bool {
        var part = 0
        var position = 0
        var retry: (part: Int, position: Int)?
        while position < name.count {
            steps -= 1
            guard steps >= 0 else { return false }
            if part == lastStar {
                // The rest of the pattern can only match the end of the name.
                part += 1
                guard name.count - position >= parts.count - part else { return false }
                (position, retry) = (name.count - (parts.count - part), nil)
            } else if part < parts.count, case .any = parts[part] {
                part += 1
                retry = (part, position)
            } else if part < parts.count, parts[part].matches(name[position]) {
                part += 1
                position += 1
            } else if let last = retry {
                part = last.part
                position = last.position + 1
                retry = (part, position)
            } else {
                return false
            }
        }
        if part < parts.count, case .any = parts[part] { part += 1 }
        return part == parts.count
    }
}

/// A hash of the names that match a pattern, in their order. It is the same on every replica and in every version.
struct NameDigest {
    /// The most steps for matching all names against the pattern. With more, the digest has no value, and the script
    /// that listed the keys gets an error.
    static let stepsMax: Int = 32 << 20

    private let pattern: KeyPattern
    private var hash: UInt64 = fnv1a([])
    private var stepsLeft: Int = NameDigest.stepsMax

    init(matching pattern: [UInt8]) { self.pattern = KeyPattern(pattern) }

    /// Nil if matching has taken too many steps.
    var value: UInt64? { stepsLeft >= 0 ? hash : nil }
    var steps: Int { Self.stepsMax - stepsLeft }

    /// Returns whether further names can be added.
    @discardableResult
    mutating func add(_ name: [UInt8]) -> Bool {
        if stepsLeft >= 0, pattern.matches(name, steps: &stepsLeft) {
            hash = fnv1a(name, seed: (hash ^ (hash >> 32) ^ UInt64(name.count)) &* 0x9e37_79b9_7f4a_7c15)
        }
        return stepsLeft >= 0
    }
}

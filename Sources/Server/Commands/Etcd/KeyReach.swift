// Estimates where the next page of keys ends, from the range that the last page covered. A wrong estimate costs another
// call or a longer count in etcd, but never skips a key.

/// A distance between keys: `steps` in the byte at `position`.
struct KeyReach: Equatable {
    /// Negative for no bound.
    private var position: Int = -1
    private var steps: Int = 1
    /// The number of consecutive empty ranges.
    private var misses: Int = 0

    init() {}

    /// About twice the distance between two keys.
    init(from first: [UInt8], to last: [UInt8]) {
        // With only one key in the page, use the position of its last byte.
        position = min(zip(first, last).prefix { $0 == $1 }.count, last.count - 1)
        guard position >= 0 else { return }
        steps = max(2 * (Int(last[position]) - Int(position < first.count ? first[position] : 0)), 1) + 1
    }

    /// Widens the distance after a range with few keys. Repeated empty ranges widen it faster, to cross large gaps.
    mutating func widen(wasEmpty: Bool) {
        misses = wasEmpty ? misses + 1 : 0
        steps *= 4
        if steps > 255 { (position, steps) = (position - max(misses - 8, 1), misses > 8 ? 256 : 1) }
    }

    /// Returns the key at this distance after `key`; nil for the end of all keys.
    func end(after key: [UInt8]) -> [UInt8]? {
        guard position >= 0 else { return nil }
        var end = Array((key + repeatElement(0, count: max(position + 1 - key.count, 0))).prefix(position + 1))
        var carry = steps
        for place in end.indices.reversed() where carry > 0 {
            carry += Int(end[place])
            (end[place], carry) = (UInt8(truncatingIfNeeded: carry), carry >> 8)
        }
        return carry == 0 ? end : nil
    }
}

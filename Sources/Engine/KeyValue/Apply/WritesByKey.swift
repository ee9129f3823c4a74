// Finds the writes of a command or an entry that lie in a span. The first walks pass all writes, which costs less than
// sorting them. Later walks search an index, so that many ranges behind many writes do not cost their product.
import Base

/// An index of a list of writes with distinct keys. The list only grows.
struct WritesByKey {
    /// A shorter list is always passed, and leaves this value as it was made.
    static let writesMin: Int = 64
    /// Sorting costs about as much as this many passes.
    static let passesMax: Int = 16

    private var passes: Int = 0
    /// The places of the list's first writes, in the order of their keys.
    private var sorted: [Int] = []

    /// Whether the next walk only searches, without a pass over the list or the index.
    func covers(_ count: Int) -> Bool { passes == Self.passesMax && sorted.count == count }

    /// The places of the writes from `from` to `to` (excluded; nil for no end), in the order of their keys.
    mutating func places(
        from: [UInt8], to: [UInt8]?, among count: Int, key: (Int) -> some Collection<UInt8>
    ) -> ArraySlice<Int> {
        func isBeforeStart(_ place: Int) -> Bool { key(place).lexicographicallyPrecedes(from) }
        func isBeforeEnd(_ place: Int) -> Bool { to.map { key(place).lexicographicallyPrecedes($0) } ?? true }
        func precedes(_ one: Int, _ other: Int) -> Bool { key(one).lexicographicallyPrecedes(key(other)) }
        guard passes == Self.passesMax else {
            if count >= Self.writesMin { passes += 1 }
            return (0..<count).filter { !isBeforeStart($0) && isBeforeEnd($0) }.sorted(by: precedes)[...]
        }
        if sorted.count < count { merge((sorted.count..<count).sorted(by: precedes), by: precedes) }
        let rest = sorted[sorted.partitioningIndex { !isBeforeStart($0) }...]
        return rest.prefix(while: isBeforeEnd)
    }

    private mutating func merge(_ added: [Int], by precedes: (Int, Int) -> Bool) {
        var (merged, start): ([Int], Int) = ([], 0)
        merged.reserveCapacity(sorted.count + added.count)
        for place in added {
            let end = sorted.partitioningIndex { precedes(place, $0) }
            merged += sorted[start..<end]
            merged.append(place)
            start = end
        }
        merged += sorted[start...]
        sorted = merged
    }
}

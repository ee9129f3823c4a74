// Finds the single keys and the prefixes that match a key. Nearly all watches are of these two kinds. One pass over the
// key gives its hash at each length that a prefix has, and a small table of counters rules most of them out. A tree
// would cost a cache miss at each of its levels, for every write.

/// Keys and prefixes, each with a number.
struct PrefixTable: Sendable {
    private struct Entry {
        let bytes: [UInt8]
        let isPrefix: Bool
        let value: Int
    }

    private static let counterBits: Int = 17

    private var entries: [UInt64: [Entry]] = [:]
    /// The hashes in `entries`, by their top bits. A counter that is full stays so until the table is empty.
    private var counters: [UInt8] = []
    /// The lengths of the prefixes, ascending, and how many have each.
    private var lengths: [(length: Int, count: Int)] = []
    /// Hashes never decide the order of a visit. Clients can't know them.
    private let seed: UInt64 = UInt64.random(in: .min ... .max)

    mutating func insert(_ bytes: [UInt8], isPrefix: Bool, value: Int) {
        if counters.isEmpty { counters = [UInt8](repeating: 0, count: 1 << Self.counterBits) }
        let hash = bytes.reduce(seed, Self.mix)
        if entries[hash] == nil, counters[Self.counter(of: hash)] < .max { counters[Self.counter(of: hash)] += 1 }
        entries[hash, default: []].append(Entry(bytes: bytes, isPrefix: isPrefix, value: value))
        guard isPrefix else { return }
        let place = lengths.firstIndex { $0.length >= bytes.count } ?? lengths.count
        if place == lengths.count || lengths[place].length > bytes.count { lengths.insert((bytes.count, 0), at: place) }
        lengths[place].count += 1
    }

    /// Removes what was inserted with the same arguments.
    mutating func remove(_ bytes: [UInt8], isPrefix: Bool, value: Int) {
        let hash = bytes.reduce(seed, Self.mix)
        entries[hash]?.removeAll { $0.value == value }
        if entries[hash]?.isEmpty == true {
            entries[hash] = nil
            if counters[Self.counter(of: hash)] < .max { counters[Self.counter(of: hash)] -= 1 }
            if entries.isEmpty { counters = [] }
        }
        guard isPrefix, let place = lengths.firstIndex(where: { $0.length == bytes.count }) else { return }
        lengths[place].count -= 1
        if lengths[place].count == 0 { lengths.remove(at: place) }
    }

    /// Visits the numbers of a key and of its prefixes, the shortest first.
    /// - Complexity: O(length of the key).
    func forEach(matching key: UnsafeRawBufferPointer, _ body: (Int) -> Void) {
        guard !counters.isEmpty else { return }
        var (hash, hashed, next) = (seed, 0, 0)
        while true {
            let length = next < lengths.count ? min(lengths[next].length, key.count) : key.count
            while hashed < length {
                hash = Self.mix(hash, key[hashed])
                hashed += 1
            }
            if counters[Self.counter(of: hash)] > 0, let candidates = entries[hash] {
                for entry in candidates where entry.bytes.count == length && (entry.isPrefix || length == key.count) {
                    if key.starts(with: entry.bytes) { body(entry.value) }
                }
            }
            if length == key.count { return }
            next += 1
        }
    }

    private static func mix(_ hash: UInt64, _ byte: UInt8) -> UInt64 {
        (hash ^ hash >> 32 ^ UInt64(byte)) &* 0x9E37_79B9_7F4A_7C15
    }

    private static func counter(of hash: UInt64) -> Int { Int(hash >> UInt64(UInt64.bitWidth - counterBits)) }
}

// Finds the newest record of each key in a range of a log, in bounded memory. It keeps a hash of each key, not the key.
// The hash has 96 bits and a secret seed (Swift's SipHash), so a producer can't make two keys collide, and among
// 5 million keys a collision by chance is less likely than one in 10^15.

/// The newest offset of each key, and the offsets that are the newest of their key.
struct KeyMap {
    private struct Slot {
        var high: UInt64 = 0
        var low: UInt32 = 0
        /// The offset from the map's start, plus one; 0 in an empty slot.
        var place: UInt32 = 0
    }

    /// An open-addressed table. The map has many, so that a growing one needs little extra memory.
    private struct Shard {
        var slots: [Slot] = Array(repeating: Slot(), count: 6)
        var count: Int = 0

        /// The position of the key's slot, or of the empty one that it would take.
        func position(high: UInt64, low: UInt32) -> Int {
            var position = Int((UInt64(low) &* UInt64(slots.count)) >> 32)
            while slots[position].place != 0, slots[position].high != high || slots[position].low != low {
                position = position + 1 == slots.count ? 0 : position + 1
            }
            return position
        }

        /// Returns the place that the key had; 0 if it is new.
        mutating func update(_ slot: Slot) -> UInt32 {
            let earlier = exchange(&slots[position(high: slot.high, low: slot.low)], with: slot).place
            guard earlier == 0 else { return earlier }
            count += 1
            if count * 6 >= slots.count * 5 { grow() }
            return 0
        }

        private mutating func grow() {
            let old = exchange(&slots, with: Array(repeating: Slot(), count: slots.count * 2))
            for slot in old where slot.place != 0 { slots[position(high: slot.high, low: slot.low)] = slot }
        }
    }

    /// The keys that fit 96 MiB of slots. That is more than one batch can hold.
    static let keysMax: Int = 5_000_000
    /// The offsets that fit 16 MiB of bits.
    static let offsetsMax: UInt64 = 1 << 27
    private static let shardCount: Int = 64

    private let start: UInt64
    private var shards: [Shard] = Array(repeating: Shard(), count: shardCount)
    /// A bit for each offset from `start` on, which is set if no later record has the same key.
    private var newest: [UInt64] = []
    /// The number of keys.
    private(set) var count: Int = 0

    /// A map for offsets in a range, of at most ``offsetsMax``.
    init(for offsets: Range<UInt64>) {
        start = offsets.lowerBound
        newest.reserveCapacity(Int(min(offsets.upperBound - start, Self.offsetsMax)) / 64 + 1)
    }

    /// Adds a record. Call it in the order of the offsets.
    /// - Parameter key: nil for a record that nothing replaces.
    mutating func insert(_ key: UnsafeRawBufferPointer?, at offset: UInt64) {
        let place = Int(offset - start)
        while newest.count <= place / 64 { newest.append(0) }
        newest[place / 64] |= 1 << UInt64(place % 64)
        guard let key else { return }
        let (high, low, shard) = Self.hash(key)
        let earlier = Int(shards[shard].update(Slot(high: high, low: low, place: UInt32(place + 1)))) - 1
        if earlier < 0 { count += 1 } else { newest[earlier / 64] &= ~(1 << UInt64(earlier % 64)) }
    }

    /// Whether a record of this key was added.
    func contains(_ key: UnsafeRawBufferPointer) -> Bool {
        guard count > 0 else { return false }
        let (high, low, shard) = Self.hash(key)
        return shards[shard].slots[shards[shard].position(high: high, low: low)].place != 0
    }

    /// Whether a record was added at this offset, and none with its key after it.
    func isNewest(_ offset: UInt64) -> Bool {
        guard offset >= start, (offset - start) / 64 < newest.count else { return false }
        return newest[Int((offset - start) / 64)] >> ((offset - start) % 64) & 1 == 1
    }

    /// The first offset in a range that ``isNewest(_:)``.
    func firstNewest(in offsets: Range<UInt64>) -> UInt64? {
        var offset = max(offsets.lowerBound, start)
        while offset < offsets.upperBound, (offset - start) / 64 < newest.count {
            let bit = (offset - start) % 64
            let rest = newest[Int((offset - start) / 64)] >> bit
            guard rest == 0 else {
                offset += UInt64(rest.trailingZeroBitCount)
                return offset < offsets.upperBound ? offset : nil
            }
            offset += 64 - bit
        }
        return nil
    }

    private static func hash(_ key: UnsafeRawBufferPointer) -> (high: UInt64, low: UInt32, shard: Int) {
        var first = Hasher()
        first.combine(bytes: key)
        var second = first
        second.combine(UInt8(1))
        let other = UInt64(truncatingIfNeeded: second.finalize())
        return (
            UInt64(truncatingIfNeeded: first.finalize()), UInt32(truncatingIfNeeded: other),
            Int(other >> 32) % shardCount
        )
    }
}

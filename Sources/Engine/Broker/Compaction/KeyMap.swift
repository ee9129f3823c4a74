// Finds the newest record of each key in a range of a log, in bounded memory. It keeps a hash of each key, not the key.
// The hash has 96 bits and a secret seed (Swift's SipHash), so a producer can't make two keys collide, and among
// 5 million keys a collision by chance is less likely than one in 10^15.
import CEngine
import Records

/// The newest offset of each key, and the offsets that are the newest of their key.
struct KeyMap {
    private struct Slot {
        var high: UInt64 = 0
        var low: UInt32 = 0
        /// The offset from the map's start, plus one; 0 in an empty slot.
        var place: UInt32 = 0
    }

    private struct Lookup {
        let high: UInt64
        let low: UInt32
        let shard: Int
        let offset: UInt64
    }

    /// An open-addressed table. The map has many, so that a growing one needs little extra memory.
    private struct Shard {
        var slots: [Slot] = Array(repeating: Slot(), count: 6)
        var count: Int = 0

        private func home(of low: UInt32) -> Int { Int((UInt64(low) &* UInt64(slots.count)) >> 32) }

        func prefetch(_ low: UInt32) {
            // Unsafe: the address lies in the array, and is never read through.
            slots.withUnsafeBufferPointer { strata_prefetch($0.baseAddress?.advanced(by: home(of: low))) }
        }

        /// The position of the key's slot, or of the empty one that it would take.
        func position(high: UInt64, low: UInt32) -> Int {
            var position = home(of: low)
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
            let old = exchange(&slots, with: Array(repeating: Slot(), count: slots.count * 4))
            for slot in old where slot.place != 0 { slots[position(high: slot.high, low: slot.low)] = slot }
        }
    }

    /// The most keys of one pass: they fit 96 MiB of slots, and are more than one batch can hold. A round with more
    /// keys takes another pass over the base. A node that is short of memory uses a smaller map.
    static let keysMax: Int = 5_000_000
    /// The most offsets of one pass: they fit 16 MiB of bits. A round with more offsets takes another pass.
    static let offsetsMax: UInt64 = 1 << 27
    private static let shardCount: Int = 64
    /// Keys whose slots are fetched into the cache together. A large map otherwise waits for memory most of the time.
    private static let lookupsAtOnce: Int = 32

    private let start: UInt64
    private var shards: [Shard] = Array(repeating: Shard(), count: shardCount)
    /// A bit for each offset from `start` on, which is set if no later record has the same key.
    private var newest: [UInt64] = []
    /// The number of keys.
    private(set) var count: Int = 0

    /// A map for offsets in a range, of about `offsetsMax` at most.
    init(for offsets: Range<UInt64>, offsetsMax: UInt64 = KeyMap.offsetsMax) {
        start = offsets.lowerBound
        newest.reserveCapacity(Int(min(offsets.upperBound - start, offsetsMax)) / 64 + 1)
    }

    /// The keys and offsets with which a map stays within `bytes`. A seventh of those is for the offsets.
    static func capacity(bytes: Int) -> (keys: Int, offsets: UInt64) {
        var (keys, slotBytes) = (keysMax, 96 << 20)
        // The shards grow by a factor of four. The keys of a smaller map spread less evenly, so it gets fewer of them.
        while slotBytes > bytes / 7 * 6, keys > 1000 { (keys, slotBytes) = (keys / 4 - keys / 128, slotBytes / 4) }
        return (keys, min(UInt64(max(bytes / 7, 1024)), offsetsMax / 8) * 8)
    }

    /// The memory that the map takes.
    var byteCount: Int { shards.reduce(newest.capacity * 8) { $0 + $1.slots.capacity * MemoryLayout<Slot>.stride } }

    /// Adds the records of a batch from an offset on. Call it in the order of the offsets.
    mutating func insert(_ records: SparseRecords, from first: UInt64) {
        var waiting: [Lookup] = []
        records.visit { entry in
            guard entry.offset >= first else { return true }
            keep(entry.offset)
            if let key = entry.key { waiting.append(prefetched(key, at: entry.offset)) }
            if waiting.count == Self.lookupsAtOnce { insert(&waiting) }
            return true
        }
        insert(&waiting)
    }

    /// Marks an offset as the newest. No later record replaces it, unless its key is added to the map too.
    mutating func keep(_ offset: UInt64) {
        let place = Int(offset - start)
        while newest.count <= place / 64 { newest.append(0) }
        newest[place / 64] |= 1 << UInt64(place % 64)
    }

    private mutating func insert(_ waiting: inout [Lookup]) {
        for lookup in waiting {
            let slot = Slot(high: lookup.high, low: lookup.low, place: UInt32(lookup.offset - start + 1))
            let earlier = Int(shards[lookup.shard].update(slot)) - 1
            if earlier < 0 { count += 1 } else { newest[earlier / 64] &= ~(1 << UInt64(earlier % 64)) }
        }
        waiting.removeAll(keepingCapacity: true)
    }

    /// The offsets of an earlier batch's records whose keys are in the map, ascending.
    func replaced(in records: SparseRecords) -> [UInt64] {
        guard count > 0 else { return [] }
        var (waiting, found): ([Lookup], [UInt64]) = ([], [])
        func resolve() {
            for lookup in waiting {
                let position = shards[lookup.shard].position(high: lookup.high, low: lookup.low)
                if shards[lookup.shard].slots[position].place != 0 { found.append(lookup.offset) }
            }
            waiting.removeAll(keepingCapacity: true)
        }
        records.visit { entry in
            if let key = entry.key { waiting.append(prefetched(key, at: entry.offset)) }
            if waiting.count == Self.lookupsAtOnce { resolve() }
            return true
        }
        resolve()
        return found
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

    private func prefetched(_ key: UnsafeRawBufferPointer, at offset: UInt64) -> Lookup {
        var first = Hasher()
        first.combine(bytes: key)
        var second = first
        second.combine(UInt8(1))
        let other = UInt64(truncatingIfNeeded: second.finalize())
        let lookup = Lookup(
            high: UInt64(truncatingIfNeeded: first.finalize()), low: UInt32(truncatingIfNeeded: other),
            shard: Int(other >> 32) % Self.shardCount, offset: offset)
        shards[lookup.shard].prefetch(lookup.low)
        return lookup
    }
}

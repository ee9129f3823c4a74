// One file or directory of the simulated disk: what a reader sees now, and what a power cut would leave. The unit of
// loss is the 512-byte sector: after a crash each unsynced one is old, new, or torn in the middle.
import Base

/// The size of a sector. A disk usually writes a sector atomically, but may tear it.
let sectorBytes = 512

struct SimulatedNode: Sendable {
    /// A name in a directory.
    struct Entry: Sendable, Equatable {
        var name: String
        var node: Int
    }

    /// Flipped bits of one byte, which no write has replaced since.
    struct Flaw: Sendable {
        let position: Int
        let mask: UInt8
        let mark: UInt64
        /// Whether only the device has it. `content` and `durable` then still have the good byte.
        var isBelowCache: Bool
    }

    let isDirectory: Bool
    /// Open handles; keeps the content alive after the last name is gone.
    var handles = 0

    // Files.
    private(set) var content: [UInt8] = []
    private(set) var durable: [UInt8] = []
    /// Per sector: changed since it was last synced.
    private var dirty: [Bool] = []
    /// Bounds of the sectors that may be dirty.
    private var dirtyBounds = 0..<0
    private(set) var flaws: [Flaw] = []

    // Directories, sorted bytewise.
    private(set) var entries: [Entry] = []
    private(set) var durableEntries: [Entry] = []

    init(isDirectory: Bool) {
        self.isDirectory = isDirectory
    }

    // MARK: content

    mutating func write(_ bytes: UnsafeRawBufferPointer, at position: Int) {
        if bytes.isEmpty { return }
        let end = position + bytes.count
        if end > content.count { resize(to: end) }
        content.withUnsafeMutableBytes {
            UnsafeMutableRawBufferPointer(rebasing: $0[position..<end]).copyMemory(from: bytes)
        }
        markDirty(position..<end)
    }

    mutating func resize(to count: Int) {
        if count < content.count {
            markDirty(count..<content.count)
            content.removeLast(content.count - count)
        } else if count > content.count {
            markDirty(content.count..<count)
            content += [UInt8](repeating: 0, count: count - content.count)
        }
    }

    /// Silently flips bits of one byte, as a failing medium does. No sync undoes it.
    ///
    /// Below the cache, a sector that is still to be written takes no damage.
    mutating func damage(_ flaw: Flaw) {
        let sector = flaw.position / sectorBytes
        if flaw.isBelowCache, sector < dirty.count, dirty[sector] { return }
        flaws.append(flaw)
        if !flaw.isBelowCache { flip(flaw) }
    }

    private mutating func flip(_ flaw: Flaw) {
        if flaw.position < content.count { content[flaw.position] ^= flaw.mask }
        if flaw.position < durable.count { durable[flaw.position] ^= flaw.mask }
    }

    /// Lets every reader see what the device holds.
    mutating func evict() {
        for number in flaws.indices where flaws[number].isBelowCache {
            flaws[number].isBelowCache = false
            flip(flaws[number])
        }
    }

    /// Undoes all damage but that with these marks.
    mutating func mend(except marks: Set<UInt64>) {
        for flaw in flaws where !flaw.isBelowCache && !marks.contains(flaw.mark) { flip(flaw) }
        flaws.removeAll { !marks.contains($0.mark) }
    }

    /// Copies a range into a buffer, and returns whether it has damage. A direct read sees the device, after the kernel
    /// has written the dirty pages to it. That makes nothing durable, because the device has a cache too.
    func read(_ range: Range<Int>, into buffer: UnsafeMutableRawBufferPointer, isDirect: Bool) -> Bool {
        content.withUnsafeBytes { buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[range])) }
        var isDamaged = false
        for flaw in flaws where range.contains(flaw.position) && (isDirect || !flaw.isBelowCache) {
            if flaw.isBelowCache { buffer[flaw.position - range.lowerBound] ^= flaw.mask }
            isDamaged = true
        }
        return isDamaged
    }

    private mutating func markDirty(_ range: Range<Int>) {
        let sectors = range.lowerBound / sectorBytes..<(range.upperBound + sectorBytes - 1) / sectorBytes
        // The cache writes whole sectors back.
        flaws.removeAll { $0.isBelowCache ? sectors.contains($0.position / sectorBytes) : range.contains($0.position) }
        if dirty.count < sectors.upperBound {
            dirty += [Bool](repeating: false, count: sectors.upperBound - dirty.count)
        }
        for sector in sectors { dirty[sector] = true }
        dirtyBounds =
            dirtyBounds.isEmpty
            ? sectors
            : min(dirtyBounds.lowerBound, sectors.lowerBound)..<max(dirtyBounds.upperBound, sectors.upperBound)
    }

    /// Makes the size and every dirty sector durable.
    mutating func sync() {
        syncSize()
        for sector in dirtyBounds where dirty[sector] { syncSector(sector) }
        forgetDirt()
    }

    /// Makes the size and the sectors of a range durable, as a write with `RWF_DSYNC` does.
    mutating func sync(_ range: Range<Int>) {
        syncSize()
        for sector in range.lowerBound / sectorBytes..<(range.upperBound + sectorBytes - 1) / sectorBytes {
            syncSector(sector)
        }
    }

    /// Treats all sectors as clean without writing them, as a kernel does after a failed sync.
    mutating func forgetDirt() {
        for sector in dirtyBounds { dirty[sector] = false }
        dirtyBounds = 0..<0
    }

    private mutating func syncSize() {
        if durable.count > content.count {
            durable.removeLast(durable.count - content.count)
        } else {
            durable += [UInt8](repeating: 0, count: content.count - durable.count)
        }
    }

    private mutating func syncSector(_ sector: Int) {
        let start = sector * sectorBytes
        let end = min(start + sectorBytes, content.count)
        if start < end { Self.copy(start..<end, from: content, to: &durable) }
        if sector < dirty.count { dirty[sector] = false }
    }

    private static func copy(_ range: Range<Int>, from source: [UInt8], to target: inout [UInt8]) {
        source.withUnsafeBytes { source in
            target.withUnsafeMutableBytes {
                UnsafeMutableRawBufferPointer(rebasing: $0[range])
                    .copyMemory(from: UnsafeRawBufferPointer(rebasing: source[range]))
            }
        }
    }

    /// Simulates a power cut: a random part of the unsynced data survives.
    mutating func crash(_ random: inout SeededRandom) {
        // Make the two extremes frequent: everything is kept, or everything is lost.
        let (keepsAll, keepsNone) = (random.chance(1, in: 4), random.chance(1, in: 3))
        var result = durable
        let size = keepsAll ? content.count : keepsNone ? durable.count : crashedSize(&random)
        if size < result.count { result.removeLast(result.count - size) }
        result += [UInt8](repeating: 0, count: size - result.count)
        for sector in dirtyBounds where dirty[sector] {
            let start = sector * sectorBytes
            let end = min(start + sectorBytes, content.count, size)
            guard start < end, !keepsNone || keepsAll else { continue }
            var kept = start..<end
            if !keepsAll {
                switch random.below(8) {
                case 0..<4: continue
                case 4: kept = start..<start + random.below(end - start + 1)
                case 5: kept = start + random.below(end - start + 1)..<end
                default: break
                }
            }
            Self.copy(kept, from: content, to: &result)
        }
        content = result
        durable = result
        forgetDirt()
        flaws.removeAll { $0.position >= size }
        evict()
    }

    private func crashedSize(_ random: inout SeededRandom) -> Int {
        let (low, high) = (min(content.count, durable.count), max(content.count, durable.count))
        switch random.below(3) {
        case 0: return content.count
        case 1: return durable.count
        default: return low + random.below(high - low + 1)
        }
    }

    mutating func removeContent() {
        self = SimulatedNode(isDirectory: isDirectory)
    }

    // MARK: names

    func node(named name: String) -> Int? {
        let position = Self.position(of: name, in: entries)
        return position < entries.count && entries[position].name == name ? entries[position].node : nil
    }

    mutating func set(_ name: String, to node: Int?) {
        Self.set(name, to: node, in: &entries)
    }

    mutating func setDurable(_ name: String, to node: Int?) {
        Self.set(name, to: node, in: &durableEntries)
    }

    mutating func revertNames() {
        entries = durableEntries
    }

    private static func set(_ name: String, to node: Int?, in entries: inout [Entry]) {
        let position = position(of: name, in: entries)
        let exists = position < entries.count && entries[position].name == name
        if let node {
            if exists {
                entries[position].node = node
            } else {
                entries.insert(Entry(name: name, node: node), at: position)
            }
        } else if exists {
            entries.remove(at: position)
        }
    }

    /// The position of a name, or the position at which to insert it.
    private static func position(of name: String, in entries: [Entry]) -> Int {
        entries.partitioningIndex { !$0.name.utf8.lexicographicallyPrecedes(name.utf8) }
    }
}

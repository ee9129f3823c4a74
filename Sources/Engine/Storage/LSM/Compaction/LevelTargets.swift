// How large each level should be, and by how much it is too large. Sizes follow from the deepest level upward ("dynamic
// level bytes" of RocksDB). No target is below `levelBaseBytes`: what level 0 brings would only pass through such a
// level, and be written once more for nothing.

struct LevelTargets {
    /// The level that level 0 is compacted into.
    let base: Int
    /// Target bytes of each level; 0 above the base.
    let bytes: [UInt64]

    /// Each level is this much larger than the one above it.
    static let multiplier: UInt64 = 10

    /// A level gets another above it when it is this many times `levelBaseBytes`. Below that, merging level 0 straight
    /// into it rewrites less.
    private static let spread: Double = 4

    init(_ version: Version, options: LSMOptions) {
        let last = Version.levelCount - 1
        var bytes = [UInt64](repeating: 0, count: Version.levelCount)
        var size = (1...last).map { version.bytes(of: $0) }.max() ?? 0
        var level = last
        bytes[last] = max(size, options.levelBaseBytes)
        while level > 1, Double(size) > Self.spread * Double(options.levelBaseBytes) {
            level -= 1
            size /= Self.multiplier
            bytes[level] = max(size, options.levelBaseBytes)
        }
        // A level that the store no longer needs is emptied. Until then level 0 must not go past it.
        base = min(level, (1...last).first { !version.levels[$0].isEmpty } ?? last)
        for surplus in base..<level { bytes[surplus] = 1 }
        self.bytes = bytes
    }

    /// The urgency of compacting this level. A score of 1 or more means that a compaction is due.
    func score(of level: Int, in version: Version, options: LSMOptions) -> Double {
        if level == 0 {
            let count = Double(version.levels[0].count) / Double(options.level0Trigger)
            return max(count, Double(version.bytes(of: 0)) / Double(options.levelBaseBytes))
        }
        guard level < Version.levelCount - 1, bytes[level] > 0 else { return 0 }
        return Double(version.bytes(of: level)) / Double(bytes[level])
    }

    /// The compaction debt in bytes: all of level 0 plus each intermediate level's excess over its target.
    func debt(of version: Version) -> UInt64 {
        var debt = version.bytes(of: 0)
        for level in base..<Version.levelCount - 1 {
            let size = version.bytes(of: level)
            if size > bytes[level] { debt += size - bytes[level] }
        }
        return debt
    }
}

// Tells the operator early which topics fill the disk. It warns when they have grown by as much as is still free, so at
// about 1/2, 3/4 and 7/8 of a disk that only they fill. It reads no clock and no file, and removes nothing.
import FileIO

/// The growth of one node's topics since its last warning, or since they were empty.
struct TopicGrowth {
    /// A warning names this many topics.
    private static let namesMax: Int = 5

    /// Each topic's least size since the last warning.
    private var least: [String: UInt64] = [:]

    /// Returns a warning if one is due.
    /// - Parameter sizes: the bytes of each topic on this node.
    mutating func warning(sizes: [String: UInt64], space: DiskSpace) -> String? {
        least = least.merging(sizes.filter { least[$0.key] != nil }, uniquingKeysWith: min)
            .filter { sizes[$0.key] != nil }
        let grown = sizes.map { (name: $0.key, size: $0.value, growth: $0.value - (least[$0.key] ?? 0)) }
            .filter { $0.growth > 0 }
        guard grown.reduce(0, { $0 + $1.growth }) >= max(space.freeBytes, space.reserveBytes, 1) else { return nil }
        least = sizes
        let names = grown.sorted { ($1.growth, $0.name) < ($0.growth, $1.name) }.prefix(Self.namesMax)
            .map { "\($0.name) (\($0.size >> 20) MiB)" }.joined(separator: ", ")
        return "the disk is filling: \(space.freeBytes >> 20) of \(space.totalBytes >> 20) MiB are free, and these "
            + "topics have grown most: \(names); bound a topic with `Server topics alter NAME --set retention.ms=7d` "
            + "or `--set retention.bytes=1GiB` (for each partition), or enlarge the disk"
    }
}

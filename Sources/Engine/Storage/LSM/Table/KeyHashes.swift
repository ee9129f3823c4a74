// Collects the key hashes for a table's filter. They are stored in chunks, because a single array needs three times the
// size of its content while it doubles.

struct KeyHashes {
    /// Every chunk except the last holds `chunkCount` hashes.
    private(set) var chunks: [[UInt64]] = []
    private(set) var count = 0

    /// 512 KiB.
    private static let chunkCount = 1 << 16

    init() {}

    init(_ hashes: some Sequence<UInt64>) {
        for hash in hashes { append(hash) }
    }

    mutating func append(_ hash: UInt64) {
        if count % Self.chunkCount == 0 {
            chunks.append([])
            chunks[chunks.count - 1].reserveCapacity(Self.chunkCount)
        }
        chunks[chunks.count - 1].append(hash)
        count &+= 1
    }
}

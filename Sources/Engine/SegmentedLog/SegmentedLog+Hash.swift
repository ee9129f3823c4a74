// Hashes a range of the log, to compare the replicas of a group whose log is its only state. It reads the frames in
// bounded chunks, as a follower's catch-up does, and holds no lock while it reads.

extension SegmentedLog {
    /// Bytes read at a time.
    private static let hashBytes = 1 << 20

    /// Hashes the header and payload checksums of the frames `index...last`. Blocks on the disk.
    ///
    /// Replicas with the same frames get the same hash. An empty range gives 0.
    /// - Throws: ``SegmentedLogError/Code/outOfRange`` if the log lacks an entry, or if `isCancelled`, which is called
    ///   before each chunk, returns true.
    public func hash(
        from index: UInt64, through last: UInt64, unless isCancelled: () -> Bool = { false }
    ) throws(SegmentedLogError) -> UInt64 {
        var hash: UInt64 = 0
        var next = index
        while next <= last {
            if isCancelled() { throw SegmentedLogError(.outOfRange, "hashing was cancelled before entry \(next)") }
            let batch = try read(from: next, through: last, maxBytes: Self.hashBytes)
            guard !batch.isEmpty else {
                throw SegmentedLogError(.outOfRange, "entry \(next) is not in the log yet; ask for a smaller index")
            }
            for position in batch.positions {
                // The last 8 bytes of a header are the payload's checksum and its own.
                var checksums: UInt64 = 0
                for byte in batch.bytes[position + 40..<position + FrameHeader.byteCount].reversed() {
                    checksums = checksums << 8 | UInt64(byte)
                }
                hash = (hash &* 0x9e37_79b9_7f4a_7c15) ^ (checksums &* 0xa076_1d64_78bd_642f)
                hash ^= hash >> 29
            }
            next = batch.lastIndex + 1
        }
        return hash
    }
}

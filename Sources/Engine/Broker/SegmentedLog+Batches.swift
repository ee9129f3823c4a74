// Reads a partition's batches one after another, for the decisions that depend on their records' timestamps.
import Records
import SegmentedLog

extension SegmentedLog {
    /// Reads begin small, because a visit often ends at its first batch.
    private static let visitReadBytes = 4 * 1024...1024 * 1024

    /// Calls `body` with each batch in a range of offsets and the offset after it, until `body` returns false. Blocks.
    ///
    /// The visit also ends after about `bytesMax`, or at a batch that can't be read. The log's readers report that.
    /// - Returns: the bytes that were read.
    @discardableResult
    func visitBatches(in offsets: Range<UInt64>, bytesMax: Int, _ body: (RecordBatchView, UInt64) -> Bool) -> Int {
        var (next, bytes) = (offsets.lowerBound, 0)
        while next < offsets.upperBound, bytes < bytesMax {
            let size = min(max(bytes, Self.visitReadBytes.lowerBound), Self.visitReadBytes.upperBound)
            guard let frames = try? readOffsets(from: next, belowOffset: offsets.upperBound, maxBytes: size),
                !frames.isEmpty
            else { break }
            bytes += frames.byteCount
            for (position, header) in frames.headers.enumerated() {
                next = header.endOffset
                guard let batch = try? RecordBatchView(validating: frames.payload(position)), body(batch, next) else {
                    return bytes
                }
            }
        }
        return bytes
    }
}

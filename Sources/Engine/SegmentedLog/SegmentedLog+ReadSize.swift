// Tells how large a read by offset would be, so that memory can be set aside first. It never touches the disk.
import Base
import Synchronization

/// An estimate of the bytes that a read would return. The index is sparse, so both sizes may be too low by one index
/// interval.
package struct ReadSize: Hashable, Sendable {
    /// The first batch, which a read returns whatever its limit. A small one may count as the large one behind it.
    package var firstBytes: Int
    /// All batches, with the first.
    package var allBytes: Int

    package init(firstBytes: Int = 0, allBytes: Int = 0) {
        self.firstBytes = max(firstBytes, 0)
        self.allBytes = max(allBytes, self.firstBytes)
    }
}

extension SegmentedLog {
    /// The offset after the segment that holds `offset`. A read ends there at the latest.
    package func endOfSegment(holding offset: UInt64) -> UInt64 {
        state.withLock { $0.segments[$0.segmentPosition(offset: offset)].end.nextOffset }
    }

    /// The size of a read without a limit. It is zero for an offset that the log does not hold.
    package func sizeOfRead(from offset: UInt64) -> ReadSize {
        state.withLock { state in
            guard offset >= state.segments[0].head.nextOffset, offset < state.end.nextOffset else { return ReadSize() }
            let segment = state.segments[state.segmentPosition(offset: offset)]
            let (entries, origin) = (segment.index.entries, segment.index.head.nextOffset)
            let next = entries.partitioningIndex { origin + UInt64($0.offset) > offset }
            // Each frame begins less than an interval after an entry.
            let start = (next > 0 ? Int(entries[next - 1].position) : 0) + options.indexIntervalBytes
            let end = Int(segment.byteCount)
            let firstEnd = next < entries.count ? Int(entries[next].position) : end
            return ReadSize(firstBytes: firstEnd - start, allBytes: end - start)
        }
    }
}

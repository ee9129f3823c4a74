// Binary search. The name is that of swift-algorithms, on which the engine does not depend.

extension RandomAccessCollection where Index == Int {
    /// The first index whose element satisfies `belongs`, or `endIndex`. All matching elements must come last.
    @inlinable
    package func partitioningIndex(_ belongs: (Element) -> Bool) -> Int {
        var (low, high) = (startIndex, endIndex)
        while low < high {
            let middle = (low + high) / 2
            if belongs(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}

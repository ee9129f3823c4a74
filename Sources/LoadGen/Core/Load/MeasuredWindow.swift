// What a closed loop counts. Its rate comes from the answers inside the window. Its latencies also include the answers
// that come after the window, or a stall across the window's end would be missing from them.
package import LabKit

extension LatencyHistogram {
    /// Records the service time of an operation, unless it ended during the warm-up.
    /// - Returns: whether the operation ended inside `window`, and so counts for the rate.
    package mutating func record(from begun: UInt64, to ended: UInt64, in window: Range<UInt64>) -> Bool {
        if ended >= window.lowerBound { record(ended - min(begun, ended)) }
        return window.contains(ended)
    }
}

// Finds the gap that a fault causes in the acknowledgements of writes. The gap is the longest time in which no client
// got an answer, not an election time from a log.
import Base

/// Completion times of acknowledged writes, from any number of workers, in nanoseconds of MonotonicClock.
public struct AcknowledgementTimeline: Sendable {
    /// The completion times, in ascending order.
    public let times: [UInt64]

    /// Creates a timeline from times in any order.
    public init(_ times: some Sequence<UInt64>) {
        self.times = times.sorted()
    }

    /// A stretch without any acknowledgement.
    public struct Gap: Hashable, Sendable {
        /// The start of the gap, in nanoseconds.
        public var start: UInt64
        /// The end of the gap, in nanoseconds.
        public var end: UInt64
        /// True when nothing was acknowledged any more before the observation ended: the real gap is at least this
        /// long.
        public var isCensored: Bool

        /// The length of the gap.
        public var seconds: Double { MonotonicClock.seconds(from: start, to: end) }
    }

    /// The longest stretch without an acknowledgement that ends after the fault and starts before the observation ends.
    ///
    /// Answers that were already on their way when the fault struck still arrive, so the stretch need not contain the
    /// fault's own instant: every stretch that touches `fault...observedUntil` counts, and the longest is the gap. That
    /// can only make the number larger, never smaller.
    /// - Complexity: O(log n + acknowledgements observed).
    public func gap(afterFaultAt fault: UInt64, observedUntil: UInt64) -> Gap {
        precondition(fault <= observedUntil, "a fault is observed after it happened")
        let first = firstIndex(after: fault)
        return longestGap(from: first == 0 ? fault : times[first - 1], index: first, until: observedUntil)
    }

    /// The longest stretch of `from...until` in which nothing was acknowledged. Both ends count as ends of a stretch,
    /// so that a window without any acknowledgement is one stretch; the one that reaches `until` is censored.
    /// - Complexity: O(log n + acknowledgements in the window).
    public func silence(from: UInt64, until: UInt64) -> Gap {
        precondition(from <= until, "a window ends after it started")
        return longestGap(from: from, index: firstIndex(atOrAfter: from), until: until)
    }

    /// - Parameter index: the first acknowledgement that ends a stretch.
    private func longestGap(from: UInt64, index: Int, until: UInt64) -> Gap {
        var start = from
        var longest = Gap(start: from, end: from, isCensored: false)
        for time in times[index..<firstIndex(after: until)] {
            if time - start > longest.end - longest.start { longest = Gap(start: start, end: time, isCensored: false) }
            start = time
        }
        if until - start > longest.end - longest.start { longest = Gap(start: start, end: until, isCensored: true) }
        return longest
    }

    /// Counts the acknowledgements in `range`.
    public func count(in range: Range<UInt64>) -> Int {
        firstIndex(atOrAfter: range.upperBound) - firstIndex(atOrAfter: range.lowerBound)
    }

    private func firstIndex(after time: UInt64) -> Int {
        times.partitioningIndex { $0 > time }
    }

    private func firstIndex(atOrAfter time: UInt64) -> Int {
        times.partitioningIndex { $0 >= time }
    }
}

// The counts and latencies of a loop, in constant memory.
//
// The rate comes from the operations that succeed inside the window. A closed loop times each operation from its start.
// That includes an operation that ends after the window; otherwise a stall across the window's end would be missed. An
// open loop times each operation that was due inside the window from its due time. In both loops, a failed operation
// counts with the time that it waited.
package import LabKit

package struct LoopTally: Sendable {
    /// How many times the queue of an open loop is sampled, from the window's beginning to its end.
    private static let backlogSamples: Int = 11

    /// In nanoseconds of the wire's clock.
    package private(set) var window: Range<UInt64>
    package let isPaced: Bool
    /// The count that one operation adds to `counts` and `completed`.
    package let weight: Int
    /// A closed loop counts the successes inside the window, and all failures. An open loop counts the operations that
    /// were due inside the window.
    package private(set) var counts: OperationCounts = OperationCounts()
    /// Successes inside the window.
    package private(set) var completed: UInt64 = 0
    /// The hits and misses among the successes in `counts`. An operation is a hit if its last reply had a value, and a
    /// miss if that reply found no key.
    package private(set) var reads: ReadCounts = ReadCounts()
    package private(set) var latencies: LatencyHistogram = LatencyHistogram()
    /// The delay from an operation's due time until an idle client began it.
    package private(set) var lateness: LatencyHistogram = LatencyHistogram()
    /// Nil unless the rate changes.
    package private(set) var course: CourseTally?
    /// For each sample, the operations that became due since the one before, less those that ended.
    private var backlogChanges: [Int] = Array(repeating: 0, count: backlogSamples + 1)
    private var lastSuccess: UInt64
    private var longestGap: UInt64 = 0

    package init(window: Range<UInt64>, isPaced: Bool, weight: Int = 1) {
        self.window = window
        self.isPaced = isPaced
        self.weight = weight
        lastSuccess = window.lowerBound
    }

    /// An empty tally that also follows a changing rate over time.
    func following(_ profile: RateProfile) -> LoopTally {
        var tally = self
        tally.course = CourseTally(profile, start: window.lowerBound)
        return tally
    }

    /// - Parameters:
    ///   - from: when the operation was due; in a closed loop, when it began.
    ///   - weight: nil for the usual one.
    ///   - isHit: whether it found a value; nil unless it ended with a read.
    package mutating func succeed(from: UInt64, at time: UInt64, weight: Int? = nil, isHit: Bool? = nil) {
        let weight = weight ?? self.weight
        if window.contains(time) {
            completed += UInt64(weight)
            longestGap = max(longestGap, time - min(lastSuccess, time))
            lastSuccess = max(lastSuccess, time)
        }
        record(from: from, at: time, times: 1)
        if isPaced { course?.record(due: from, ended: time, times: 1, weight: weight, isSuccess: true) }
        guard window.contains(isPaced ? from : time) else { return }
        counts.ok += UInt64(weight)
        if isHit == true { reads.hits += 1 } else if isHit == false { reads.misses += 1 }
    }

    package mutating func fail(from: UInt64, at time: UInt64, mayBeApplied: Bool, times: Int = 1) {
        record(from: from, at: time, times: times)
        course?.record(due: from, ended: time, times: times, weight: weight, isSuccess: false)
        guard !isPaced || window.contains(from) else { return }
        if mayBeApplied { counts.unknown += UInt64(weight * times) } else { counts.error += UInt64(weight * times) }
    }

    /// Shortens the window. The operations in flight are not counted, and `backlog` means nothing afterwards.
    mutating func endWindow(at time: UInt64) {
        window = window.lowerBound..<min(window.upperBound, max(time, lastSuccess))
        course?.end(at: time)
    }

    mutating func countRetry() { counts.retries += 1 }

    mutating func record(lateness nanoseconds: UInt64) { lateness.record(nanoseconds) }

    private mutating func record(from: UInt64, at time: UInt64, times: Int) {
        if isPaced ? window.contains(from) : time >= window.lowerBound {
            latencies.record(time - min(from, time), times: UInt64(times))
        }
        guard isPaced else { return }
        backlogChanges[sample(atOrAfter: from)] += times
        backlogChanges[sample(atOrAfter: time)] -= times
    }

    private func sample(atOrAfter time: UInt64) -> Int {
        guard time > window.lowerBound else { return 0 }
        let step = max(1, (window.upperBound - window.lowerBound) / UInt64(Self.backlogSamples - 1))
        return Int(min((time - window.lowerBound - 1) / step + 1, UInt64(Self.backlogSamples)))
    }

    package var windowSeconds: Double { Double(window.upperBound - window.lowerBound) / 1e9 }

    /// The longest time in the window without a success.
    package var stallSeconds: Double { Double(max(longestGap, window.upperBound - lastSuccess)) / 1e9 }

    /// The operations that were due and had not ended, at equal steps through the window.
    package var backlog: [Double] {
        var size = 0
        return backlogChanges.dropLast().map { change in
            size += change
            return Double(size)
        }
    }

    /// Adds another thread's tally of the same load. A stall of the servers shows in both, so the shorter one stays.
    package mutating func merge(_ other: LoopTally) {
        counts = counts + other.counts
        completed += other.completed
        reads = reads + other.reads
        latencies.merge(other.latencies)
        lateness.merge(other.lateness)
        if let more = other.course { course?.merge(more) }
        backlogChanges = zip(backlogChanges, other.backlogChanges).map(+)
        longestGap = UInt64(min(stallSeconds, other.stallSeconds) * 1e9)
        lastSuccess = window.upperBound
    }
}

/// What a loop measured.
package struct LoopResult: Sendable {
    package var all: LoopTally
    /// One for each of the workload's kinds.
    package var kinds: [LoopTally]
    /// The tally of the extra client; see `LoopPlan.besidePerSecond`.
    package var beside: LoopTally?
    /// Empty for a closed loop.
    package var clientUse: ClientUse
    /// Connections that never opened.
    package var unconnected: Int = 0
    package var firstError: String?
    /// When the loop ended.
    package var ended: UInt64 = 0

    package mutating func endWindow(at time: UInt64) {
        all.endWindow(at: time)
        for kind in kinds.indices { kinds[kind].endWindow(at: time) }
        beside?.endWindow(at: time)
        ended = time
    }

    /// Returns a failed check if an open loop had too few clients for `rate`. That rate counts each record of a batch.
    package func clientCheck(rate: Double) -> Check? {
        // A changing rate needs clients for its peak, so it is judged as if all its operations had come at that rate.
        let peak = max(rate, all.course?.peakPerSecond ?? 0)
        let seconds = all.windowSeconds * (peak > rate ? rate / peak : 1)
        return clientUse.check(perSecond: peak / Double(all.weight), windowSeconds: seconds)
    }

    /// The result of several threads together.
    /// - Parameter parts: at least one.
    package static func merged(_ parts: [LoopResult]) -> LoopResult {
        parts.dropFirst().reduce(into: parts[0]) { result, part in
            result.all.merge(part.all)
            for kind in result.kinds.indices { result.kinds[kind].merge(part.kinds[kind]) }
            result.clientUse.merge(part.clientUse)
            result.unconnected += part.unconnected
            result.firstError = result.firstError ?? part.firstError
        }
    }
}

// Counters that load threads update for the progress display and the series recorder. The rates and latencies of
// results never come from here. Costs per operation do use the success count, which includes the warm-up.
package import LabKit
import Synchronization

/// Shared between load threads and the display.
package final class LiveCounters: Sendable {
    private let okCount = Atomic<UInt64>(0)
    private let errorCount = Atomic<UInt64>(0)
    private let unknownCount = Atomic<UInt64>(0)
    private let retryCount = Atomic<UInt64>(0)
    /// The sum of all threads, in operations per 1,000 seconds.
    private let dueRate: Atomic<Int> = Atomic(0)
    private let answers: Mutex<Answers> = Mutex(Answers())

    private struct Answers {
        /// The latencies of all threads in the current interval.
        var interval: LatencyHistogram = LatencyHistogram(.coarse)
        /// The intervals of the last seconds, with their ends.
        var recent: [(until: UInt64, latencies: LatencyHistogram)] = []
        var gaps: GapFinder = GapFinder()
    }

    private static let recentNanoseconds: UInt64 = 5_000_000_000

    package init() {}

    package func add(ok: UInt64 = 0, error: UInt64 = 0, unknown: UInt64 = 0, retries: UInt64 = 0) {
        if ok > 0 { okCount.add(ok, ordering: .relaxed) }
        if error > 0 { errorCount.add(error, ordering: .relaxed) }
        if unknown > 0 { unknownCount.add(unknown, ordering: .relaxed) }
        if retries > 0 { retryCount.add(retries, ordering: .relaxed) }
    }

    /// Notes that one thread offers another rate from now on.
    func changeOffer(from old: Double, to new: Double) {
        dueRate.add(Int((new * 1000).rounded()) - Int((old * 1000).rounded()), ordering: .relaxed)
    }

    var duePerSecond: Double { Double(dueRate.load(ordering: .relaxed)) / 1000 }

    /// Notes that an operation has succeeded; also in the warm-up. Times are nanoseconds of the load's clock.
    package func succeed(from due: UInt64, at time: UInt64) {
        answers.withLock {
            $0.interval.record(time - min(due, time))
            $0.gaps.succeed(from: due, at: time)
        }
    }

    package func fail(from due: UInt64, at time: UInt64) { answers.withLock { $0.gaps.fail(from: due, at: time) } }

    /// The latencies since the last call.
    func takeInterval(at now: UInt64) -> LatencyHistogram {
        var taken = LatencyHistogram(.coarse)
        answers.withLock { answers in
            swap(&answers.interval, &taken)
            answers.recent.removeAll { $0.until + Self.recentNanoseconds <= now }
            answers.recent.append((now, taken))
        }
        return taken
    }

    /// The latencies of the intervals that ended in the last five seconds.
    var recent: LatencyHistogram {
        answers.withLock { $0.recent }.reduce(into: LatencyHistogram(.coarse)) { $0.merge($1.latencies) }
    }

    /// The gaps so far, in seconds since `start`.
    func gaps(since start: UInt64) -> [AnswerGap] { answers.withLock { $0.gaps.gaps(since: start) } }

    package var counts: OperationCounts {
        OperationCounts(
            ok: okCount.load(ordering: .relaxed), error: errorCount.load(ordering: .relaxed),
            unknown: unknownCount.load(ordering: .relaxed), retries: retryCount.load(ordering: .relaxed))
    }
}

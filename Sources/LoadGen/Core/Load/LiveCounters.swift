// Counters that load threads update for the progress display and the series recorder. The rates and latencies of
// results never come from here. Costs per operation do use the success count, which includes the warm-up.
import Base
package import LabKit
import Synchronization

/// Shared between load threads and the display.
package final class LiveCounters: Sendable {
    private let okCount = Atomic<UInt64>(0)
    private let errorCount = Atomic<UInt64>(0)
    private let unknownCount = Atomic<UInt64>(0)
    private let retryCount = Atomic<UInt64>(0)
    private let nextShown = Atomic<UInt64>(0)
    private static let shownNanoseconds: UInt64 = 250_000_000
    private let p50 = Atomic<UInt64>(0)
    private let p99 = Atomic<UInt64>(0)
    private let maximum = Atomic<UInt64>(0)
    /// The latencies of all threads in the current second.
    private let interval = Mutex(LatencyHistogram(.coarse))

    package init() {}

    package struct Snapshot: Hashable {
        package var counts = OperationCounts()
        /// Nanoseconds; 0 when unknown.
        var p50: UInt64 = 0
        var p99: UInt64 = 0
        package var maximum: UInt64 = 0
    }

    package func add(ok: UInt64 = 0, error: UInt64 = 0, unknown: UInt64 = 0, retries: UInt64 = 0) {
        if ok > 0 { okCount.add(ok, ordering: .relaxed) }
        if error > 0 { errorCount.add(error, ordering: .relaxed) }
        if unknown > 0 { unknownCount.add(unknown, ordering: .relaxed) }
        if retries > 0 { retryCount.add(retries, ordering: .relaxed) }
    }

    /// The latency of one operation, as soon as it is known; warm-up too.
    package func record(_ nanoseconds: UInt64) {
        interval.withLock { $0.record(nanoseconds) }
    }

    /// Everything that was recorded since the last call.
    func takeInterval() -> LatencyHistogram {
        var taken = LatencyHistogram(.coarse)
        interval.withLock { swap(&$0, &taken) }
        return taken
    }

    /// Updates the displayed percentiles. This blocks a load thread, so calls within 250 ms of an update are skipped.
    package func show(_ latencies: LatencyHistogram) {
        let now = MonotonicClock.now()
        guard now >= nextShown.load(ordering: .relaxed) else { return }
        nextShown.store(now + Self.shownNanoseconds, ordering: .relaxed)
        p50.store(latencies.value(at: 0.5), ordering: .relaxed)
        p99.store(latencies.value(at: 0.99), ordering: .relaxed)
        maximum.store(latencies.maximum, ordering: .relaxed)
    }

    package var snapshot: Snapshot {
        Snapshot(
            counts: OperationCounts(
                ok: okCount.load(ordering: .relaxed), error: errorCount.load(ordering: .relaxed),
                unknown: unknownCount.load(ordering: .relaxed), retries: retryCount.load(ordering: .relaxed)),
            p50: p50.load(ordering: .relaxed), p99: p99.load(ordering: .relaxed),
            maximum: maximum.load(ordering: .relaxed))
    }
}

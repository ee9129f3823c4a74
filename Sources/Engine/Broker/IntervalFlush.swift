// Syncs the logs of `flush=interval` topics once a second, one log at a time. It runs apart from the log writers so
// that no write waits for it. The syncs must never run on the host's thread.
import Cluster
import SegmentedLog
import Synchronization

final class IntervalFlush: Sendable {
    /// Nanoseconds between two rounds.
    static let interval: UInt64 = 1_000_000_000

    private let topics: TopicTable
    private let blocking: any BlockingExecutor
    private let nextRound = Atomic<UInt64>(0)
    /// One round at a time.
    private let isFlushing = Atomic<Bool>(false)

    /// - Parameter blocking: where logs are synced.
    init(topics: TopicTable, blocking: any BlockingExecutor) {
        self.topics = topics
        self.blocking = blocking
    }

    /// Starts a round of syncs if one is due. Returns at once. Call it several times a second, from one thread.
    /// - Parameter now: monotonic nanoseconds.
    func poll(now: UInt64) {
        guard now >= nextRound.load(ordering: .relaxed) else { return }
        nextRound.store(now + Self.interval, ordering: .relaxed)
        guard topics.records.contains(where: { $0.settings.flush == .interval }),
            !isFlushing.exchange(true, ordering: .acquiringAndReleasing)
        else { return }
        let isTaken = blocking.offer { [self] in
            for partition in topics.partitions where topics.record(partition.topic)?.settings.flush == .interval {
                // The next append reports a failed sync.
                try? partition.log.sync()
            }
            isFlushing.store(false, ordering: .releasing)
        }
        if !isTaken { isFlushing.store(false, ordering: .releasing) }
    }
}

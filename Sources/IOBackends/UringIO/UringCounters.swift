// Counters for the rings of one backend, needed to explain io_uring measurements. Any thread may read them at any time.
import FileIO
import PosixIO
import Synchronization

/// The io_uring totals since the backend was created.
public struct UringStatistics: Sendable, Hashable {
    /// The number of system calls that submitted requests or waited for completions.
    public var enters = 0
    /// The number of submitted requests.
    public var submitted = 0
    /// The number of completions received.
    public var completed = 0
    /// Requests that moved only a part and were submitted again.
    public var shortTransfers = 0
    /// Requests that were interrupted and submitted again.
    public var retries = 0
    /// Batches that went through system calls because their thread got no ring.
    public var fallbacks = 0
    /// The current number of kernel workers (`iou-wrk-*`) of this process. They run requests that would block.
    public var workerThreads = 0

    /// Requests per system call; 0 before the first.
    public var submittedPerEnter: Double { enters == 0 ? 0 : Double(submitted) / Double(enters) }
}

final class UringCounters: Sendable {
    let enters = Atomic<Int>(0)
    let submitted = Atomic<Int>(0)
    let completed = Atomic<Int>(0)
    let shortTransfers = Atomic<Int>(0)
    let retries = Atomic<Int>(0)
    let fallbacks = Atomic<Int>(0)

    var statistics: UringStatistics {
        UringStatistics(
            enters: enters.load(ordering: .relaxed), submitted: submitted.load(ordering: .relaxed),
            completed: completed.load(ordering: .relaxed), shortTransfers: shortTransfers.load(ordering: .relaxed),
            retries: retries.load(ordering: .relaxed), fallbacks: fallbacks.load(ordering: .relaxed),
            workerThreads: Self.workerThreads())
    }

    private static func workerThreads() -> Int {
        // The figure is only informative, so unreadable threads are skipped.
        let files = PosixFileSystem()
        let tasks = (try? files.list("/proc/self/task")) ?? []
        return tasks.count { task in
            guard let name = try? files.open("/proc/self/task/\(task)/comm", .read).read(count: 16, at: 0) else {
                return false
            }
            return name.starts(with: Array("iou-wrk".utf8))
        }
    }
}

// Keeps the data of an embedded cluster out of the kernel's page cache, so that reads reach the disk as they do when
// the data is far larger than the memory. It only advises the kernel, and changes no file.
import Base
import LoadCore
import Synchronization

/// Evicts the stores' tables again and again, until it is stopped.
final class PageEviction: Sendable {
    /// The share of reads that still hit is about the share of the data that is read in this time.
    private static let pauseSeconds: Double = 0.05

    private let isStopped: Atomic<Bool> = Atomic(false)

    init(tablesBelow folders: [String]) {
        WorkerThread(name: "evict") { [self] in
            while !isStopped.load(ordering: .relaxed) {
                for folder in folders { PageCache.evict(below: folder + "/node/keyvalue/lsm", syncing: false) }
                MonotonicClock.sleep(seconds: Self.pauseSeconds)
            }
        }
    }

    func stop() { isStopped.store(true, ordering: .relaxed) }
}

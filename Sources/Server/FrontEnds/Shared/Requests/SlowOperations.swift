// The latest requests that took long. An entry names the operation only. It must never hold a key, a topic or a user,
// because everybody who may monitor the cluster sees it.
import Foundation
import Synchronization

/// A ring of slow requests. Safe from every thread.
package final class SlowOperations: Sendable {
    package static let thresholdNanoseconds: UInt64 = 100_000_000
    /// The most requests that are kept. One more replaces the oldest.
    static let entriesMax = 50

    package struct Entry: Encodable, Sendable {
        let time = Date()
        package let api, frontEnd, outcome: String
        package let milliseconds: UInt64
    }

    private let ring = Mutex<(entries: [Entry], oldest: Int)>(([], 0))

    /// Drops the entry while another thread holds the lock: under overload all requests are slow, and none may wait.
    package func add(_ entry: Entry) {
        _ = ring.withLockIfAvailable { ring in
            guard ring.entries.count == Self.entriesMax else { return ring.entries.append(entry) }
            let place = ring.oldest
            ring.entries[place] = entry
            ring.oldest = (place + 1) % Self.entriesMax
        }
    }

    package var newestFirst: [Entry] {
        let (entries, oldest) = ring.withLock { $0 }
        return (entries[oldest...] + entries[..<oldest]).reversed()
    }
}

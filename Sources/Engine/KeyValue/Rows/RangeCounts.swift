// A list in pages asks with each page for the number of keys that remain, as etcd's API does. Walking them each time
// would make the list's cost grow with the square of its length. The keys of a revision never change, so the count of
// a later page follows from that of an earlier one and the keys between the two.
import Synchronization

/// The newest counts that one node has made. Any thread may use it.
final class RangeCounts: Sendable {
    /// The keys from `from` up to `to` at a revision.
    struct Count {
        let from: [UInt8]
        let to: [UInt8]?
        let revision: UInt64
        let keys: Int
    }

    static let countsMax: Int = 64
    /// Fewer keys are walked again.
    static let keysMin: Int = 128

    /// The oldest comes first.
    private let counts: Mutex<[Count]> = Mutex([])

    /// The count that begins nearest before `from`, among those of the same end and revision.
    func nearest(before from: [UInt8], to: [UInt8]?, at revision: UInt64) -> Count? {
        counts.withLock { counts in
            counts.lazy.filter { $0.revision == revision && $0.to == to && $0.from.lexicographicallyPrecedes(from) }
                .max { $0.from.lexicographicallyPrecedes($1.from) }
        }
    }

    func note(_ count: Count) {
        guard count.keys >= Self.keysMin else { return }
        counts.withLock { counts in
            counts.removeAll { $0.revision == count.revision && $0.to == count.to && $0.from == count.from }
            if counts.count == Self.countsMax { counts.removeFirst() }
            counts.append(count)
        }
    }
}

// A list in pages asks with each page for the number of keys that remain, as etcd's API does. Walking them each time
// would make the list's cost grow with the square of its length. The keys of a revision never change, so the count of
// a later page follows from that of an earlier one and the keys between the two. The count of a later revision
// follows from that of an earlier one and the changes since, so a first page needs no walk either.
import Synchronization

/// The newest counts that one node has made. Any thread may use it.
final class RangeCounts: Sendable {
    /// The keys from `from` up to `to` at a revision.
    struct Count {
        let from: [UInt8]
        let to: [UInt8]?
        let revision: UInt64
        let keys: Int

        /// Whether a range is what an ascending or a descending list has left of this one.
        fileprivate func hasRest(from start: [UInt8], to end: [UInt8]?) -> Bool {
            if end == to { return !start.lexicographicallyPrecedes(from) }
            guard start == from, let end, from.lexicographicallyPrecedes(end) else { return false }
            return to.map(end.lexicographicallyPrecedes) ?? true
        }
    }

    /// The counts that are remembered. A new one replaces the oldest, whose keys must then be counted again.
    static let countsMax: Int = 64
    /// A count of fewer keys is not remembered; those keys are walked again.
    static let keysMin: Int = 128

    /// A count is updated from at most this many bytes of changes for each of its keys. With more changes, walking the
    /// keys again is cheaper.
    static let changeBytesPerKey: Int = 512

    private let ring: ChangeRing?
    /// The oldest comes first.
    private let counts: Mutex<[Count]> = Mutex([])

    init(following ring: ChangeRing? = nil) { self.ring = ring }

    /// Returns a known count at `revision` whose range shares one bound with this one, and is little larger.
    /// - Parameter oldestRevision: history has been on since this revision. Without history it is `revision`.
    func nearest(to from: [UInt8], end to: [UInt8]?, at revision: UInt64, oldestRevision: UInt64) -> Count? {
        let known = counts.withLock { counts in
            counts.lazy
                .filter { $0.revision >= oldestRevision && $0.revision <= revision && $0.hasRest(from: from, to: to) }
                .max { $0.revision == $1.revision ? $0.keys > $1.keys : $0.revision < $1.revision }
        }
        return known.flatMap { $0.revision == revision ? $0 : advanced($0, to: revision) }
    }

    /// Nil if the ring lacks some of the changes, or if they are so many that a walk is shorter.
    private func advanced(_ count: Count, to revision: UInt64) -> Count? {
        let bytesMax = count.keys * Self.changeBytesPerKey
        guard let slice = ring?.slice(from: count.revision + 1, through: revision, bytesMax: bytesMax),
            slice.through >= revision
        else { return nil }
        var keys = count.keys
        for list in slice.lists {
            list.forEach { change in
                if change.keysAdded != 0, change.revision > count.revision, change.revision <= revision,
                    !change.key.lexicographicallyPrecedes(count.from),
                    count.to.map({ change.key.lexicographicallyPrecedes($0) }) ?? true
                {
                    keys += change.keysAdded
                }
                return change.revision <= revision
            }
        }
        return Count(from: count.from, to: count.to, revision: revision, keys: keys)
    }

    func note(_ count: Count) {
        guard count.keys >= Self.keysMin else { return }
        counts.withLock { counts in
            // A list keeps its first page, which serves later lists, and its newest. So it pushes no other list out.
            let earlier = counts.indices
                .filter { counts[$0].revision == count.revision && counts[$0].hasRest(from: count.from, to: count.to) }
                .sorted { counts[$0].keys > counts[$1].keys }
            let same = earlier.first { counts[$0].from == count.from && counts[$0].to == count.to }
            if let place = same ?? earlier.dropFirst().last {
                counts.remove(at: place)
            }
            if counts.count == Self.countsMax { counts.removeFirst() }
            counts.append(count)
        }
    }
}

// Prefetching for batch inserts. With scattered keys, almost every search step stalls on a cache miss. So the searches
// for a group of keys first run interleaved: each prefetches its next node while the others compare. The inserts then
// find their nodes in the CPU caches. This pass only reads, so a wrong step only costs time.
internal import CEngine
internal import Memory
internal import Synchronization

/// The state of one interleaved search.
private struct SkipListWalk {
    /// The key's first 16 bytes, as in `SkipListQuery`.
    var first: UInt64
    var second: UInt64
    var current: SkipListNode
    /// The prefetched node that the next round compares.
    var following: SkipListNode
    var bound: SkipListNode = 0
    /// Below 0 at the end.
    var level: Int
}

extension SkipList {
    /// Keys whose searches run side by side: more than a processor's outstanding loads gain nothing.
    static let approachMax = 16
    /// A smaller list stays in the caches by itself.
    private static let approachBytesMin = 1 << 20

    /// Whether ``approach(_:)`` pays: the list is large, and the last keys were not near each other.
    var isScattered: Bool { usedBytes >= Self.approachBytesMin && splice.credit == 0 }

    /// Brings the nodes around the next ``approachMax`` keys of a batch into the caches. For the writer, before it
    /// inserts them.
    func approach(_ operations: BatchCursor, withEmptyPuts: Bool = true) {
        if let heap {
            approach(operations, withEmptyPuts, heap)
        } else {
            approach(operations, withEmptyPuts, InArena())
        }
    }

    private func approach(_ operations: BatchCursor, _ withEmptyPuts: Bool, _ placement: some NodePlacement) {
        withUnsafeTemporaryAllocation(of: SkipListWalk.self, capacity: Self.approachMax) { walks in
            var operations = operations
            var count = 0
            let top = Int(height.pointee.load(ordering: .relaxed)) &- 1
            for _ in 0..<Self.approachMax {
                guard let operation = operations.next() else { break }
                guard withEmptyPuts || !operation.isEmptyPut else { continue }
                let query = SkipListQuery(operation.key, trailer: 0)
                walks.initializeElement(
                    at: count,
                    to: SkipListWalk(
                        first: query.first, second: query.second, current: head, following: next(head, top, placement),
                        level: top))
                count &+= 1
            }
            var left = count
            while left > 0 {
                for position in 0..<count where walks[position].level >= 0 {
                    step(&walks[position], placement)
                    if walks[position].level < 0 { left &-= 1 }
                }
            }
        }
    }

    /// Makes one comparison, with the node that the previous round prefetched.
    @inline(__always)  // the whole of the loop above
    private func step(_ walk: inout SkipListWalk, _ placement: some NodePlacement) {
        if walk.following != walk.bound, precedes(walk.following, walk, placement) {
            walk.current = walk.following
        } else {
            walk.bound = walk.following
            walk.level &-= 1
        }
        while walk.level >= 0 {
            walk.following = next(walk.current, walk.level, placement)
            if walk.following != walk.bound { break }
            walk.level &-= 1
        }
        // A node seldom lies in one cache line.
        let start = address(walk.following, placement)
        strata_prefetch(start)
        strata_prefetch(start + (NodeField.key + 8))
    }

    /// Compares only the first 16 bytes, which nearly always decide.
    @inline(__always)
    private func precedes(_ node: SkipListNode, _ walk: SkipListWalk, _ placement: some NodePlacement) -> Bool {
        let start = address(node, placement)
        let first = UInt64(bigEndian: start.load(fromByteOffset: NodeField.key, as: UInt64.self))
        if first != walk.first { return first < walk.first }
        return UInt64(bigEndian: start.load(fromByteOffset: NodeField.key &+ 8, as: UInt64.self)) < walk.second
    }
}

// Finds the places of a batch's keys before they are inserted. With scattered keys, almost every step of a search
// stalls on a cache miss. So the searches for a group of keys run interleaved: each prefetches its next node while the
// others compare. Each insert then begins at the neighbours that its search has found, and does not search again.
internal import CEngine
internal import Memory
internal import Synchronization

/// The interleaved searches for one group of keys. Only the list's writer may use them.
struct SkipListWalks: ~Copyable, @unchecked Sendable {
    // @unchecked: one writer by contract. Unsafe: the keys belong to the batch, and are read only while it is lent.

    fileprivate struct Walk {
        var query: SkipListQuery
        var current: SkipListNode
        /// The node that the next round compares, and its prefetched memory. The head's memory stands in for node 0.
        var following: SkipListNode
        var memory: UnsafeMutableRawPointer
        /// The level that is being searched; negative once the search has ended.
        var level: Int
    }

    fileprivate struct Neighbours {
        var previous: SkipListNode
        var next: SkipListNode
    }

    fileprivate let walks: UnsafeMutablePointer<Walk> = .allocate(capacity: SkipList.prefetchKeysMax)
    /// The nodes between which each walk ends, on every level.
    fileprivate let neighbours: UnsafeMutablePointer<Neighbours> = .allocate(
        capacity: SkipList.prefetchKeysMax * SkipList.heightMax)

    init() {}

    deinit {
        walks.deallocate()
        neighbours.deallocate()
    }
}

extension SkipList {
    /// The most keys whose searches are interleaved. Each has a bit in a `UInt32`.
    static var prefetchKeysMax: Int { 32 }
    /// The least size of a list for which prefetching pays. A smaller list stays in the processor's caches.
    private static var prefetchBytesMin: Int { 1 << 20 }

    /// Whether searches miss the caches: the list is large, and the last keys were not near each other.
    var isScattered: Bool { usedBytes >= Self.prefetchBytesMin && splice.credit == 0 }

    /// A bit for each of the next ``prefetchKeysMax`` inserts whose node will have one level if it has a hint.
    var comingLowNodes: UInt32 {
        var (low, random, reserved) = (UInt32(0), splice.random, splice.reserved)
        for position in 0..<Self.prefetchKeysMax {
            var levels = reserved == 0 ? SkipListSplice.nextHeight(&random) : fields(reserved).levels
            levels = SkipListSplice.height(levels, isOverwrite: heap == nil)
            if reserved != 0 { reserved = node(after: reserved) }
            low |= (levels == 1 ? 1 : 0) &<< position
        }
        return low
    }

    /// Starts to load a node's links and the beginning of its key. Node 0 stands for the head.
    func prefetch(_ node: SkipListNode) {
        let node = node == 0 ? head : node
        let memory = if let heap { address(node, heap) } else { address(node, InArena()) }
        strata_prefetch(memory)
        strata_prefetch(memory + (NodeField.key + 8))
    }

    /// Searches for the next ``prefetchKeysMax`` keys of a batch. For the writer, before it inserts them.
    /// - Parameter skipped: a bit for each position in the group whose key needs no search.
    /// - Returns: a bit for each position in the group whose key was searched for.
    func prefetchInserts(_ operations: BatchCursor, skipping skipped: UInt32 = 0, by group: borrowing SkipListWalks)
        -> UInt32
    {
        if let heap { return prefetchInserts(operations, skipped, group, heap) }
        return prefetchInserts(operations, skipped, group, InArena())
    }

    private func prefetchInserts(
        _ operations: BatchCursor, _ skipped: UInt32, _ group: borrowing SkipListWalks,
        _ placement: some NodePlacement
    ) -> UInt32 {
        var operations = operations
        var searched: UInt32 = 0
        let top = Int(height.pointee.load(ordering: .relaxed)) &- 1
        let first = next(head, top, placement)
        for position in 0..<Self.prefetchKeysMax {
            guard let operation = operations.next() else { break }
            guard skipped &>> position & 1 == 0 else { continue }
            (group.walks + position).initialize(
                to: SkipListWalks.Walk(
                    query: SkipListQuery(operation.key, trailer: .max), current: head, following: first,
                    memory: address(first == 0 ? head : first, placement), level: top))
            // An insert of this group may make the list higher.
            (group.neighbours + position &* Self.heightMax).initialize(
                repeating: SkipListWalks.Neighbours(previous: head, next: 0), count: Self.heightMax)
            searched |= 1 &<< position
        }
        var open = searched
        while open != 0 {
            var round = open
            while round != 0 {
                let position = round.trailingZeroBitCount
                round &= round &- 1
                step(&group.walks[position], group.neighbours + position &* Self.heightMax, placement)
                open &= ~((group.walks[position].level < 0 ? 1 : 0) &<< position)
            }
        }
        return searched
    }

    /// Makes one comparison, with the node that the previous round prefetched. Its outcome can't be predicted, so it
    /// selects values and takes no branch.
    @inline(__always)  // the whole of the loop above
    private func step(
        _ walk: inout SkipListWalks.Walk, _ neighbours: UnsafeMutablePointer<SkipListWalks.Neighbours>,
        _ placement: some NodePlacement
    ) {
        let first = UInt64(bigEndian: walk.memory.load(fromByteOffset: NodeField.key, as: UInt64.self))
        let second = UInt64(bigEndian: walk.memory.load(fromByteOffset: NodeField.key &+ 8, as: UInt64.self))
        let (found, wanted) = first == walk.query.first ? (second, walk.query.second) : (first, walk.query.first)
        // The borrow of a subtraction, because the compiler turns `found < wanted` into a branch.
        var forward = UInt32(truncatingIfNeeded: (~found & wanted | ~(found ^ wanted) & (found &- wanted)) &>> 63)
        if found == wanted, walk.following != 0 { forward = precedes(walk.following, walk.query, placement) ? 1 : 0 }
        forward &= UInt32(truncatingIfNeeded: (0 &- UInt64(walk.following)) &>> 63)
        neighbours[walk.level] = SkipListWalks.Neighbours(previous: walk.current, next: walk.following)
        walk.current ^= (walk.current ^ walk.following) & (0 &- forward)
        walk.level &+= Int(forward) &- 1
        walk.following = next(walk.current, Swift.max(walk.level, 0), placement)
        walk.memory = address(walk.following == 0 ? head : walk.following, placement)
        // A node seldom lies in one cache line.
        strata_prefetch(walk.memory)
        strata_prefetch(walk.memory + (NodeField.key + 8))
    }

    /// Moves the splice to the key at `position` of the group, which must have been searched for.
    func arrive(at position: Int, of group: borrowing SkipListWalks) {
        if let heap { arrive(position, group, heap) } else { arrive(position, group, InArena()) }
    }

    private func arrive(_ position: Int, _ group: borrowing SkipListWalks, _ placement: some NodePlacement) {
        let (splice, query) = (splice, group.walks[position].query)
        let neighbours = group.neighbours + position &* Self.heightMax
        let top = Int(height.pointee.load(ordering: .relaxed))
        let before = splice.previous(top &>> 1)
        for level in 0..<top {
            var previous = neighbours[level].previous
            var following = next(previous, level, placement)
            // Only the group's earlier keys can have come between the neighbours.
            while following != neighbours[level].next, precedes(following, query, placement) {
                previous = following
                following = next(previous, level, placement)
            }
            splice.set(level, previous: previous, next: following)
        }
        let isNear = splice.previous(top &>> 1) == before && before != head
        splice.credit = isNear ? Self.nearCredit : Swift.max(splice.credit, 1) &- 1
    }
}

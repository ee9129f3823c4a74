// Searching: from the highest level down, without a lock and without writing anything. Links are loaded with acquire
// order, so that a node reached through one is complete.
internal import CEngine
internal import Memory
internal import Synchronization

extension SkipList {
    /// The newest version of `key` that is not newer than `sequence`: a put, a delete, or 0 when there is none.
    public func find(_ key: UnsafeRawBufferPointer, sequence: UInt64 = sequenceMax) -> SkipListNode {
        if let heap { find(key, sequence: sequence, heap) } else { find(key, sequence: sequence, InArena()) }
    }

    func find(_ key: UnsafeRawBufferPointer, sequence: UInt64, _ placement: some NodePlacement) -> SkipListNode {
        let query = SkipListQuery(key, trailer: sequence &<< 8 | 0xff)
        let node = firstNotPreceding(query, placement)
        return node != 0 && fields(node, placement).holds(key) ? node : 0
    }

    /// Finds a version like ``SkipList/find(_:sequence:)``, but faster for lookups in ascending key order.
    ///
    /// `hint` holds the node of the last lookup; its successor is tried before a full search. Each reader has its own
    /// hint, initially 0.
    public func find(
        _ key: UnsafeRawBufferPointer, sequence: UInt64 = sequenceMax, hint: inout SkipListNode
    ) -> SkipListNode {
        if let heap { return find(key, sequence: sequence, hint: &hint, heap) }
        return find(key, sequence: sequence, hint: &hint, InArena())
    }

    private func find(
        _ key: UnsafeRawBufferPointer, sequence: UInt64, hint: inout SkipListNode, _ placement: some NodePlacement
    ) -> SkipListNode {
        let query = SkipListQuery(key, trailer: sequence &<< 8 | 0xff)
        var node: SkipListNode = 0
        if hint != 0, precedes(hint, query, placement) {
            let following = next(hint, 0, placement)
            if following == 0 || !precedes(following, query, placement) {
                node = following
            } else {
                node = firstNotPreceding(query, placement)
            }
        } else {
            node = firstNotPreceding(query, placement)
        }
        guard node != 0 else { return 0 }
        hint = node
        return fields(node, placement).holds(key) ? node : 0
    }

    /// The first node at or behind the query, or 0.
    @inline(__always)  // two callers, both hot
    func firstNotPreceding(_ query: SkipListQuery, _ placement: some NodePlacement) -> SkipListNode {
        var level = Int(height.pointee.load(ordering: .relaxed)) &- 1
        var current = head
        // The node that ended the level above: it lies behind the query, so meeting it again needs no comparison.
        var bound: SkipListNode = 0
        while true {
            let following = next(current, level, placement)
            if following != bound {
                // The next step needs this node's successor whenever this one precedes; start its load early.
                strata_prefetch(address(next(following, level, placement), placement) + NodeField.key)
                if precedes(following, query, placement) {
                    current = following
                    continue
                }
            }
            if level == 0 { return following }
            bound = following
            level &-= 1
        }
    }

    /// The last node before the query, or 0.
    @inline(__always)  // one caller
    private func lastPreceding(_ query: SkipListQuery, _ placement: some NodePlacement) -> SkipListNode {
        var level = Int(height.pointee.load(ordering: .relaxed)) &- 1
        var current = head
        while true {
            let following = next(current, level, placement)
            if following != 0, precedes(following, query, placement) {
                current = following
                continue
            }
            if level == 0 { return current == head ? 0 : current }
            level &-= 1
        }
    }

    /// The first node, or 0.
    public var firstNode: SkipListNode { node(after: head) }

    /// The last node, or 0.
    public var lastNode: SkipListNode { last.pointee.load(ordering: .acquiring) }

    /// Returns the next node, or 0.
    public func node(after node: SkipListNode) -> SkipListNode {
        if let heap { next(node, 0, heap) } else { next(node, 0, InArena()) }
    }

    /// Returns the previous node, or 0. May skip a node that is being inserted.
    public func node(before node: SkipListNode) -> SkipListNode {
        let link = if let heap { back(node, heap) } else { back(node, InArena()) }
        return link.pointee.load(ordering: .acquiring)
    }

    /// The first version of the first key that is `key` or greater, or 0.
    public func firstNode(from key: UnsafeRawBufferPointer) -> SkipListNode {
        let query = SkipListQuery(key, trailer: .max)
        return if let heap { firstNotPreceding(query, heap) } else { firstNotPreceding(query, InArena()) }
    }

    /// The last node whose key is less than `key`, or 0.
    public func lastNode(before key: UnsafeRawBufferPointer) -> SkipListNode {
        let query = SkipListQuery(key, trailer: .max)
        return if let heap { lastPreceding(query, heap) } else { lastPreceding(query, InArena()) }
    }
}

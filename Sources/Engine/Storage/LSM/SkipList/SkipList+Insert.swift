// Inserting by one thread: find the neighbours on every level, starting from those of the last insert when the key goes
// near it; write the node; then link it from the bottom up, each link by a release store.
internal import Memory
internal import Synchronization

extension SkipList {
    /// Adds one version of a key. Only one thread may insert; readers need no coordination.
    ///
    /// A key right behind the last inserted one costs O(1): the neighbours of the last insert (the splice) still hold.
    /// A key at distance d from it costs O(log d) when the last keys were near each other, too.
    /// - Returns: false when the list is full or the allocator has no memory; the list is then unchanged.
    /// - Precondition: this (key, sequence) is not in the list; `sequence` is at most ``sequenceMax``.
    public func insert(
        key: UnsafeRawBufferPointer, sequence: UInt64, kind: OperationKind, value: UnsafeRawBufferPointer
    ) -> Bool {
        insertNode(key: key, sequence: sequence, kind: kind, value: value) != 0
    }

    /// As ``insert(key:sequence:kind:value:)``; returns the node, or 0 if it can't be allocated.
    /// - Parameter hint: the node that will probably follow the new one, or 0. A wrong hint only costs the search.
    @inline(__always)  // only chooses the placement
    func insertNode(
        key: UnsafeRawBufferPointer, sequence: UInt64, kind: OperationKind, value: UnsafeRawBufferPointer,
        hint: SkipListNode = 0
    ) -> SkipListNode {
        let trailer = sequence &<< 8 | UInt64(kind.rawValue)
        if let heap { return insertNode(key: key, trailer: trailer, value: value, hint: hint, heap) }
        return insertNode(key: key, trailer: trailer, value: value, hint: hint, InArena())
    }

    @inline(never)  // keeps the code of each placement in a function of its own
    func insertNode(
        key: UnsafeRawBufferPointer, trailer: UInt64, value: UnsafeRawBufferPointer, hint: SkipListNode,
        _ placement: some NodePlacement
    ) -> SkipListNode {
        let query = SkipListQuery(key, trailer: trailer)
        let splice = splice
        let (node, levels) = placement.allocateNode(
            keyBytes: key.count, valueBytes: value.count, isOverwrite: hint != 0, in: self)
        guard node != 0 else { return 0 }
        Self.writeNode(at: address(node, placement), key: key, trailer: trailer, value: value, levels: levels)
        if hint == 0 || levels > 1 || !publish(node, query, before: hint, placement) {
            moveSplice(query, splice, placement)
            publish(node, levels: levels, splice, placement)
        }
        let count = atomicWord(at: StateField.count)
        count.pointee.store(count.pointee.load(ordering: .relaxed) &+ 1, ordering: .relaxed)
        return node
    }

    /// Links a node of one level without a search, as the backward link of `following` names its other neighbour.
    /// - Returns: false if the node belongs elsewhere, or between the splice's neighbours, which must stay adjacent.
    @inline(__always)  // one caller
    private func publish(
        _ node: SkipListNode, _ query: SkipListQuery, before following: SkipListNode, _ placement: some NodePlacement
    ) -> Bool {
        guard following != splice.next(0), !precedes(following, query, placement) else { return false }
        let previous = back(following, placement).pointee.load(ordering: .relaxed)
        guard previous == 0 || precedes(previous, query, placement) else { return false }
        back(node, placement).pointee.store(previous, ordering: .relaxed)
        link(node, 0, placement).pointee.store(following, ordering: .relaxed)
        link(previous == 0 ? head : previous, 0, placement).pointee.store(node, ordering: .releasing)
        back(following, placement).pointee.store(node, ordering: .releasing)
        return true
    }

    /// Makes the splice enclose the query: nothing to do when its lowest level does.
    @inline(__always)  // for keys in order it is all of the search
    private func moveSplice(_ query: SkipListQuery, _ splice: SkipListSplice, _ placement: some NodePlacement) {
        let previous = splice.previous(0)
        let isBehind = previous == head || precedes(previous, query, placement)
        if isBehind {
            let next = splice.next(0)
            if next == 0 || !precedes(next, query, placement) { return }
        }
        searchSplice(query, splice, isBehind: isBehind, placement)
    }

    /// Searches from the lowest level that still encloses the query, if the last keys were near each other, or else
    /// from the top: for scattered keys the way up would be in vain.
    private func searchSplice(
        _ query: SkipListQuery, _ splice: SkipListSplice, isBehind: Bool, _ placement: some NodePlacement
    ) {
        let top = Int(height.pointee.load(ordering: .relaxed))
        let middle = top &>> 1
        let credit = splice.credit
        guard credit > 0 else {
            let before = splice.previous(middle)
            findSplice(query, splice, from: top, placement)
            if splice.previous(middle) == before, before != head { splice.credit = Self.nearCredit }
            return
        }
        let level = enclosingLevel(query, splice, isBehind: isBehind, top: top, placement)
        splice.credit = level <= middle ? Self.nearCredit : credit &- 1
        findSplice(query, splice, from: level, placement)
    }

    /// Keys count as scattered after this many consecutive inserts that were far from the previous one.
    static var nearCredit: UInt32 { 4 }

    /// The lowest level above 0 whose neighbours enclose the query. One of the two bounds already holds on every level
    /// (see `SkipListSplice`), so each level costs at most one comparison.
    @inline(__always)
    private func enclosingLevel(
        _ query: SkipListQuery, _ splice: SkipListSplice, isBehind: Bool, top: Int, _ placement: some NodePlacement
    ) -> Int {
        var level = 1
        if isBehind {
            var passed = splice.next(0)
            while level < top {
                let next = splice.next(level)
                if next == 0 || next != passed && !precedes(next, query, placement) { break }
                passed = next
                level &+= 1
            }
        } else {
            var passed = splice.previous(0)
            while level < top {
                let previous = splice.previous(level)
                if previous == head || previous != passed && precedes(previous, query, placement) { break }
                passed = previous
                level &+= 1
            }
        }
        return level
    }

    /// Finds the query's neighbours on all levels below `start`, whose own neighbours enclose it.
    func findSplice(
        _ query: SkipListQuery, _ splice: SkipListSplice, from start: Int, _ placement: some NodePlacement
    ) {
        var current = head
        var bound: SkipListNode = 0
        if start < Self.heightMax {
            current = splice.previous(start)
            bound = splice.next(start)
        }
        var level = start &- 1
        while true {
            let following = next(current, level, placement)
            if following != bound, precedes(following, query, placement) {
                current = following
                continue
            }
            splice.set(level, previous: current, next: following)
            if level == 0 { return }
            bound = following
            level &-= 1
        }
    }

    @inline(__always)  // one caller
    private static func writeNode(
        at place: UnsafeMutableRawPointer, key: UnsafeRawBufferPointer, trailer: UInt64, value: UnsafeRawBufferPointer,
        levels: Int
    ) {
        let padded = paddedKeyBytes(key.count)
        NodeFields(place).setSizes(levels: levels, keyBytes: key.count, valueBytes: value.count)
        place.storeBytes(of: trailer, toByteOffset: NodeField.trailer, as: UInt64.self)
        let target = place + NodeField.key
        if key.count != padded {
            if padded > 16 { (target + padded - 8).storeBytes(of: 0, as: UInt64.self) }
            target.storeBytes(of: 0, as: UInt64.self)
            target.storeBytes(of: 0, toByteOffset: 8, as: UInt64.self)
        }
        if let source = key.baseAddress { target.copyMemory(from: source, byteCount: key.count) }
        if let source = value.baseAddress { (target + padded).copyMemory(from: source, byteCount: value.count) }
    }

    /// Links the node between the splice's neighbours. A reader that comes by at any moment sees a sorted list.
    @inline(__always)  // one caller
    private func publish(_ node: SkipListNode, levels: Int, _ splice: SkipListSplice, _ placement: some NodePlacement) {
        if levels > Int(height.pointee.load(ordering: .relaxed)) {
            // Readers that still see the old height just start lower; those that see the new one find head -> 0.
            height.pointee.store(UInt32(truncatingIfNeeded: levels), ordering: .relaxed)
        }
        let previous = splice.previous(0)
        let following = splice.next(0)
        back(node, placement).pointee.store(previous == head ? 0 : previous, ordering: .relaxed)
        var level = 0
        while level < levels {
            let next = splice.next(level)
            link(node, level, placement).pointee.store(next, ordering: .relaxed)
            link(splice.previous(level), level, placement).pointee.store(node, ordering: .releasing)
            splice.set(level, previous: node, next: next)
            level &+= 1
        }
        // A concurrent backward reader may skip the new node, which is newer than that reader's sequence.
        (following == 0 ? last : back(following, placement)).pointee.store(node, ordering: .releasing)
    }
}

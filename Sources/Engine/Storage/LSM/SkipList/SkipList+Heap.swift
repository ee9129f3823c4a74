// Nodes that are allocations of their own. Unlike an arena, an allocator may refuse at any entry of a batch. So the
// writer reserves all nodes of a batch before it inserts the first. Reserved nodes wait in a chain of their level 0
// links, which no reader can reach.
internal import Memory
internal import Synchronization

extension SkipList {
    /// Whether an insert can fail although ``freeBytes`` suffice, unless its node was reserved.
    var needsReservation: Bool { heap != nil }

    /// Allocates the nodes of the next inserts, which must have these sizes in this order. For the writer only.
    /// - Parameter nextEntry: returns the sizes of one entry after another, and then nil.
    /// - Returns: false if a node could not be allocated; nothing is reserved then.
    func reserve(_ nextEntry: () -> (keyBytes: Int, valueBytes: Int)?) -> Bool {
        guard let heap else { return true }
        precondition(splice.reserved == 0, "the last reservation was used up")
        var (first, last): (SkipListNode, SkipListNode) = (0, 0)
        while let entry = nextEntry() {
            let node = Self.allocateNode(
                levels: splice.randomHeight(), keyBytes: entry.keyBytes, valueBytes: entry.valueBytes, from: heap)
            guard node != 0 else {
                freeChain(from: first, heap)
                return false
            }
            if last == 0 { first = node } else { link(last, 0, heap).pointee.store(node, ordering: .relaxed) }
            last = node
        }
        splice.reserved = first
        return true
    }

    /// Returns the next reserved node, or else a new one.
    func takeNode(keyBytes: Int, valueBytes: Int, from heap: EntryHeap) -> (node: SkipListNode, levels: Int) {
        let node = splice.reserved
        guard node != 0 else {
            let levels = splice.randomHeight()
            return (Self.allocateNode(levels: levels, keyBytes: keyBytes, valueBytes: valueBytes, from: heap), levels)
        }
        let fields = NodeFields(heap.address(of: node))
        precondition(
            fields.keyBytes == keyBytes && fields.valueBytes == valueBytes, "entries are inserted as they were reserved"
        )
        splice.reserved = next(node, 0, heap)
        return (node, fields.levels)
    }

    /// Returns a node that knows its size and has no successor, or 0.
    static func allocateNode(levels: Int, keyBytes: Int, valueBytes: Int, from heap: EntryHeap) -> SkipListNode {
        let size = NodeSize(levels: levels, keyBytes: keyBytes, valueBytes: valueBytes)
        let node = heap.allocate(bytes: size.bytes, offset: size.linkBytes)
        guard node != 0 else { return 0 }
        let address = heap.address(of: node)
        address.storeBytes(of: 0, as: SkipListNode.self)
        NodeFields(address).setSizes(levels: levels, keyBytes: keyBytes, valueBytes: valueBytes)
        return node
    }

    /// Frees a node and all that follow it on level 0, one by one.
    func freeChain(from first: SkipListNode, _ heap: EntryHeap) {
        var node = first
        while node != 0 {
            let following = next(node, 0, heap)
            let fields = NodeFields(heap.address(of: node))
            let size = NodeSize(levels: fields.levels, keyBytes: fields.keyBytes, valueBytes: fields.valueBytes)
            heap.free(node, bytes: size.bytes, offset: size.linkBytes)
            node = following
        }
    }
}

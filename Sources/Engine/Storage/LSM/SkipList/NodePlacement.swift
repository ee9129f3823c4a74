// Where a list's nodes lie: in its arena, or each in an allocation of its own. The loops that visit nodes are generic
// over the placement. An operation chooses once, so the arena's loops contain nothing of the other placement.
internal import Memory

/// Allocates the nodes of a list, and finds them again.
protocol NodePlacement {
    func address(_ node: SkipListNode, in list: borrowing SkipList) -> UnsafeMutableRawPointer

    /// Returns a node of undefined content and its height. The node is 0 if it can't be allocated.
    /// - Parameter isOverwrite: see ``SkipListSplice/height(_:isOverwrite:)``.
    func allocateNode(
        keyBytes: Int, valueBytes: Int, isOverwrite: Bool, in list: borrowing SkipList
    ) -> (node: SkipListNode, levels: Int)
}

/// The nodes follow each other in the list's arena.
struct InArena: NodePlacement {
    @inline(__always)
    func address(_ node: SkipListNode, in list: borrowing SkipList) -> UnsafeMutableRawPointer {
        list.base + Int(node) &<< 3
    }

    @inline(__always)
    func allocateNode(
        keyBytes: Int, valueBytes: Int, isOverwrite: Bool, in list: borrowing SkipList
    ) -> (node: SkipListNode, levels: Int) {
        let levels = SkipListSplice.height(list.splice.randomHeight(), isOverwrite: isOverwrite)
        let size = NodeSize(levels: levels, keyBytes: keyBytes, valueBytes: valueBytes)
        let start = list.arena.allocate(bytes: size.bytes)
        return (start == 0 ? 0 : start &+ UInt32(truncatingIfNeeded: size.linkBytes &>> 3), levels)
    }
}

extension EntryHeap: NodePlacement {
    @inline(__always)
    func address(_ node: SkipListNode, in list: borrowing SkipList) -> UnsafeMutableRawPointer {
        address(of: node)
    }

    @inline(__always)
    func allocateNode(
        keyBytes: Int, valueBytes: Int, isOverwrite: Bool, in list: borrowing SkipList
    ) -> (node: SkipListNode, levels: Int) {
        // A reserved node got its height before anybody knew whether its key is there.
        list.takeNode(keyBytes: keyBytes, valueBytes: valueBytes, from: self)
    }
}

/// The size of a node's allocation. See the picture in `SkipList.swift`.
struct NodeSize {
    /// Bytes in front of the node's address: the links above level 0.
    let linkBytes: Int
    /// All bytes, those links included.
    let bytes: Int

    @inline(__always)
    init(levels: Int, keyBytes: Int, valueBytes: Int) {
        linkBytes = ((levels &- 1) &* 4 &+ 7) & ~7
        bytes = linkBytes &+ NodeField.key &+ SkipList.paddedKeyBytes(keyBytes) &+ valueBytes
    }
}

// Finds the intervals that contain a key. It is a treap ordered by the intervals' starts, in which each node knows the
// greatest end below it (Cormen et al., "Interval trees").
import Base
import Glibc

/// Intervals of keys, each with a number.
struct SpanTree: Sendable {
    private struct Node {
        var from: [UInt8] = []
        /// Excluded; nil for no end.
        var to: [UInt8]?
        var value: Int = 0
        var priority: UInt64 = 0
        var left: Int = SpanTree.none
        var right: Int = SpanTree.none
        /// The node of this subtree with the greatest end.
        var reach: Int = SpanTree.none
    }

    private static var none: Int { -1 }

    private var nodes: [Node] = []
    private var free: [Int] = []
    private var root: Int = SpanTree.none
    /// The node with the least start.
    private var first: Int = SpanTree.none
    /// Priorities decide only the tree's shape, never the order of a visit. Clients can't know them.
    private var random: SeededRandom = SeededRandom(seed: UInt64.random(in: .min ... .max))

    /// - Returns: the handle for ``remove(_:)``.
    /// - Complexity: O(log n), expected.
    mutating func insert(from: [UInt8], to: [UInt8]?, value: Int) -> Int {
        let new = free.popLast() ?? nodes.count
        if new == nodes.count { nodes.append(Node()) }
        nodes[new] = Node(from: from, to: to, value: value, priority: random.next(), reach: new)
        let (before, after) = split(root, before: new)
        let lower = merge(before, new)
        replaceRoot(with: merge(lower, after))
        return new
    }

    /// - Complexity: O(log n), expected.
    mutating func remove(_ handle: Int) {
        replaceRoot(with: remove(handle, below: root))
        nodes[handle] = Node()
        free.append(handle)
    }

    /// Visits the numbers of the intervals that contain a key, by ascending start.
    /// - Complexity: O(log n) for each; O(1) for a key outside all of them.
    func forEach(containing key: UnsafeRawBufferPointer, _ body: (Int) -> Void) {
        guard root != Self.none, !key.precedes(nodes[first].from) else { return }
        visit(root, key, body)
    }

    private func visit(_ top: Int, _ key: UnsafeRawBufferPointer, _ body: (Int) -> Void) {
        var node = top
        while node != Self.none, ends(nodes[node].reach, after: key) {
            visit(nodes[node].left, key, body)
            if key.precedes(nodes[node].from) { return }
            if ends(node, after: key) { body(nodes[node].value) }
            node = nodes[node].right
        }
    }

    private func ends(_ node: Int, after key: UnsafeRawBufferPointer) -> Bool {
        nodes[node].to.map(key.precedes) ?? true
    }

    // MARK: The shape

    private func precedes(_ one: Int, _ other: Int) -> Bool {
        nodes[one].from == nodes[other].from
            ? one < other : nodes[one].from.lexicographicallyPrecedes(nodes[other].from)
    }

    private mutating func replaceRoot(with node: Int) {
        (root, first) = (node, node)
        while first != Self.none, nodes[first].left != Self.none { first = nodes[first].left }
    }

    /// Gives a node its children, and returns it.
    private mutating func link(_ node: Int, left: Int, right: Int) -> Int {
        var reach = node
        for child in [left, right] where child != Self.none {
            guard let end = nodes[reach].to else { break }
            let other = nodes[child].reach
            if nodes[other].to.map(end.lexicographicallyPrecedes) ?? true { reach = other }
        }
        nodes[node].left = left
        nodes[node].right = right
        nodes[node].reach = reach
        return node
    }

    private mutating func split(_ top: Int, before node: Int) -> (Int, Int) {
        guard top != Self.none else { return (top, top) }
        let (left, right): (Int, Int) = (nodes[top].left, nodes[top].right)
        if precedes(top, node) {
            let (before, after) = split(right, before: node)
            return (link(top, left: left, right: before), after)
        }
        let (before, after) = split(left, before: node)
        return (before, link(top, left: after, right: right))
    }

    private mutating func merge(_ lower: Int, _ upper: Int) -> Int {
        if lower == Self.none { return upper }
        if upper == Self.none { return lower }
        if nodes[lower].priority > nodes[upper].priority {
            let right = merge(nodes[lower].right, upper)
            return link(lower, left: nodes[lower].left, right: right)
        }
        let left = merge(lower, nodes[upper].left)
        return link(upper, left: left, right: nodes[upper].right)
    }

    private mutating func remove(_ node: Int, below top: Int) -> Int {
        var (left, right): (Int, Int) = (nodes[top].left, nodes[top].right)
        if top == node { return merge(left, right) }
        if precedes(node, top) { left = remove(node, below: left) } else { right = remove(node, below: right) }
        return link(top, left: left, right: right)
    }
}

extension UnsafeRawBufferPointer {
    /// Whether these bytes come before a key.
    fileprivate func precedes(_ key: [UInt8]) -> Bool {
        guard let own = baseAddress, !key.isEmpty else { return !key.isEmpty }
        // Both buffers have the compared bytes.
        let order = memcmp(own, key, Swift.min(count, key.count))
        return order == 0 ? count < key.count : order < 0
    }
}

extension KeyRange {
    /// Whether a key lies in the range.
    func contains(bytes key: UnsafeRawBufferPointer) -> Bool {
        switch self {
        case .key(let own): own.count == key.count && own.elementsEqual(key)
        case .span(let from, let to): !key.precedes(from) && to.map(key.precedes) ?? true
        }
    }
}

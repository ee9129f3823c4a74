// Loops for the arrays that every turn uses. They neither allocate nor copy an element. A reused array keeps no element
// alive, and frees the capacity that it gained in a burst.

extension Array {
    /// Whether the array is small enough to keep its space between uses.
    @inlinable var keepsSpace: Bool { capacity * MemoryLayout<Element>.stride <= 64 * 1024 }

    /// Empties the array for its next use.
    @inlinable package mutating func removeAllForReuse() { removeAll(keepingCapacity: keepsSpace) }

    /// Moves the elements into `body` in order, and leaves the array empty for its next use.
    @inline(__always)
    mutating func moveEach(_ body: (consuming Element) -> Void) {
        // Only the last element can leave without a copy, and only a buffer pointer swaps without one.
        if count > 1 { withUnsafeMutableBufferPointer { $0.reverse() } }
        while !isEmpty { body(removeLast()) }
        if !keepsSpace { self = [] }
    }
}

extension [Group] {
    /// Calls `body` with each group. Unlike `for`, it does not retain each group and the parts that `body` uses.
    @inline(__always)
    func visit(_ body: (Group) -> Void) {
        // Unmanaged: this array is a value that holds its groups until the loop has ended.
        for place in indices { Unmanaged.passUnretained(self[place])._withUnsafeGuaranteedRef(body) }
        withExtendedLifetime(self) {}
    }
}

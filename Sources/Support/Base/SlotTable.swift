// Stores pending values under numbers, without hashing and without an allocation for each value.

/// A table that reuses the places of removed values. A number is never given twice, so a late answer finds nothing.
@usableFromInline
package struct SlotTable<Element> {
    @usableFromInline var slots: [(generation: UInt32, value: Element?)] = []
    @usableFromInline var free: [UInt32] = []

    @inlinable package init() {}

    @inlinable package var count: Int { slots.count - free.count }

    /// - Returns: the value's number.
    @inlinable package mutating func insert(_ value: consuming Element) -> UInt64 {
        let place = free.popLast().map(Int.init) ?? slots.count
        if place == slots.count { slots.append((0, nil)) }
        slots[place].value = .some(value)
        return number(at: place)
    }

    /// Nil if the value was removed before.
    @inlinable package mutating func remove(_ number: UInt64) -> Element? {
        let place = Int(UInt32(truncatingIfNeeded: number))
        guard self.number(at: place) == number, let value = slots[place].value.take() else { return nil }
        slots[place].generation &+= 1
        free.append(UInt32(place))
        return value
    }

    /// Changes a value in its place, unless it was removed.
    @inlinable package mutating func update(_ number: UInt64, _ change: (inout Element) -> Void) {
        let place = Int(UInt32(truncatingIfNeeded: number))
        guard self.number(at: place) == number, var value = slots[place].value.take() else { return }
        change(&value)
        slots[place].value = .some(value)
    }

    /// - Complexity: O(n), where n is the most values that the table has held.
    @inlinable package func numbers(where isWanted: (Element) -> Bool) -> [UInt64] {
        slots.indices.filter { slots[$0].value.map(isWanted) == true }.map(number)
    }

    @inlinable func number(at place: Int) -> UInt64 { UInt64(slots[place].generation) << 32 | UInt64(place) }
}

// Requests that wait for the engine, so that no client waits forever. Nearly all of them are answered in time, and a
// timer for each would cost more than many requests do. So one timer sweeps the whole table, while anything waits in
// it.
import Base

/// A request, or a batch of them, that is given up at some time.
protocol Expiring {
    /// Nanoseconds on the monotonic clock.
    var deadline: UInt64 { get }
}

/// Each element leaves the table exactly once: by its answer or by a sweep, whichever comes first.
struct DeadlineTable<Element: Expiring> {
    private var elements: SlotTable<Element> = SlotTable()
    private var isSweepScheduled: Bool = false

    var count: Int { elements.count }

    /// - Returns: the number by which the answer finds the element. No later element gets the same.
    mutating func insert(_ element: consuming Element) -> UInt64 { elements.insert(element) }

    /// Returns nil if the element has left before.
    mutating func remove(_ number: UInt64) -> Element? { elements.remove(number) }

    /// Returns true if the caller must schedule a sweep. Ask after each insertion and after each sweep.
    mutating func claimSweep() -> Bool {
        guard !isSweepScheduled, count > 0 else { return false }
        isSweepScheduled = true
        return true
    }

    /// Removes and returns the elements whose deadlines have passed.
    /// - Complexity: O(n), where n is the most elements that the table has held.
    mutating func sweep(now: UInt64) -> [Element] {
        isSweepScheduled = false
        guard count > 0 else { return [] }
        return elements.numbers { $0.deadline <= now }.compactMap { elements.remove($0) }
    }
}

// Delayed calls on the host's thread. The host checks them on every tick.

struct DelayedCalls {
    private var calls: [(due: UInt64, body: () -> Void)] = []

    var isEmpty: Bool { calls.isEmpty }

    mutating func append(at due: UInt64, _ body: @escaping () -> Void) { calls.append((due, body)) }

    /// Takes out the calls whose time has come, in the order in which they were added.
    mutating func drainDue(now: UInt64) -> [() -> Void] {
        guard calls.contains(where: { $0.due <= now }) else { return [] }
        defer { calls.removeAll { $0.due <= now } }
        return calls.filter { $0.due <= now }.map(\.body)
    }
}

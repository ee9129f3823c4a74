// A limit that an operator may change while the host runs. Copies of settings share it, so that a new value holds for
// all groups at once and nobody has to be told.
import Synchronization

/// A number that any thread may read and set.
package final class AdjustableLimit: Sendable {
    private let stored: Atomic<UInt64>

    /// Creates a limit with an initial value.
    package init(_ value: UInt64) { stored = Atomic(value) }

    /// The current value of the limit.
    package var value: UInt64 {
        get { stored.load(ordering: .relaxed) }
        set { stored.store(newValue, ordering: .relaxed) }
    }
}

// A Boolean that closures and tasks can share. `Atomic` can't be copied, so it needs a class around it.
internal import Synchronization

/// A flag that begins cleared. Safe from every thread.
package final class SharedFlag: Sendable {
    private let flag = Atomic<Bool>(false)

    package init() {}

    package var isSet: Bool { flag.load(ordering: .acquiring) }

    package func set() { flag.store(true, ordering: .releasing) }

    func clear() { flag.store(false, ordering: .releasing) }
}

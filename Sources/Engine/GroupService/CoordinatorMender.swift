// A coordinator refuses a store that has offsets or members without their group, or members that don't fit together. A
// salvage may leave such a store, so it gets an empty group for them. The members then join again.
package import Storage

/// Mends the salvaged store of a coordinator.
package final class CoordinatorMender: SalvageMender {
    package init() {}

    package func note(value: UnsafeRawBufferPointer) {}

    package func missingRows(in store: any StorageEngine) throws(StorageError) -> WriteBatch {
        try GroupStore.missingGroups(in: store)
    }
}

// Former names of this module's API, for programs that were written against them. Strata's own code must not use them.
public import Cluster
public import FileIO
public import ReplicatedStore
public import Storage

/// The former name of `StoreSnapshots`.
@available(*, deprecated, renamed: "StoreSnapshots", message: "it is in the module ReplicatedStore")
public typealias KeyValueSnapshots = StoreSnapshots

extension StoreSnapshots {
    /// Creates the snapshots of the key-value group's store.
    @available(*, deprecated, message: "pass check: KeyValueMachine.check")
    public convenience init(
        store: SwitchableStore, membershipFile: MembershipFile, directory: String, kind: StorageEngineKind,
        options: StoreOptions, fileSystem: any FileSystem
    ) {
        self.init(
            store: store, membershipFile: membershipFile, directory: directory, kind: kind, options: options,
            fileSystem: fileSystem, check: KeyValueMachine.check)
    }
}

// A file number is never used twice, because a block's checksum and its place in the cache depend on it.
internal import FileIO
internal import Synchronization

/// Numbers the files of an LSM store, and creates and opens its tables.
final class TableSpace: Sendable {
    let folder: StoreFolder
    let options: LSMOptions
    /// The store's own number.
    private let store: UInt64
    private let cache: BlockCache
    private let next: Atomic<UInt64>

    init(folder: StoreFolder, options: LSMOptions, state: ManifestState, cache: BlockCache) {
        (self.folder, self.options, self.cache) = (folder, options, cache)
        store = state.store
        next = Atomic(state.nextNumber)
    }

    var nextNumber: UInt64 { next.load(ordering: .relaxed) }

    func allocateNumber() -> UInt64 { next.add(1, ordering: .relaxed).oldValue }

    func create(_ number: UInt64) throws(StorageError) -> TableBuilder {
        TableBuilder(
            file: try folder.create(StoreFile.table(number).name),
            identity: TableIdentity(store: store, number: number),
            options: TableOptions(
                blockBytes: options.blockBytes, bloomBitsPerKey: options.bloomBitsPerKey,
                compression: options.compression, indexBytes: options.indexBytes, syncBytes: options.tableSyncBytes))
    }

    func open(_ file: any File, _ metadata: TableMetadata) throws(StorageError) -> Table {
        try Table(file, metadata: metadata, store: store, cache: cache)
    }

    func discard(_ numbers: [UInt64]) {
        for number in numbers { folder.discard(StoreFile.table(number).name) }
    }
}

// Selects and configures the storage engine, once, when a store is opened. Users of the KeyValueStore protocol must not
// depend on the choice.
package import FileIO

/// A storage engine by the name that users type.
public enum StorageEngineKind: String, CaseIterable, Sendable, Hashable {
    /// The log-structured merge tree, ``LSMStore``.
    case lsm
    /// The Bitcask-style hash log, ``HashLogStore``.
    case hashlog
}

/// How each engine is set up; only the chosen one's part is read.
public struct StoreOptions: Sendable, Hashable {
    /// The options of the LSM engine.
    public var lsm = LSMOptions()
    /// The options of the hash log engine.
    public var hashLog = HashLogOptions()

    /// Creates the default options for both engines.
    public init() {}
}

/// Opens or creates a store of the given kind in `directory`.
/// - Throws: ``StorageError/missingFile(path:)`` if another engine wrote the folder, or any error of the engine's
///   `open`.
package func openStore(
    kind: StorageEngineKind, directory: String, fileSystem: any FileSystem, options: StoreOptions = StoreOptions()
) throws(StorageError) -> any StorageEngine {
    // A folder of the other engine would look like an empty one of this engine.
    let foreign = kind == .lsm ? HashLogCheckpoint.name : StoreFile.current.name
    let isForeign = try disk { () throws(FileIOError) in try fileSystem.exists(directory + "/" + foreign) }
    guard !isForeign else {
        throw .missingFile(
            path: directory + "/" + (kind == .lsm ? StoreFile.current.name : HashLogCheckpoint.name)
                + " (\(foreign) says that another engine wrote this folder: choose that engine)")
    }
    switch kind {
    case .lsm: return try LSMStore.open(directory: directory, fileSystem: fileSystem, options: options.lsm)
    case .hashlog: return try HashLogStore.open(directory: directory, fileSystem: fileSystem, options: options.hashLog)
    }
}

// Writes a store with the engine's deprecated names.
import FileIO
import Storage

/// A call through a protocol reaches a deprecated function without a warning.
protocol Program {
    static func run(in folder: String, on fileSystem: any FileSystem) throws
}

enum OldProgram: Program {
    @available(*, deprecated)
    static func run(in folder: String, on fileSystem: any FileSystem) throws {
        var options = StandaloneOptions()
        options.wal.fileBytes = 1 << 20
        let store = try StandaloneStore.open(directory: folder, fileSystem: fileSystem, options: options)
        defer { store.close() }
        for level in Durability.allCases {
            var batch = WriteBatch()
            try batch.put(key: Array("level \(level.rawValue)".utf8), value: Array("\(level)".utf8))
            try store.write(batch, durability: level)
        }
        let frozen: any FrozenStore = store.engine.freeze()
        print("stored: \(try frozen.hash(apart: []).count)")
    }
}

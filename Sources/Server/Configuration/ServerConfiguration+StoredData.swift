// Fits the data folder and the engine to what is on disk. Adding or dropping a flag must never make a node start empty
// beside its own data: it uses that data, or refuses. Nothing here writes.
package import FileIO
import Storage

extension ServerConfiguration {
    /// The data folder of a node without `--data` and `--id`.
    static let defaultFolder: String = "data"

    /// Chooses the data folder and the engine, where no setting gives them. Call it before either is used.
    /// - Throws: `ServerError` if the settings would hide stored data.
    package mutating func settleStoredData(on fileSystem: any FileSystem) throws {
        if !isDataGiven, let id, try usesDefaultFolder(as: id, fileSystem) {
            if access.auditFile == data + "/audit.log" { access.auditFile = Self.defaultFolder + "/audit.log" }
            data = Self.defaultFolder
        }
        if Self.holdsNode(data, fileSystem) {
            try settleEngine(fileSystem)
        } else if let inner = ((try? fileSystem.list(data)) ?? []).sorted().first(where: {
            Self.holdsNode("\(data)/\($0)", fileSystem)
        }) {
            throw ServerError.dataFolder(
                data,
                "it holds no node itself, but \(data)/\(inner) does; give --data \(data)/\(inner) to start that node, "
                    + "or another --data for a new one")
        }
    }

    /// Whether a named node takes `data` instead of `data/<id>`. Opening it then refuses a wrong name.
    private func usesDefaultFolder(as id: String, _ fileSystem: any FileSystem) throws(ServerError) -> Bool {
        guard Self.holdsNode(Self.defaultFolder, fileSystem) else { return false }
        let owner = DataFolder.storedName(in: Self.defaultFolder, fileSystem: fileSystem)
        guard Self.holdsNode(data, fileSystem) else {
            // The members of a new cluster may live beside a single node of another name.
            return peers.isEmpty || owner == nil || owner == id
        }
        guard owner != id else {
            throw .dataFolder(data, "\(Self.defaultFolder) holds a node \(id) too; choose one of them with --data")
        }
        return false
    }

    private mutating func settleEngine(_ fileSystem: any FileSystem) throws {
        let folder = data + "/node/keyvalue"
        let names = try fileSystem.exists(folder) ? fileSystem.list(folder) : []
        // While a snapshot is installed, a store's folder has a suffix.
        let stored = StorageEngineKind.allCases.filter { kind in names.contains { $0.hasPrefix(kind.rawValue) } }
        guard let engine = stored.first, !stored.contains(runtimeOptions.engine) else { return }
        if isEngineGiven || keepsHistory == true {
            let flag = isEngineGiven ? "--engine \(runtimeOptions.engine.rawValue)" : "--history on"
            throw ServerError.dataFolder(
                data, "its keys are stored by the engine \(engine.rawValue); leave out \(flag), or give another --data")
        }
        runtimeOptions.engine = engine
    }

    /// Also true for a node that has lost its identity file, or whose restore has not finished. A folder that can't be
    /// read, such as `lost+found`, holds none for this process: opening it would fail too.
    private static func holdsNode(_ path: String, _ fileSystem: any FileSystem) -> Bool {
        ["node/node.json", "node/raft", DataFolder.restoringName + "/node"].contains {
            (try? fileSystem.exists("\(path)/\($0)")) == true
        }
    }
}

// A parser under test, and helpers for file parsers: golden files as inputs, and an in-memory disk. Targets for files
// are in Parsers; targets for bytes from a socket are in Network.
import FileIO
import SimulatedIO
import TestSupport

struct FuzzTarget {
    let name: String
    /// Makes one damaged input and reads it; throws when the parser refuses it.
    let attempt: (inout Mutator) throws -> Void

    static func all(_ fixtures: String) throws -> [FuzzTarget] {
        let corpus = try Corpus(fixtures)
        return try treeTargets(corpus) + logTargets(corpus) + hashLogTargets(corpus) + segmentTargets(corpus)
            + identityTargets(corpus) + recordTargets() + peerTargets() + nodeTargets() + commandTargets()
            + serverTargets() + grpcTargets() + walTargets(corpus)
            + streamTargets() + jsonTargets() + gatewayTargets() + kafkaTargets() + keyspaceTargets()
            + etcdTargets()
    }
}

/// Thrown for a parser that refuses an input without throwing its own error.
struct Refused: Error {}

/// The golden files.
struct Corpus {
    typealias Folder = [(name: String, bytes: [UInt8])]
    private let folder: String

    init(_ folder: String) throws {
        self.folder = folder
    }

    func load(_ name: String) throws -> Folder {
        try Fixture(path: folder + "/" + name).load()
    }
}

/// A disk with `files` in the folder `data`. A file named `folder-name` goes into that subfolder if `folders` lists it.
func disk(_ files: Corpus.Folder, folders: [String] = []) throws -> SimulatedFileSystem {
    let system = SimulatedFileSystem(seed: 1)
    for folder in folders + [""] { try system.createDirectory("data/" + folder) }
    for file in files {
        var path = "data/" + file.name
        for folder in folders where file.name.hasPrefix(folder + "-") {
            path = "data/\(folder)/\(file.name.dropFirst(folder.count + 1))"
        }
        try system.open(path, .create).write(bytes: file.bytes, at: 0)
    }
    return system
}

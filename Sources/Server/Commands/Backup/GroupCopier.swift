// Copies one group from one node into a backup's folder, and verifies what has arrived.
import Cluster
import FileIO
import Raft
import StrataClient
import StrataNode
import Synchronization

struct GroupCopier: Sendable {
    let client: StrataClient
    let folder: BackupFolder
    let progress: BackupProgress?

    /// - Parameters:
    ///   - cut: the number of the backup's cut; 0 for none.
    ///   - received: is called for each chunk. From the first one on, later writes no longer change the copy.
    func copy(
        _ part: BackupPlan.Part, from member: String, before cut: UInt64, received: @escaping @Sendable () -> Void = {}
    ) async throws -> BackupManifest.Group {
        let (id, name) = (part.group, part.name)
        let target = folder.folder(of: name)
        try folder.fileSystem.removeTree(target)
        try folder.fileSystem.createDirectory(target)
        let writer = CopyWriter(folder: target, fileSystem: folder.fileSystem)
        let copy = try await client.copyGroup("\(id)", from: member, before: cut) { name, bytes in
            received()
            try writer.write(bytes, to: name)
            progress?.add(bytes: bytes.count)
        }
        try writer.finish(copy.files.map(\.name))
        for file in copy.files {
            let written = try SnapshotManifest.File(file.name, in: target, folder.fileSystem)
            guard written.byteCount == file.byteCount, written.checksum == file.checksum else {
                throw ClientError(.unavailable, "\(file.name) of \(name) did not arrive as \(member) sent it")
            }
        }
        return BackupManifest.Group(
            group: "\(id)", name: name, format: copy.format, index: copy.index, term: copy.term,
            nextOffset: copy.nextOffset, lastIndex: copy.lastIndex,
            files: copy.files.map { .init(name: $0.name, byteCount: $0.byteCount, checksum: $0.checksum) })
    }
}

/// Writes the files of one group as their bytes arrive.
private final class CopyWriter: Sendable {
    private struct Open {
        var name: String
        var file: any File
        var position: UInt64 = 0
    }

    private let folder: String
    private let fileSystem: any FileSystem
    private let open = Mutex<Open?>(nil)

    init(folder: String, fileSystem: any FileSystem) {
        self.folder = folder
        self.fileSystem = fileSystem
    }

    /// Returns the path of a file that the server names. Throws if it is not in the folder.
    private func path(of name: String) throws -> String {
        // Compare bytes: a slash and a combining mark form one `Character`.
        guard !name.isEmpty, !name.utf8.contains(UInt8(ascii: "/")), name != ".." else {
            throw ClientError(.invalid, "the server sent the file name '\(name)', which is not a plain file name")
        }
        return "\(folder)/\(name)"
    }

    func write(_ bytes: [UInt8], to name: String) throws {
        let path = try path(of: name)
        try open.withLock { open in
            if open?.name != name {
                try open?.file.sync()
                open = Open(name: name, file: try fileSystem.open(path, .create))
            }
            try open?.file.write(bytes: bytes, at: open?.position ?? 0)
            open?.position += UInt64(bytes.count)
        }
    }

    /// Creates the empty files, for which no bytes arrived, and makes all files durable.
    func finish(_ names: [String]) throws {
        try open.withLock { open in
            try open?.file.sync()
            open = nil
        }
        for path in try names.map(path(of:)) where try !fileSystem.exists(path) {
            try fileSystem.open(path, .create).sync()
        }
        try fileSystem.syncDirectory(folder)
    }
}

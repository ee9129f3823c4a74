// A backup on disk: a folder for each group, and `backup.json`, which lists every file with its length and checksum.
// The list is written last, so that a backup without one was interrupted. A backup is good as a whole or not at all.
import BuildInfo
import Cluster
import FileIO
import Foundation
import Raft
import ServerConfig
import StrataNode
import UserInput

/// The content of `backup.json`; see Docs/Formats/backup.md.
struct BackupManifest: ChecksummedDocument, Hashable {
    static let formatVersion = 1

    struct File: Codable, Hashable {
        var name: String
        var byteCount: UInt64
        /// CRC-32C of the whole file.
        var checksum: UInt32
    }

    struct Group: Codable, Hashable {
        /// The group's ID, such as `controller`, `keyvalue` or `partition-16`.
        var group: String
        /// The readable name of the group, and the name of its folder.
        var name: String
        var format: String
        var index: UInt64
        var term: UInt64
        var nextOffset: UInt64
        var lastIndex: UInt64
        var files: [File]
    }

    var format = BackupManifest.formatVersion
    /// The version of the program that made the backup.
    var version: String
    /// When the backup was finished, in ISO 8601.
    var finished: String
    var groups: [Group]
    /// FNV-1a over the other fields, as they are written.
    var checksum: String?

    /// Whether this machine's clock is behind the end of the backup.
    var isFromTheFuture: Bool { finished > Date().formatted(.iso8601) }

    var byteCount: UInt64 { groups.flatMap(\.files).reduce(0) { $0 + $1.byteCount } }
}

/// The folder of a backup. Its methods block on disk I/O.
struct BackupFolder {
    static let manifestName = "backup.json"
    /// The size limit of `backup.json`; a restore does not read a larger one. The maximum number of partitions
    /// with the longest names takes 7 MiB. The rest is enough to list 200,000 files of stores.
    static let manifestBytesMax: Int = 32 << 20

    let path: String
    let fileSystem: any FileSystem

    /// A folder for a new backup.
    /// - Throws: `CommandError` when there is something in it already.
    static func create(_ path: String, _ fileSystem: any FileSystem) throws -> BackupFolder {
        try TargetFolder.prepare(path, fileSystem)
        return BackupFolder(path: path, fileSystem: fileSystem)
    }

    func folder(of group: String) -> String { "\(path)/\(group)" }

    /// Writes the manifest, which completes the backup. The manifest is durable on return.
    func finish(_ groups: [BackupManifest.Group]) throws -> BackupManifest {
        var manifest = BackupManifest(
            version: StrataVersion.number, finished: Date().formatted(.iso8601), groups: groups)
        manifest.checksum = try manifest.expectedChecksum()
        try fileSystem.syncDirectory(path)
        try fileSystem.replaceFile("\(path)/\(Self.manifestName)", with: manifest.encoded())
        return manifest
    }

    /// Reads the manifest and verifies the length and checksum of every file that it lists.
    /// - Throws: `CommandError` when anything is missing, altered or of a newer version.
    func checked() throws -> BackupManifest {
        guard try fileSystem.exists(path) else {
            throw CommandError.failed(
                "there is no folder \(path); give the one that "
                    + "\(ProgramName.server) backup has written")
        }
        guard let bytes = try fileSystem.readFile("\(path)/\(Self.manifestName)", bytesMax: Self.manifestBytesMax)
        else {
            throw CommandError.failed(
                "\(path) holds no complete backup: \(Self.manifestName), which is written last, is missing; "
                    + "take another backup")
        }
        guard !bytes.isEmpty else {
            throw refusal(Self.manifestName, "can't be read: it is empty, or over \(Self.manifestBytesMax) bytes")
        }
        struct Head: Decodable { var format: Int }
        if let head = try? JSONDecoder().decode(Head.self, from: Data(bytes)),
            head.format > BackupManifest.formatVersion
        {
            throw CommandError.failed(
                "\(path) was made by a newer version (format \(head.format)); restore it with that version's Server")
        }
        guard var manifest = try? JSONDecoder().decode(BackupManifest.self, from: Data(bytes)),
            try manifest.checksum == manifest.expectedChecksum()
        else { throw refusal(Self.manifestName, "can't be read or was altered") }
        // Release df83b4e2 listed a deleted partition too, if one of the same name took its folder during the backup.
        manifest.groups = Dictionary(manifest.groups.map { ($0.name, $0) }) { $1 }.values.sorted { $0.name < $1.name }
        for group in manifest.groups {
            // A restore names the store's folder after the format.
            try checkStaysInside("\(group.name)/\(group.format)")
            for file in group.files { try check(file, in: group.name) }
        }
        return manifest
    }

    private func check(_ file: BackupManifest.File, in group: String) throws {
        let name = "\(group)/\(file.name)"
        try checkStaysInside(name)
        guard try fileSystem.exists("\(path)/\(name)") else { throw refusal(name, "is missing") }
        let size = try fileSystem.open("\(path)/\(name)", .read).size()
        guard size == file.byteCount else { throw refusal(name, "has \(size) bytes, not \(file.byteCount)") }
        let found = try SnapshotManifest.File(file.name, in: folder(of: group), fileSystem)
        guard found.checksum == file.checksum else { throw refusal(name, "was altered: its checksum does not match") }
    }

    private func checkStaysInside(_ name: String) throws {
        // Split bytes: a slash and a combining mark form one `Character`.
        let parts = name.utf8.split(separator: UInt8(ascii: "/"))
        guard !parts.contains(where: { $0.elementsEqual("..".utf8) }) else {
            throw refusal(name, "points outside the backup's folder")
        }
    }

    private func refusal(_ name: String, _ what: String) -> CommandError {
        .failed("the backup \(path) can't be used: \(name) \(what); take another backup")
    }
}

extension ClusterRestore.Group {
    /// Fails if the group's ID can't be parsed.
    init?(_ group: BackupManifest.Group, in backup: BackupFolder) {
        guard let id = GroupID(parsing: group.group) else { return nil }
        self.init(
            id: id, format: group.format, point: SnapshotPoint(index: group.index, term: group.term),
            nextOffset: group.nextOffset, folder: backup.folder(of: group.name), files: group.files.map(\.name))
    }
}

// The file `node/raft/registry` lists the groups whose files were completely created on this node. Without it, a
// replica that lost all its files would look new and would start without its vote and log. The checksummed file is
// replaced atomically before a new group may run. A name is removed only when the node deletes the replica, or when an
// operator accepts that the controller has lost it. Blocks.
import Base
import Cluster
package import FileIO
import SegmentedLog
import Synchronization

/// The groups that this node has had. See Docs/Formats/segmented-log.md.
package final class GroupRegistry: Sendable {
    private static let magic = Array("SGR1".utf8)
    private static let stateSuffix = ".state"
    /// A larger registry is not read, and counts as damaged. The longest names of all partitions take under 3 MiB.
    private static let fileBytesMax: Int = 16 << 20

    private let path: String
    private let fileSystem: any FileSystem
    private let content: Mutex<Set<String>>
    /// Held while the file is written. `content` is locked only briefly, so the host's thread may read it.
    private let writer = Mutex(())

    private init(path: String, fileSystem: any FileSystem, names: Set<String>) {
        self.path = path
        self.fileSystem = fileSystem
        content = Mutex(names)
    }

    /// Opens a data folder's registry, and creates it for a new folder or one from an older version.
    ///
    /// - Parameters:
    ///   - directory: the data folder, whose `node/raft` exists.
    ///   - mustExist: a version that keeps a registry has run over this folder before.
    ///   - fileSystem: holds the data folder.
    /// - Throws: ``NodeError/refused(replica:why:)`` when it is damaged, or missing though it was there.
    package static func open(
        directory: String, mustExist: Bool, fileSystem: any FileSystem
    ) throws(NodeError) -> GroupRegistry {
        let path = path(in: directory)
        if let bytes = try onDisk({ () throws(FileIOError) in try fileSystem.readFile(path, bytesMax: fileBytesMax) }) {
            guard let names = decode(bytes) else { throw refusal(path, "is damaged", directory) }
            return GroupRegistry(path: path, fileSystem: fileSystem, names: names)
        }
        let groups = try statesNames(in: directory, fileSystem)
        // Only versions that keep a registry record the log's durable end in their state files.
        let isNewer = groups.contains {
            HardStateFile.keepsFloor(path: "\(directory)/node/raft/\($0)\(stateSuffix)", fileSystem: fileSystem)
        }
        if mustExist || isNewer { throw refusal(path, "is missing", directory) }
        return try write(groups, path, fileSystem)
    }

    /// Writes the registry anew from the state files that are there; for an operator who has lost it.
    /// - Returns: the names of the groups in it.
    package static func rebuild(directory: String, fileSystem: any FileSystem) throws(NodeError) -> [String] {
        let groups = try statesNames(in: directory, fileSystem)
        _ = try write(groups, path(in: directory), fileSystem)
        return groups.sorted()
    }

    /// Whether a group's files were completely created on this node before.
    package func contains(_ name: String) -> Bool { content.withLock { $0.contains(name) } }

    /// All names, sorted.
    package var names: [String] { content.withLock { $0.sorted() } }

    /// Durably records groups whose files are complete. Call it before the groups run.
    /// - Complexity: no I/O if all names are known; otherwise two syncs and one write of all names.
    package func note(_ names: [String]) throws(NodeError) { try replace { $0.union(names) } }

    /// Forgets groups whose replicas are being deleted; durable on return.
    package func forget(_ names: [String]) throws(NodeError) { try replace { $0.subtracting(names) } }

    /// Writes the file anew if it is damaged or missing, and then returns its path.
    func mend() throws -> [String] {
        try writer.withLock { _ in
            guard try fileSystem.scrubFile(path, bytesMax: Self.fileBytesMax).flatMap(Self.decode) == nil else {
                return []
            }
            _ = try Self.write(content.withLock { $0 }, path, fileSystem)
            return [path]
        }
    }

    private func replace(by change: (Set<String>) -> Set<String>) throws(NodeError) {
        var failure: NodeError?
        writer.withLock { _ in
            let known = content.withLock { $0 }
            let all = change(known)
            guard all.count != known.count else { return }
            do throws(NodeError) {
                _ = try Self.write(all, path, fileSystem)
                content.withLock { $0 = all }
            } catch {
                failure = error
            }
        }
        if let failure { throw failure }
    }

    private static func path(in directory: String) -> String { directory + "/node/raft/registry" }

    private static func refusal(_ path: String, _ what: String, _ directory: String) -> NodeError {
        .refused(
            replica: "this node",
            why:
                "\(path) \(what); it lists this node's groups, and without it a group whose files are gone would be "
                + "mistaken for a new one; restore it from a backup of this node, or, if no other file is "
                + "missing, write it anew with: " + Remedy.rewriteRegistry.words(for: "", in: directory))
    }

    private static func statesNames(
        in directory: String, _ fileSystem: any FileSystem
    ) throws(NodeError) -> Set<String> {
        let names = try onDisk { () throws(FileIOError) in try fileSystem.list(directory + "/node/raft") }
        return Set(
            names.filter { $0.hasSuffix(stateSuffix) }.map { String($0.dropLast(stateSuffix.count)) })
    }

    private static func write(
        _ names: Set<String>, _ path: String, _ fileSystem: any FileSystem
    ) throws(NodeError) -> GroupRegistry {
        try onDisk { () throws(FileIOError) in try fileSystem.replaceFile(path, with: encode(names)) }
        return GroupRegistry(path: path, fileSystem: fileSystem, names: names)
    }

    /// `"SGR1" | u32 count | (u32 length | UTF-8) each, ascending | CRC-32C of everything before`.
    private static func encode(_ names: Set<String>) -> [UInt8] {
        var bytes = magic
        bytes.append(littleEndian: UInt32(names.count))
        for name in names.sorted() {
            bytes.append(littleEndian: UInt32(name.utf8.count))
            bytes.append(contentsOf: name.utf8)
        }
        bytes.append(littleEndian: bytes[...].checksum())
        return bytes
    }

    private static func decode(_ bytes: [UInt8]) -> Set<String>? {
        guard bytes.starts(with: magic), bytes.count >= magic.count + 8 else { return nil }
        let body = bytes.dropLast(4)
        var rest = bytes[magic.count...]
        func take() -> UInt32? {
            guard rest.count >= 4 else { return nil }
            let value = rest.prefix(4).reversed().reduce(UInt32(0)) { $0 << 8 | UInt32($1) }
            rest = rest.dropFirst(4)
            return value
        }
        guard let count = take() else { return nil }
        var names: Set<String> = []
        for _ in 0..<count {
            guard let length = take(), rest.count >= Int(length) + 4 else { return nil }
            names.insert(String(decoding: rest.prefix(Int(length)), as: UTF8.self))
            rest = rest.dropFirst(Int(length))
        }
        guard rest.count == 4, take() == body.checksum() else { return nil }
        return names
    }
}

/// Runs a disk operation and turns its error into the node's.
func onDisk<Result>(_ operation: () throws(FileIOError) -> Result) throws(NodeError) -> Result {
    do throws(FileIOError) {
        return try operation()
    } catch {
        throw .files(error)
    }
}

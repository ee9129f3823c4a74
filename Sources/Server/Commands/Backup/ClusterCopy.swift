// Copies all groups of a running cluster, one after the other. The order keeps the copies consistent. Consumer groups
// come before the partitions, so that each partition's copy has the records that they have read. The controller's state
// comes after the consumer groups, so that it contains every topic that they name, unless it was deleted.
import Broker
import Cluster
import FileIO
import Raft
import ServerConfig
import StrataClient
import StrataNode
import Synchronization

struct ClusterCopy: Sendable {
    /// How long the copy of a group is retried, on one member after the other.
    static let patience = Duration.seconds(30)
    private static let pause = Duration.milliseconds(250)

    let client: StrataClient
    let folder: BackupFolder

    func run() async throws -> BackupManifest {
        let before = try await controller().state
        var copied = [try await copy(.keyValue, "keyvalue", on: Self.addresses(before))]
        for partition in Self.partitions(of: before) where partition.isCoordinator {
            copied.append(try await copy(partition))
        }
        var controller = try await controller()
        while let partition = Self.partitions(of: controller.state).first(where: { partition in
            !copied.contains { $0.group == "\(partition.group)" }
        }) {
            do {
                copied.append(try await copy(partition))
            } catch {
                // Its topic may have been deleted meanwhile: then the newer state is the one that fits.
                controller = try await self.controller()
                let isGone = !Self.partitions(of: controller.state).contains { $0.group == partition.group }
                guard isGone else { throw error }
            }
        }
        let kept = Set(Self.partitions(of: controller.state).map(\.name) + ["keyvalue", "controller"])
        for name in try folder.fileSystem.list(folder.path) where !kept.contains(name) {
            try folder.fileSystem.removeTree(folder.folder(of: name))
        }
        return try folder.finish([controller.group] + copied.filter { kept.contains($0.name) })
    }

    // MARK: placement

    private struct PartitionPlace {
        var group: GroupID
        var name: String
        var isCoordinator: Bool
        /// Addresses of the members that hold it.
        var members: [String]
    }

    private static func addresses(_ state: ControllerState) -> [String] {
        state.membership.members.filter { $0.role == .voter }.map(\.member.address)
    }

    private static func partitions(of state: ControllerState) -> [PartitionPlace] {
        state.records.flatMap { topic in
            topic.partitions.enumerated().map { number, partition in
                let holders = partition.replicas.compactMap { state.membership.member($0)?.member.address }
                return PartitionPlace(
                    group: partition.group, name: "\(topic.name)-\(number)", isCoordinator: topic.isInternal,
                    members: topic.isEverywhere ? addresses(state) : holders)
            }
        }
    }

    // MARK: copies

    private func controller() async throws -> (state: ControllerState, group: BackupManifest.Group) {
        let group = try await copy(.controller, "controller", on: client.endpoints)
        let path = "\(folder.folder(of: "controller"))/\(group.files.first?.name ?? "")"
        guard let bytes = try folder.fileSystem.readFile(path) else {
            throw CommandError.failed("the controller has no state yet; try again in a moment")
        }
        return (try ControllerSnapshot(encoded: bytes, from: path).state, group)
    }

    private func copy(_ partition: PartitionPlace) async throws -> BackupManifest.Group {
        try await copy(partition.group, partition.name, on: partition.members)
    }

    /// Copies a group from the first of its members that can give it.
    private func copy(_ id: GroupID, _ name: String, on members: [String]) async throws -> BackupManifest.Group {
        let deadline = ContinuousClock.now + Self.patience
        var attempt = 0
        while true {
            do {
                guard !members.isEmpty else { throw ClientError(.unavailable, "no member holds \(name)") }
                return try await copy(id, name, from: members[attempt % members.count])
            } catch let error as ClientError {
                if error.code == .unauthenticated || error.code == .permissionDenied { throw error }
                attempt += 1
                guard error.code == .unavailable, ContinuousClock.now < deadline else {
                    throw CommandError.failed(
                        "\(name) could not be copied, so there is no backup: \(error); see Server cluster status")
                }
                // All members were asked: give them a moment.
                if members.isEmpty || attempt % members.count == 0 { try await Task.sleep(for: Self.pause) }
            }
        }
    }

    private func copy(_ id: GroupID, _ name: String, from member: String) async throws -> BackupManifest.Group {
        let target = folder.folder(of: name)
        try folder.fileSystem.removeTree(target)
        try folder.fileSystem.createDirectory(target)
        let writer = CopyWriter(folder: target, fileSystem: folder.fileSystem)
        let copy = try await client.copyGroup("\(id)", from: member) { try writer.write($1, to: $0) }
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
            throw ClientError(.invalid, "the server names a file '\(name)', which leads elsewhere")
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

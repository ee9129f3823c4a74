// Copies all groups of a running cluster, in the order of a `BackupPlan`. Any node that has a group can give it, so a
// copy fails only if no node does for a while. A backup that fails removes what it has written, and nothing else.
import Broker
import Cluster
import FileIO
import Raft
import ServerConfig
import StrataClient
import StrataNode
import Synchronization
import UserInput

final class ClusterCopy {
    /// How long the copy of a group is retried after all nodes have failed once.
    private static let timeout = Duration.seconds(30)
    /// The least number of times that each node is asked. Retention or a move can end a long copy more than once.
    private static let roundsMin = 5
    private static let pause = Duration.milliseconds(250)
    /// How long a node may take to show that it is not frozen.
    private static let probeTimeout = Duration.seconds(3)

    private let client: StrataClient
    private let folder: BackupFolder
    private let progress: BackupProgress?
    private var plan = BackupPlan()
    private var copied: [GroupID: BackupManifest.Group] = [:]
    /// By address: whether the node gave the last copy that it was asked for.
    private var hasServed: [String: Bool] = [:]
    /// The members as an endpoint knows them, if it can't give the controller.
    private var toldMembers: [String] = []

    init(client: StrataClient, folder: BackupFolder, progress: BackupProgress? = nil) {
        self.client = client
        self.progress = progress
        self.folder = folder
    }

    func run() async throws -> BackupManifest {
        var begun: [BackupPlan.Part] = []
        do {
            while let part = plan.next() {
                begun.append(part)
                try await copy(part)
                progress?.note(copiedGroups: copied.count, of: plan.groupCount)
            }
            for part in begun where !plan.exists(part.group) {
                copied[part.group] = nil
                try folder.fileSystem.removeTree(folder.folder(of: part.name))
            }
            return try folder.finish(copied.sorted { $0.key < $1.key }.map(\.value))
        } catch {
            // The folder can then take the next attempt. If this fails too, that attempt says what is in the way.
            for part in begun { try? folder.fileSystem.removeTree(folder.folder(of: part.name)) }
            throw error
        }
    }

    /// Copies a group, unless its topic is deleted meanwhile.
    private func copy(_ part: BackupPlan.Part) async throws {
        var deadline: ContinuousClock.Instant?
        var rounds = 0
        while plan.exists(part.group) {
            let failures = try await askEachNode(for: part)
            if failures.isEmpty { return }
            rounds += 1
            let end = deadline ?? .now + Self.timeout
            deadline = end
            guard failures.contains(where: { $0.code == .unavailable }), rounds < Self.roundsMin || .now < end else {
                let reasons = failures.map(\.description).joined(separator: "; ")
                throw CommandError.failed(
                    "\(part.name) could not be copied, so there is no backup: \(reasons); see "
                        + "\(ProgramName.server) cluster status")
            }
            try await Task.sleep(for: Self.pause)
            if part != .controller {
                // The group may have moved, or be gone.
                try await copy(.controller)
            } else if plan.members.isEmpty {
                // A node that is cut off still knows its peers. If it does not answer, the next round reports that.
                toldMembers = (try? await client.members()) ?? toldMembers
            }
        }
    }

    /// Asks one node after the other, until one gives the group.
    /// - Returns: why each node failed; nothing if the group was copied.
    private func askEachNode(for part: BackupPlan.Part) async throws -> [ClientError] {
        var failures: [ClientError] = []
        for address in sources(of: part) {
            do {
                if hasServed[address] != true { try await probe(address) }
                let group = try await copy(part.group, part.name, from: address)
                if part == .controller { plan.learn(try state(in: group)) }
                (copied[part.group], hasServed[address]) = (group, true)
                return []
            } catch let error as ClientError where error.code != .unauthenticated && error.code != .permissionDenied {
                hasServed[address] = false
                failures.append(error)
            }
        }
        return failures
    }

    /// The addresses to ask for a group, with those that have failed last.
    private func sources(of part: BackupPlan.Part) -> [String] {
        // The address of a single node may mean something else here. An endpoint may also be the only way to a member.
        let holders = plan.holders(of: part.group).filter { plan.members != [$0] }.map(\.address)
        let all = part == .controller ? client.endpoints + holders + toldMembers : holders + client.endpoints
        var seen: Set<String> = []
        let sources = all.filter { seen.insert($0).inserted }
        return sources.filter { hasServed[$0] != false } + sources.filter { hasServed[$0] == false }
    }

    /// Throws if the node is silent. A copy can't tell that: it may take long to begin, and a frozen node still accepts
    /// connections. Once a connection works, the client's pings notice silence.
    private func probe(_ address: String) async throws {
        let deadline = ContinuousClock.now + Self.probeTimeout
        do {
            _ = try await client.describeNode(at: address, within: Self.probeTimeout)
        } catch let refusal as ClientError {
            throw refusal
        } catch {
            // The copy reports any other failure better.
            if .now >= deadline { throw ClientError(.unavailable, "\(address) does not answer") }
        }
    }

    private func state(in controller: BackupManifest.Group) throws -> ControllerState {
        let path = "\(folder.folder(of: controller.name))/\(controller.files.first?.name ?? "")"
        let bytes = try folder.fileSystem.readFile(path, bytesMax: ControllerSnapshot.bytesMax)
        return try ControllerSnapshot(encoded: bytes ?? [], from: path).state
    }

    private func copy(_ id: GroupID, _ name: String, from member: String) async throws -> BackupManifest.Group {
        let target = folder.folder(of: name)
        try folder.fileSystem.removeTree(target)
        try folder.fileSystem.createDirectory(target)
        let writer = CopyWriter(folder: target, fileSystem: folder.fileSystem)
        let copy = try await client.copyGroup("\(id)", from: member) { [progress] name, bytes in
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

// The identity of a data folder: `node/node.json`. A new folder gets a fresh incarnation. The file is rewritten when
// the cluster forms, when its members change, and when the registry is created. A node never adopts the folder of a
// node with another name, and never creates an identity over existing data.
package import Cluster
package import FileIO
import Foundation
import Raft
import Synchronization
import UserInput

/// The content of `node/node.json`.
package struct NodeIdentity: ChecksummedDocument, Hashable {
    package static let formatVersion = 2
    /// The size limit of `node.json` and `starts.json`; a larger file counts as damaged. They grow by a few hundred
    /// bytes with each member that the cluster ever had.
    static let fileBytesMax: Int = 4 << 20
    /// This format has neither `keepsRegistry` nor `checksum`.
    static let oldestFormatVersion = 1

    package struct StoredMember: Codable, Hashable {
        package var name: String
        package var incarnation: String
        package var address: String
        /// Nil for a founder, whose Raft ID is derived from its name.
        package var raftID: UInt64?
        /// Nil for a voter.
        package var role: String?

        init(_ member: Member, role: MemberRole = .voter) {
            name = member.name
            incarnation = member.incarnation
            address = member.address
            raftID = member.id == Member.nodeID(for: member.name) ? nil : member.id.rawValue
            self.role = role == .voter ? nil : role.description
        }

        package var member: Member {
            Member(
                id: raftID.map { NodeID($0) } ?? Member.nodeID(for: name), name: name, incarnation: incarnation,
                address: address)
        }

        var clusterMember: ClusterMember {
            ClusterMember(member, role: role.flatMap { MemberRole($0) } ?? .voter)
        }
    }

    package var format = NodeIdentity.formatVersion
    package var name: String
    /// Random; a wiped or replaced folder has another one.
    package var incarnation: String
    /// Nil until the cluster has formed.
    package var clusterID: String?
    package var members: [StoredMember]?
    /// If nil, `members` are the founders.
    package var founders: [StoredMember]?
    package var removed: [StoredMember]?
    var membershipVersion: UInt64?
    /// `node/raft/registry` was made in this folder; nil before.
    package var keepsRegistry: Bool?
    /// Covers all other fields, so that damage can't yield another identity. Nil if an older version wrote the file.
    package var checksum: String?

    /// Whether the members' names and Raft IDs are unique, and no ID is 0.
    var isConsistent: Bool {
        [members ?? [], founders ?? []].allSatisfy { list in
            let ids = list.map(\.member.id)
            return Set(ids).count == list.count && Set(list.map(\.name)).count == list.count
                && !ids.contains { $0.rawValue == 0 }
        }
    }

    package var cluster: FormedCluster? {
        guard let clusterID, let members else { return nil }
        return FormedCluster(
            id: clusterID, founders: (founders ?? members).map(\.member),
            membership: ClusterMembership(
                version: membershipVersion ?? 0, members: members.map(\.clusterMember),
                removed: (removed ?? []).map(\.member)))
    }

    package mutating func adopt(_ cluster: FormedCluster) {
        clusterID = cluster.id
        let membership = cluster.membership
        members = membership.members.map { StoredMember($0.member, role: $0.role) }
        founders = cluster.founders.map { StoredMember($0) }
        removed = membership.removed.map { StoredMember($0) }
        membershipVersion = membership.version
    }
}

/// A locked data folder with its identity.
package final class DataFolder: Sendable {
    /// The free bytes required to create a folder. With less, the node does not start, because a half-created folder
    /// would be neither new nor usable.
    private static let newBytesMin: UInt64 = 1 << 20
    /// The subfolder in which `Server restore` works. No partition's folder has this name.
    package static let restoringName = ".restoring"

    package let path: String
    private let stored: Mutex<NodeIdentity>
    private let fileSystem: any FileSystem
    private let lock: any DirectoryLock

    package var identity: NodeIdentity { stored.withLock { $0 } }

    /// Opens or creates a data folder.
    /// `name` is the value of `--id`. If it is nil, the stored name is used, or a new one is generated.
    package init(path: String, name: String?, fileSystem: any FileSystem) throws {
        self.path = path
        self.fileSystem = fileSystem
        if (try? fileSystem.exists(path)) == false,
            let space = try? fileSystem.space(at: fileSystem.directory(of: path)),
            space.freeBytes < Self.newBytesMin
        {
            throw ServerError.dataFolder(path, "its disk is full; free some space, then start again")
        }
        if (try? fileSystem.exists("\(path)/\(Self.restoringName)/node")) == true {
            throw ServerError.dataFolder(
                path,
                "\(ProgramName.server) restore or \(ProgramName.server) etcd import has not finished in it; "
                    + "run that command again")
        }
        do {
            try fileSystem.createDirectory(path + "/node")
            lock = try fileSystem.lock(path + "/node")
            try fileSystem.syncDirectory(path)
        } catch {
            throw ServerError.dataFolder(path, "\(error)")
        }
        guard let bytes = try fileSystem.readFile(path + "/node/node.json", bytesMax: NodeIdentity.fileBytesMax) else {
            if let left = try Self.traceOfAnotherIdentity(in: path, fileSystem) {
                lock.release()
                throw ServerError.dataFolder(
                    path,
                    "its identity file node/node.json is missing, although \(left) is there; restore the file from a "
                        + "backup of this node, or start with an empty folder: a node never adopts unidentified data")
            }
            let incarnation = UUID().uuidString.lowercased()
            let identity = NodeIdentity(name: name ?? "node-" + incarnation.prefix(8), incarnation: incarnation)
            stored = Mutex(identity)
            try store(identity)
            return
        }
        let identity: NodeIdentity
        do {
            identity = try JSONDecoder().decode(NodeIdentity.self, from: Data(bytes))
        } catch {
            throw ServerError.dataFolder(
                path, "node/node.json can't be read; restore it from a backup, or start with an empty folder")
        }
        let isKnown = NodeIdentity.oldestFormatVersion...NodeIdentity.formatVersion ~= identity.format
        if isKnown, identity.format > 1, try identity.checksum != identity.expectedChecksum() {
            throw ServerError.dataFolder(
                path, "the checksum of node/node.json does not match; restore it from a backup of this node")
        }
        guard isKnown else {
            throw ServerError.dataFolder(
                path, "it was written by another version (format \(identity.format)); use that version's Server")
        }
        guard identity.isConsistent else {
            throw ServerError.dataFolder(
                path,
                "node/node.json names a member twice, or one with the Raft ID 0; restore it from a backup of this node"
            )
        }
        if let name, name != identity.name {
            throw ServerError.dataFolder(
                path,
                "it belongs to the node \(identity.name), not to \(name); give --id \(identity.name) or another --data")
        }
        stored = Mutex(identity)
    }

    /// Returns the name of a folder that an earlier node left; nil if there is none.
    private static func traceOfAnotherIdentity(
        in path: String, _ fileSystem: any FileSystem
    ) throws(FileIOError) -> String? {
        for name in ["raft", "controller", "keyvalue"] where try fileSystem.exists("\(path)/node/\(name)") {
            return "node/\(name)"
        }
        for name in try fileSystem.list(path) where name != "node" {
            // Only folders can be listed.
            guard let files = try? fileSystem.list("\(path)/\(name)") else { continue }
            if files.contains(where: { $0.utf8.count == 24 && $0.hasSuffix(".log") }) { return name }
        }
        return nil
    }

    /// Returns the name of the node that owns a folder; nil if the folder has no readable identity.
    package static func storedName(in path: String, fileSystem: any FileSystem) -> String? {
        try? storedIdentity(in: path, fileSystem).name
    }

    /// Returns the number of voters in the stored membership; 1 if the folder belongs to no cluster.
    /// - Throws: `ServerError` if the identity is missing or damaged, because only it proves that a node is alone.
    package static func storedVoters(in path: String, fileSystem: any FileSystem) throws -> Int {
        try storedIdentity(in: path, fileSystem).cluster?.membership.voters.count ?? 1
    }

    /// Returns the stored cluster and this node's place in it; nil if the folder belongs to no cluster.
    package static func storedMember(
        in path: String, fileSystem: any FileSystem
    ) throws -> (member: Member, cluster: FormedCluster)? {
        let identity = try storedIdentity(in: path, fileSystem)
        guard let cluster = identity.cluster, let own = cluster.membership.member(named: identity.name) else {
            return nil
        }
        return (own.member, cluster)
    }

    /// Reports a missing or damaged identity file, or a missing registry, in one sentence. Returns nothing for a folder
    /// without `node/raft`.
    package static func doubts(in path: String, fileSystem: any FileSystem) throws -> [String] {
        guard try fileSystem.exists(path + "/node/raft") else { return [] }
        let identity: NodeIdentity
        do {
            identity = try storedIdentity(in: path, fileSystem)
        } catch let error as ServerError {
            return [error.description]
        }
        let hasRegistry = try fileSystem.exists(path + "/node/raft/registry")
        guard identity.keepsRegistry == true, !hasRegistry else { return [] }
        return ["node/raft/registry is missing, although the node had created it"]
    }

    /// Reads `node/node.json` without locking the folder or creating the file.
    private static func storedIdentity(in path: String, _ fileSystem: any FileSystem) throws -> NodeIdentity {
        guard let bytes = try fileSystem.readFile(path + "/node/node.json", bytesMax: NodeIdentity.fileBytesMax) else {
            throw ServerError.dataFolder(
                path,
                "node/node.json is missing, so it is unknown whether this node has peers; restore it from a backup")
        }
        guard let identity = try? JSONDecoder().decode(NodeIdentity.self, from: Data(bytes)),
            try identity.format < 2 || identity.checksum == identity.expectedChecksum()
        else {
            throw ServerError.dataFolder(
                path,
                "node/node.json is damaged, so it is unknown whether this node has peers; restore it from a backup")
        }
        return identity
    }

    /// Records that the registry of groups has been created.
    package func noteRegistry() throws {
        try stored.withLock { stored in
            guard stored.keepsRegistry != true else { return }
            var identity = stored
            identity.keepsRegistry = true
            try store(identity)
            stored = identity
        }
    }

    /// Stores the cluster's identity and members, unless newer members are stored already.
    package func adopt(_ cluster: FormedCluster) throws {
        try stored.withLock { stored in
            if stored.clusterID == cluster.id, stored.membershipVersion ?? 0 > cluster.membership.version { return }
            var identity = stored
            identity.adopt(cluster)
            try store(identity)
            stored = identity
        }
    }

    /// Returns this node as a cluster member. Set `isJoining` if the node joins an existing cluster; it is ignored once
    /// the stored membership contains the node.
    package func member(address: String, isJoining: Bool) -> Member {
        let identity = identity
        if let known = identity.cluster?.members.first(where: { $0.incarnation == identity.incarnation }) {
            return Member(id: known.id, name: known.name, incarnation: known.incarnation, address: address)
        }
        return isJoining
            ? .joining(name: identity.name, incarnation: identity.incarnation, address: address)
            : Member(name: identity.name, incarnation: identity.incarnation, address: address)
    }

    package func release() { lock.release() }

    private func store(_ identity: NodeIdentity) throws {
        var identity = identity
        identity.format = NodeIdentity.formatVersion
        identity.checksum = try identity.expectedChecksum()
        try fileSystem.replaceFile(path + "/node/node.json", with: identity.encoded())
    }
}

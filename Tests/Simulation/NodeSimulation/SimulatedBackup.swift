// Backs up a simulated cluster by the shipped plan, and restores it on another one's only node.
import Broker
import Cluster
import ConsumerGroups
import FileIO
import GroupService
import Raft
import SimulatedIO
import StrataNode
import Synchronization
import Testing

extension SimulatedCluster {
    /// Repeats a request at random nodes until one of them succeeds.
    func ask<Value: Sendable>(
        _ request: (Node, @escaping @Sendable (Result<Value, RequestError>) -> Void) -> Void
    ) throws -> Value {
        try ask(\.node, request)
    }

    /// Does the same through the nodes' request layers.
    func askKeys<Value: Sendable>(_ request: (SimulatedRequests, @escaping Completion<Value>) -> Void) throws -> Value {
        try ask(\.requests, request)
    }

    private func ask<Part, Value: Sendable>(
        _ part: (SimulatedNode) -> Part?, _ request: (Part, @escaping Completion<Value>) -> Void
    ) throws -> Value {
        var last: Result<Value, RequestError>?
        for _ in 0..<200 {
            let found = nodes.filter(\.isUp).randomElement(using: &world.random).flatMap(part)
            let node = try #require(found)
            let answer = Mutex<Result<Value, RequestError>?>(nil)
            request(node) { result in answer.withLock { $0 = result } }
            world.run(for: 2_000_000_000) { answer.withLock { $0 != nil } }
            last = answer.withLock { $0 }
            if case .success? = last { break }
            world.run(for: 20_000_000)
        }
        return try #require(last).get()
    }
}

struct SimulatedBackup {
    /// In Unix milliseconds. It is fixed, so that a seed gives the same run.
    static let restoreTime: Int64 = 1_800_000_000_000

    private let disk = SimulatedFileSystem(seed: 1)
    private var groups: [GroupID: ClusterRestore.Group] = [:]
    private var controller: ControllerSnapshot?
    private let cut: UInt64

    /// - Parameters:
    ///   - isInOldOrder: copies as release df83b4e2 could: the controller first, and the coordinators last.
    ///   - cut: the number of the cut through the transactions; 0 for none.
    ///   - beforeReading: runs when a group's copy has begun, before its files are read.
    ///   - meanwhile: runs after each copy.
    init(
        of cluster: SimulatedCluster, isInOldOrder: Bool, cut: UInt64 = 0,
        beforeReading: (GroupID) throws -> Void = { _ in }, meanwhile: () throws -> Void
    ) throws {
        self.cut = cut
        func step(_ step: CutStep) throws {
            guard cut > 0 else { return }
            try #require(try cluster.ask { $0.consumerGroups.cut(step, number: cut, completion: $1) })
        }
        var isHolding = false
        var plan = BackupPlan()
        var postponed: [BackupPlan.Part] = []
        while let part = plan.next() {
            if isInOldOrder, part == .controller, controller != nil { continue }
            let isCoordinator = part.name.hasPrefix(TopicRecord.consumerGroups)
            if isInOldOrder, isCoordinator {
                postponed.append(part)
                continue
            }
            if isCoordinator != isHolding { try step(isCoordinator ? .hold : .keep) }
            isHolding = isCoordinator
            try copy(part, from: cluster, beforeReading)
            if part == .controller { plan.learn(try #require(controller).state) }
            if !isCoordinator { try meanwhile() }
        }
        for part in postponed { try copy(part, from: cluster, beforeReading) }
        try step(.keep)
        try step(.release)
    }

    private mutating func copy(
        _ part: BackupPlan.Part, from cluster: SimulatedCluster, _ beforeReading: (GroupID) throws -> Void
    ) throws {
        let copy: GroupBackup = try cluster.ask { node, completion in
            guard let executor = cluster.nodes.first(where: { $0.node === node })?.executor else { return }
            NodeBackup(inbox: node.host.inbox, blocking: executor)
                .backup(part.group, before: cut, completion: completion)
        }
        try beforeReading(part.group)
        var files: [String: [UInt8]] = [:]
        while let chunk = try copy.next() { files[chunk.file, default: []] += chunk.bytes }
        let (folder, names) = ("backup/\(part.name)", copy.files.map(\.name))
        try disk.createDirectory(folder)
        for name in names { try disk.replaceFile("\(folder)/\(name)", with: files[name] ?? []) }
        groups[part.group] = ClusterRestore.Group(
            id: part.group, format: copy.format, point: copy.point, nextOffset: copy.nextOffset, folder: folder,
            files: names)
        if part == .controller { controller = try ControllerSnapshot(encoded: files[names[0]] ?? [], from: folder) }
    }

    /// Replaces the data folder of a node that is down. A power cut follows, which the folder must survive.
    func restore(on node: SimulatedNode) throws {
        try DiskImage(of: "backup", on: disk).restore("backup", on: node.fileSystem)
        try DiskImage.delete("data", on: node.fileSystem)
        try ClusterRestore(
            directory: "data", member: node.member, clusterID: node.formed.id, controller: try #require(controller),
            unixMilliseconds: Self.restoreTime, fileSystem: node.fileSystem
        ).run(Array(groups.values))
        node.fileSystem.crash()
    }
}

extension SimulatedNode {
    /// Makes this node, which is down, go on with the data folder of another cluster's node, as `Server recover` does.
    func takeOver(from survivor: SimulatedNode) throws {
        try DiskImage(of: "data", on: survivor.fileSystem).restore("data", on: fileSystem)
        _ = try ClusterRestore.takeOver(
            "data", member: member, founders: survivor.formed.founders, clusterID: formed.id,
            unixMilliseconds: SimulatedBackup.restoreTime, fileSystem: fileSystem)
        fileSystem.crash()
    }
}

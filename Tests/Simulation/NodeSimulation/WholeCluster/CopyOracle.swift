// Judges each step of a node that can't be undone, as the simulated disk shows it: a replica is set aside, such a copy
// is deleted, a replica that has moved is deleted, or a log is trimmed past damage. A whole copy must remain.
//
// The other copies are judged as of the time when the trouble began, because a node can ask for a check only then.
// Later damage is nobody's fault. The steps that the operator orders are exempt.
import Broker
import Raft
import SegmentedLog
import SimulatedIO
import StrataNode

@testable import Cluster

/// Unchecked: the disks call it back, and the whole world runs on one thread.
final class CopyOracle: @unchecked Sendable {
    /// When a replica came to need another copy, and the entries that were acknowledged by then.
    private struct Need {
        let since: UInt64
        let index: LogIndex
    }

    /// A replica as it was last seen running, and what has happened to its files.
    private struct Replica {
        var lastIndex: LogIndex = 0
        var commitIndex: LogIndex = 0
        var voters: [NodeID] = []
        var seen: (time: UInt64, epoch: Int) = (0, 0)
        var isLogDamaged: Bool = false
        /// Whether it was given up, and has not caught up since.
        var isRebuilding: Bool = false
        /// From its first faulty read, from the reason of its last rebuild, and from the move that takes it away.
        var trouble: Need?
        var lastRebuild: Need?
        var move: Need?
    }

    private struct Key: Hashable {
        let node: NodeID
        let name: String
    }

    /// How long before a step its cause may have begun, if no read has shown it. A lack of space is such a cause.
    private static let unseenTime: UInt64 = 15 * SimulatedTime.second
    /// A replica that ran this long before its files are set aside was taken out of service for that.
    private static let closingTime: UInt64 = 1_500 * SimulatedTime.millisecond

    private let site: ClusterSite
    private var replicas: [Key: Replica] = [:]
    private var names: [GroupID: String] = [.controller: "controller", .keyValue: "keyvalue"]
    /// When each partition was last seen at rest.
    private var restedAt: [GroupID: UInt64] = [:]
    private var observed: Set<NodeID> = []
    /// Whether acknowledged writes may be gone, so that no copy has them all.
    var isSuspended: Bool = false

    private var now: UInt64 { site.world.now }

    init(_ site: ClusterSite) { self.site = site }

    func advance() {
        for server in site.servers where observed.insert(server.id).inserted {
            server.node.fileSystem.observe { [weak self, id = server.id] in self?.note($0, at: id) }
        }
        notePlacement()
        noteReplicas()
    }

    /// Whether no replica of a group has all committed entries in files without any damage.
    func lacksWholeReplica(of name: String) -> Bool {
        let committed = replicas.filter { $0.key.name == name }.map(\.value.commitIndex).max() ?? 0
        return !site.servers.contains { server in
            guard let replica = replicas[Key(node: server.id, name: name)] else { return false }
            return replica.lastIndex >= committed && !replica.isRebuilding
                && !ReplicaFiles(name: name).hasFlaws(on: server.node.fileSystem)
        }
    }

    var groupsWithoutWholeReplica: [String] { names.values.sorted().filter(lacksWholeReplica) }

    private func notePlacement() {
        func applied(_ node: Node) -> LogIndex { node.statuses.status(of: .controller)?.appliedIndex ?? 0 }
        let newest = site.servers.compactMap(\.node.node).max { applied($0) < applied($1) }
        for topic in newest?.topics.records ?? [] {
            for (number, partition) in topic.partitions.enumerated() {
                let name = names[partition.group] ?? "\(topic.name)-\(number)"
                names[partition.group] = name
                if !partition.isMoving { restedAt[partition.group] = now }
                for id in partition.leaving {
                    let key = Key(node: id, name: name)
                    guard let replica = replicas[key], replica.move == nil, replica.voters.contains(id) else {
                        continue
                    }
                    replicas[key]?.move = Need(since: restedAt[partition.group] ?? 0, index: replica.commitIndex)
                }
            }
        }
    }

    private func noteReplicas() {
        for server in site.servers {
            for group in server.node.node?.host.groups.all ?? [] {
                guard let name = names[group.id] else { continue }
                let key = Key(node: server.id, name: name)
                var replica = replicas[key] ?? Replica()
                (replica.lastIndex, replica.commitIndex) = (group.core.lastIndex, group.core.commitIndex)
                (replica.voters, replica.seen) = (group.core.voters, (now, server.node.epoch))
                replica.isLogDamaged = group.snapshots?.isLogDamaged == true
                if !group.core.isRecovering { replica.isRebuilding = false }
                replicas[key] = replica
                guard group.isDivergent, !isSuspended else { continue }
                site.story.fail("no acknowledged write is lost", "the leader of \(name) lacks what \(server.name) has")
            }
        }
    }

    // MARK: The steps

    private func note(_ event: SimulatedEvent, at id: NodeID) {
        let path =
            switch event {
            case .faultyRead(let path), .willRename(let path, _), .willRemove(let path): path
            }
        guard let files = ReplicaFiles(path: path), let server = site.servers.first(where: { $0.id == id }) else {
            return
        }
        let key = Key(node: id, name: files.name)
        guard let replica = replicas[key] else { return }
        let unseen = Need(since: now - min(now, Self.unseenTime), index: replica.commitIndex)
        let need = replica.trouble ?? unseen
        switch event {
        case .faultyRead:
            if replica.trouble == nil { replicas[key]?.trouble = Need(since: now, index: replica.commitIndex) }
        case .willRename(_, let target) where target.hasSuffix(".removed"):
            if let move = replica.move { judge("deletes its moved replica", of: files, at: server, move) }
            replicas[key] = nil
        case .willRename(_, let target) where DamagedFolder.isName(target) && files.isStoreFolder(path):
            guard !files.hasWholeLog(on: server.node.fileSystem, by: need.since, through: need.index) else { return }
            judge("sets its store aside", of: files, at: server, need)
        case .willRename(files.logFolder, _), .willRemove(files.logFolder):
            giveUp(replica, files, at: server, need)
        case .willRemove where DamagedFolder.isName(String(path.reversed().prefix { $0 != "/" }.reversed())):
            judge("deletes \(path)", of: files, at: server, replica.lastRebuild ?? unseen, countsOwn: true)
        case .willRemove where replica.isLogDamaged && files.hasStore && path.hasPrefix(files.logFolder + "/"):
            judge("trims its log past damage", of: files, at: server, need, countsOwn: true)
        case .willRename, .willRemove: break
        }
    }

    private func giveUp(_ replica: Replica, _ files: ReplicaFiles, at server: SimulatedServer, _ need: Need) {
        let isCopyLeft = judge("gives its replica up", of: files, at: server, need)
        let rebuilding = replica.voters.filter {
            $0 == server.id || replicas[Key(node: $0, name: files.name)]?.isRebuilding == true
        }
        let wasServing = replica.seen.epoch == server.node.epoch && now <= replica.seen.time + Self.closingTime
        if isCopyLeft, wasServing, !replica.isRebuilding, !isExempt(server), replica.voters.contains(server.id),
            rebuilding.count > 1, replica.voters.count - rebuilding.count <= replica.voters.count / 2
        {
            let all = site.servers.filter { rebuilding.contains($0.id) }.map(\.name)
            site.story.fail("replicas are rebuilt in turn", "\(all) have given up \(files.name), so commits stop")
        }
        replicas[Key(node: server.id, name: files.name)] = Replica(isRebuilding: true, lastRebuild: need)
    }

    private func isExempt(_ server: SimulatedServer) -> Bool { isSuspended || server.isInRepair }

    /// Returns whether a whole copy remains.
    /// - Parameter countsOwn: whether the step leaves the node's own replica, which may be that copy.
    @discardableResult private func judge(
        _ step: String, of files: ReplicaFiles, at server: SimulatedServer, _ need: Need, countsOwn: Bool = false
    ) -> Bool {
        noteReplicas()
        var lacks: [String] = []
        for other in site.servers where countsOwn || other !== server {
            guard let replica = replicas[Key(node: other.id, name: files.name)] else { continue }
            if replica.lastIndex < need.index {
                lacks.append("\(other.name) \(replica.isRebuilding ? "has given up" : "ends at \(replica.lastIndex)")")
            } else if let path = files.loss(on: other.node.fileSystem, by: need.since, through: need.index) {
                lacks.append("\(other.name) has older damage in \(path)")
            } else {
                return true
            }
        }
        guard !isExempt(server) else { return false }
        site.story.fail(
            "a whole copy remains",
            "\(server.name) \(step), and nobody has \(files.name) up to entry \(need.index): "
                + lacks.joined(separator: "; "))
        return false
    }
}

// Says what a cluster still lacks to be whole: each group is led, runs on the nodes that should have it, and its
// replicas agree on their members and their content.
import Broker
import Raft
import StrataNode

@testable import Cluster

struct ReplicaJudge {
    let site: ClusterSite

    /// The first node or replica that does not serve; nil if all do.
    var outage: String? {
        for server in site.servers {
            guard let node = server.node.node, let health = server.health else { return "\(server.name) is down" }
            if let outage = node.statuses.outages.first { return "\(outage.name): \(site.describe(outage.group))" }
            let groups = node.host.groups.all
            if let damaged = groups.first(where: {
                $0.damage != nil || $0.halt != nil || $0.snapshots?.isLogDamaged == true
            })?.id {
                return "\(damaged) is damaged on \(server.name): \(site.describe(damaged))"
            }
            if let why = health.problem ?? health.lag { return "\(server.name): \(why); \(site.describe(.keyValue))" }
        }
        return nil
    }

    /// The first group that has no leader; nil if all have one.
    var leaderless: String? {
        groups.first { group in
            !group.holders.contains { $0.node.node?.statuses.status(of: group.id)?.role == .leader }
        }.map { "\($0.name) has no leader: \(site.describe($0.id))" }
    }

    /// The first thing that is not as it should be, apart from the content; nil if there is none.
    var flaw: String? {
        if let outage { return outage }
        let membership = site.membership
        for server in site.servers
        where server.node.node?.host.members.current != membership || membership?.member(server.id) == nil {
            return "\(server.name) knows other members"
        }
        return move ?? groups.lazy.compactMap { flaw(of: $0.id, named: $0.name, on: $0.holders) }.first
    }

    /// The first move that is under way; nil if there is none.
    var move: String? {
        let topics = site.running.first?.node.node?.topics.records ?? []
        return topics.first { $0.partitions.contains(where: \.isMoving) }.map { "a move of \($0.name) does not end" }
    }

    private var groups: [(id: GroupID, name: String, holders: [SimulatedServer])] {
        let partitions = (site.running.first?.node.node?.topics.records ?? []).flatMap { topic in
            topic.partitions.enumerated().map { number, partition in
                (
                    partition.group, "\(topic.name)-\(number)",
                    site.servers.filter { topic.isHeld(UInt32(number), by: $0.id) }
                )
            }
        }
        return [GroupID.controller, .keyValue].map { ($0, "\($0)", site.servers) } + partitions
    }

    private func flaw(of group: GroupID, named name: String, on holders: [SimulatedServer]) -> String? {
        let statuses = holders.compactMap { $0.node.node?.statuses.status(of: group) }
        guard statuses.count == holders.count, let leader = statuses.first(where: { $0.role == .leader }),
            statuses.allSatisfy({ $0.leader == leader.leader && $0.appliedIndex == leader.lastIndex })
        else { return "\(name) is not led, or a replica lags: \(site.describe(group))" }
        let seen = holders.compactMap { $0.node.node?.host.groupMemberships.first { $0.group == group }?.configuration }
        guard seen.allSatisfy({ $0 == seen[0] && !$0.isJoint && Set($0.members) == Set(holders.map(\.id)) }) else {
            return "the replicas of \(name) have other members than \(holders.map(\.id)): \(seen)"
        }
        return nil
    }

    /// Reads each replica whole. Returns the first that can't be read or differs from another; nil if there is none.
    func difference() throws -> String? {
        for (group, name, holders) in groups {
            let nodes = holders.map(\.node)
            let first = nodes.compactMap { $0.node?.statuses.status(of: group)?.firstIndex }.max()
            let last = nodes.compactMap { $0.node?.statuses.status(of: group)?.appliedIndex }.min()
            var hashes: [GroupStateHash] = []
            for node in nodes {
                guard let hasher = node.stateHash else { return "\(node.member.name) is down" }
                switch try site.cluster.answer({
                    hasher.stateHash(group: group, index: last, from: first, completion: $0)
                }) {
                case .success(let hash): hashes.append(hash)
                case .failure(let error): return "\(name) can't be read on \(node.member.name): \(error)"
                }
            }
            if Set(hashes).count > 1 { return "the replicas of \(name) differ: \(hashes)" }
        }
        return nil
    }
}

// The administration of one node: turns requests into commands of the controller and questions to the host. Holds no
// state.
import Broker
package import Cluster
import Raft
import Synchronization

/// Serves cluster overviews, membership changes and leadership transfers on one node.
package final class ReplicatedAdministration: ClusterAdministration {
    private let inbox: HostInbox
    private let statuses: StatusTable
    private let members: MembershipTable
    private let topics: TopicTable
    private let history: MoveHistory
    private let clusterID: String

    init(
        inbox: HostInbox, statuses: StatusTable, members: MembershipTable, topics: TopicTable, history: MoveHistory,
        clusterID: String
    ) {
        self.history = history
        self.topics = topics
        self.inbox = inbox
        self.statuses = statuses
        self.members = members
        self.clusterID = clusterID
    }

    /// Returns this node's view of the members, groups, outages and feature levels.
    package func overview(completion: @escaping @Sendable (Result<ClusterOverview, RequestError>) -> Void) {
        let (clusterID, members) = (clusterID, members)
        var moves = MoveProgress(of: topics.records, statuses)
        moves.finishedPerSecond = history.finishedPerSecond
        ask(completion) { [moves, statuses] host in
            var overview = ClusterOverview(
                clusterID: clusterID, membership: members.current,
                groups: host.groupMemberships.map {
                    GroupOverview(
                        group: $0.group, leader: $0.leader ?? statuses.announcedLeader(of: $0.group), term: $0.term,
                        configuration: $0.configuration)
                }, outages: host.allOutages, heard: host.heardMembers,
                lackingRoom: host.membersLackingRoom,
                featureLevel: host.inbox.featureLevel.load(ordering: .relaxed),
                supportedLevels: host.supportedLevels)
            (overview.copyRate, overview.moves) = (host.copyRate, moves)
            return overview
        }
    }

    /// No member has a longer name: its handshake would be refused.
    private static let nameBytesMax: Int = 1024

    /// Proposes a membership change to the controller, and completes with its log index.
    package func change(
        _ command: MembershipCommand, completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        switch command {
        case .remove(let name), .setRole(let name, _):
            guard name.utf8.count <= Self.nameBytesMax else {
                return completion(.failure(.invalid(.membership, "\(name.excerpt) is not a member")))
            }
            guard members.current.member(named: name) == members.current.member(spelled: name) else {
                return completion(.failure(.invalid(.membership, "\(name.excerpt) is not a member; names are ASCII")))
            }
        case .add, .move: break
        }
        inbox.post(
            .propose(
                .controller,
                Proposal(payload: ControllerCommand.membership(command).encoded, completion: completion)))
    }

    /// Asks for the leadership of a group, or of all groups if nil, to move to the named voter.
    package func transfer(
        group: GroupID?, to name: String, completion: @escaping @Sendable (Result<Int, RequestError>) -> Void
    ) {
        guard let target = members.current.member(spelled: name) else {
            let names = members.current.members.map(\.member.name).joined(separator: ", ")
            return completion(
                .failure(.invalid(.membership, "\(name.excerpt) is not a member; the members are \(names)")))
        }
        guard target.role == .voter else {
            return completion(.failure(.invalid(.membership, "\(name) is a learner and can't lead; promote it first")))
        }
        let node = target.member.id
        let remote = topics.records.flatMap(\.partitions).filter {
            statuses.status(of: $0.group) == nil && (group == nil || group == $0.group)
        }
        if let group, statuses.status(of: group) == nil, remote.isEmpty {
            return completion(.failure(.invalid(.membership, "there is no group \(group) in this cluster")))
        }
        let elsewhere = remote.filter { $0.replicas.contains(node) }.map(\.group)
        ask(completion) { host in
            host.requestTransfer(of: group, to: node) + host.requestTransfers(ofRemote: elsewhere, to: node)
        }
    }

    /// Asks the host on its own thread.
    private func ask<Value: Sendable>(
        _ completion: @escaping @Sendable (Result<Value, RequestError>) -> Void,
        _ question: @escaping @Sendable (ClusterHost) -> Value
    ) {
        inbox.post(.ask(orFail: completion) { host in completion(.success(question(host))) }, lane: .control)
    }
}

// Collects the status of the cluster's members by asking each of them. A member that doesn't answer in time is left out
// and doesn't delay the others.
import Broker
import BuildInfo
package import Cluster
import Foundation
package import FrontEndKit
import GRPCCore
import GRPCNIOTransportHTTP2
import PeerNetworking
package import Raft
package import ServerConfig
package import StrataClient
import StrataProtocol
import SwiftProtobuf

/// The status that one member reports about itself.
struct MemberAnswer: Sendable {
    /// How long a member may take to answer.
    static let timeout = Duration.milliseconds(700)
    /// The pause before a member without groups is asked again.
    private static let startPause: Duration = .milliseconds(50)

    var version: String
    /// The replicas that run on the member.
    var replicas: [GroupID: ReplicaReport]
    var traffic: NodeTraffic?

    /// Asks the others in `members` concurrently, and uses `own` for this node. Omits members that don't answer.
    static func collect(
        from members: [Member], own: MemberAnswer, withVoters: Bool, directory: PeerDirectory
    ) async -> [NodeID: MemberAnswer] {
        var answers = [directory.member.id: own]
        await withTaskGroup(of: (NodeID, MemberAnswer?).self) { group in
            for member in members where member.id != directory.member.id {
                group.addTask { (member.id, try? await ask(member, withVoters: withVoters, directory)) }
            }
            for await (id, answer) in group { answers[id] = answer }
        }
        return answers
    }

    /// Calls as a peer does: under TLS it shows this node's certificate, and accepts only that of the member.
    static func call<Answer: Sendable>(
        _ member: Member, _ directory: PeerDirectory, timeout: Duration,
        _ request: (any Strata_V1_Admin.ClientProtocol, CallOptions) async throws -> Answer
    ) async throws -> Answer {
        let handshake = PeerHandshake(directory: directory, liveness: PeerNetwork.liveness)
        let deadline = ContinuousClock.now + timeout
        let address = try await handshake.locate(ListenAddress(parsing: member.address), timeout: timeout)
        let transport = try handshake.clientTransport(to: address, dial: PeerDial(directory, to: member.name))
        let client = GRPCClient(transport: transport)
        // Its connection ends by itself; nobody waits for that.
        Task.detached { try? await client.runConnections() }
        defer { client.beginGracefulShutdown() }
        var options = CallOptions.defaults
        options.waitForReady = false
        options.timeout = max(deadline - .now, .milliseconds(1))
        return try await request(Strata_V1_Admin.Client(wrapping: client), options)
    }

    private static func ask(_ member: Member, withVoters: Bool, _ directory: PeerDirectory) async throws -> Self {
        let deadline = ContinuousClock.now + timeout
        let answer = try await call(member, directory, timeout: timeout) { admin, options in
            let request = Strata_V1_DescribeNodeRequest.with { $0.withVoters = withVoters }
            var answer = try await admin.describeNode(request, options: options)
            // A starting member answers before its groups are open, so ask again. If that fails, keep its last answer.
            var again = options
            while answer.groups.isEmpty, ContinuousClock.now.duration(to: deadline) > startPause * 2 {
                try await Task.sleep(for: startPause)
                again.timeout = max(deadline - .now, .milliseconds(1))
                guard let next = try? await admin.describeNode(request, options: again) else { break }
                answer = next
            }
            return answer
        }
        let replicas = answer.groups.map { group in
            let report = ReplicaReport(
                committed: group.committed, last: group.last, voters: group.voters.map { NodeID($0) },
                outgoing: group.outgoingVoters.map { NodeID($0) })
            return (GroupID(rawValue: group.group), report)
        }
        return MemberAnswer(
            version: answer.version, replicas: Dictionary(replicas) { $1 },
            traffic: answer.hasTraffic ? NodeTraffic(answer.traffic) : nil)
    }

    /// Computes each member's lag against the highest commit index that any member reports for each group.
    ///
    /// A minority of the `voters` does not know what is committed, least of all after a restart. Its members are
    /// compared with the longest log among them instead, and a member that is alone has no known lag.
    static func reports(
        _ answers: [NodeID: MemberAnswer], of groups: [PlacedGroup], voters: [NodeID]
    ) -> [NodeID: MemberReport] {
        let hasMajority = voters.count { answers[$0] != nil } > voters.count / 2
        var newest: [GroupID: UInt64] = [:]
        for (group, replica) in answers.values.flatMap(\.replicas) {
            newest[group] = max(newest[group] ?? 0, replica.committed, hasMajority ? 0 : replica.last)
        }
        let isComparable = hasMajority || answers.count > 1
        var reports = answers.mapValues { answer in
            let behind = answer.replicas.reduce(UInt64(0)) { sum, group in
                let end = newest[group.key] ?? 0
                return sum &+ (end - min(end, group.value.last))
            }
            return MemberReport(
                version: answer.version, entriesBehind: isComparable ? behind : nil, traffic: answer.traffic)
        }
        for group in groups {
            for node in group.replicas where answers[node]?.replicas[group.id] == nil {
                reports[node]?.entriesBehind = nil
            }
        }
        return reports
    }

    /// Returns a group's members as its newest replica names them. If none does, the group's placement stands in.
    static func configuration(of group: PlacedGroup, by answers: [NodeID: MemberAnswer]) -> Configuration {
        // `Configuration` takes each id once, in ascending order, and never 0.
        func ascending(_ nodes: [NodeID]) -> [NodeID] { Set(nodes).filter { $0.rawValue != 0 }.sorted() }
        let placed = ascending(group.replicas)
        let reports = answers.values.compactMap { $0.replicas[group.id] }.filter { !ascending($0.voters).isEmpty }
        guard let newest = reports.max(by: { $0.committed < $1.committed }) else {
            return Configuration(voters: placed)
        }
        let (voters, outgoing) = (ascending(newest.voters), ascending(newest.outgoing))
        let learners = placed.filter { !voters.contains($0) && !outgoing.contains($0) }
        guard
            let configuration = Configuration(
                voters: voters, outgoing: outgoing, learners: learners, learnersNext: [], leavesAutomatically: false)
        else { preconditionFailure("the lists are ascending, there is a voter, and no learner votes") }
        return configuration
    }
}

extension NodeTraffic {
    fileprivate init(_ traffic: Strata_V1_NodeTraffic) {
        let frontEnds = traffic.frontEnds.map {
            FrontEndTotals(
                frontEnd: $0.name, counts: $0.counts, unserved: $0.unserved, connections: $0.connections,
                receivedBytes: $0.receivedBytes, sentBytes: $0.sentBytes)
        }
        self.init(run: traffic.run, elapsedMilliseconds: traffic.elapsedMs, frontEnds: frontEnds)
    }
}

extension NodeDetails {
    /// Describes this node from the states of its groups.
    init(_ groups: [(group: GroupID, status: GroupStatus)]) {
        let positions = groups.map { group in
            (group.group.rawValue, Position(committed: group.status.commitIndex, last: group.status.lastIndex))
        }
        self.init(
            version: StrataVersion.number, groups: Dictionary(positions) { $1 },
            timeMilliseconds: Int64(Date().timeIntervalSince1970 * 1000), commit: StrataVersion.commit,
            leadsKeys: groups.contains { $0.group == .keyValue && $0.status.role == .leader })
    }
}

extension ServiceGate: ClusterReports {
    package var administration: ServiceHandle<any ClusterAdministration> { handle { $0.administration } }
    package var applicants: [Member] { directory.applicants }

    /// Describes this node, including its listeners and options.
    package func details(of configuration: ServerConfiguration) -> NodeDetails {
        var details = NodeDetails(groups)
        details.listeners = Dictionary(configuration.advertisedAddresses.map { ($0.listener, $0.address) }) { $1 }
        details.runtimeOptions = Dictionary(configuration.runtimeOptions.labels.map { ($0.name, $0.value) }) { $1 }
        return details
    }

    package func reports(from members: [Member]) async -> [NodeID: MemberReport] {
        let own = ownAnswer()
        let placed = placedGroups(everywhere: directory.view.members.map(\.id))
        let remote = placed.filter { $0.id >= .firstPartition && own.replicas[$0.id] == nil }
        let answers = await MemberAnswer.collect(
            from: members, own: own, withVoters: !remote.isEmpty, directory: directory)
        var reports = MemberAnswer.reports(answers, of: placed, voters: directory.cluster?.membership.voters ?? [])
        reports[directory.member.id]?.remoteGroups = remote.map { overview(of: $0, by: answers) }
        return reports
    }

    /// Describes a group by its leader's announcement and the answers of its replicas.
    private func overview(of group: PlacedGroup, by answers: [NodeID: MemberAnswer]) -> GroupOverview {
        let led =
            current?.statuses.isLeaderLost(of: group.id) == false ? current?.statuses.leadership(of: group.id) : nil
        return GroupOverview(
            group: group.id, leader: led?.leader, term: led?.term ?? 0,
            configuration: MemberAnswer.configuration(of: group, by: answers))
    }

    package func throttleMoves(to rate: UInt64?) async throws {
        try await handle { $0.broker }.call(.write) { $0.throttleMoves(to: rate, completion: $1) }.get()
    }

    /// How often the members are asked before a removal counts as harmful, and the pause between the rounds. A busy
    /// member may answer late, and a new partition may not be open yet.
    private static let riskRounds = 3
    private static let riskPause = Duration.milliseconds(300)

    package func risk(ofRemoving name: String) async throws -> RemovalRisk? {
        // A node that has just started may not know all topics.
        _ = try await handle { $0.broker }.call(.read) {
            $0.describe(topics: [], waitMilliseconds: BrokerLimits.readyWaitMilliseconds, completion: $1)
        }.get()
        var risk = try await riskNow(ofRemoving: name)
        for _ in 1..<Self.riskRounds where risk?.harm != nil {
            try await Task.sleep(for: Self.riskPause)
            risk = try await riskNow(ofRemoving: name)
        }
        return risk
    }

    private func riskNow(ofRemoving name: String) async throws -> RemovalRisk? {
        let overview = try await overview()
        let membership = overview.membership
        guard let member = membership.member(named: name)?.member else { return nil }
        var own = ownAnswer()
        for group in overview.groups {
            own.replicas[group.group]?.voters = group.configuration.voters
            own.replicas[group.group]?.outgoing = group.configuration.outgoing
        }
        let heard = membership.members.map(\.member).filter { overview.heard.contains($0.id) }
        let answers = await MemberAnswer.collect(from: heard, own: own, withVoters: true, directory: directory)
        return RemovalRisk(
            removing: member, from: placedGroups(everywhere: membership.voters),
            replicas: answers.mapValues(\.replicas), removed: Set(membership.removed.map(\.id)))
    }

    private func ownAnswer() -> MemberAnswer {
        let replicas = groups.map {
            ($0.group, ReplicaReport(committed: $0.status.commitIndex, last: $0.status.lastIndex))
        }
        return MemberAnswer(version: StrataVersion.number, replicas: Dictionary(replicas) { $1 })
    }

    /// All groups of the cluster. `everywhere` stands for the nodes of a group that is on every member.
    private func placedGroups(everywhere: [NodeID]) -> [PlacedGroup] {
        let partitions = (current?.topicTable.records ?? []).flatMap { topic in
            topic.partitions.enumerated().map { number, partition in
                PlacedGroup(
                    partition.group, name: "\(topic.name)-\(number)",
                    replicas: topic.isEverywhere ? everywhere : partition.replicas, leaving: partition.leaving)
            }
        }
        return [GroupID.controller, .keyValue].map { PlacedGroup($0, name: "\($0)", replicas: everywhere) } + partitions
    }
}

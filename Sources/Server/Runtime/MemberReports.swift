// Collects the status of the cluster's members by asking each of them. A member that doesn't answer in time is left out
// and doesn't delay the others.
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

extension MemberReport {
    /// How long a member may take to answer.
    static let patience = Duration.milliseconds(700)

    /// Asks the others in `members` concurrently, and uses `own` for this node. Omits members that don't answer.
    static func collect(from members: [Member], own: NodeDetails, directory: PeerDirectory) async -> [NodeID:
        MemberReport]
    {
        var details = [directory.member.id: own]
        await withTaskGroup(of: (NodeID, NodeDetails?).self) { group in
            for member in members where member.id != directory.member.id {
                group.addTask { (member.id, try? await ask(member, directory)) }
            }
            for await (id, answer) in group { details[id] = answer }
        }
        return reports(details)
    }

    /// Calls as a peer does: under TLS it shows this node's certificate, and accepts only that of the member.
    private static func ask(_ member: Member, _ directory: PeerDirectory) async throws -> NodeDetails {
        let handshake = PeerHandshake(directory: directory, liveness: PeerNetwork.liveness)
        let deadline = ContinuousClock.now + patience
        let address = try await handshake.locate(ListenAddress(parsing: member.address), patience: patience)
        let transport = try handshake.clientTransport(to: address, dial: PeerDial(directory, to: member.name))
        let client = GRPCClient(transport: transport)
        // Its connection ends by itself; nobody waits for that.
        Task.detached { try? await client.runConnections() }
        defer { client.beginGracefulShutdown() }
        var options = CallOptions.defaults
        options.waitForReady = false
        options.timeout = max(deadline - .now, .milliseconds(1))
        let answer = try await Strata_V1_Admin.Client(wrapping: client).describeNode(.init(), options: options)
        let groups = answer.groups.map { ($0.group, NodeDetails.Position(committed: $0.committed, last: $0.last)) }
        return NodeDetails(version: answer.version, groups: Dictionary(groups) { $1 }, timeMilliseconds: answer.timeMs)
    }

    /// Computes each member's lag against the highest commit index that any member reports for each group.
    package static func reports(_ details: [NodeID: NodeDetails]) -> [NodeID: MemberReport] {
        var newest: [UInt64: UInt64] = [:]
        for (group, position) in details.values.flatMap(\.groups) {
            newest[group] = max(newest[group] ?? 0, position.committed)
        }
        return details.mapValues { details in
            let behind = details.groups.reduce(UInt64(0)) { sum, group in
                let committed = newest[group.key] ?? 0
                return sum + committed - min(committed, group.value.last)
            }
            return MemberReport(version: details.version, entriesBehind: behind)
        }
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
    var ownDetails: NodeDetails { NodeDetails(groups) }

    /// Describes this node, including its listeners and options.
    package func details(of configuration: ServerConfiguration) -> NodeDetails {
        var details = ownDetails
        details.listeners = Dictionary(configuration.toldAddresses.map { ($0.listener, $0.address) }) { $1 }
        details.runtimeOptions = Dictionary(configuration.runtimeOptions.labels.map { ($0.name, $0.value) }) { $1 }
        return details
    }

    package func reports(from members: [Member]) async -> [NodeID: MemberReport] {
        await MemberReport.collect(from: members, own: ownDetails, directory: directory)
    }
}

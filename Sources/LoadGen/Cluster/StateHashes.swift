// Checks that all nodes hold the same state, by comparing each group's hash and applied index. Read-only.
import Foundation
import LabKit

package struct StateHashes: Hashable, Sendable {
    private struct Answer: Decodable {
        var applied: UInt64
        var hash: String
        /// Covers the reserved rows: sessions, revisions, deadlines, leases and history.
        var sessions: String?
    }

    /// The groups that the first node's metrics list.
    private var groups: [String] = []
    private var nodes = 0

    /// By node, then by group: `<applied index>:<hash>`.
    package private(set) var byNode: [String: [String: String]] = [:]

    /// By group, the hashes of the reserved rows that the nodes gave.
    private var reserved: [String: Set<String?>] = [:]

    package init() {}

    package static func ask(_ cluster: EmbeddedCluster) -> StateHashes {
        var hashes = StateHashes()
        hashes.nodes = cluster.nodes.count
        let metrics = cluster.nodes.first?.probe.metrics()
        hashes.groups = (metrics.map(ElectionWatch.terms) ?? []).compactMap { label in
            label.group.split(separator: "\"").dropFirst().first.map(String.init)
        }
        for node in cluster.nodes {
            for group in hashes.groups {
                guard let answer: Answer = node.probe.json("/hash?group=\(group)", seconds: 5) else { continue }
                hashes.byNode[node.name, default: [:]][group] = "\(answer.applied):\(answer.hash)"
                hashes.reserved[group, default: []].insert(answer.sessions)
            }
        }
        return hashes
    }

    /// Whether at least one node returned a hash.
    package var isKnown: Bool { !byNode.isEmpty }

    /// Every node gave a hash of every group, and they are equal.
    package var agree: Bool {
        guard let first = byNode.first?.value, !groups.isEmpty, first.count == groups.count else { return false }
        return byNode.count == nodes && byNode.values.allSatisfy { $0 == first } && reservedAgree
    }

    private var reservedAgree: Bool { reserved.values.allSatisfy { $0.count == 1 } }

    package var summary: String {
        guard isKnown else { return "no node returned a hash" }
        let states = byNode.keys.sorted().map { name in
            "\(name) "
                + (byNode[name] ?? [:]).sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
                .joined(separator: " ")
        }
        return (agree ? "equal on \(nodes) nodes: " : "DIFFERENT: ") + states.joined(separator: ", ")
            + (reservedAgree ? "" : "; the hashes of sessions, leases and history differ")
    }
}

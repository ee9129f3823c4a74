// One event of `/console/events`: the node's view of itself and of its cluster. Each event is complete and counters are
// totals, so a reader may miss events. It must hold nothing that `read:cluster` does not permit.
import Cluster
import Foundation
import FrontEndKit
import ServerRuntime
import StrataNode
import Telemetry

/// The JSON of an event.
struct ConsoleEvent: Encodable {
    let time = Date()
    let node: String
    let options: [String: String]
    /// The answer of `/cluster`; nil while the node starts, or when its host does not answer.
    let cluster: ClusterDocument?
    /// Names of former members.
    let removed: [String]
    let alerts: [ConsoleAlert]
    let freeBytes, diskBytes: UInt64?
    let memory: ConsoleMemory?
    /// This node's traffic, by front end.
    let traffic: [FrontEndTotals]
    /// The traffic of this node, and of each other member that has just reported its own.
    let nodes: [String: NodeTraffic]
    let boundsMilliseconds = Histogram.bounds.map { Double($0) / 1e6 }
    let slow: [SlowOperations.Entry]
    let slowMilliseconds = SlowOperations.thresholdNanoseconds / 1_000_000
}

/// This node's memory budget. The uses and the uncounted bytes add up to the allocated bytes.
struct ConsoleMemory: Encodable {
    struct Use: Encodable {
        let name: String
        let bytes: Int
    }

    let budgetBytes, allocatedBytes, uncountedBytes: Int
    let uses: [Use]

    init(_ report: MemoryReport) {
        budgetBytes = report.totalBytes
        allocatedBytes = report.allocatedBytes
        uncountedBytes = report.uncountedBytes
        uses = report.uses.map { Use(name: "\($0.use)", bytes: $0.bytes) }
    }
}

/// A condition that needs an operator now. Trends are left to the rules in Deploy/prometheus.
struct ConsoleAlert: Encodable {
    /// The lag above which a member gets an alert. The Prometheus rule StrataFollowerBehind has the same threshold.
    static let entriesBehindMax: UInt64 = 100_000

    /// `critical` or `warning`.
    let severity: String
    let text: String

    /// The alerts of this moment, critical ones first.
    static func all(_ status: NodeStatus, _ cluster: ClusterDocument?, isExposed: Bool) -> [ConsoleAlert] {
        var critical: [String?] = []
        var warnings: [String?] = []
        let (node, members) = (status.nodeID, cluster?.members ?? [])
        let voters = members.filter { $0.role == "voter" }
        let heard = voters.count { $0.state != "silent" }
        if !voters.isEmpty, heard <= voters.count / 2 {
            critical.append(
                "\(node) is cut off: it hears \(heard) of \(voters.count) voters, itself included. "
                    + "Its view of the cluster may be out of date")
        } else if !status.isHealthy {
            critical.append("\(node) does not serve: \(status.problem ?? "it knows no leader")")
        } else if cluster == nil {
            warnings.append(
                "\(node) did not report the cluster's state in time; members and leaders may be out of date")
        }
        if let count = cluster?.groups.count(where: { $0.leader == nil }), count > 0 {
            critical.append("\(node) knows no leader for \(count) of the Raft groups")
        }
        if let first = status.outages.first {
            critical.append("\(node) can't serve \(status.outages.count) of its groups; \(first.name): \(first.reason)")
        }
        critical.append(cluster?.spaceMessage)
        for member in members {
            if member.state != "up" {
                warnings.append("\(member.name) is \(member.state); check its process and its network")
            } else if let behind = member.behind, behind > entriesBehindMax {
                warnings.append("\(member.name) is \(behind) entries behind; check its disk and its network")
            }
        }
        warnings.append(cluster?.levelMessage)
        if isExposed { warnings.append("\(node) runs with --insecure-listen; secure it as Docs/Run/Security.md says") }
        return critical.compactMap { $0.map { ConsoleAlert(severity: "critical", text: $0) } }
            + warnings.compactMap { $0.map { ConsoleAlert(severity: "warning", text: $0) } }
    }
}

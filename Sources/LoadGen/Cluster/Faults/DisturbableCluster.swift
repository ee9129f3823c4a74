// The interface between failover trials and a cluster, embedded or external.
import Base
package import Glibc
import LabKit
package import LoadCore
import StrataClient

package protocol DisturbableCluster {
    /// The members' node ids.
    var names: [String] { get }
    /// The same members, over HTTP.
    var probes: [NodeProbe] { get }
    var respEndpoints: [SocketAddress] { get }
    /// The processes that LoadGen started.
    var processes: [(name: String, pid: pid_t)] { get }

    /// Indices of the members that should answer now.
    var reachable: [Int] { get }
    /// Injects `fault` into a member.
    /// - Returns: the time just before the injection.
    func inject(_ fault: LeaderFault, at index: Int) throws(LoadGenError) -> UInt64
    /// Undoes `fault`. Does not wait for the member to catch up.
    func undo(_ fault: LeaderFault, at index: Int) throws(LoadGenError)
    /// Throws when a member that should run has ended.
    func checkAlive() throws(LoadGenError)
    /// The last lines of the members' logs, for an error message.
    func logTails() -> String
}

extension DisturbableCluster {
    /// Polls until `isMet`. Throws at an interruption, or when a member has ended.
    /// - Returns: false if the condition was not met within `seconds`.
    package func wait(seconds: Double, every pause: Double, until isMet: () -> Bool) throws(LoadGenError) -> Bool {
        let deadline = MonotonicClock.now() + UInt64(seconds * 1e9)
        while MonotonicClock.now() < deadline {
            try Interruption.check()
            try checkAlive()
            if isMet() { return true }
            MonotonicClock.sleep(seconds: pause)
        }
        return false
    }

    /// The member that leads the keys now, as the members themselves see it: the newest term wins.
    package func leader(answerSeconds: Double = 0.5) -> (index: Int, report: NodeReport)? {
        var best: (index: Int, report: NodeReport)?
        for index in reachable {
            guard let report = probes[index].status(seconds: answerSeconds), report.isLeader else { continue }
            if report.term > best?.report.term ?? 0 { best = (index, report) }
        }
        return best
    }

    /// Waits until the commit index in a member's `/status` reaches the leader's. Topics are not checked.
    /// - Returns: seconds waited; nil when it did not get there in time.
    package func waitUntilCaughtUp(_ index: Int, seconds: Double) throws(LoadGenError) -> Double? {
        let start = MonotonicClock.now()
        let hasCaughtUp = try wait(seconds: seconds, every: 0.01) {
            guard let target = leader()?.report.commitIndex, let own = probes[index].status() else { return false }
            return own.commitIndex >= target
        }
        return hasCaughtUp ? MonotonicClock.seconds(from: start, to: MonotonicClock.now()) : nil
    }

    /// Asks the key-value leader to transfer leadership, trying the other members in turn.
    /// - Returns: the time just before the successful request.
    package func transfer(from index: Int) throws(LoadGenError) -> UInt64 {
        var refusal = "there is no other member"
        for step in 1..<max(names.count, 1) {
            let now = MonotonicClock.now()
            guard let problem = handOver(from: index, to: (index + step) % names.count) else { return now }
            refusal = problem
        }
        throw .cluster("\(names[index]) can't hand over the leadership of the keys: \(refusal)")
    }

    /// Transfers key-value leadership back to the member at `index`.
    /// - Returns: nil on success, or the reason why the member does not lead after `seconds`.
    package func handBack(to index: Int, seconds: Double = 10) -> String? {
        var problem = "the keys have no leader"
        let deadline = MonotonicClock.now() + UInt64(seconds * 1e9)
        while MonotonicClock.now() < deadline {
            if let leader = leader() {
                guard leader.index != index else { return nil }
                problem = handOver(from: leader.index, to: index) ?? "\(names[leader.index]) is the leader"
            }
            MonotonicClock.sleep(seconds: 0.05)
        }
        return problem
    }

    /// - Returns: the error message, or nil on success.
    private func handOver(from index: Int, to target: Int) -> String? {
        probes[index].refusal(
            "POST", "/cluster/transfer", json: "{\"to\":\"\(names[target])\",\"group\":\"keyvalue\"}", seconds: 5)
    }
}

extension EmbeddedCluster: DisturbableCluster {
    package var names: [String] { nodes.map(\.name) }
    package var probes: [NodeProbe] { nodes.map(\.probe) }
    package var reachable: [Int] { nodes.indices.filter { nodes[$0].process != nil && !nodes[$0].isDisturbed } }
}

/// An external cluster. Its only fault is a transfer of key-value leadership.
package struct TransferringCluster: DisturbableCluster {
    package let names: [String]
    package let probes: [NodeProbe]
    package let respEndpoints: [SocketAddress]
    package var processes: [(name: String, pid: pid_t)] { [] }
    package var reachable: [Int] { Array(probes.indices) }

    /// - Throws: when a member does not answer over HTTP, or there are fewer than two.
    package init(_ cluster: RunningCluster) throws(LoadGenError) {
        var (names, probes): ([String], [NodeProbe]) = ([], [])
        for member in cluster.members {
            guard let http = member.details.listeners["http"] else {
                throw .cluster(
                    "\(member.grpc) advertises no HTTP address, which a handover needs: start it with --http")
            }
            let probe = NodeProbe(address: try SocketAddress(parsing: http))
            guard let report = probe.status(seconds: 2) else { throw .cluster("\(http) does not answer over HTTP") }
            names.append(report.nodeId)
            probes.append(probe)
        }
        guard names.count > 1 else { throw .cluster("one member alone can't hand its leadership over") }
        self.names = names
        self.probes = probes
        respEndpoints = cluster.respEndpoints
    }

    package func inject(_ fault: LeaderFault, at index: Int) throws(LoadGenError) -> UInt64 {
        guard fault == .transfer else { throw .usage("the only fault for a running cluster is a leadership transfer") }
        return try transfer(from: index)
    }

    package func undo(_ fault: LeaderFault, at index: Int) {}

    package func checkAlive() {}
    package func logTails() -> String { "" }
}
